/*
 * Compaction of one partition: when a pass is due, and which records it removes (docs/OPERATING.md).
 * store/partition_rewrite.h replaces the files. cleaner.c chooses the partitions.
 */
#ifndef BACKEND_EMBEDDED_COMPACT_H
#define BACKEND_EMBEDDED_COMPACT_H

#include "backend/topic_settings.h"
#include "base/counter.h"
#include "store/store.h"

/*
 * What one call of compaction_run leaves for the next one of the partition. Zeroed at the start, which costs
 * one read of the compacted part in the background. A pass reads that part anyway, so no file stores this.
 */
struct compaction_progress {
    int64_t swept_end; /* no tombstone is left before this offset */
    int64_t goal_end;  /* passes follow each other up to this offset, because the key map was full */
};

struct compaction {
    struct partition *partition; /* the caller holds its topic */
    struct compaction_progress *progress;
    struct topic_rules rules;
    int64_t map_bytes_max;     /* of key_map_init */
    struct counter *map_bytes; /* shows the size of the key map to other threads */
    const _Atomic bool *stopping;
    int64_t (*now_wall_ms)(void);
    /* Results; zeroed by the caller: */
    bool has_passed;
    int64_t wait_ms; /* without appends, the next call is due after this time; 0: the key map was full */
    int64_t read_bytes, removed_records;
    int64_t old_bytes, new_bytes; /* of the files that were replaced, and of their replacements */
};

/*
 * Seal the active segment and run one pass, as far as these are due. Blocks. One call for a partition at a
 * time. ST_CANCELED: stopping was set. Others as partition_rewrite.
 */
MUST_USE enum status compaction_run(struct compaction *c);
#endif
