/*
 * A thread that may block runs a function on a loop, and waits until the work that the function has begun is
 * over. Each loop_call_end lets one loop_call_wait return, also one that begins later.
 */
#ifndef NET_LOOP_CALL_H
#define NET_LOOP_CALL_H

#include <pthread.h>

#include "net/op.h"

#define LOOP_CALL_NO_DEADLINE INT64_MAX

struct loop_call {
    struct op begin; /* the argument of the function; the rest is private */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    int32_t ends_count; /* for which no wait has returned */
};

void loop_call_init(struct loop_call *call);
void loop_call_release(struct loop_call *call); /* not while a loop can still end the call */

/* Runs fn on the loop soon. Any thread. */
void loop_call_start(struct loop_call *call, struct loop *loop, op_fn *fn);

/* Any thread. The waiting thread may free the call at once, so the caller must not use it afterwards. */
void loop_call_end(struct loop_call *call);

/* False: the deadline (monotonic) came first, and the work goes on. Blocks, so not on a loop. */
bool loop_call_wait(struct loop_call *call, int64_t deadline_ms);

/* loop_call_start, and loop_call_wait without a deadline. */
void loop_call_run(struct loop_call *call, struct loop *loop, op_fn *fn);
#endif
