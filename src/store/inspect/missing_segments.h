/* Finds the segments that a partition has lost, by their traces in other files. Blocks. */
#ifndef STORE_MISSING_SEGMENTS_H
#define STORE_MISSING_SEGMENTS_H

#include "store/inspect/folder_walk.h"

/* Add them to the snapshot of the walk's partition, and remove the files that a plan sets aside. As file_status. */
MUST_USE enum status missing_segments_find(const struct folder_walk *w, struct partition_snapshot *p);
#endif
