/*
 * A library for LD_PRELOAD. Files whose path contains $COLD_PATHS are never in the page cache, and all other
 * files always are. The other variables are optional.
 *
 * HELD_READS    While this file exists, no cold read returns. Each of these reads appends one byte to it.
 * COLD_READ_US  A cold read takes so many microseconds for each MiB.
 * SLOW_SYNC_US  Each sync takes so many microseconds longer.
 * SYNC_GAP_US   Syncs begin at least so many microseconds apart, as under the quota of a network disk.
 * SLOW_PATHS    The last two apply only to files whose path contains this text.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static bool path_contains(int fd, const char *text) {
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return text && readlink(link, path, sizeof path - 1) > 0 && strstr(path, text);
}

static bool is_cold(int fd) {
    return path_contains(fd, getenv("COLD_PATHS"));
}

static void delay(const char *variable, double factor) {
    const char *us = getenv(variable);
    if (us)
        usleep((useconds_t)(strtod(us, NULL) * factor));
}

static void hold(void) {
    const char *path = getenv("HELD_READS");
    const int fd = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (fd < 0)
        return;

    (void)!write(fd, "x", 1);
    close(fd);
    while (access(path, F_OK) == 0)
        usleep(1000);
}

ssize_t pread(int fd, void *out, size_t size, off_t at) {
    if (is_cold(fd)) {
        hold();
        delay("COLD_READ_US", (double)size / (1 << 20));
    }
    return syscall(SYS_pread64, fd, out, size, at);
}

ssize_t preadv2(int fd, const struct iovec *pieces, int count, off_t at, int flags) {
    if ((flags & RWF_NOWAIT) && is_cold(fd)) {
        errno = EAGAIN;
        return -1;
    }
    return preadv(fd, pieces, count, at);
}

static void wait_for_turn(void) {
    static atomic_llong next_us; /* the earliest turn that no thread has taken */
    const char *gap_us = getenv("SYNC_GAP_US");
    if (!gap_us)
        return;

    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    const long long now_us = now.tv_sec * 1000000LL + now.tv_nsec / 1000;

    long long seen_us = atomic_load(&next_us), turn_us;
    do
        turn_us = seen_us > now_us ? seen_us : now_us;
    while (!atomic_compare_exchange_weak(&next_us, &seen_us, turn_us + strtoll(gap_us, NULL, 10)));

    if (turn_us > now_us)
        usleep((useconds_t)(turn_us - now_us));
}

static void delay_sync(int fd) {
    const char *text = getenv("SLOW_PATHS");
    if (text && !path_contains(fd, text))
        return;

    wait_for_turn();
    delay("SLOW_SYNC_US", 1);
}

int fdatasync(int fd) {
    delay_sync(fd);
    return (int)syscall(SYS_fdatasync, fd);
}

int fsync(int fd) {
    delay_sync(fd);
    return (int)syscall(SYS_fsync, fd);
}
