/*
 * Loaded into the server by test_appends.py. Each write to a segment adds the name of its thread to the file
 * $WRITES/threads. While $WRITES/slow exists, it takes half a second. While $WRITES/failing exists, writes to
 * the journal fail.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

static int open_control(const char *name, int flags) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", getenv("WRITES"), name);
    return open(path, flags | O_CLOEXEC, 0600);
}

static int is_set(const char *name) {
    const int fd = open_control(name, O_RDONLY);
    return fd >= 0 && close(fd) == 0;
}

static void note_thread(void) {
    char name[16];
    const int fd = open_control("threads", O_WRONLY | O_CREAT | O_APPEND);
    pthread_getname_np(pthread_self(), name, sizeof name);
    dprintf(fd, "%s\n", name);
    close(fd);
}

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t position) {
    ssize_t (*real)(int, const struct iovec *, int, off_t) = dlsym(RTLD_NEXT, "pwritev");
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0)
        abort();

    if (strstr(path, "/journal-") && is_set("failing")) {
        errno = EIO;
        return -1;
    }
    if (strstr(path, "0.log")) {
        note_thread();
        if (is_set("slow"))
            usleep(500000);
    }
    return real(fd, pieces, count, position);
}
