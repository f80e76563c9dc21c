/*
 * Replaces neighbouring sealed segments by one file, so that a crash at any moment leaves either the segments
 * or that file. The steps and their reasons: docs/internals/STORE.md. All calls block.
 */
#ifndef STORE_MERGE_H
#define STORE_MERGE_H

#include "store/partition.h"

#define MERGE_SEGMENTS_MAX 32 /* each has an open file */

struct merge {
    struct segment *old[MERGE_SEGMENTS_MAX]; /* referenced and in use */
    int32_t old_count;
    struct index index;     /* of the new file */
    struct index_point end; /* of the new file */
};

/*
 * With front_lock: replace the old segments by the synced file SEGMENT_NEW of the first one. After an error
 * they may be replaced too (segment.is_replaced). ST_AGAIN: one was removed. Others as file_status.
 */
MUST_USE enum status merge_commit(struct partition *p, const struct merge *m);

/* While a partition is opened: take replaced segments out of its sorted list. ST_IO, ST_NO_MEMORY. */
MUST_USE enum status merge_recover(struct partition *p);

/*
 * With front_lock, or while the partition is opened: delete the files that an interrupted merge has left, if
 * any. No segment may be removed before this succeeds. Statuses as file_status.
 */
MUST_USE enum status merge_finish(struct partition *p);
#endif
