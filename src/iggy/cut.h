/*
 * Cuts the response to a poll out of stored batches. Messages are borrowed. A batch of which only a part is wanted gets a new header, with its old
 * base_offset. Any thread.
 */
#ifndef IGGY_CUT_H
#define IGGY_CUT_H

#include "base/wbuf.h"
#include "iggy/batch.h"

/* The limits and the result, for any number of iggy_cut_add. */
struct iggy_cut {
    uint64_t offset;    /* of the first wanted message; then of the next one */
    uint32_t count_max; /* messages that may still be added */
    int64_t bytes_max;  /* bytes that may still be added; the first message always fits */
    bool no_producer;   /* remove the producer section, which clients before 0.12.2 can refuse */

    uint32_t count; /* of added messages */
    int64_t bytes;
    bool full; /* a limit was reached */
};

/* Appends what is wanted of consecutive batches to out. ST_BAD_RECORD: malformed; errors as wbuf_put. After an error, release out. */
MUST_USE enum status iggy_cut_add(struct iggy_cut *cut, struct bytes batches, struct wbuf *out);
#endif
