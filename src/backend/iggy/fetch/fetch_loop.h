/* The state that all Fetch requests of one loop share. On that loop, unless a comment says otherwise. */
#ifndef BACKEND_IGGY_FETCH_FETCH_LOOP_H
#define BACKEND_IGGY_FETCH_FETCH_LOOP_H

#include "backend/iggy/core/iggy_impl.h"
#include "backend/iggy/fetch/time_search.h"
#include "base/cache.h"

#define WATCH_BUCKETS 4096

/* The parts of watches by metadata whose topic name and partition have one hash. */
struct watch_bucket {
    struct link parts;           /* valid while the count is above 0 */
    _Atomic int32_t parts_count; /* read by other loops */
};

struct fetch_loop {
    struct bridge_loop *loop;
    struct cache positions;                     /* positions.c */
    struct cache resets;                        /* resets.c */
    struct time_searches searches;              /* time_search.c */
    struct watch_bucket watched[WATCH_BUCKETS]; /* watch.c */

    /* lookups.c */
    _Atomic int64_t second;       /* monotonic; read by other loops, as the next two */
    _Atomic int32_t quiet_count;  /* topics without another writer that were looked up in it */
    _Atomic int32_t quiet_before; /* the same for the second before */
    int32_t others_count;         /* such topics of the other loops, */
    int64_t others_tick;          /* as they were counted in this tick */
    int32_t listed_count;         /* topics in the last listing */
    int64_t list_after_ms;        /* after a listing has failed */
};

/* Before the loops run. ST_NO_MEMORY. */
MUST_USE enum status fetch_loop_new(struct bridge_loop *l, struct fetch_loop **out);

/* On any thread, after the loops have stopped. Takes NULL. */
void fetch_loop_free(struct fetch_loop *f);
#endif
