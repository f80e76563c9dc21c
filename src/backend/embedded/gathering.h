/*
 * On a slow disk, delays a sync until as many requests wait as were in flight before (STORE.md). Any thread.
 *
 * A producer with a backlog has a fixed number of requests in flight, and sends one for each response. If the
 * first of them starts a sync alone, the others wait for the end of that sync, and then for their own.
 */
#ifndef BACKEND_EMBEDDED_GATHERING_H
#define BACKEND_EMBEDDED_GATHERING_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/base.h"

/* The batches of one request share this weight, because a producer limits requests and not batches. */
#define REQUEST_WEIGHT ((int64_t)1 << 20)

/* The members are private. The first four are weights of written batches that need a sync. */
struct gathering {
    _Atomic int64_t waiting;                          /* for which no sync has begun */
    _Atomic int64_t pending;                          /* these, and those whose sync runs */
    _Atomic int64_t peak;                             /* of pending, since the last gathering_wait */
    _Atomic int64_t expected;                         /* during gathering_wait; otherwise 0 */
    _Atomic int64_t sync_us;                          /* a moving average */
    _Atomic int64_t urgent_until_us, paused_until_us; /* monotonic */
    _Atomic int32_t fast_score;                       /* above 0: the disk is fast */
    int32_t miss_score;                               /* only for gathering_wait, as is the next */
    int64_t earlier_peak;

    pthread_mutex_t lock;
    pthread_cond_t arrived;
};

void gathering_init(struct gathering *g); /* on zeroed memory */
void gathering_release(struct gathering *g);

/* Batches were written. is_urgent: one of their producers has no backlog, so a delay would only harm it. */
void gathering_add(struct gathering *g, int64_t weight, bool is_urgent);

/* Ends gathering_wait if it is due. Call this after gathering_add, once the batches are queued. */
void gathering_wake(struct gathering *g);

/* The sync of batches begins, or has ended. */
void gathering_begin(struct gathering *g, int64_t weight);
void gathering_end(struct gathering *g, int64_t weight);

/* The duration of a sync that had bytes to write. */
void gathering_measure(struct gathering *g, int64_t sync_us);

/* Whether the disk is slow, and no batch was urgent lately. */
bool gathering_has_slow_backlog(const struct gathering *g);

/* Whether a sync should begin with gathering_wait. */
bool gathering_is_on(const struct gathering *g);

/* Blocks for at most the time of a sync. One thread at a time. */
void gathering_wait(struct gathering *g);
#endif
