/* The decisions of a run. All functions are pure. docs/internals/IMPORT.md says why the rules are right. */
#ifndef CLI_IMPORT_DECIDE_H
#define CLI_IMPORT_DECIDE_H

#include "base/base.h"

#define OFFSET_NONE (-1)

static inline int64_t offset_max(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* A partition's first offset, and the one after its last. On the source, end is the last stable offset. */
struct log_bounds {
    int64_t start, end;
};

/* What the state file has of a partition, beside its ranges. */
struct copy_progress {
    int64_t source_next; /* the map has all committed records below it. OFFSET_NONE: nothing was read */
    int64_t planned;     /* records in the map; each was saved before it was sent */
    int64_t confirmed;   /* the target had acknowledged this many, each at its offset; at most `planned` */
    int64_t whole_ms;    /* wall clock: the start of the first run, or of the last one that copied all */
    bool needs_check;    /* the source may have removed a tombstone that was not copied */
};

#define COPY_PROGRESS_NEW ((struct copy_progress){.source_next = OFFSET_NONE})

enum resume_verdict {
    RESUME_GO_ON,
    RESUME_FOREIGN_RECORDS, /* the target has more records than the map */
    RESUME_SOURCE_SHORTER,  /* the source's topic was made again, or has lost records */
    RESUME_SOURCE_DELETED,  /* records were deleted before they were copied */
};

/* Before the map is cut back to the target's end: whether the two sides can be those of the map. */
enum resume_verdict decide_ends(const struct copy_progress *p, struct log_bounds source,
                                struct log_bounds target);

/* After that cut: whether the source still has all that is missing. */
enum resume_verdict decide_start(const struct copy_progress *p, struct log_bounds source);

/* From this offset to the target's end, records must be compared before a run goes on. */
int64_t decide_doubt_start(const struct copy_progress *p, struct log_bounds target);

/*
 * The same for --verify-new. Both offsets are the target's.
 * verified      earlier comparisons have found no difference below it
 * deleted_from  the target has deleted records from here on that may be needed, or INT64_MAX
 */
int64_t decide_verify_start(const struct copy_progress *p, struct log_bounds target, int64_t verified,
                            int64_t deleted_from);

/* Whether offsets that a compacted source skips can have held a tombstone for a record that was copied. */
bool decide_tombstone_risk(const struct copy_progress *p, int64_t delete_retention_ms, int64_t now_wall_ms);

/* The retention.bytes that holds a partition of this size: the limit itself, or a larger one with room to grow. */
int64_t decide_size_limit(int64_t limit_bytes, int64_t kept_bytes);

/* ---- groups ---- */

/* What the state file has of a group's position on the target. Both are OFFSET_NONE before the first run. */
struct position_memory {
    int64_t before; /* when a run was about to set it */
    int64_t wanted; /* that run's value; after a kill it is unknown which of the two the target has */
};

enum position_verdict { POSITION_EQUAL, POSITION_TO_SET, POSITION_MOVED };

/* current: on the target, or OFFSET_NONE. POSITION_MOVED: a client has committed there. */
enum position_verdict decide_position(struct position_memory memory, int64_t current, int64_t wanted);

/* ---- comparing records ---- */

/* A record by its hashes. Zeroed: the side has no record at this offset. */
struct record_digest {
    uint64_t key, value, headers;
    int64_t time_ms;
    bool exists, has_key, has_value;
};

/* Why one side of a partition may lack a record. */
struct absence_rules {
    bool compacts;             /* on either side */
    int64_t expires_before_ms; /* wall clock: the target's retention may delete older records */
};

enum record_verdict {
    RECORD_EQUAL,    /* or deleted on the source, or absent on both sides */
    RECORD_EXPIRED,  /* by the target's retention */
    RECORD_REPLACED, /* compaction has left it on one side only: a later record of its key must follow */
    RECORD_OTHER_KEY,
    RECORD_OTHER_VALUE,
    RECORD_OTHER_HEADERS,
    RECORD_OTHER_TIME,
    RECORD_ONLY_ON_SOURCE,
    RECORD_ONLY_ON_TARGET,
};

/* One place of the map. */
struct record_pair {
    struct record_digest source, target;
    bool is_below_source_start, is_below_target_start;
};

enum record_verdict decide_record(const struct record_pair *pair, struct absence_rules rules);

/* librdkafka replaces the time 0, and an Iggy server the time -1. */
static inline bool record_time_is_kept(int64_t time_ms) {
    return time_ms > 0;
}

/* Iggy has times in microseconds, without a sign. */
static inline bool record_time_fits_iggy(int64_t time_ms) {
    return time_ms >= -1 && time_ms <= (int64_t)(UINT64_MAX / 1000);
}
#endif
