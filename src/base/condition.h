/* Condition variables whose timed waits do not depend on the wall clock. */
#ifndef BASE_CONDITION_H
#define BASE_CONDITION_H

#include <pthread.h>
#include <time.h>

/* Deadlines of pthread_cond_timedwait are then on CLOCK_MONOTONIC. Release it with pthread_cond_destroy. */
static inline void condition_init_monotonic(pthread_cond_t *condition) {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(condition, &attributes);
    pthread_condattr_destroy(&attributes);
}
#endif
