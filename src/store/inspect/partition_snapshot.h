/*
 * The files that a partition had at one moment, seen from outside the server. Segments are kept open, so they
 * stay readable when retention deletes them or compaction replaces them. Calls block.
 */
#ifndef STORE_PARTITION_SNAPSHOT_H
#define STORE_PARTITION_SNAPSHOT_H

#include <sys/stat.h>

#include "store/segment.h"

struct snapshot_segment {
    int64_t base_offset;
    int fd; /* owned; -1: not open */
    ino_t inode;
    struct timespec changed; /* identifies a file that is not open, because its inode can be reused */
    bool is_missing;         /* from partition_snapshot_add_missing */
};

/* The caller sets the first three members, and zeroes the others. */
struct partition_snapshot {
    int dir_fd;         /* of the data folder; borrowed */
    const char *folder; /* below dir_fd; borrowed */
    int32_t files_max;  /* segments that are kept open, apart from the last one */

    struct snapshot_segment *segments; /* owned; ascending */
    int32_t count, room;
    struct file_name *markers; /* owned; the files that a backup copies as they are */
    int32_t markers_count, markers_room;
    int64_t start;         /* of the log, after DeleteRecords; otherwise 0 */
    bool is_start_unknown; /* set by the caller: no file shows which segment was the first */
    bool is_merging;       /* segments that begin within an earlier one are leftovers */
};

/* A missing folder is an empty partition. ST_AGAIN: the files change too often; as file_status. */
MUST_USE enum status partition_snapshot_take(struct partition_snapshot *p);
void partition_snapshot_release(struct partition_snapshot *p);

/* Set s->fd of a segment beyond files_max. ST_AGAIN: the file was replaced or deleted; as file_status. */
MUST_USE enum status partition_snapshot_open(const struct partition_snapshot *p, struct snapshot_segment *s);

/* Add a segment that has no file, unless one begins at this offset. ST_NO_MEMORY. */
MUST_USE enum status partition_snapshot_add_missing(struct partition_snapshot *p, int64_t base_offset);

/* The first segment after s that begins at the offset or later. NULL: there is none. */
const struct snapshot_segment *partition_snapshot_next(const struct partition_snapshot *p,
                                                       const struct snapshot_segment *s, int64_t offset);

/* Whether the folder still has this file under the segment's name. */
bool partition_snapshot_is_current(const struct partition_snapshot *p, const struct snapshot_segment *s);

/* The path of a segment's file below the data folder. */
void partition_snapshot_path(const struct partition_snapshot *p, const struct snapshot_segment *s,
                             enum file_kind file, char out[PARTITION_PATH_BYTES]);
#endif
