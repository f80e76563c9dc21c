/*
 * The library of the campaign and of power cuts. It makes calls fail, moves the clocks, and keeps the
 * simulated disk. It treats all files of the volume alike, whatever their names and formats.
 *
 * Each variable may be missing.
 *
 * CAMPAIGN_CONTROL  a file with struct control, which machine.py changes while the server runs. Without it, the
 *                   volume is an ordinary folder (Disk of disk.py)
 * CAMPAIGN_VOLUME   the mount point of the volume, or that folder
 * CAMPAIGN_BOOT_ID  a file that the server reads instead of the kernel's boot_id
 * CAMPAIGN_DISK     only for a simulated volume, whose files are then the page cache: a folder with
 *                     INODE        the bytes of a file that are on the disk
 *                     INODE.pages  struct pending, then one byte for each page: enum page
 *                     INODE.names  the names of a folder that are on the disk: "INODE d NAME" or
 *                                  "INODE f NAME", each followed by a zero byte
 *
 * The server can be killed between any two lines. So a page becomes dirty before it is written, and clean after
 * it is copied.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library has reserved names */

#define PAGE_BYTES  4096
#define WAIT_MS_MAX 20 /* a loop that sleeps must notice a jump of the clock */

/* CALL_CUT only counts real errors of ftruncate. CALL_WRITE makes it fail. */
enum call { CALL_WRITE, CALL_SHORT_WRITE, CALL_SYNC, CALL_OPEN, CALL_KILL, CALL_CUT, CALLS };

/* After `skip` calls, `count` calls fail. `failed` only grows, and includes the errors of a real device. */
struct fault {
    _Atomic int64_t skip, count, failed;
};

struct control {
    _Atomic int64_t monotonic_s, wall_s; /* added to the clocks */
    _Atomic int64_t sync_us;             /* between the work of a sync and its return */
    _Atomic int64_t files_max;           /* the limit on open files that the server sees; 0: the real one */
    _Atomic int64_t lost_pages;          /* page n is lost in a failed sync if bit n % 63 is set */
    struct fault faults[CALLS];
};

enum page { PAGE_CLEAN, PAGE_DIRTY, PAGE_LOST };

struct pending {
    int64_t cut;   /* 1 + the smallest size to which the file was cut since its last sync; 0: none */
    int64_t error; /* a write in the background has failed, and no sync has reported that yet */
};

static struct control unused, *control = &unused;
static const char *volume, *disk, *boot_id;
static dev_t device;
static pthread_mutex_t disk_lock = PTHREAD_MUTEX_INITIALIZER;

static void require(bool is_true, const char *what) {
    if (is_true)
        return;
    fprintf(stderr, "the campaign's library has failed: %s: %s\n", what, strerror(errno));
    _exit(99);
}

static int real_open(int at_fd, const char *path, int flags, mode_t mode) {
    return (int)syscall(SYS_openat, at_fd, path, flags, mode);
}

static void put(int fd, const void *bytes, size_t size, off_t position) {
    require(syscall(SYS_pwrite64, fd, bytes, size, position) == (long)size, "write");
}

static void resize(int fd, off_t size) {
    require(syscall(SYS_ftruncate, fd, size) == 0, "resize");
}

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("CAMPAIGN_CONTROL");
    struct stat st;
    volume = getenv("CAMPAIGN_VOLUME");
    disk = getenv("CAMPAIGN_DISK");
    boot_id = getenv("CAMPAIGN_BOOT_ID");
    if (volume) {
        require(stat(volume, &st) == 0, volume);
        device = st.st_dev;
    }
    if (!path)
        return;

    const int fd = real_open(AT_FDCWD, path, O_RDWR, 0);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    require(control != MAP_FAILED, path);
    close(fd);
}

static bool is_ordinary_folder(void) {
    return control == &unused;
}

/* ---- faults ---- */

static bool fails(enum call call) {
    struct fault *f = &control->faults[call];
    /* NOLINTNEXTLINE(bugprone-inc-dec-in-conditions): || orders the three */
    if (f->count <= 0 || f->skip-- > 0 || f->count-- <= 0)
        return false;
    f->failed++;
    return true;
}

static void may_die(void) {
    if (fails(CALL_KILL))
        raise(SIGKILL);
}

static int refuse(int error) {
    errno = error;
    return -1;
}

static bool is_on_volume(int fd, struct stat *out) {
    return fd >= 0 && fstat(fd, out) == 0 && out->st_dev == device;
}

/* The kernel stamps a file with its own clock, which has not jumped. */
static void stamp(int fd) {
    const int error = errno;
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};
    if (control->wall_s != 0 && clock_gettime(CLOCK_REALTIME, &times[1]) == 0)
        futimens(fd, times);
    errno = error;
}

