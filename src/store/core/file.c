#include "store/core/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdckdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"

#define WINDOW_BYTES     ((size_t)512 * 1024)
#define READ_TRIES       3
#define BAD_SECTOR_BYTES 4096 /* the page cache fails no smaller unit */

static struct {
    _Atomic int64_t left; /* calls until the first that fails; 0: off, < 0: failing now */
    _Atomic int error;
} faults[FILE_CALLS];

/* The errno to fail with; 0: go on. */
static int fault(enum file_call call) {
    int64_t left = atomic_load_explicit(&faults[call].left, memory_order_relaxed);
    if (left == 0)
        return 0;
    if (left > 1) {
        atomic_store(&faults[call].left, left - 1);
        return 0;
    }
    atomic_store(&faults[call].left, -1);
    return atomic_load(&faults[call].error);
}

void file_fail_at(enum file_call call, int64_t nth, int error) {
    atomic_store(&faults[call].error, error);
    atomic_store(&faults[call].left, nth);
}

static thread_local int last_error;

int file_last_error(void) {
    return last_error;
}

enum status file_status(int error) {
    last_error = error;
    switch (error) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG: /* RLIMIT_FSIZE */
        return ST_NO_SPACE;
    case EROFS:
    case EACCES:
    case EPERM:
        return ST_READ_ONLY;
    case ENOENT:
        return ST_NOT_FOUND;
    case ENOMEM:
        return ST_NO_MEMORY;
    default:
        return ST_IO;
    }
}

enum status file_open(int at_fd, const char *path, int flags, int *fd_out) {
    int fd = openat(at_fd, path, flags | O_CLOEXEC, 0640);
    if (fd < 0)
        return file_status(errno);
    *fd_out = fd;
    return ST_OK;
}

