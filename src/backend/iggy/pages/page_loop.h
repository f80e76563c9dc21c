/* What one loop keeps for its page requests. On that loop, unless a comment says otherwise. */
#ifndef BACKEND_IGGY_PAGES_PAGE_LOOP_H
#define BACKEND_IGGY_PAGES_PAGE_LOOP_H

#include "backend/iggy/core/iggy_impl.h"
#include "backend/iggy/metadata/listing.h"

#define FETCH_TURNS 1024

/* For waits.c. */
struct loop_waits {
    struct link checked; /* page_request: the waits for several partitions */
    struct timer tick;
    int64_t tick_ms; /* of the last check */
    struct listing_lookup listing;
    int32_t listed_count;  /* topics in the last listing */
    int64_t list_after_ms; /* after a listing has failed */
};

struct page_loop {
    struct bridge_loop *loop;
    uint32_t turns[FETCH_TURNS]; /* fetch.c, by connection */
    int32_t requests_count;      /* of page_request.h */
    int32_t reads_count;         /* their parts, without those that wait at the server */
    struct timer expiry;         /* of the page cache */
    struct op *stopped;
    struct loop_waits waits;

    struct iggy_request ping;
    int64_t pinged_ms; /* when the last ping that Iggy has answered was sent */
};

MUST_USE enum status page_loop_new(struct bridge_loop *l, struct page_loop **out);

/* After the connections were closed. `stopped` is posted when the last request has ended. */
void page_loop_stop(struct page_loop *f, struct op *stopped);

void page_loop_free(struct page_loop *f); /* takes NULL; any thread after the stop */

/* After an addition to the page cache: the loop removes the chunks when they expire. */
void page_loop_expire_later(struct page_loop *f);

/* Whether Iggy has answered a ping that was sent after this time. If not, one is under way afterwards. */
bool page_loop_has_pinged(struct page_loop *f, int64_t after_ms);

/* A request has ended, and may have added to the page cache. */
void page_loop_request_ended(struct bridge_loop *l);
#endif
