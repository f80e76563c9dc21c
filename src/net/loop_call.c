#include "net/loop_call.h"

#include <time.h>

#include "base/condition.h"
#include "net/loop.h"

#define MS_PER_SECOND 1000
#define NS_PER_MS     1000000

void loop_call_init(struct loop_call *call) {
    condition_init_monotonic(&call->changed);
    pthread_mutex_init(&call->lock, NULL);
    call->ends_count = 0;
}

void loop_call_release(struct loop_call *call) {
    pthread_cond_destroy(&call->changed);
    pthread_mutex_destroy(&call->lock);
}

void loop_call_start(struct loop_call *call, struct loop *loop, op_fn *fn) {
    op_init(&call->begin, loop, fn);
    loop_post(&call->begin);
}

void loop_call_end(struct loop_call *call) {
    pthread_mutex_lock(&call->lock);
    call->ends_count++;
    pthread_cond_signal(&call->changed);
    pthread_mutex_unlock(&call->lock);
}

bool loop_call_wait(struct loop_call *call, int64_t deadline_ms) {
    assert(deadline_ms >= 0);
    const struct timespec until = {.tv_sec = (time_t)(deadline_ms / MS_PER_SECOND),
                                   .tv_nsec = (long)(deadline_ms % MS_PER_SECOND) * NS_PER_MS};

    pthread_mutex_lock(&call->lock);
    for (int error = 0; call->ends_count == 0 && error == 0;)
        error = deadline_ms == LOOP_CALL_NO_DEADLINE
                    ? pthread_cond_wait(&call->changed, &call->lock)
                    : pthread_cond_timedwait(&call->changed, &call->lock, &until);
    const bool has_ended = call->ends_count > 0;
    call->ends_count -= has_ended;
    pthread_mutex_unlock(&call->lock);
    return has_ended;
}

void loop_call_run(struct loop_call *call, struct loop *loop, op_fn *fn) {
    loop_call_start(call, loop, fn);
    loop_call_wait(call, LOOP_CALL_NO_DEADLINE);
}
