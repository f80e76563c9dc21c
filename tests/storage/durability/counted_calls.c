/*
 * Loaded into the server by test_wasted_work.py. Each of these calls adds the kind of its thread to a file
 * in the folder $CALLS:
 *
 * segment-sync           a sync of a segment has returned
 * waiting-sync           one of partition 1 waits, because the file held-sync exists
 * writeback              sync_file_range; it waits while the file held-writeback exists
 * signal, locked-signal  pthread_cond_signal; the second one if the thread holds its mutex
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static void control_path(const char *name, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/%s", getenv("CALLS"), name);
}

static void note(const char *call) {
    char path[PATH_MAX], thread[16];
    control_path(call, path);
    pthread_getname_np(pthread_self(), thread, sizeof thread);

    const int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    dprintf(fd, "%.*s\n", (int)strcspn(thread, "-"), thread);
    close(fd);
}

static int exists(const char *name) {
    char path[PATH_MAX];
    control_path(name, path);
    return access(path, F_OK) == 0;
}

int fdatasync(int fd) {
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0)
        abort();

    while (strstr(path, "/1/00000000000000000000.log") && exists("held-sync")) {
        note("waiting-sync");
        usleep(10000);
    }

    const int failed = NEXT(fdatasync)(fd);
    if (!failed && strstr(path, "0000.log"))
        note("segment-sync");
    return failed;
}

int sync_file_range(int fd, off64_t position, off64_t size, unsigned flags) {
    note("writeback");
    while (exists("held-writeback"))
        usleep(1000);
    return NEXT(sync_file_range)(fd, position, size, flags);
}

/* The mutex of each condition is known from its first wait. */
#define CONDITIONS_MAX 256

static struct {
    pthread_cond_t *_Atomic condition;
    pthread_mutex_t *_Atomic mutex;
} waits[CONDITIONS_MAX];

int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex) {
    const size_t i = (size_t)condition / sizeof(pthread_cond_t) % CONDITIONS_MAX;
    waits[i].mutex = mutex;
    waits[i].condition = condition;
    return NEXT(pthread_cond_wait)(condition, mutex);
}

int pthread_cond_signal(pthread_cond_t *condition) {
    const size_t i = (size_t)condition / sizeof(pthread_cond_t) % CONDITIONS_MAX;
    if (waits[i].condition == condition)
        note(waits[i].mutex->__data.__owner == gettid() ? "locked-signal" : "signal");
    return NEXT(pthread_cond_signal)(condition);
}
