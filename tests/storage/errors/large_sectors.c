/*
 * A preload library for test_costs.py: a write with O_DIRECT fails with EINVAL unless it begins and ends at a
 * multiple of $SECTOR_BYTES. Each write that fails with EINVAL, also in the kernel, adds a byte to $REFUSED.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

static bool is_aligned(const struct iovec *pieces, int count, off_t position) {
    const long sector_bytes = strtol(getenv("SECTOR_BYTES") ?: "1", NULL, 10);
    /* NOLINTNEXTLINE(clang-analyzer-optin.taint.TaintedDiv): the test sets the variable */
    bool aligned = position % sector_bytes == 0;
    for (int i = 0; i < count; i++)
        aligned = aligned && (long)pieces[i].iov_len % sector_bytes == 0;
    return aligned;
}

static ssize_t refuse(void) {
    const int file = open(getenv("REFUSED") ?: "", O_WRONLY | O_APPEND | O_CLOEXEC);
    if (write(file, "x", 1) != 1)
        abort();
    close(file);

    errno = EINVAL;
    return -1;
}

ssize_t pwritev(int fd, const struct iovec *iovec, int count, off_t offset) {
    ssize_t (*real)(int, const struct iovec *, int, off_t) = dlsym(RTLD_NEXT, "pwritev");
    if ((fcntl(fd, F_GETFL) & O_DIRECT) && !is_aligned(iovec, count, offset))
        return refuse();

    const ssize_t written = real(fd, iovec, count, offset);
    return written < 0 && errno == EINVAL ? refuse() : written;
}
