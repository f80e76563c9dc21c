/*
 * A preload library: writes and syncs of the server's files fail at random.
 *
 * DISK_FAULTS   a file with one line for each kind of fault: "write ERRNO PERCENT", "short 0 PERCENT" or
 *               "sync ERRNO PERCENT". Nothing fails as long as this file does not exist.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

/* Whether this call has this fault. Sets errno to that of the fault. */
static int has_fault(const char *kind) {
    FILE *file = fopen(getenv("DISK_FAULTS"), "re");
    if (!file)
        return 0;
    char name[16];
    int error, percent, found = 0;
    while (!found && fscanf(file, "%15s %d %d", name, &error, &percent) == 3)
        found = strcmp(name, kind) == 0 && random() % 100 < percent;
    fclose(file);
    if (found)
        errno = error;
    return found;
}

/* A failed write has written half of its first piece, and so has a short one. */
ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t position) {
    static ssize_t (*real)(int, const struct iovec *, int, off_t);
    if (!real)
        real = dlsym(RTLD_NEXT, "pwritev");
    struct iovec half = {pieces->iov_base, (pieces->iov_len + 1) / 2};
    if (has_fault("short"))
        return real(fd, &half, 1, position);
    if (has_fault("write")) {
        int error = errno;
        real(fd, &half, 1, position);
        errno = error;
        return -1;
    }
    return real(fd, pieces, count, position);
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t position) {
    struct iovec piece = {(void *)(uintptr_t)bytes, size};
    return pwritev(fd, &piece, 1, position);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t position) {
    return pwrite(fd, bytes, size, position);
}

int fsync(int fd) {
    int (*real)(int) = dlsym(RTLD_NEXT, "fsync");
    return has_fault("sync") ? -1 : real(fd);
}

int fdatasync(int fd) {
    int (*real)(int) = dlsym(RTLD_NEXT, "fdatasync");
    return has_fault("sync") ? -1 : real(fd);
}
