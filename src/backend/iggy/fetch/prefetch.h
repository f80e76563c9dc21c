/*
 * Prefetching for consumers that read a partition from page to page.
 *
 * While one page is converted to Kafka records and sent to the consumer, the next page is already requested from the Iggy server.
 * Server, gateway and consumer then work at the same time.
 *
 * Each loop has one prefetcher, and all functions must be called on that loop.
 */
#ifndef BACKEND_IGGY_PREFETCH_H
#define BACKEND_IGGY_PREFETCH_H

#include "backend/iggy/fetch/reads.h"

enum prefetch_state {
    PREFETCH_MISS,      /* the page was not prefetched: request it */
    PREFETCH_USED,      /* the part is answered */
    PREFETCH_IN_FLIGHT, /* the page was requested: done runs when it arrives, then call prefetch_use */
};

/* Answers p with a prefetched page that begins at its offset. */
enum prefetch_state prefetch_claim(struct read_part *p, op_fn *done);

/* Answers p with the page that has arrived. False: the prefetch has failed, so request the page. */
bool prefetch_use(struct read_part *p);

/*
 * Call this when the server has answered p. The first page of a consumer only leaves a hint. A consumer that continues at a hint within
 * METADATA_FRESH_MS reads sequentially, and its next page is requested now.
 * count: how many messages were polled for; 0 with FetchMessages, which is limited by bytes
 */
void prefetch_next(const struct read_part *p, uint32_t count);

enum status prefetcher_new(struct bridge_loop *l, struct prefetcher **out) MUST_USE;

/* Drops the pages that have arrived, and starts no more requests. Closing the connections ends those in flight. */
void prefetcher_stop(struct prefetcher *prefetcher);

/* Takes NULL. */
void prefetcher_free(struct prefetcher *prefetcher);
#endif
