/* Finds the valid batches of a segment that may be corrupt, and reads them by offset. Calls block. */
#ifndef STORE_SEGMENT_SALVAGE_H
#define STORE_SEGMENT_SALVAGE_H

#include "store/journal/journal_index.h"
#include "store/scan.h"

/* Valid batches that follow each other in the file and in their offsets. */
struct batch_run {
    struct index_point from, to;
};

struct salvaged_batch {
    struct batch_header header;
    const uint8_t *payload; /* until the salvage moves on; NULL: there is no batch */
};

/* The caller sets the first group of members, and zeroes the second. Zeroed has no batches. It must not move. */
struct segment_salvage {
    int fd; /* borrowed; -1: the file is missing */
    int64_t size_bytes;
    const struct journal_index *journal; /* borrowed; if not NULL, the file is read as after a replay */
    int dir_fd;                          /* of the journal; borrowed */
    struct journal_range segment;        /* without a journal, only its segment_base is used */
    struct index_point checked;          /* the batches before this point are known to be valid */
    int64_t offsets_end;                 /* no batch behind corruption has this offset or a later one */

    struct batch_run *runs; /* owned; ascending; the first one begins the file, and may be empty */
    int32_t runs_count, runs_room;
    struct index_point end; /* of the last run, and of the valid headers that follow it */
    struct scan scan;
    struct salvaged_batch last; /* that was read */
    int32_t last_run;
    struct index_point earlier; /* where the last read began, so that a look ahead is cheap */
};

/* Read the file from `checked` on. Release *s also after an error. Statuses as the next call. */
MUST_USE enum status segment_salvage_run(struct segment_salvage *s);
void segment_salvage_release(struct segment_salvage *s);

/*
 * The first valid batch that ends after the offset. Ascending offsets are the fastest.
 * ST_AGAIN: a batch that was valid is not valid now, or a server has reused the journal. Others as file_status.
 */
MUST_USE enum status segment_salvage_read(struct segment_salvage *s, int64_t offset,
                                          struct salvaged_batch *out);
#endif
