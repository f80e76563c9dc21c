/* What a backup or a repair does with one segment that the walk has found damaged. Blocks. */
#ifndef STORE_SEGMENT_REPAIR_H
#define STORE_SEGMENT_REPAIR_H

#include "store/inspect/folder_walk.h"

enum segment_action {
    SEGMENT_ESTIMATE,      /* only set the results */
    SEGMENT_WRITE_QUIETLY, /* into the backup or, unless it is a plan, in the segment's place */
    SEGMENT_WRITE,         /* and print the consequences */
};

struct segment_repair {
    struct folder_walk *walk;
    const struct segment_check *check; /* its segment has fd -1 if the file is missing */

    /* Results: */
    int64_t end; /* the first offset of the next segment that stays, or the end of the log */
    int64_t lost_count, restored_count;
    bool is_end_unknown; /* the log may have had offsets from `end` on */
};

/* Statuses as segment_rebuild_run. */
MUST_USE enum status segment_repair_run(struct segment_repair *r, enum segment_action action);

/* Move a segment's files to the originals, if the walk is a repair that is applied. As file_status. */
MUST_USE enum status segment_repair_set_aside(const struct folder_walk *w, int64_t base_offset);
#endif
