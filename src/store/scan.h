/*
 * Reads a segment's file batch by batch, checks everything, and can continue after damage. An unreadable sector
 * is damage too, and never counts as zeros or as the end of the file. Blocks.
 */
#ifndef STORE_SCAN_H
#define STORE_SCAN_H

#include "base/base.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/index.h"

struct scan {
    struct file_window window; /* its limit is the end of the file */
    int64_t position;          /* of the next batch */
    int64_t offset;            /* it must begin with this */
    int64_t max_timestamp;     /* of all before it */
    bool resynced;             /* the next batch comes after damage, so it needs an index entry */
    int read_error;            /* the errno of the last unreadable sector that was needed; 0: none so far */
};

/* from: a point between two batches. Reads nothing. */
void scan_init(struct scan *s, int fd, const struct index_point *from, int64_t limit);
void scan_release(struct scan *s); /* fine on zeroed and on released */

/*
 * Take the next batch. payload_out: valid until the next call; NULL: do not read and check the payload.
 * ST_NOT_FOUND: exactly at the limit; ST_CORRUPT: there is no whole next batch, and the position stays; ST_IO; ST_NO_MEMORY
 */
MUST_USE enum status scan_next(struct scan *s, struct batch_header *out, const uint8_t **payload_out);

/* As scan_next with a check of the payload. Adds an entry to the index if one is due. */
MUST_USE enum status scan_next_indexed(struct scan *s, struct index *x, int64_t base_offset);

/*
 * After ST_CORRUPT: go to the next whole batch whose offset is at least the expected one. Bytes inside the payload of a good header are not searched.
 * ST_NOT_FOUND: there is none, and the position stays; ST_IO; ST_NO_MEMORY
 */
MUST_USE enum status scan_resync(struct scan *s);

/*
 * *end_out: after the last byte that is not zero, at least the position; the limit if a byte is unreadable.
 * ST_IO; ST_NO_MEMORY
 */
MUST_USE enum status scan_zero_tail(struct scan *s, int64_t *end_out);

/*
 * Whether the bad batch at the position looks as a power cut leaves it: its part of at least one disk sector
 * is all zeros. The scan does not move. ST_IO, ST_NO_MEMORY.
 */
MUST_USE enum status scan_has_hole(struct scan *s, bool *out);

/* After ST_CORRUPT: whether the file ends within the batch, or has only zeros from there on. As above. */
MUST_USE enum status scan_is_unfinished(struct scan *s, bool *out);
#endif
