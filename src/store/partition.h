/*
 * struct partition, for partition.c (open, append), the files partition_*.c, recover.c,
 * compaction and the journal.
 * Take locks in this order: open_lock, front_lock, sync_lock, write_lock, lock, then the store's idle_lock.
 */
#ifndef STORE_PARTITION_H
#define STORE_PARTITION_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/base.h"
#include "store/clean_marks.h"
#include "store/epochs.h"
#include "store/segment.h"
#include "store/store.h"

#define PARTITION_HINTS 16

/* Where a read ended, so that the next one needs no index. Offset 0 has no hint. */
struct read_hint {
    int64_t offset, segment_base, position;
};

struct partition {
    struct log_env *env;
    const struct segment_limits *limits; /* the topic's */
    const struct uuid *topic_id;         /* the topic's */
    struct partition *retired_next;      /* the topic's */
    int32_t index;                       /* in the topic */
    char folder[48];                     /* below the data folder */
    pthread_mutex_t sync_lock;           /* held over partition_sync */
    pthread_mutex_t open_lock;           /* held while the partition is opened */
    pthread_mutex_t front_lock;          /* held while the start moves, or sealed segments are replaced */
    pthread_mutex_t
        write_lock;       /* held while batches are written, but not during syncs. Readers do not take it */
    pthread_mutex_t lock; /* for segments, hints, damage and the active index; never held over I/O */
    _Atomic bool is_open, deleted;
    _Atomic int closed;        /* enum status: why nothing can be appended; ST_OK: it can */
    _Atomic bool write_failed; /* closed because of an I/O error since the start */
    _Atomic int64_t start, end;
    _Atomic int64_t durable_end; /* records before it are synced or journaled */
    _Atomic int64_t acked_end;   /* at the opening, or at the last partition_note_acked */
    int64_t noted_start;       /* from the file PARTITION_START; 0: none. Under front_lock once it is open */
    _Atomic int64_t cut_bytes; /* by recovery; reset by partition_open */
    _Atomic int64_t unsynced_bytes;
    _Atomic bool is_writeback_due;       /* changes under write_lock */
    _Atomic int64_t state_offset;        /* of the file PARTITION_STATE; -1: none */
    _Atomic bool is_state_lost;          /* the file is damaged or gone, and no save has followed */
    _Atomic int64_t state_lag_bytes_max; /* appended since the last save; very large before the first one */
    _Atomic uint32_t merges_count;       /* since the start; grows under lock */
    /* under front_lock once the partition is open: */
    bool merge_unfinished;      /* merge_finish has files to delete */
    bool has_unsynced_removals; /* a power cut may bring back deleted segments */
    struct clean_marks clean_marks;
    /* constant once the partition is open: */
    struct epochs epochs;
    int64_t committed_end;     /* the end that the log had, according to the commits */
    int64_t last_index_offset; /* the greatest in the names that recovery found; -1: none */
    bool lacks_segment;        /* after the last one; so the journal must keep its entries */
    bool may_have_lost;        /* recovery found a sign of a power cut */

    _Atomic int32_t rewound_count; /* partition_take_rewound */
    struct segment **segments;     /* owned, each referenced; ascending; the last one is active */
    int32_t segments_count, segments_room;
    struct read_hint hints[PARTITION_HINTS];
    uint32_t hints_next;
    bool is_damaged;
    struct read_hint damage; /* the last that was found, if is_damaged */
    int damage_error;        /* its store_damage.error */
    /* under write_lock: */
    struct segment *active;     /* the last of segments; NULL: there are none */
    struct index_marks marks;   /* of the active segment, now */
    int64_t marked_position;    /* written, according to its index file */
    int64_t marked_synced;      /* synced, according to that file */
    int32_t index_saved;        /* entries in the index file */
    int64_t writeback_position; /* the kernel has started to write up to here */
    _Atomic bool folder_new;    /* names in the folder are not synced yet */
    bool parents_new;           /* nor are the names of the folder and of those above it */
    bool was_written;           /* it counts in env->written_count */
    bool is_reserved;           /* by partition_reserve; only the one writer uses this */
    uint32_t journal_round;     /* the last in which it has got an entry; under the journal's write_lock */
    alignas(16) uint8_t user[]; /* the caller's, env->settings.user_bytes */
};

/* Remember damage at this position of the segment. error: as in store_damage. */
void partition_note_damage(struct partition *p, const struct segment *s, int64_t offset, int64_t position,
                           int error);

/*
 * Note or report that segment_use has just failed with st, for a read at this offset. Returns ST_NOT_FOUND: the
 * partition is deleted; ST_OUT_OF_RANGE: the segment is; ST_CORRUPT: the file is missing or unreadable; or st.
 */