void file_close(int *fd) {
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* ext4 and XFS report corruption of their own structures as EBADMSG and EUCLEAN. */
bool file_is_unreadable(enum status st) {
    return st == ST_IO && (last_error == EIO || last_error == EBADMSG || last_error == EUCLEAN);
}

bool file_lacks_resources(enum status st) {
    return st == ST_NO_MEMORY || file_could_not_open(st);
}

enum status file_read(int fd, void *out, size_t size, int64_t position, size_t *got_out) {
    size_t got = 0;
    enum status st = ST_OK;
    for (int failures = 0; got < size;) {
        ssize_t n = pread(fd, (uint8_t *)out + got, size - got, position + (int64_t)got);
        if (n < 0 && errno == EINTR)
            continue;

        st = n < 0 ? file_status(errno) : ST_OK;
        if (file_is_unreadable(st) && ++failures < READ_TRIES)
            continue;
        if (n <= 0)
            break;
        got += (size_t)n;
        failures = 0;
    }
    *got_out = got;
    return st;
}

enum status file_read_image(int at_fd, const char *path, int64_t bytes_max, struct file_image *out) {
    int fd = -1;
    int64_t size = 0;
    enum status st = file_open(at_fd, path, O_RDONLY, &fd);
    if (!st)
        st = file_size(fd, &size);

    if (!st) {
        size = size < bytes_max ? size : bytes_max;
        out->bytes = mem_take((size_t)size + 1);
        st = out->bytes ? file_read(fd, out->bytes, (size_t)size, 0, &out->len) : ST_NO_MEMORY;
    }
    file_close(&fd);
    return st;
}

enum status file_window_get(struct file_window *w, int64_t position, size_t size, const uint8_t **out,
                            size_t *got_out) {
    if (position < w->position || position + (int64_t)size > w->position + (int64_t)w->len) {
        size_t room = size > WINDOW_BYTES ? size : WINDOW_BYTES;
        if (room > w->room) {
            mem_free(w->bytes);
            w->room = w->len = 0;
            w->bytes = mem_take(room);
            if (!w->bytes)
                return ST_NO_MEMORY;
            w->room = room;
        }
        int64_t left = w->limit > position ? w->limit - position : 0;
        w->len = 0;
        w->position = position;
        const size_t wanted = left < (int64_t)w->room ? (size_t)left : w->room;
        enum status st = w->fill ? w->fill(w, wanted) : file_read(w->fd, w->bytes, wanted, position, &w->len);
        if (w->fill && !st)
            w->len = wanted;
        if (st && w->len < size)
            return st;
    }
    *out = w->bytes + (position - w->position);
    *got_out = w->len - (size_t)(position - w->position);
    return ST_OK;
}

int64_t file_window_bad_byte(const struct file_window *w) {
    return w->position + (int64_t)w->len;
}

int64_t file_window_bad_end(const struct file_window *w) {
    return (file_window_bad_byte(w) / BAD_SECTOR_BYTES + 1) * BAD_SECTOR_BYTES;
}

/* Drop the first done bytes of the pieces. */
static void pieces_advance(struct iovec **pieces, int *count, size_t done) {
    while (*count > 0 && done >= (*pieces)->iov_len) {
        done -= (*pieces)->iov_len;
        ++*pieces;
        --*count;
    }
    if (*count > 0) {
        (*pieces)->iov_base = (uint8_t *)(*pieces)->iov_base + done;
        (*pieces)->iov_len -= done;
    }
}

enum status file_write(int fd, struct iovec *pieces, int pieces_count, int64_t position) {
    pieces_advance(&pieces, &pieces_count, 0);
    while (pieces_count > 0) {
        int error = fault(FILE_WRITE);
        if (error) {
            ssize_t half = pwrite(fd, pieces->iov_base, pieces->iov_len / 2, position);
            (void)half;
            return file_status(error);
        }
        ssize_t n = pwritev(fd, pieces, pieces_count < IOV_MAX ? pieces_count : IOV_MAX, position);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return file_status(errno);
        position += n;
        pieces_advance(&pieces, &pieces_count, (size_t)n);
    }
    return ST_OK;
}

enum status file_write_flat(int fd, const void *bytes, size_t size, int64_t position) {
    struct iovec piece = {.iov_base = (void *)(uintptr_t)bytes, .iov_len = size};
    return file_write(fd, &piece, 1, position);
}

enum status file_write_again(int fd, int64_t from, int64_t to) {
    struct file_window w = {.fd = fd, .limit = to};
    enum status st = ST_OK;
    for (size_t got = 1; !st && got > 0 && from < to; from += (int64_t)got) {
        const uint8_t *bytes;
        st = file_window_get(&w, from, 1, &bytes, &got);
        if (file_is_unreadable(st))
            st = ST_CORRUPT;
        if (!st)
            st = file_write_flat(fd, bytes, got, from);
    }

    mem_free(w.bytes);
    return st;
}

enum status file_cut(int fd, int64_t size) {
    int error = fault(FILE_CUT);
    if (error)
        return file_status(error);
    return ftruncate(fd, size) == 0 ? ST_OK : file_status(errno);
}

enum status file_sync(int fd) {
    int error = fault(FILE_SYNC);
    if (error)
        return file_status(error);
    return fdatasync(fd) == 0 ? ST_OK : file_status(errno);
}

enum status file_size(int fd, int64_t *size_out) {
    struct stat st;
    if (fstat(fd, &st) != 0)
        return file_status(errno);
    *size_out = st.st_size;
    return ST_OK;
}

enum status file_written_ms(int at_fd, const char *path, int64_t *out) {
    struct stat file;
    if (fstatat(at_fd, path, &file, AT_EMPTY_PATH) != 0)
        return file_status(errno);
    *out = (int64_t)file.st_mtim.tv_sec * 1000 + file.st_mtim.tv_nsec / 1000000;
    return ST_OK;
}

int64_t file_free_bytes(int fd) {
    struct statvfs fs;
    int64_t bytes;
    if (fstatvfs(fd, &fs) != 0 || fs.f_blocks == 0 || ckd_mul(&bytes, fs.f_bavail, fs.f_frsize))
        return INT64_MAX;
    return bytes;
}

bool file_could_not_open(enum status st) {
    return st == ST_IO && (last_error == EMFILE || last_error == ENFILE);
}

enum status file_sync_folder(int at_fd, const char *path) {
    int own_fd = -1;
    const bool is_open = at_fd >= 0 && strcmp(path, ".") == 0;
    enum status st = is_open ? ST_OK : file_open(at_fd, path, O_RDONLY | O_DIRECTORY, &own_fd);
    if (st)
        return st;
    int error = fault(FILE_SYNC);
    if (!error && fsync(is_open ? at_fd : own_fd) != 0)
        error = errno;
    file_close(&own_fd);
    return error ? file_status(error) : ST_OK;
}

enum status file_make_folders(int at_fd, const char *path) {
    char part[PATH_MAX];
    size_t len = strlen(path);
    if (len >= sizeof part)
        return ST_INVALID;
    for (size_t i = 1; i <= len; i++) {
        if (path[i] != '/' && path[i] != '\0')
            continue;
        memcpy(part, path, i);
        part[i] = '\0';
        if (mkdirat(at_fd, part, 0750) != 0 && errno != EEXIST)
            return errno == ENOTDIR ? ST_EXISTS : file_status(errno);
    }
    struct stat st;
    if (fstatat(at_fd, path, &st, 0) != 0)
        return file_status(errno);
    return S_ISDIR(st.st_mode) ? ST_OK : ST_EXISTS;
}

enum status file_open_folder(int at_fd, const char *path, bool nofollow, DIR **out) {
    int fd;
    enum status st = file_open(at_fd, path, O_RDONLY | O_DIRECTORY | (nofollow ? O_NOFOLLOW : 0), &fd);
    if (st)
        return st;
    *out = fdopendir(fd);
    if (*out)
        return ST_OK;
    file_close(&fd);
    return ST_NO_MEMORY;
}

enum status file_each_name(int at_fd, const char *path,
                           enum status (*fn)(void *user, int folder_fd, const char *name), void *user) {
    DIR *dir;
    enum status st = file_open_folder(at_fd, path, false, &dir);
    if (st)
        return st;

    for (bool more = true; !st && more;) {
        errno = 0;
        const struct dirent *e = readdir(dir);
        more = e != NULL;
        if (!e)
            st = errno ? file_status(errno) : ST_OK;
        else if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            st = fn(user, dirfd(dir), e->d_name);
    }
    closedir(dir);
    return st;
}

enum status file_sync_parents(int folder_fd) {
    struct stat own, above;
    int fd = -1;
    enum status st = file_open(folder_fd, "..", O_RDONLY | O_DIRECTORY, &fd);
    if (st)
        return st == ST_READ_ONLY ? ST_OK : st;

    if (fstat(folder_fd, &own) != 0 || fstat(fd, &above) != 0) {
        st = file_status(errno);
    } else if (own.st_dev == above.st_dev && own.st_ino != above.st_ino) {
        st = file_sync_folder(fd, ".");
        if (!st)
            st = file_sync_parents(fd);
    }
    file_close(&fd);
    return st == ST_READ_ONLY ? ST_OK : st;
}

enum status file_check_folder_writable(int at_fd, const char *relative_path) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "./%s", relative_path);
    while (faccessat(at_fd, path, R_OK | W_OK | X_OK, AT_EACCESS) != 0) {
        char *slash = strrchr(path, '/');
        if (errno != ENOENT || !slash)
            return file_status(errno);
        *slash = '\0';
    }
    return ST_OK;
}