/* ---- the simulated disk, with disk_lock ---- */

static void disk_path(ino_t inode, const char *suffix, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/%llu%s", disk, (unsigned long long)inode, suffix);
}

static int disk_open(ino_t inode, const char *suffix) {
    char path[PATH_MAX];
    disk_path(inode, suffix, path);
    const int fd = real_open(AT_FDCWD, path, O_RDWR | O_CREAT, 0600);
    require(fd >= 0, path);
    return fd;
}

static size_t pages_in(off_t size) {
    return (size_t)(size + PAGE_BYTES - 1) / PAGE_BYTES;
}

static void make_dirty(ino_t inode, off_t position, size_t size) {
    if (!disk || size == 0)
        return;
    const size_t first = (size_t)position / PAGE_BYTES, count = pages_in(position + (off_t)size) - first;
    char *pages = malloc(count);
    require(pages, "memory");
    memset(pages, PAGE_DIRTY, count);

    const int fd = disk_open(inode, ".pages");
    put(fd, pages, count, (off_t)(sizeof(struct pending) + first));
    close(fd);
    free(pages);
}

static void note_cut(ino_t inode, off_t size) {
    if (!disk)
        return;
    struct pending pending = {0};
    const int fd = disk_open(inode, ".pages");
    require(pread(fd, &pending, sizeof pending, 0) >= 0, "read");

    if (pending.cut == 0 || size + 1 < pending.cut)
        pending.cut = size + 1;
    put(fd, &pending, sizeof pending, 0);
    resize(fd, (off_t)(sizeof pending + pages_in(size)));
    close(fd);
}

static void copy_pages(int from_fd, int to_fd, size_t first, size_t count) {
    static char bytes[256 * PAGE_BYTES];
    for (size_t at = first * PAGE_BYTES, end = at + count * PAGE_BYTES; at < end; at += sizeof bytes) {
        const ssize_t got =
            syscall(SYS_pread64, from_fd, bytes, end - at < sizeof bytes ? end - at : sizeof bytes, at);
        require(got >= 0, "read");
        put(to_fd, bytes, (size_t)got, (off_t)at);
    }
}

/* Copy the dirty pages and the size to the disk. Lost pages stay as they are. */
static void store_pages(int fd, const struct stat *st, struct pending *pending, char *pages) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd); /* fd itself may be only for writing */
    const int from_fd = real_open(AT_FDCWD, path, O_RDONLY, 0), to_fd = disk_open(st->st_ino, "");
    if (pending->cut > 0 && pending->cut - 1 < lseek(to_fd, 0, SEEK_END))
        resize(to_fd, pending->cut - 1);
    pending->cut = 0;

    for (size_t first = 0, end = 0, count = pages_in(st->st_size); first < count; first = ++end) {
        while (end < count && pages[end] == PAGE_DIRTY)
            pages[end++] = PAGE_CLEAN;
        copy_pages(from_fd, to_fd, first, end - first);
    }

    resize(to_fd, st->st_size);
    close(to_fd);
    close(from_fd);
}

/*
 * Write the dirty pages back. has_failed: some are lost instead, and count as clean from now on, as on Linux.
 * reports: the call returns an error of this or an earlier write, which no later call then returns.
 */
static bool write_back(int fd, bool has_failed, bool reports) {
    struct stat st;
    require(fstat(fd, &st) == 0, "stat");
    const size_t count = pages_in(st.st_size), size = sizeof(struct pending) + count;
    struct pending *pending = calloc(1, size);
    const int pages_fd = disk_open(st.st_ino, ".pages");
    require(pending && pread(pages_fd, pending, size, 0) >= 0, "read");

    char *pages = (char *)(pending + 1);
    for (size_t i = 0; has_failed && i < count; i++)
        if (pages[i] == PAGE_DIRTY && (control->lost_pages >> i % 63 & 1))
            pages[i] = PAGE_LOST;

    const bool has_error = has_failed || pending->error;
    if (!has_error)
        store_pages(fd, &st, pending, pages);
    pending->error = has_error && !reports;

    put(pages_fd, pending, size, 0);
    close(pages_fd);
    free(pending);
    return !has_error;
}

