/*
 * The sparse index of a segment, and its file. It finds the position of an offset or a time, and contains the position up to which the log is known to be good,
 * so that a start after a crash reads only the rest. It can be rebuilt from the log, and each position is checked there. Format: docs/internals/STORE.md.
 */
#ifndef STORE_INDEX_H
#define STORE_INDEX_H

#include "base/base.h"

#define INDEX_INTERVAL_BYTES (32 * 1024) /* of log for each entry; 1 GiB of log needs 512 KiB of memory */

/* A batch of the segment. */
struct index_entry {
    uint32_t offset_delta; /* its base offset, less the segment's */
    uint32_t position;     /* of its header in the file */
    int64_t max_timestamp; /* the greatest of all batches before it; INT64_MIN: none */
};

struct index {
    struct index_entry *entries; /* owned; ascending in all three */
    int32_t count, room;
};

/* A position between two batches. offset: of the next one; max_timestamp: of all before it */
struct index_point {
    int64_t position, offset, max_timestamp;
};

struct index_marks {
    uint64_t boot; /* identifies the boot of the machine when this was written */
    struct index_point
        written; /* valid after a kill, because the page cache is kept, but not after a power cut */
    struct index_point synced; /* on stable storage */
    int64_t first_append_wall_ms;
    int64_t kafka_end; /* a hint: all batches before this offset are Kafka's, and synced. 0: none */
    bool sealed;       /* `written` is the end of the segment */
};

/* Make room for `count` more entries. ST_NO_MEMORY. */
MUST_USE enum status index_reserve(struct index *x, int32_t count);
void index_add(struct index *x, const struct index_entry *e); /* after index_reserve */
void index_release(struct index *x);

struct store_batch;
/* Move *at past a batch of the segment at base_offset, and add an entry if one is due. After index_reserve. */
void index_note_batch(struct index *x, int64_t base_offset, const struct store_batch *b,
                      struct index_point *at);

/* The last entry at or before an offset (relative to the segment) or a position, or before the first batch with a time. The first entry if there is none. */
enum index_key { BY_OFFSET, BY_POSITION, BY_TIME };
/* x is not empty. */
const struct index_entry *index_find(const struct index *x, enum index_key key, int64_t sought);

/*
 * As index_find, BY_OFFSET (relative to the segment) or BY_POSITION, but never after `sought`: without such an
 * entry, the beginning of the segment. x may be empty, and has no entry for a first batch that was damaged.
 */
struct index_point index_point_before(const struct index *x, int64_t base_offset, enum index_key key,
                                      int64_t sought);

/* Read the index file of the segment that begins at base_offset. index_out may be NULL. ST_NOT_FOUND; ST_CORRUPT: damaged, or of another segment; ST_IO; ST_NO_MEMORY. */
MUST_USE enum status index_load(int at_fd, const char *path, int64_t base_offset, struct index *index_out,
                                struct index_marks *marks_out);

/* Whether an index file that fails its check is cut or has zeros, as an unfinished write or a power cut leaves it. */
bool index_is_unfinished(int at_fd, const char *path, int64_t base_offset);

/* Write the entries from number `from` on, and then the marks. from 0: create the file again. ST_NO_SPACE, ST_READ_ONLY, ST_IO. */
MUST_USE enum status index_save(int at_fd, const char *path, int64_t base_offset, const struct index *x,
                                int32_t from, const struct index_marks *marks, bool sync);
#endif
