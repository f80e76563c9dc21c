/*
 * What a cleaner needs to compact a partition. The store reads and replaces sealed segments, and remembers
 * how far passes came; the cleaner decides about records. Files and recovery: docs/internals/STORE.md.
 *
 *   a pass: partition_cleaning, partition_seal, partition_scan, partition_rewrite, partition_mark_clean
 *
 * All calls block, and may run beside any call of store.h. The caller holds the topic, and runs one pass of a
 * partition at a time. Errors of all calls: ST_NOT_FOUND: deleted; ST_CORRUPT: damage (partition_damage), or
 * closed after a failed sync; ST_READ_ONLY; ST_NO_SPACE; ST_IO; ST_NO_MEMORY. No error loses a record.
 */
#ifndef STORE_PARTITION_REWRITE_H
#define STORE_PARTITION_REWRITE_H

#include "store/store.h"

/* partition_stored_start <= aged_end <= clean_end <= sealed_end. Sizes include the store's headers. */
struct store_cleaning {
    int64_t aged_end;        /* passes that ended at least age_ms ago came up to this offset */
    int64_t clean_end;       /* the last pass came up to this offset */
    int64_t sealed_end;      /* the first offset of the active segment */
    int64_t clean_bytes;     /* before clean_end; within a segment, as exact as its index */
    int64_t dirty_bytes;     /* from clean_end to sealed_end */
    int64_t active_bytes;    /* from sealed_end on */
    int64_t active_since_ms; /* wall clock of the first append to the active segment, if it has bytes */
};

/* The present time, and how long tombstones stay after their first pass (delete.retention.ms). */
struct store_aging {
    int64_t now_wall_ms, age_ms;
};

/* Reads no file of an open partition, unless the last pass ended within a segment. */
MUST_USE enum status partition_cleaning(struct partition *p, struct store_aging aging,
                                        struct store_cleaning *out);

/* Sync and seal the active segment, unless it is empty. */
MUST_USE enum status partition_seal(struct partition *p);

/* The offset after the batch. */
static inline int64_t store_batch_end(const struct store_batch *b) {
    return b->base_offset + b->records_count;
}

/* A batch of a sealed segment: checked, and on stable storage. Valid during the callback. */
struct sealed_batch {
    struct store_batch batch; /* its offsets include the gap that compaction has left before the payload */
    int64_t written_ms;       /* wall clock of the last append to its segment; rewriting keeps the latest */
    bool must_stay;           /* partition_rewrite: a batch that ends at the same offset must be put */
};

/*
 * Call fn for each sealed batch that ends after `from`, in order and without a lock. Only these batches may
 * make a cleaner drop earlier records, because a power cut can take later ones. Segments that retention
 * removes in the meantime may be left out. Any status of fn but ST_OK ends the call and is returned.
 */
MUST_USE enum status partition_scan(struct partition *p, int64_t from,
                                    enum status (*fn)(void *user, const struct sealed_batch *b), void *user);

struct rewrite;

struct store_rewrite {
    int64_t to; /* rewrite the sealed segments that begin before this offset */
    /*
     * > 0: join segments only if their greatest timestamps are in the same period of this length. Otherwise
     * new records would keep old ones from retention for ever.
     */
    int64_t period_ms;
    /*
     * Called without a lock for each batch of these segments, also before partition_start and from `to` on.
     * Calls rewrite_put for what stays. Any status but ST_OK ends the rewrite and is returned.
     */
    enum status (*fn)(void *user, const struct sealed_batch *b, struct rewrite *w);
    void *user;
    /* Results, also after an error: the sizes of the replaced files, and of their replacements. */
    int64_t old_bytes, new_bytes;
};

/*
 * Replace sealed segments, the oldest first, and join neighbours up to the topic's segment size. Each
 * replacement is atomic and durable before the next one begins; those before an error stay. A segment with
 * damage is never replaced. A new file takes at most half of the free space, otherwise: ST_NO_SPACE.
 * ST_AGAIN: retention or a trim has removed a segment in the meantime.
 */
MUST_USE enum status partition_rewrite(struct partition *p, struct store_rewrite *job);

/*
 * Copy a batch to the new file: the callback's own, or what is left of it, in one or more parts. Of its
 * offsets only the end counts (base_offset + records_count), which must be after that of the previous put, and
 * not after that of the callback's batch. The store adds the gap before it. ST_TOO_BIG: a file of over 4 GiB.
 */
MUST_USE enum status rewrite_put(struct rewrite *w, const struct store_batch *b);

/*
 * Store durably that a pass has left no outdated record before `end`, which is at most sealed_end. An end at
 * or before clean_end changes nothing. Only few marks are kept, so aged_end may follow age_ms / 8 late.
 */
MUST_USE enum status partition_mark_clean(struct partition *p, int64_t end, struct store_aging aging);
#endif
