/* Writes batches into new segments, and puts those in the place of old ones. Calls block; as file_status. */
#ifndef STORE_SEGMENT_WRITER_H
#define STORE_SEGMENT_WRITER_H

#include "store/index.h"
#include "store/inspect/repair_files.h"

struct written_segment {
    int64_t base_offset;
    struct index index;
    struct index_point end;
};

/* The caller sets the first group of members, and zeroes the second. */
struct segment_writer {
    int dir_fd;                 /* borrowed, as are the next two */
    const char *folder;         /* of the partition, below dir_fd */
    struct repair_files *files; /* NULL: old files need not be kept */
    int64_t written_wall_ms;    /* the modification time for the files; 0: now */
    int fd;                     /* owned; -1 at first */

    struct written_segment *segments; /* owned */
    int32_t count, room;
    uint8_t *buffer; /* owned */
    size_t buffered_bytes;
};

/* Add the next batch. may_roll: it may begin another segment. ST_TOO_BIG: it does not fit, and may not. */
MUST_USE enum status segment_writer_put(struct segment_writer *w, const struct store_batch *b, bool may_roll);

/*
 * Sync the segments, and give them their names. end: the offset after the batches, if any.
 * If no segment begins there, an empty one is added. So a start ignores the old file's journal entries.
 */
MUST_USE enum status segment_writer_finish(struct segment_writer *w, int64_t end);

/* Deletes unfinished files. */
void segment_writer_release(struct segment_writer *w);
#endif
