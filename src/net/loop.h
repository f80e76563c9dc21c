/*
 * An event loop: a thread with a libuv loop, a queue of completed operations, and a mailbox for other threads. There is one for each CPU core. A
 * connection and its requests are on the same loop, so handlers need no locks.
 */
#ifndef NET_LOOP_H
#define NET_LOOP_H

#include "base/base.h"
#include "net/op.h"

struct timers;

/* A loop that does not run yet. index: for the thread's name. ST_NO_MEMORY, ST_IO. */
MUST_USE enum status loop_new(int index, struct loop **out);

/* Start its thread. ST_IO. */
MUST_USE enum status loop_start(struct loop *loop);

/*
 * Wait until all sockets of the loop are closed and everything that was posted has run, and end its thread. What is posted later never runs. Does not
 * wait for timers. Not on a loop.
 */
void loop_stop(struct loop *loop);

void loop_free(struct loop *loop); /* after loop_stop, or never started; takes NULL */

/* Monotonic, updated once in each iteration. On the loop. */
int64_t loop_now_ms(const struct loop *loop);

/* How often the loop has polled its sockets. On the loop. */
uint64_t loop_polls_count(const struct loop *loop);

/* The loop of this thread; NULL: the thread has none. */
struct loop *loop_current(void);

/* The loop's timers (net/timer.h). On the loop. */
struct timers *loop_timers(struct loop *loop);

/* Run op->done on op->loop soon. To run a function on a loop, call op_init with that loop, then loop_post. Any thread. */
void loop_post(struct op *op);

/*
 * As loop_post, but op runs only after the sockets were polled: for an operation that takes long and posts
 * itself again. Only on op->loop.
 */
void loop_post_later(struct op *op);

/*
 * Run hook->done once, at the end of this iteration, after everything that is ready: for work that is cheaper in batches, such as sending responses.
 * No effect if hook is already queued. On the loop.
 */
void loop_at_end(struct loop *loop, struct op *hook);
#endif