static void store_names(int fd, ino_t inode) {
    char path[PATH_MAX], new_path[PATH_MAX];
    disk_path(inode, ".names", path);
    disk_path(inode, ".new", new_path);
    FILE *out = fopen(new_path, "w");
    DIR *folder = fdopendir(real_open(fd, ".", O_RDONLY | O_DIRECTORY, 0));
    require(out, new_path);

    for (const struct dirent *e; folder && (e = readdir(folder));)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            fprintf(out, "%llu %c %s%c", (unsigned long long)e->d_ino, e->d_type == DT_DIR ? 'd' : 'f',
                    e->d_name, 0);

    if (folder)
        closedir(folder);
    require(fclose(out) == 0 && syscall(SYS_renameat2, AT_FDCWD, new_path, AT_FDCWD, path, 0) == 0, path);
}

/* ---- writes ---- */

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t position) {
    struct stat st;
    if (!is_on_volume(fd, &st) || count == 0)
        return syscall(SYS_pwritev, fd, pieces, count, position, 0);
    may_die();

    /* A failed or short write has written half of its first piece. O_DIRECT needs whole pages. */
    struct iovec half = {pieces->iov_base, pieces->iov_len / 2};
    if (pieces->iov_len % PAGE_BYTES == 0)
        half.iov_len -= half.iov_len % PAGE_BYTES;
    const bool has_failed = fails(CALL_WRITE);
    if (has_failed || (half.iov_len > 0 && fails(CALL_SHORT_WRITE))) {
        pieces = &half;
        count = 1;
    }

    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += pieces[i].iov_len;

    pthread_mutex_lock(&disk_lock);
    make_dirty(st.st_ino, position, size);
    const ssize_t written = syscall(SYS_pwritev, fd, pieces, count, position, 0);
    stamp(fd);
    pthread_mutex_unlock(&disk_lock);
    return has_failed ? refuse(EIO) : written;
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t position) {
    return pwritev(fd, &(struct iovec){(void *)bytes, size}, 1, position);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t position) {
    return pwrite(fd, bytes, size, position);
}

int ftruncate(int fd, off_t size) {
    struct stat st;
    if (!is_on_volume(fd, &st))
        return (int)syscall(SYS_ftruncate, fd, size);
    may_die();
    if (fails(CALL_WRITE))
        return refuse(EIO);

    pthread_mutex_lock(&disk_lock);
    const bool shrinks = fstat(fd, &st) == 0 && size < st.st_size;
    if (shrinks && size % PAGE_BYTES != 0)
        make_dirty(st.st_ino, size, 1);
    const int result = (int)syscall(SYS_ftruncate, fd, size);
    if (result != 0)
        control->faults[CALL_CUT].failed++;
    if (shrinks && result == 0)
        note_cut(st.st_ino, size);
    stamp(fd);
    pthread_mutex_unlock(&disk_lock);
    return result;
}

int ftruncate64(int fd, off_t size) {
    return ftruncate(fd, size);
}

