/*
 * Callers on one loop that wait for the same answer of the Iggy server.
 *
 * One request serves all callers whose data it makes recent enough. Those that came too late for it get the answer to the next request (D2-50).
 */
#ifndef BACKEND_IGGY_WAITERS_H
#define BACKEND_IGGY_WAITERS_H

#include "backend/iggy/core/iggy_impl.h"

/* The beginning of a struct whose user waits. Its fields are fields of that struct (-fms-extensions), which may be cast to it. Can be cancelled. */
struct waiter {
    struct op op;
    int64_t newer_than_ms; /* the data must have been requested after this time (monotonic); 0: any age */
    int64_t deadline_ms;   /* monotonic; then it ends with ST_TIMED_OUT */
    bool at_leader;        /* if a request is sent for it, no follower of a cluster may answer (D4-9) */

    /* private */
    struct bridge_loop *loop;
    bool covered;                    /* the request in flight was sent after this waiter came */
    void (*retry)(struct waiter *w); /* while it waits for the feed (feed.h) */
    struct timer timer;
    struct link link;
};

/* Before it joins a list or ends. Keeps the fields that are not private. */
void waiter_start(struct waiter *w, struct bridge_loop *l, op_fn *done);

/* Queues a waiter that is in no list. Without memory for its timer it ends with ST_NO_MEMORY instead. */
void waiter_join(struct link *waiters, struct waiter *w);

/* Moves a waiter to a list in which its deadline does not end it. */
void waiter_hold(struct link *waiters, struct waiter *w);

/* Whether data that was requested at this time is recent enough. */
bool waiter_accepts(const struct waiter *w, int64_t requested_ms);

/* A request is sent now: its answer is recent enough for all that wait already. True: one has at_leader. */
bool waiters_cover(struct link *waiters);

/* Removes the first waiter that accepts data of this age. NULL: there is none. */
struct waiter *waiters_take(struct link *waiters, int64_t requested_ms);

void waiter_end(struct waiter *w, enum status st);
#endif