enum status file_make_empty(int at_fd, const char *path) {
    int fd = -1;
    enum status st = file_open(at_fd, path, O_WRONLY | O_CREAT, &fd);
    if (!st)
        st = file_sync(fd);
    file_close(&fd);
    return st;
}

bool file_exists(int at_fd, const char *path) {
    struct stat file;
    return fstatat(at_fd, path, &file, 0) == 0;
}

enum status file_find(int at_fd, const char *path) {
    if (file_exists(at_fd, path))
        return ST_OK;
    return errno == ENOENT || errno == ENOTDIR ? ST_NOT_FOUND : file_status(errno);
}

bool file_is_within(const char *path, const struct stat *outer) {
    struct stat own, below = {0};
    bool is_found = false;
    int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);

    while (!is_found && fd >= 0 && fstat(fd, &own) == 0 &&
           (own.st_dev != below.st_dev || own.st_ino != below.st_ino)) {
        is_found = own.st_dev == outer->st_dev && own.st_ino == outer->st_ino;
        below = own;
        const int above = openat(fd, "..", O_PATH | O_DIRECTORY | O_CLOEXEC);
        file_close(&fd);
        fd = above;
    }
    file_close(&fd);
    return is_found;
}

enum status file_remove(int dir_fd, const char *name) {
    if (unlinkat(dir_fd, name, 0) != 0)
        return errno == ENOENT ? ST_OK : file_status(errno);
    return file_sync_folder(dir_fd, ".");
}

enum status file_replace(int dir_fd, const char *name, const struct file_image *pieces, int count) {
    char new_name[NAME_MAX];
    snprintf(new_name, sizeof new_name, "%s.new", name);
    int fd = openat(dir_fd, new_name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    enum status st = fd < 0 ? file_status(errno) : ST_OK;

    for (int64_t i = 0, at = 0; !st && i < count; at += (int64_t)pieces[i++].len)
        st = file_write_flat(fd, pieces[i].bytes, pieces[i].len, at);
    if (!st)
        st = file_sync(fd);
    file_close(&fd);

    if (!st && renameat(dir_fd, new_name, dir_fd, name) != 0)
        st = file_status(errno);
    if (st)
        unlinkat(dir_fd, new_name, 0);
    return st ? st : file_sync_folder(dir_fd, ".");
}

enum status file_read_or_zeros(int fd, void *out, size_t size, int64_t position) {
    for (size_t done = 0; done < size;) {
        size_t got = 0;
        const enum status st =
            file_read(fd, (uint8_t *)out + done, size - done, position + (int64_t)done, &got);
        if (st && !file_is_unreadable(st))
            return st;
        done += got;

        const size_t sector_rest = BAD_SECTOR_BYTES - ((size_t)position + done) % BAD_SECTOR_BYTES;
        const size_t zeros = st && sector_rest < size - done ? sector_rest : size - done;
        memset((uint8_t *)out + done, 0, zeros);
        done += zeros;
    }
    return ST_OK;
}

enum status file_window_fill_readable(const struct file_window *w, size_t size) {
    return file_read_or_zeros(w->fd, w->bytes, size, w->position);
}

enum status file_remove_tree(int at_fd, const char *path) {
    DIR *dir;
    enum status st = file_open_folder(at_fd, path, true, &dir);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;
    int fd = dirfd(dir);
    struct dirent *e;
    while (!st && (e = readdir(dir))) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0)
            continue;
        if (unlinkat(fd, e->d_name, 0) == 0 || errno == ENOENT)
            continue;
        st = errno == EISDIR || errno == EPERM ? file_remove_tree(fd, e->d_name) : file_status(errno);
    }
    closedir(dir);
    if (!st && unlinkat(at_fd, path, AT_REMOVEDIR) != 0 && errno != ENOENT)
        st = file_status(errno);
    return st;
}
