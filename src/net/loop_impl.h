/* For the other files of net/, and for simulations. On the loop. */
#ifndef NET_LOOP_IMPL_H
#define NET_LOOP_IMPL_H

#include "base/base.h"

struct loop;
struct op;
struct uv_loop_s;

#define LOOP_SCRATCH_BYTES ((size_t)64 * 1024)

struct uv_loop_s *loop_uv(struct loop *loop);

/* LOOP_SCRATCH_BYTES of scratch memory for one event of one socket. */
uint8_t *loop_scratch(struct loop *loop);

/*
 * For a simulation in which the loop has no thread: one iteration on the calling thread, without a wait.
 * Returns the milliseconds until the next one is due, unless uv_backend_fd becomes readable; -1: no limit.
 */
int loop_run_once(struct loop *loop);
#endif
