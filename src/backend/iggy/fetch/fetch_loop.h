/* The state that all Fetch requests of one loop share. On that loop, unless a comment says otherwise. */
#ifndef BACKEND_IGGY_FETCH_FETCH_LOOP_H
#define BACKEND_IGGY_FETCH_FETCH_LOOP_H

#include "backend/iggy/core/iggy_impl.h"
#include "base/cache.h"

struct fetch_loop {
    struct bridge_loop *loop;
    struct cache positions;        /* positions.c */
    struct link watches;           /* watch.c: those that wait by metadata */
    _Atomic int32_t watches_count; /* read by other loops */

    /* lookups.c */
    int64_t second;                    /* monotonic */
    int32_t quiet_count, quiet_before; /* topics without new messages that were looked up in it, and before */
    int32_t listed_count;              /* topics in the last listing */
    int64_t list_after_ms;             /* after a listing has failed */
};

/* Before the loops run. ST_NO_MEMORY. */
enum status fetch_loop_new(struct bridge_loop *l, struct fetch_loop **out) MUST_USE;

/* On any thread, after the loops have stopped. Takes NULL. */
void fetch_loop_free(struct fetch_loop *f);
#endif
