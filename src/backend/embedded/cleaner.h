/*
 * Chooses the partitions to compact, and reports the passes. Partitions take turns in the order in which they
 * became due. A partition without appends and without a near deadline is in no list and costs nothing here.
 *
 *   append, new settings, upkeep -> cleaner_wake -> woken -> cleaner_run: compaction_run
 *                                                     ^-- waiting <--+  due before the next upkeep
 */
#ifndef BACKEND_EMBEDDED_CLEANER_H
#define BACKEND_EMBEDDED_CLEANER_H

#include <pthread.h>
#include <stdio.h>

#include "backend/embedded/compact.h"
#include "base/list.h"

#define CLEANER_PERIOD_MS 1000 /* between two calls of cleaner_run */

struct embedded;

/* The cleaner's part of a partition. Zeroed at the start. */
struct cleaner_entry {
    /* Changed under the cleaner's lock: */
    struct link link;
    struct topic *topic; /* held while the entry is in a list */
    struct partition *partition;
    _Atomic bool is_woken;
    /* Used only by cleaner_run: */
    int32_t failures_count; /* in a row */
    int64_t due_ms;
    struct compaction_progress progress;
};

struct cleaner {
    pthread_mutex_t lock;       /* for the lists; never held over I/O */
    struct link woken, waiting; /* struct cleaner_entry */
    uint64_t last_change;       /* the last store_change that cleaner_run has seen */
    struct counter pending, map_bytes;
    struct counter passes, failures, read_bytes, removed_bytes, removed_records, busy_us;
};

void cleaner_init(struct cleaner *c);
void cleaner_release(struct cleaner *c); /* after the work pool has stopped, and before store_close */

/* Let the next cleaner_run check a partition of a topic that compacts. Any thread. */
void cleaner_wake(struct cleaner *c, struct topic *t, struct partition *p);

/* Compact the partitions that are due. Blocks, but returns soon after b->stopping. One call at a time. */
void cleaner_run(struct embedded *b);

void cleaner_write_metrics(const struct cleaner *c, FILE *to); /* any thread */
#endif
