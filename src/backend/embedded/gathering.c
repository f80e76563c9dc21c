#include "backend/embedded/gathering.h"

#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/condition.h"

/*
 * A disk is slow if hardly any sync is shorter than this. On a fast disk, large syncs take that long too, but
 * there it is better that the disk writes some requests while the producer sends the others.
 */
#define SLOW_SYNC_US    1000
#define FAST_SYNC_SCORE 64 /* a slow sync takes 1 away */
#define FAST_SCORE_MAX  4096

#define SYNC_US_MAX    20000 /* a longer sync counts as this, so that a stall causes no long waits */
#define AVERAGED_SYNCS 16
#define URGENT_SYNCS   4 /* the pause after an urgent batch, as a multiple of the average sync time */

/* A wait in vain raises a score, and any other takes 1 away. At its limit the gathering pauses. */
#define MISS_SCORE     3
#define MISS_SCORE_MAX 18
#define MISSED_SYNCS   200

void gathering_init(struct gathering *g) {
    condition_init_monotonic(&g->arrived);
    pthread_mutex_init(&g->lock, NULL);
}

void gathering_release(struct gathering *g) {
    assert(g->pending == 0 && g->waiting == 0);
    pthread_cond_destroy(&g->arrived);
    pthread_mutex_destroy(&g->lock);
}

/* The pauses, the peak and the measurements are estimates, so an update may be lost in a race. */
void gathering_add(struct gathering *g, int64_t weight, bool is_urgent) {
    const int64_t pending = g->pending += weight;
    g->waiting += weight;
    if (pending > g->peak)
        g->peak = pending;
    if (is_urgent)
        g->urgent_until_us = clock_us() + URGENT_SYNCS * g->sync_us;
}

void gathering_wake(struct gathering *g) {
    const int64_t expected = g->expected;
    if (expected > 0 && (g->waiting >= expected || !gathering_is_on(g))) {
        pthread_mutex_lock(&g->lock);
        pthread_cond_signal(&g->arrived);
        pthread_mutex_unlock(&g->lock);
    }
}

void gathering_begin(struct gathering *g, int64_t weight) {
    g->waiting -= weight;
    assert(g->waiting >= 0);
}

void gathering_end(struct gathering *g, int64_t weight) {
    g->pending -= weight;
    assert(g->pending >= 0);
}

void gathering_measure(struct gathering *g, int64_t sync_us) {
    const int64_t average_us = g->sync_us;
    g->sync_us = average_us + (MIN(sync_us, SYNC_US_MAX) - average_us) / AVERAGED_SYNCS;

    const int32_t score = g->fast_score + (sync_us < SLOW_SYNC_US ? FAST_SYNC_SCORE : -1);
    g->fast_score = MAX(MIN(score, FAST_SCORE_MAX), 0);
}

bool gathering_has_slow_backlog(const struct gathering *g) {
    return g->fast_score == 0 && g->sync_us >= SLOW_SYNC_US && clock_us() >= g->urgent_until_us;
}

bool gathering_is_on(const struct gathering *g) {
    return gathering_has_slow_backlog(g) && clock_us() >= g->paused_until_us;
}

/* The kernel ends the wait by its own clock, but a preloaded library can shift that of clock_us. */
static struct timespec deadline_after(int64_t wait_us) {
    struct timespec now = {0};
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);

    const int64_t ns = now.tv_nsec + wait_us * 1000;
    return (struct timespec){now.tv_sec + ns / 1000000000, ns % 1000000000};
}

void gathering_wait(struct gathering *g) {
    /* Two syncs count, because the last one may have had only the rest of a burst. */
    const int64_t last_peak = atomic_exchange(&g->peak, g->pending), peak = MAX(last_peak, g->earlier_peak);
    g->earlier_peak = last_peak;
    if (!gathering_is_on(g))
        return;

    const struct timespec until = deadline_after(g->sync_us);
    bool is_missed = false;

    pthread_mutex_lock(&g->lock);
    g->expected = peak - peak / 1000; /* the weights of batches are rounded */
    while (g->waiting < g->expected && !is_missed && gathering_is_on(g))
        is_missed = pthread_cond_timedwait(&g->arrived, &g->lock, &until) != 0;
    g->expected = 0;
    pthread_mutex_unlock(&g->lock);

    g->miss_score = is_missed ? g->miss_score + MISS_SCORE : MAX(g->miss_score - 1, 0);
    if (g->miss_score >= MISS_SCORE_MAX) {
        g->miss_score = 0;
        g->paused_until_us = clock_us() + MISSED_SYNCS * g->sync_us;
    }
}
