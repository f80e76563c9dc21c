/* The timers of a loop. They share one uv_timer_t, because uv_close would free a timer only later. On the loop. */
#ifndef NET_TIMER_H
#define NET_TIMER_H

#include "base/base.h"

struct timer;
struct timers;
struct uv_loop_s;
typedef void timer_fn(struct timer *t);

/* Embedded by its user. Zeroed: not set. */
struct timer {
    timer_fn *fire;
    int64_t due_ms; /* monotonic */
    int32_t place;  /* in the heap, from 1; 0: not set */
};

/* Call fire once, at due_ms or soon after. A timer that is set already gets the new time, which never fails. ST_NO_MEMORY. */
MUST_USE enum status timer_set(struct timers *timers, struct timer *t, timer_fn *fire, int64_t due_ms);

/* No effect if t is not set. */
void timer_clear(struct timers *timers, struct timer *t);

/* For loop.c. timers_close before the last uv_run, timers_free after it. */
MUST_USE enum status timers_new(struct uv_loop_s *uv, struct timers **out);
void timers_close(struct timers *timers); /* takes NULL */
void timers_free(struct timers *timers);  /* takes NULL */

/* Fire the timers that are due, earliest first. A timer that sets itself again and again does not block the loop. */
void timers_run(struct timers *timers, int64_t now_ms);
#endif
