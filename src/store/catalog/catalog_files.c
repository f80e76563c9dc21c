#include "store/catalog/catalog_files.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/core/file.h"

#define SECTOR_BYTES 4096

/* The bytes that other programs with SQLite lock ("Database File Format", section 1.4). */
#define LOCK_POSITION 0x40000000
#define LOCK_BYTES    512

struct sqlite_file {
    sqlite3_file base;
    struct catalog_files *files;
    int fd;
};

/* ---- with the reserve ---- */

static bool has_made_room(struct catalog_files *f, enum status st) {
    return st == ST_NO_SPACE && f->use.reserve && reserve_retry(&f->use, st);
}

void catalog_files_end_step(struct catalog_files *f) {
    if (f->use.has_piece)
        (void)reserve_retry(&f->use, ST_OK);
    assert(!f->use.has_piece);
}

enum status catalog_files_open(struct catalog_files *f, const char *name, int *fd_out) {
    int fd = -1;
    enum status st = ST_OK;
    do {
        fd = openat(f->dir_fd, name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        st = fd < 0 ? file_status(errno) : ST_OK;
    } while (has_made_room(f, st));
    if (st)
        return st;

    assert(fd >= 0);
    fchmod(fd, 0600); /* of a file from an older program; fails on a file system without modes */
    *fd_out = fd;
    return ST_OK;
}

enum status catalog_files_write(struct catalog_files *f, int fd, struct bytes bytes, int64_t position) {
    enum status st = ST_OK;
    do
        st = file_write_flat(fd, bytes.ptr, (size_t)bytes.len, position);
    while (has_made_room(f, st));
    return st;
}

enum status catalog_files_rewrite_wal(struct catalog_files *f) {
    int64_t size = 0;
    enum status st = file_size(f->wal_fd, &size);
    if (st || size == 0)
        return st;

    do
        st = file_write_again(f->wal_fd, 0, size);
    while (has_made_room(f, st));
    return st ? st : file_sync(f->wal_fd);
}

enum status catalog_files_cut_wal(const struct catalog_files *f) {
    assert(f->wal_fd >= 0 && f->wal_new_from < INT64_MAX);
    const enum status st = file_cut(f->wal_fd, f->wal_new_from);
    return st ? st : file_sync(f->wal_fd);
}

/* ---- an open file ---- */

static struct sqlite_file *file_of(sqlite3_file *base) {
    return container_of(base, struct sqlite_file, base);
}

static int code_of(struct catalog_files *f, enum status st) {
    if (!st)
        return SQLITE_OK;
    f->failure = st;
    return st == ST_NO_SPACE ? SQLITE_FULL : SQLITE_IOERR;
}

static int on_close(sqlite3_file *base) {
    struct sqlite_file *file = file_of(base);
    if (file->fd == file->files->wal_fd)
        file->files->wal_fd = -1;
    file_close(&file->fd);
    return SQLITE_OK;
}

static int on_read(sqlite3_file *base, void *out, int size, sqlite3_int64 position) {
    const struct sqlite_file *file = file_of(base);
    size_t got = 0;
    const enum status st = file_read(file->fd, out, (size_t)size, position, &got);
    if (st || got == (size_t)size)
        return code_of(file->files, st);

    memset((uint8_t *)out + got, 0, (size_t)size - got);
    return SQLITE_IOERR_SHORT_READ;
}

static int on_write(sqlite3_file *base, const void *bytes, int size, sqlite3_int64 position) {
    const struct sqlite_file *file = file_of(base);
    struct catalog_files *f = file->files;
    if (file->fd == f->wal_fd && position < f->wal_new_from)
        f->wal_new_from = position;
    return code_of(f, catalog_files_write(f, file->fd, (struct bytes){bytes, size}, position));
}

static int on_truncate(sqlite3_file *base, sqlite3_int64 size) {
    return code_of(file_of(base)->files, file_cut(file_of(base)->fd, size));
}

static int on_sync(sqlite3_file *base, int) {
    return code_of(file_of(base)->files, file_sync(file_of(base)->fd));
}

static int on_size(sqlite3_file *base, sqlite3_int64 *out) {
    int64_t size = 0;
    const enum status st = file_size(file_of(base)->fd, &size);
    *out = size;
    return code_of(file_of(base)->files, st);
}

/* The first lock is exclusive, and lasts until the file is closed. */
static int on_lock(sqlite3_file *base, int) {
    struct flock lock = {.l_type = F_WRLCK, .l_start = LOCK_POSITION, .l_len = LOCK_BYTES};
    if (fcntl(file_of(base)->fd, F_OFD_SETLK, &lock) == 0)
        return SQLITE_OK;

    /* On a file system without such locks, the lock of the folder still excludes another server. */
    return errno == EAGAIN || errno == EACCES ? SQLITE_BUSY : SQLITE_OK;
}

static int on_unlock(sqlite3_file *, int) {
    return SQLITE_OK;
}

static int on_has_other_writer(sqlite3_file *, int *out) {
    *out = 0;
    return SQLITE_OK;
}

static int on_control(sqlite3_file *, int, void *) {
    return SQLITE_NOTFOUND;
}

static int on_sector_bytes(sqlite3_file *) {
    return SECTOR_BYTES;
}

static int on_properties(sqlite3_file *) {
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

/* Version 1 has no shared memory, which SQLite does not need in the locking mode EXCLUSIVE. */
static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = on_close,
    .xRead = on_read,
    .xWrite = on_write,
    .xTruncate = on_truncate,
    .xSync = on_sync,
    .xFileSize = on_size,
    .xLock = on_lock,
    .xUnlock = on_unlock,
    .xCheckReservedLock = on_has_other_writer,
    .xFileControl = on_control,
    .xSectorSize = on_sector_bytes,
    .xDeviceCharacteristics = on_properties,
};

/* ---- names ---- */

static struct catalog_files *files_of(sqlite3_vfs *vfs) {
    return container_of(vfs, struct catalog_files, vfs);
}

static int on_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *base, int flags, int *flags_out) {
    struct catalog_files *f = files_of(vfs);
    struct sqlite_file *file = file_of(base);
    *file = (struct sqlite_file){.files = f, .fd = -1};

    /* Temporary files have no name; the catalog keeps them in memory. */
    enum status st = name ? catalog_files_open(f, name, &file->fd) : ST_IO;
    if (!st && !(flags & SQLITE_OPEN_MAIN_DB))
        st = file_sync_folder(f->dir_fd, ".");
    if (st) {
        file_close(&file->fd);
        return code_of(f, st);
    }

    if (flags & SQLITE_OPEN_WAL)
        f->wal_fd = file->fd;
    if (flags_out)
        *flags_out = flags;
    base->pMethods = &methods;
    return SQLITE_OK;
}

