/*
 * Gateways without CLUSTER=on share no members. So a gateway locks a group while that has members, and the
 * other gateways refuse the group (D11-130). Only the bridge without CLUSTER=on has a struct group_locks
 * (backend.h).
 *
 * The functions and callbacks run on the backend's first loop, which is the coordinator's.
 */
#ifndef BACKEND_GROUP_LOCKS_H
#define BACKEND_GROUP_LOCKS_H

#include "base/base.h"
#include "base/list.h"

enum lock_result {
    LOCK_ALLOWED,
    LOCK_ELSEWHERE, /* another gateway has the lock, and has just shown that it runs */
    LOCK_IN_DOUBT,  /* it is not known whether the gateway with the lock runs, or there is no memory */
};

/* The calls for one group end in the order of their starts, except at their deadlines. */
struct group_lock_call {
    struct str group;    /* borrowed until done */
    bool takes;          /* false: only ask whether another gateway has the lock */
    int64_t deadline_ms; /* monotonic */

    /* Must not start a call. */
    void (*done)(struct group_lock_call *call, enum lock_result result);

    struct link link; /* in a list of the backend; to cancel the call, remove it */
};

/* How the backend calls the coordinator; never inside `start`. The names are borrowed. */
struct group_lock_events {
    /* Also true for a member that has only got its id. Asked once a second for each lock; false releases it. */
    bool (*has_members)(struct group_lock_events *events, struct str group);

    /* Another gateway has the lock now, so the coordinator must drop the group. */
    void (*lost)(struct group_lock_events *events, struct str group);
};

struct group_locks {
    /*
     * Once, before the first call; any thread. events: borrowed until the backend stops. host, port: where the
     * first listener is bound.
     */
    void (*attach)(struct group_locks *locks, struct group_lock_events *events, struct str host,
                   int32_t port);

    /* True: the result is LOCK_ALLOWED, and done does not run. Otherwise done runs, perhaps at once. */
    bool (*start)(struct group_locks *locks, struct group_lock_call *call);
};
#endif
