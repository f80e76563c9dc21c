/*
 * The entries of the journal files in a data folder, by partition: for the start after a crash, and for
 * backup and verify beside a running server. Calls block. Several threads may use a loaded index.
 */
#ifndef STORE_JOURNAL_INDEX_H
#define STORE_JOURNAL_INDEX_H

#include "store/journal/journal_format.h"

struct indexed_file {
    char name[JOURNAL_NAME_BYTES];
    int fd;               /* owned */
    int64_t damaged_byte; /* of an unreadable block, or an invalid one with valid ones after it; -1: none */
    int read_error;       /* the errno if that block is unreadable, otherwise 0 */
    bool is_torn;         /* the last block is half written, or damaged */
};

struct journal_entry {
    struct journal_range range;
    int32_t file;          /* in journal_index.files */
    int32_t file_position; /* of the range's bytes */
};

/* Zeroed is empty. */
struct journal_index {
    struct indexed_file *files; /* owned */
    int32_t files_count, files_room;
    struct journal_entry *entries; /* owned; by topic, partition, segment and position */
    int32_t count, room;
    char failed_name[JOURNAL_NAME_BYTES]; /* of the file at which the load has failed; may be empty */
};

/* Read all journal files into an empty index. Release it also after an error. Statuses as file_status. */
MUST_USE enum status journal_index_load(struct journal_index *x, int dir_fd);
void journal_index_release(struct journal_index *x);

/* False: a server has recycled or deleted a file since the load. */
bool journal_index_is_current(const struct journal_index *x, int dir_fd);

/*
 * Write the entries of one segment to its file, or to a copy of it. The file is not synced.
 *
 * from     the segment, and the position before which the file is complete. Its `bytes` are not used
 * fd       -1: write nothing
 * end_out  the position after the last entry, at least from->position. Also set after an error
 * ST_CORRUPT: all entries were written, but there is a gap before one of them. Others as file_status.
 */
MUST_USE enum status journal_index_apply(const struct journal_index *x, const struct journal_range *from,
                                         int fd, int64_t *end_out);

/* The first entry of the same partition that does not come before this range. NULL: there is none. */
const struct journal_range *journal_index_first(const struct journal_index *x,
                                                const struct journal_range *from);

/* `bytes` has this range of a segment. Overwrite the parts that have entries. Statuses as file_status. */
MUST_USE enum status journal_index_overlay(const struct journal_index *x, const struct journal_range *range,
                                           uint8_t *bytes);
#endif
