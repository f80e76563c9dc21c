/* What one loop keeps for all its reads. On that loop, unless a comment says otherwise. */
#ifndef BACKEND_IGGY_PAGES_FETCH_LOOP_H
#define BACKEND_IGGY_PAGES_FETCH_LOOP_H

#include "backend/iggy/core/iggy_impl.h"
#include "base/cache.h"

#define FETCH_TURNS 1024

struct fetch_loop {
    struct bridge_loop *loop;
    uint32_t turns[FETCH_TURNS];   /* fetch.c, by connection */
    struct cache positions;        /* read_part.c */
    struct link watches;           /* watch.c: those that wait by metadata */
    _Atomic int32_t watches_count; /* read by other loops */

    /* lookups.c */
    int64_t second;                    /* monotonic */
    int32_t quiet_count, quiet_before; /* topics without new messages that were looked up in it, and before */
    int32_t listed_count;              /* topics in the last listing */
    int64_t list_after_ms;             /* after a listing has failed */

    int32_t requests_count; /* of page_request.h */
    int32_t reads_count;    /* their parts, without those that wait at the server */
    struct timer expiry;    /* of the page cache */
    struct op *stopped;
};

enum status fetch_loop_new(struct bridge_loop *l, struct fetch_loop **out) MUST_USE;

/* After the connections were closed. `stopped` is posted when the last request has ended. */
void fetch_loop_stop(struct fetch_loop *f, struct op *stopped);

void fetch_loop_free(struct fetch_loop *f); /* takes NULL; any thread after the stop */

/* A request has ended, and may have added to the page cache. */
void fetch_loop_request_ended(struct bridge_loop *l);
#endif
