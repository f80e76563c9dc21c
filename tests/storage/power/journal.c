/*
 * A preload library for test_power_cuts.py. It keeps a journal of what the server writes to its files and what it
 * syncs. disk.py computes from the journal what a power cut can leave on the disk. The server's own files are written
 * as always.
 *
 * DISK_JOURNAL   the journal: entries in the order in which the calls ended
 * DISK_BOOT_ID   a file that the server reads instead of the kernel's boot_id, because a power cut means a new boot
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

/* An entry begins with these numbers. length bytes follow. */
struct entry {
    uint64_t kind, inode, position, length;
};
enum {
    WRITE = 1,  /* the bytes were written at this position of the file */
    RESIZE = 2, /* position is the new size of the file */
    SYNC_FILE =
        3, /* everything that the journal has about this file before this position of the journal is durable */
    SYNC_FOLDER =
        4, /* the bytes are the durable names in this folder: "INODE d NAME" or "INODE f NAME", each with a 0 */
};

static pthread_mutex_t journal_lock = PTHREAD_MUTEX_INITIALIZER;
static int journal_fd = -1;
static uint64_t journal_bytes;

static void journal_open(void) __attribute__((constructor));
static void journal_open(void) {
    const char *path = getenv("DISK_JOURNAL");
    journal_fd = path ? open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1;
    if (journal_fd < 0) {
        perror("DISK_JOURNAL");
        abort();
    }
}

static void journal_write(const void *bytes, size_t size) {
    for (size_t done = 0; done < size;) {
        ssize_t n = write(journal_fd, (const char *)bytes + done, size - done);
        if (n < 0)
            abort();
        done += (size_t)n;
    }
    journal_bytes += size;
}

/* Append an entry with the first `length` bytes of the pieces. */
static void journal_add(uint64_t kind, int fd, uint64_t position, const struct iovec *pieces, size_t length) {
    int error = errno;
    struct stat st;
    if (fstat(fd, &st) != 0)
        abort();
    struct entry entry = {kind, st.st_ino, position, length};
    pthread_mutex_lock(&journal_lock);
    journal_write(&entry, sizeof entry);
    for (; length > 0; pieces++) {
        size_t size = pieces->iov_len < length ? pieces->iov_len : length;
        journal_write(pieces->iov_base, size);
        length -= size;
    }
    pthread_mutex_unlock(&journal_lock);
    errno = error;
}

/* ---- writes ---- */

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t position) {
    static ssize_t (*real)(int, const struct iovec *, int, off_t);
    if (!real)
        real = dlsym(RTLD_NEXT, "pwritev");
    ssize_t n = real(fd, pieces, count, position);
    if (n > 0)
        journal_add(WRITE, fd, (uint64_t)position, pieces, (size_t)n);
    return n;
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t position) {
    struct iovec piece = {(void *)(uintptr_t)bytes, size};
    return pwritev(fd, &piece, 1, position);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t position) {
    return pwrite(fd, bytes, size, position);
}

int ftruncate(int fd, off_t size) {
    static int (*real)(int, off_t);
    if (!real)
        real = dlsym(RTLD_NEXT, "ftruncate");
    int result = real(fd, size);
    if (result == 0)
        journal_add(RESIZE, fd, (uint64_t)size, NULL, 0);
    return result;
}

int ftruncate64(int fd, off_t size) {
    return ftruncate(fd, size);
}

/* ---- syncs ---- */

static int sync_file(int fd, int (*real)(int)) {
    pthread_mutex_lock(&journal_lock);
    uint64_t before = journal_bytes;
    pthread_mutex_unlock(&journal_lock);
    int result = real(fd);
    if (result == 0)
        journal_add(SYNC_FILE, fd, before, NULL, 0);
    return result;
}

/* The names in a folder, as SYNC_FOLDER has them. */
static struct iovec list_folder(int fd) {
    struct iovec list = {0};
    FILE *out = open_memstream((char **)&list.iov_base, &list.iov_len);
    DIR *folder = fdopendir(openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!out || !folder)
        abort();
    for (struct dirent *e; (e = readdir(folder));)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            fprintf(out, "%llu %c %s%c", (unsigned long long)e->d_ino, e->d_type == DT_DIR ? 'd' : 'f',
                    e->d_name, 0);
    closedir(folder);
    fclose(out);
    return list;
}

/* Folders are synced one at a time, so the last list in the journal is the newest one. */
static int sync_folder(int fd, int (*real)(int)) {
    static pthread_mutex_t one_at_a_time = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&one_at_a_time);
    struct iovec list = list_folder(fd);
    int result = real(fd);
    if (result == 0)
        journal_add(SYNC_FOLDER, fd, 0, &list, list.iov_len);
    pthread_mutex_unlock(&one_at_a_time);
    free(list.iov_base);
    return result;
}

static int sync_any(int fd, int (*real)(int)) {
    struct stat st;
    return fstat(fd, &st) == 0 && S_ISDIR(st.st_mode) ? sync_folder(fd, real) : sync_file(fd, real);
}

int fsync(int fd) {
    return sync_any(fd, dlsym(RTLD_NEXT, "fsync"));
}

int fdatasync(int fd) {
    return sync_any(fd, dlsym(RTLD_NEXT, "fdatasync"));
}

/* ---- names ---- */

/* The journal knows a file by its inode number. A new file could get the number of a deleted one, so every deleted file
 * stays open until the server ends. */
static void keep_inode(int at_fd, const char *path) {
    int error = errno;
    int fd = openat(at_fd, path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    (void)fd;
    errno = error;
}

int unlinkat(int at_fd, const char *path, int flags) {
    static int (*real)(int, const char *, int);
    if (!real)
        real = dlsym(RTLD_NEXT, "unlinkat");
    keep_inode(at_fd, path);
    return real(at_fd, path, flags);
}

int unlink(const char *path) {
    return unlinkat(AT_FDCWD, path, 0);
}

int renameat(int from_fd, const char *from, int to_fd, const char *to) {
    static int (*real)(int, const char *, int, const char *);
    if (!real)
        real = dlsym(RTLD_NEXT, "renameat");
    keep_inode(to_fd, to);
    return real(from_fd, from, to_fd, to);
}

int openat(int at_fd, const char *path, int flags, ...) {
    static int (*real)(int, const char *, int, ...);
    if (!real)
        real = dlsym(RTLD_NEXT, "openat");
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    const char *boot_id = getenv("DISK_BOOT_ID");
    if (boot_id && strcmp(path, "/proc/sys/kernel/random/boot_id") == 0)
        path = boot_id;
    return real(at_fd, path, flags, mode);
}
