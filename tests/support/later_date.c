/*
 * A library for LD_PRELOAD: adds N minutes to the wall clock, where N is the size of the file LATER_DATE. The
 * file LATER_UPTIME does the same for the monotonic clock.
 *
 * With LATER_STOP, the monotonic clock stands still while that file exists.
 * Compiled with MOVED_WAITS, timed waits follow that clock too.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000LL
#define SLICE_MS  50 /* after this time a waiting thread reads the clock again */

static int64_t ns_of(const struct timespec *t) {
    return t->tv_sec * SECOND_NS + t->tv_nsec;
}

static struct timespec timespec_of(int64_t ns) {
    return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

static int64_t true_uptime_ns(void) {
    struct timespec now = {0};
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return ns_of(&now);
}

static bool is_stopped(void) {
    const char *file = getenv("LATER_STOP");
    const int saved = errno;
    const bool exists = file && access(file, F_OK) == 0;
    errno = saved;
    return exists;
}

static int64_t stoppable_uptime_ns(void) {
    static _Atomic int64_t latest_ns;
    const int64_t now_ns = true_uptime_ns();
    int64_t seen_ns = is_stopped() ? INT64_MAX : latest_ns;
    while (seen_ns < now_ns && !atomic_compare_exchange_weak(&latest_ns, &seen_ns, now_ns))
        continue;
    return latest_ns;
}

int clock_gettime(clockid_t clock_id, struct timespec *tp) {
    int failed = (int)syscall(SYS_clock_gettime, clock_id, tp);
    const char *file = clock_id == CLOCK_REALTIME ? getenv("LATER_DATE") : NULL;
    if (clock_id == CLOCK_MONOTONIC || clock_id == CLOCK_MONOTONIC_COARSE) {
        file = getenv("LATER_UPTIME");
        if (getenv("LATER_STOP"))
            *tp = timespec_of(stoppable_uptime_ns());
    }
    struct stat s;
    if (!failed && file && stat(file, &s) == 0)
        tp->tv_sec += s.st_size * 60;
    return failed;
}

time_t time(time_t *timer) {
    struct timespec now = {0};
    clock_gettime(CLOCK_REALTIME, &now);
    if (timer)
        *timer = now.tv_sec;
    return now.tv_sec;
}

#ifdef MOVED_WAITS
/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): those of libc are reserved */

/* The server's conditions use the monotonic clock. The end of a slice is a spurious wakeup. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until) {
    struct timespec now = {0};
    clock_gettime(CLOCK_MONOTONIC, &now);
    if (ns_of(&now) >= ns_of(until))
        return ETIMEDOUT;

    const struct timespec end = timespec_of(true_uptime_ns() + SLICE_MS * SECOND_NS / 1000);
    pthread_cond_clockwait(condition, lock, CLOCK_MONOTONIC, &end);
    return 0;
}

int epoll_pwait(int epoll, struct epoll_event *events, int count, int wait_ms, const sigset_t *mask) {
    if (wait_ms > SLICE_MS || (wait_ms > 0 && is_stopped()))
        wait_ms = SLICE_MS;
    return (int)syscall(SYS_epoll_pwait, epoll, events, count, wait_ms, mask, _NSIG / 8);
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int wait_ms) {
    return epoll_pwait(epoll, events, count, wait_ms, NULL);
}

/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
#endif
