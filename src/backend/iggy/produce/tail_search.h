/*
 * Chooses the polls of the search for a producer's last batch, from the newest unknown offsets to older ones
 * (G-40). Each page but the first shrinks the unknown range, whatever Iggy returns. No I/O and no clock:
 * tail_read.c sends the polls. One thread at a time.
 */
#ifndef BACKEND_IGGY_TAIL_SEARCH_H
#define BACKEND_IGGY_TAIL_SEARCH_H

#include "base/range_set.h"

/* Limits of one search: the bytes read, and the age of a page relative to the newest one. */
#define TAIL_BYTES_MAX ((int64_t)32 << 20)
#define TAIL_AGE_US    ((uint64_t)300 * 1000000)

/* The response to a poll. */
struct tail_page {
    struct number_range offsets; /* of its messages, not below the poll's; empty: it has none */
    int64_t found_offset;        /* below wanted.until; no lower offset needs a search. 0: none */
    int64_t bytes;
    int64_t message_bytes; /* to expect of each message of the next page; above 0 */
    uint64_t appended_us;  /* of its first message, by Iggy's clock */
    bool has_failed;       /* it is empty, although the partition's end is above the poll's offset */
};

struct tail_search {
    struct number_range wanted; /* the offsets left to search, from the producer's last batch found */
    struct number_range poll;   /* the offsets to ask for next */
    uint64_t newest_us;         /* the highest appended_us so far */
    bool is_resumable; /* it stops only when it has passed both limits; set it after tail_search_init */

    int64_t read_bytes; /* private, as the rest */
    int64_t gap_from;   /* -1, or the offsets before wanted.until are unused, at most from this one on */
    struct number_range failed; /* polls at both of its ends have failed; empty: none */
};

enum tail_result {
    TAIL_POLLS,
    TAIL_DONE,
    TAIL_AT_LIMIT, /* TAIL_BYTES_MAX; with is_resumable, both limits. `wanted` has the rest */
};

/* The number of messages to ask for when a search has read this much. At least 1. */
int64_t tail_page_count(int64_t read_bytes, int64_t message_bytes);

/* wanted: not empty. */
void tail_search_init(struct tail_search *s, struct number_range wanted, int64_t message_bytes);

/* Takes the response to s->poll. Adds to `known` the offsets that are read, unused or unreadable. */
MUST_USE enum tail_result tail_search_step(struct tail_search *s, struct range_set *known,
                                           const struct tail_page *page);
#endif
