/*
 * A library for LD_PRELOAD: the byte ranges that bad_reads.py lists in the file $BAD_READS cannot be read.
 *
 * As on Linux, a read returns the bytes before such a range, and fails with EIO only if it begins inside.
 * A range is readable again once it has been overwritten whole, or cut off and written anew.
 * Each call is passed on to the next library, so name this one first.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define RANGES_MAX 256
#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

/* The same structs are in bad_reads.py. */
struct range {
    int64_t inode, birth_ns; /* a new file can get the inode number of a deleted one */
    int64_t from, to;
    _Atomic int64_t failures_left;
};

static struct control {
    _Atomic int64_t ranges_count, failures_count;
    struct range ranges[RANGES_MAX];
} * control;

__attribute__((constructor)) static void map_control(void) {
    const char *path = getenv("BAD_READS");
    if (!path)
        return;

    const int fd = open(path, O_RDWR | O_CLOEXEC);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (control == MAP_FAILED)
        abort();
    close(fd);
}

static bool may_have_ranges(int fd, struct statx *file_out) {
    return control && control->ranges_count > 0 &&
           statx(fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, file_out) == 0 &&
           S_ISREG(file_out->stx_mode);
}

static bool is_in_file(const struct range *range, const struct statx *file) {
    const int64_t birth_ns =
        file->stx_mask & STATX_BTIME ? file->stx_btime.tv_sec * 1000000000 + file->stx_btime.tv_nsec : 0;
    return range->failures_left > 0 && range->inode == (int64_t)file->stx_ino && range->birth_ns == birth_ns;
}

/* Reduce *size to the readable bytes at position (-1: the file's own). False: the read fails with error. */
static bool limit_read(int fd, off_t position, int error, size_t *size) {
    struct statx file;
    if (*size == 0 || !may_have_ranges(fd, &file))
        return true;
    if (position < 0)
        position = lseek(fd, 0, SEEK_CUR);

    for (int64_t i = 0; i < control->ranges_count && position < (off_t)file.stx_size; i++) {
        struct range *range = &control->ranges[i];
        if (!is_in_file(range, &file) || position >= range->to)
            continue;

        if (position >= range->from) {
            range->failures_left -= error == EIO;
            control->failures_count += error == EIO;
            errno = error;
            return false;
        }
        if (*size > (size_t)(range->from - position))
            *size = (size_t)(range->from - position);
    }
    return true;
}

/* Call before a write. */
static void heal_overwritten(int fd, off_t position, size_t size) {
    struct statx file;
    if (!may_have_ranges(fd, &file))
        return;

    const off_t end = position + (off_t)size, file_end = (off_t)file.stx_size;
    for (int64_t i = 0; i < control->ranges_count; i++) {
        struct range *range = &control->ranges[i];
        const bool is_covered = position <= range->from && (end >= range->to || end >= file_end);
        if (is_in_file(range, &file) && (is_covered || file_end <= range->from))
            range->failures_left = 0;
    }
}

static size_t total_bytes(const struct iovec *pieces, int count) {
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += pieces[i].iov_len;
    return size;
}

ssize_t read(int fd, void *out, size_t size) {
    return limit_read(fd, -1, EIO, &size) ? NEXT(read)(fd, out, size) : -1;
}

ssize_t pread(int fd, void *out, size_t size, off_t position) {
    return limit_read(fd, position, EIO, &size) ? NEXT(pread)(fd, out, size, position) : -1;
}

/* A bad sector is never in the page cache, so RWF_NOWAIT gets EAGAIN. */
ssize_t preadv2(int fd, const struct iovec *pieces, int count, off_t position, int flags) {
    size_t size = total_bytes(pieces, count);
    if (!limit_read(fd, position, flags & RWF_NOWAIT ? EAGAIN : EIO, &size))
        return -1;

    struct iovec readable[count + 1];
    for (int i = 0; i < count; i++) {
        readable[i] = (struct iovec){pieces[i].iov_base, pieces[i].iov_len < size ? pieces[i].iov_len : size};
        size -= readable[i].iov_len;
    }
    return NEXT(preadv2)(fd, readable, count, position, flags);
}

ssize_t sendfile(int target, int source, off_t *position, size_t size) {
    if (!limit_read(source, position ? *position : -1, EIO, &size))
        return -1;
    return NEXT(sendfile)(target, source, position, size);
}

ssize_t copy_file_range(int source, off_t *from, int target, off_t *to, size_t size, unsigned flags) {
    if (!limit_read(source, from ? *from : -1, EIO, &size))
        return -1;
    return NEXT(copy_file_range)(source, from, target, to, size, flags);
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t position) {
    heal_overwritten(fd, position, size);
    return NEXT(pwrite)(fd, bytes, size, position);
}

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t position) {
    heal_overwritten(fd, position, total_bytes(pieces, count));
    return NEXT(pwritev)(fd, pieces, count, position);
}

__typeof__(pread64) pread64 __attribute__((alias("pread")));
__typeof__(preadv64v2) preadv64v2 __attribute__((alias("preadv2")));
__typeof__(sendfile64) sendfile64 __attribute__((alias("sendfile")));
__typeof__(pwrite64) pwrite64 __attribute__((alias("pwrite")));
__typeof__(pwritev64) pwritev64 __attribute__((alias("pwritev")));
