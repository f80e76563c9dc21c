/*
 * Rebuilds a range of a partition, batch by batch: from the segment's file, else from the journal, else from a
 * backup. An empty Kafka batch takes the place of lost ones, so all other records keep their offsets.
 * Calls block. Statuses are as for segment_salvage_read and segment_writer_put.
 */
#ifndef STORE_SEGMENT_REBUILD_H
#define STORE_SEGMENT_REBUILD_H

#include "store/inspect/folder_walk.h"
#include "store/inspect/segment_writer.h"

/* The caller sets the first group of members, and zeroes the second. Pointers are borrowed. */
struct segment_rebuild {
    struct folder_walk *walk;
    const struct partition_snapshot *partition;
    struct segment_salvage *file, *replayed;
    struct segment_writer *writer; /* NULL: only find the result */
    bool prints;    /* the lost and restored offsets, which are then added to the walk's result */
    int64_t offset; /* the first one; afterwards the end of the result */
    int64_t end;    /* of the range */
    bool is_last;   /* the backup may also have offsets from `end` on */
    bool is_compacted;

    int64_t lost_count, restored_count; /* offsets from the start of the log on */
    int64_t lost_end;                   /* after the last lost one */
    struct batch_header previous;       /* the last batch with records; zeroed: none */
};

MUST_USE enum status segment_rebuild_run(struct segment_rebuild *r);
#endif
