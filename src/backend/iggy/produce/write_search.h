/*
 * Finds out whether Iggy has stored a write whose result is unknown, with protocol 0.11 (G-28). Every message
 * has its own id, so the search reads the partition until it meets the id of the last message. The messages
 * before that one are then stored too.
 *
 * A search can miss a write: it is bounded, and Iggy may execute the write later. It never finds one that
 * only a minority of the nodes has. Everything runs on the loop.
 */
#ifndef BACKEND_IGGY_PRODUCE_WRITE_SEARCH_H
#define BACKEND_IGGY_PRODUCE_WRITE_SEARCH_H

#include "backend/iggy/pages/topic_polls.h"

/* A search reads at most this many pages: half of them from from_offset on, and half at the partition's end. */
#define WRITE_SEARCH_PAGES_MAX  256
#define WRITE_SEARCH_PAGE_BYTES ((int64_t)256 << 10)

/* Zero it, and set the first group of fields. It cannot be cancelled, and needs no release. */
struct write_search {
    struct op op;
    const struct topic_metadata *metadata; /* borrowed until done */
    int32_t partition;
    struct iggy_u128 last_id; /* of the last message */
    int64_t messages_count;   /* at least 1 */
    int64_t from_offset;      /* the end of the partition before the write, or a lower offset */
    int64_t deadline_ms;      /* monotonic */
    int64_t sent_ms;          /* monotonic: when the write began; 0: this is its first search */
    bool awaits_restart;      /* as in struct iggy_request */

    int64_t base_offset; /* out, with ST_OK: of the first message */

    /* private */
    struct bridge_loop *loop;
    struct poll_request poll;
    int64_t next, end; /* the offsets that are left to read */
    int32_t pages_count, pauses_count;
    int32_t confirmations; /* nodes that have the message at `next` */
    struct call_pause pause;
};

/*
 * op.status  ST_OK: Iggy has the messages. ST_NOT_FOUND: it does not, as far as the search has read.
 *            ST_UNAVAILABLE, ST_NO_MEMORY: try again later. Others: as poll_result, and they can last
 */
void write_search_start(struct bridge_loop *l, struct write_search *s, op_fn *done);
#endif