int fallocate(int fd, int mode, off_t position, off_t size) {
    struct stat st;
    if (!is_on_volume(fd, &st))
        return (int)syscall(SYS_fallocate, fd, mode, position, size);
    may_die();

    pthread_mutex_lock(&disk_lock);
    if (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
        make_dirty(st.st_ino, position, (size_t)size);
    const int result = (int)syscall(SYS_fallocate, fd, mode, position, size);
    pthread_mutex_unlock(&disk_lock);
    return result;
}

int posix_fallocate(int fd, off_t position, off_t size) {
    return fallocate(fd, 0, position, size) == 0 ? 0 : errno;
}

/* ---- syncs ---- */

static int sync_with(long call, int fd) {
    struct stat st;
    if (!is_on_volume(fd, &st))
        return (int)syscall(call, fd);
    may_die();

    /* The real call gives a sync its usual duration. The copy is made at its beginning or at its end. */
    static _Atomic unsigned count;
    const bool takes_time = disk && is_ordinary_folder(), copies_first = __builtin_parity(count++);
    if (takes_time && !copies_first)
        syscall(call, fd);

    int error = 0;
    if (disk) {
        pthread_mutex_lock(&disk_lock);
        const bool has_failed = fails(CALL_SYNC);
        if (S_ISDIR(st.st_mode) && !has_failed)
            store_names(fd, st.st_ino);
        else if (S_ISDIR(st.st_mode) || !write_back(fd, has_failed, true))
            error = EIO;
        pthread_mutex_unlock(&disk_lock);
    } else if (syscall(call, fd) != 0) {
        error = errno;
    }

    if (takes_time && copies_first)
        syscall(call, fd);
    if (error)
        control->faults[CALL_SYNC].failed++;
    if (control->sync_us > 0)
        usleep((useconds_t)control->sync_us);
    may_die();
    return error ? refuse(error) : 0;
}

int fsync(int fd) {
    return sync_with(SYS_fsync, fd);
}

int fdatasync(int fd) {
    return sync_with(SYS_fdatasync, fd);
}

/* This call makes nothing durable, but its writes can fail. */
int sync_file_range(int fd, off_t position, off_t size, unsigned flags) {
    struct stat st;
    if (!disk || !is_on_volume(fd, &st))
        return (int)syscall(SYS_sync_file_range, fd, position, size, flags);
    if (!fails(CALL_SYNC))
        return 0;

    const bool waits = flags & SYNC_FILE_RANGE_WAIT_AFTER;
    pthread_mutex_lock(&disk_lock);
    write_back(fd, true, waits);
    pthread_mutex_unlock(&disk_lock);
    return waits ? refuse(EIO) : 0;
}

/* ---- names ---- */

static int open_with(int at_fd, const char *path, int flags, va_list arguments) {
    const mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    struct stat st;
    if (boot_id && strcmp(path, "/proc/sys/kernel/random/boot_id") == 0)
        path = boot_id;
    if (path[0] == '/' ? !volume || strncmp(path, volume, strlen(volume)) != 0 : !is_on_volume(at_fd, &st))
        return real_open(at_fd, path, flags, mode);

    if (flags & O_CREAT)
        may_die();
    if (fails(CALL_OPEN))
        return refuse(EMFILE);

    pthread_mutex_lock(&disk_lock);
    const int fd = real_open(at_fd, path, flags, mode);
    if (fd >= 0 && (flags & (O_CREAT | O_TRUNC)) && fstat(fd, &st) == 0 && st.st_size == 0) {
        if (flags & O_TRUNC)
            note_cut(st.st_ino, 0);
        stamp(fd);
    }
    pthread_mutex_unlock(&disk_lock);
    return fd;
}

int openat(int at_fd, const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    const int fd = open_with(at_fd, path, flags, arguments);
    va_end(arguments);
    return fd;
}

int open(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    const int fd = open_with(AT_FDCWD, path, flags, arguments);
    va_end(arguments);
    return fd;
}

int open64(const char *path, int flags, ...) __attribute__((alias("open")));

/* Unlike a tmpfs, an ordinary file system gives a new file the inode of a deleted one. So that stays open. */
static void keep_inode(int at_fd, const char *path) {
    if (disk && is_ordinary_folder())
        real_open(at_fd, path, O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
}

/* The lock keeps a name from changing while store_names reads its folder. */
int renameat(int from_fd, const char *from, int to_fd, const char *to) {
    may_die();
    pthread_mutex_lock(&disk_lock);
    keep_inode(to_fd, to);
    const int result = (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
    pthread_mutex_unlock(&disk_lock);
    return result;
}

int linkat(int from_fd, const char *from, int to_fd, const char *to, int flags) {
    may_die();
    return (int)syscall(SYS_linkat, from_fd, from, to_fd, to, flags);
}

int unlinkat(int at_fd, const char *path, int flags) {
    may_die();
    pthread_mutex_lock(&disk_lock);
    keep_inode(at_fd, path);
    const int result = (int)syscall(SYS_unlinkat, at_fd, path, flags);
    pthread_mutex_unlock(&disk_lock);
    return result;
}

int unlink(const char *path) {
    return unlinkat(AT_FDCWD, path, 0);
}

/* ---- limits and clocks ---- */

/* A small limit makes the server close the files of idle partitions. The real limit stays. */
int getrlimit(__rlimit_resource_t resource, struct rlimit *out) {
    const int result = prlimit(0, resource, NULL, out);
    if (resource == RLIMIT_NOFILE && control->files_max > 0)
        out->rlim_cur = out->rlim_max = (rlim_t)control->files_max;
    return result;
}

int setrlimit(__rlimit_resource_t resource, const struct rlimit *limit) {
    return resource == RLIMIT_NOFILE && control->files_max > 0 ? 0 : prlimit(0, resource, limit, NULL);
}

int clock_gettime(clockid_t id, struct timespec *out) {
    const int result = (int)syscall(SYS_clock_gettime, id, out);
    if (id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE)
        out->tv_sec += control->monotonic_s;
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)
        out->tv_sec += control->wall_s;
    return result;
}

int epoll_pwait(int epoll, struct epoll_event *events, int count, int wait_ms, const sigset_t *mask) {
    const int shorter_ms = wait_ms > WAIT_MS_MAX && !is_ordinary_folder() ? WAIT_MS_MAX : wait_ms;
    return (int)syscall(SYS_epoll_pwait, epoll, events, count, shorter_ms, mask, _NSIG / 8);
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int wait_ms) {
    return epoll_pwait(epoll, events, count, wait_ms, NULL);
}

/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