MUST_USE enum status partition_use_failed(struct partition *p, const struct segment *s, int64_t offset,
                                          enum status st);

/* The topic must live longer. Opens nothing. NULL: out of memory. */
MUST_USE struct partition *partition_new(const struct topic *t, int32_t index);
void partition_free(struct partition *p); /* takes NULL */

/*
 * Sync, and write the index, so that the next opening has nothing to check. False: records that consumers
 * have read may be missing at the next start.
 */
bool partition_close(struct partition *p);

/* From now on every call returns ST_NOT_FOUND. Waits for a running append or opening. */
void partition_delete(struct partition *p);

/* Open it. ST_OK also if it is damaged but can be read partly. ST_NOT_FOUND: deleted; ST_IO; ST_NO_MEMORY. */
MUST_USE enum status partition_ensure_open(struct partition *p);

/*
 * With write_lock, as the next two: write the index, with the position up to which the log is good. After an
 * error the next start takes longer, that is all.
 */
void partition_mark(struct partition *p, bool sync);

/* Open the active segment until segment_done. After a failure the next call may succeed. */
MUST_USE enum status partition_use_active(struct partition *p);

/* With write_lock, after an I/O error: refuse appends until the next start. May write the index. */
void partition_close_to_appends(struct partition *p);

/* The records before this offset are on stable storage now. Any thread. */
void partition_note_durable(struct partition *p, int64_t end);

/* With write_lock: sync the active segment and new names. Statuses as partition_sync. */
MUST_USE enum status partition_sync_active(struct partition *p);

/*
 * Without write_lock. The first sync of a segment blocks appends, so this call syncs the bytes before it. That
 * sync then reports any failure.
 */
void partition_sync_ahead(struct partition *p);

/* With write_lock: sync and seal the active segment, and begin a new one. Statuses as partition_append. */
MUST_USE enum status partition_roll(struct partition *p);

/* With write_lock: a first append in the future, from a clock that was ahead, counts as made now. */
void partition_correct_age(struct partition *p, int64_t now_wall_ms);

/* With write_lock: whether the active segment, which has records, must be sealed because of its age. */
bool partition_is_too_old(const struct partition *p, int64_t now_wall_ms);

/* Open the partition, take front_lock (also with an error), and call merge_finish. Statuses of these calls. */
MUST_USE enum status partition_lock_front(struct partition *p);

/* With front_lock, or at a stop: make the deletions of segments durable. False: that has failed. */
bool partition_sync_removals(struct partition *p);

/* Seal all records of an open partition, which end before *end_out. Statuses as partition_drop. */
MUST_USE enum status partition_seal_all(struct partition *p, int64_t *end_out);

/* With lock: how many segments begin at or before the offset. */
int32_t partition_segments_up_to(const struct partition *p, int64_t offset);

/* With lock: the segment with the offset, also if the offset comes next. NULL: before the first segment. */
struct segment *partition_segment_at(const struct partition *p, int64_t offset);

/* ---- partition_search.c; these block ---- */

/* Whether it is known without a read that the segment, whose times are known, has only Kafka batches. */
bool partition_has_only_kafka(struct partition *p, struct segment *s);

/* The offset after the segment's last Iggy batch; 0: none. May read all headers once. As segment_use. */
MUST_USE enum status partition_iggy_end(struct partition *p, struct segment *s, int64_t *out);

/* Whether a Kafka batch of the segment has at least this timestamp. True also if that cannot be read. */
bool partition_has_kafka_since(struct partition *p, struct segment *s, int64_t timestamp_ms);

/* recover.c: read the folder and check the end of the log. Under open_lock. After an error the caller drops the segments and epochs. */
MUST_USE enum status partition_recover(struct partition *p);

/* ---- partition_state.c ---- */

/* At the end of the recovery: delete a state that is beyond the end of the log. Statuses as file_status. */
MUST_USE enum status partition_state_recover(struct partition *p);

/* With write_lock: whether an append of so many bytes needs partition_state_begin. -1: a roll. */
bool partition_state_is_needed(const struct partition *p, int64_t bytes);
/* Then create the empty state. Statuses as file_status. */
MUST_USE enum status partition_state_begin(struct partition *p);

/*
 * With front_lock and without write_lock, before batches up to this offset are removed or replaced: save the
 * state, unless the saved one covers them. may_skip: also if the log cannot be read. Statuses as
 * partition_state_save, without ST_NO_SPACE.
 */
MUST_USE enum status partition_state_cover(struct partition *p, int64_t offset, bool may_skip);
#endif
