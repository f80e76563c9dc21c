/*
 * A library for LD_PRELOAD: adds N minutes to the wall clock, where N is the size of the file LATER_DATE. The
 * file LATER_UPTIME does the same for the monotonic clock.
 */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock_id, struct timespec *tp) {
    int failed = (int)syscall(SYS_clock_gettime, clock_id, tp);
    const char *file = clock_id == CLOCK_REALTIME ? getenv("LATER_DATE") : NULL;
    if (clock_id == CLOCK_MONOTONIC || clock_id == CLOCK_MONOTONIC_COARSE)
        file = getenv("LATER_UPTIME");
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