static int on_delete(sqlite3_vfs *vfs, const char *name, int syncs_folder) {
    struct catalog_files *f = files_of(vfs);
    if (unlinkat(f->dir_fd, name, 0) != 0 && errno != ENOENT)
        return code_of(f, file_status(errno));
    return code_of(f, syncs_folder ? file_sync_folder(f->dir_fd, ".") : ST_OK);
}

/* As in SQLite's own VFS, an empty file counts as missing. */
static int on_access(sqlite3_vfs *vfs, const char *name, int, int *out) {
    struct catalog_files *f = files_of(vfs);
    struct stat file = {0};
    if (fstatat(f->dir_fd, name, &file, 0) != 0 && errno != ENOENT)
        return code_of(f, file_status(errno));

    *out = file.st_size > 0;
    return SQLITE_OK;
}

static int on_full_path(sqlite3_vfs *, const char *name, int room, char *out) {
    snprintf(out, (size_t)room, "%s", name);
    return SQLITE_OK;
}

enum status catalog_files_init(struct catalog_files *f, int dir_fd) {
    const sqlite3_vfs *system = sqlite3_vfs_find(NULL);
    if (!system)
        return ST_NO_MEMORY;

    *f = (struct catalog_files){.dir_fd = dir_fd, .wal_fd = -1, .wal_new_from = INT64_MAX};
    f->vfs = (sqlite3_vfs){
        .iVersion = 1,
        .szOsFile = sizeof(struct sqlite_file),
        .mxPathname = system->mxPathname,
        .zName = f->name,
        .xOpen = on_open,
        .xDelete = on_delete,
        .xAccess = on_access,
        .xFullPathname = on_full_path,
        .xRandomness = system->xRandomness,
        .xSleep = system->xSleep,
        .xCurrentTime = system->xCurrentTime,
        .xGetLastError = system->xGetLastError,
    };

    snprintf(f->name, sizeof f->name, "catalog-%p", (void *)f);
    return sqlite3_vfs_register(&f->vfs, 0) == SQLITE_OK ? ST_OK : ST_NO_MEMORY;
}

void catalog_files_release(struct catalog_files *f) {
    catalog_files_end_step(f);
    if (f->name[0])
        sqlite3_vfs_unregister(&f->vfs);
}
