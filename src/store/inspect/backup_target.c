#include "store/inspect/backup_target.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/backup_list.h"
#include "store/catalog/catalog_witness.h"
#include "store/core/file.h"
#include "store/partition.h"
#include "store/store_image.h"
#include "store/store_impl.h"

#define MIB                ((int64_t)1024 * 1024)
#define SPARE_BYTES_MAX    (256 * MIB)
#define SPARE_SHARE        20        /* 1/20 of the disk stays free, up to SPARE_BYTES_MAX */
#define UNSYNCED_BYTES_MAX (8 * MIB) /* earlier segments were started, and are ahead in the queue */
#define BUFFER_BYTES       ((int64_t)128 * 1024)

static enum status described(const struct backup_target *t, enum status st) {
    return st ? store_refuse(t->error, st, "%s: can't be written: %s", t->path, store_cause(st)) : ST_OK;
}

/* ---- the folder ---- */

static enum status refuse_name(void *, int, const char *) {
    return ST_EXISTS;
}

/* The owner of a folder could read the copy, and redirect writes with links. So another user's is refused. */
static enum status take_folder(struct backup_target *t, const struct stat *source) {
    struct stat own;
    t->is_created = mkdir(t->path, 0700) == 0;
    if (!t->is_created && errno != EEXIST)
        return file_status(errno);

    enum status st = file_open(AT_FDCWD, t->path, O_RDONLY | O_DIRECTORY, &t->dir_fd);
    if (st)
        return t->is_created ? st : ST_EXISTS;
    if (fstat(t->dir_fd, &own) != 0)
        return file_status(errno);
    t->shares_disk = own.st_dev == source->st_dev;
    st = t->is_created || own.st_uid == geteuid() ? file_each_name(t->dir_fd, ".", refuse_name, NULL)
                                                  : ST_EXISTS;

    /* Of two backups into the same folder, only one creates this file. */
    int fd = -1;
    if (!st)
        st = file_open(t->dir_fd, RUN_FILE_INCOMPLETE, O_WRONLY | O_CREAT | O_EXCL, &fd);
    file_close(&fd);
    if (st)
        return st;

    t->run = (struct run_file){0, RUN_INCOMPLETE};
    fchmod(t->dir_fd, 0700); /* fails on a file system without modes */
    return file_sync_folder(t->dir_fd, ".");
}

enum status backup_target_init(struct backup_target *t, const char *path, int source_fd,
                               struct store_error *error) {
    char above[PATH_MAX];
    struct stat source;
    struct statvfs disk;
    *t = (struct backup_target){.path = path, .error = error, .dir_fd = -1, .segment_fd = -1};
    if (fstat(source_fd, &source) != 0 || fstatat(source_fd, CATALOG_FILE, &t->owner, 0) != 0)
        return described(t, file_status(errno));

    const enum status marker = file_find(source_fd, STORE_IMAGE_FILE);
    if (marker != ST_OK && marker != ST_NOT_FOUND)
        return store_refuse(error, marker, "the data directory's " STORE_IMAGE_FILE " can't be read: %s",
                            store_cause(marker));
    t->has_image_file = marker == ST_OK;

    snprintf(above, sizeof above, "%s", path);
    if (file_is_within(access(path, F_OK) == 0 ? path : dirname(above), &source))
        return store_refuse(error, ST_INVALID, "%s is inside the data folder. Choose a folder outside it",
                            path);

    enum status st = take_folder(t, &source);
    if (st == ST_EXISTS)
        return store_refuse(
            error, st, "%s exists, and is not an empty folder of your own. A backup never overwrites", path);

    if (!st && fstatvfs(t->dir_fd, &disk) == 0) {
        const uint64_t share = disk.f_blocks / SPARE_SHARE * disk.f_frsize;
        t->spare_bytes = share < SPARE_BYTES_MAX ? (int64_t)share : SPARE_BYTES_MAX;
    }
    return described(t, st);
}

/* The mark is removed last, so that no rest can be started. */
static void remove_copy(struct backup_target *t) {
    static const char *const files[] = {CATALOG_FILE,     CATALOG_SUM_FILE, CATALOG_WITNESS_FILE,
                                        BACKUP_LIST_FILE, OFFSETS_FILE,     OFFSETS_FILE_NEW,
                                        STORE_PAUSE_FILE, STORE_IMAGE_FILE, RUN_FILE_INCOMPLETE};
    bool is_removed = !file_remove_tree(t->dir_fd, "topics");
    for (size_t i = 0; is_removed && i < COUNT_OF(files); i++)
        is_removed = unlinkat(t->dir_fd, files[i], 0) == 0 || errno == ENOENT;
}

void backup_target_release(struct backup_target *t) {
    file_close(&t->segment_fd);
    if (t->run.state == RUN_INCOMPLETE)
        remove_copy(t);
    file_close(&t->dir_fd);

    if (t->is_created && t->run.state != RUN_BACKUP)
        rmdir(t->path);
}

enum status backup_target_check_room(const struct backup_target *t, int64_t bytes) {
    const int64_t free_bytes = file_free_bytes(t->dir_fd);
    if (free_bytes - t->spare_bytes >= bytes)
        return ST_OK;
    if (t->spare_bytes == 0)
        return described(t, file_status(ENOSPC));
    return store_refuse(t->error, ST_NO_SPACE,
                        "%s: the disk has no space for the backup, which leaves %" PRId64
                        " MiB free. Make room, or choose another disk",
                        t->path, (t->spare_bytes + MIB - 1) / MIB);
}

enum status backup_target_remove(const struct backup_target *t, const char *folder) {
    return described(t, file_remove_tree(t->dir_fd, folder));
}

/* ---- files ---- */

enum status backup_target_offsets(const struct backup_target *t, const struct offsets_file *from) {
    struct offsets_file to;
    enum status st = backup_target_check_room(t, from->end);
    if (st)
        return st;

    st = offsets_file_make(t->dir_fd, from->seed, &to);
    if (!st)
        st = offsets_file_copy(from, OFFSETS_HEADER_BYTES, from->end, &to);
    if (!st)
        st = offsets_file_finish(&to);
    if (!st && renameat(t->dir_fd, OFFSETS_FILE_NEW, t->dir_fd, OFFSETS_FILE) != 0)
        st = file_status(errno);
    file_close(&to.fd);
    return described(t, st);
}

/* A network file system reports a failed write when the file is closed. */
static enum status close_written(int *fd, enum status st) {
    if (*fd >= 0 && close(*fd) != 0 && !st)
        st = file_status(errno);
    *fd = -1;
    return st;
}

static enum status write_file(const struct backup_target *t, const char *path,
                              const struct file_image *content) {
    int fd = -1;
    enum status st = file_open(t->dir_fd, path, O_WRONLY | O_CREAT, &fd);
    if (!st)
        st = file_write_flat(fd, content->bytes, content->len, 0);
    return close_written(&fd, st);
}

/* A file that the server has deleted since the listing becomes an empty one. An unreadable one is cut. */
static enum status copy_file(const struct backup_target *t, const struct partition_snapshot *p,
                             struct file_name name) {
    char path[PARTITION_PATH_BYTES];
    struct file_image content = {0};
    file_name_path(p->folder, name, path);

    enum status st = file_read_image(p->dir_fd, path, INT32_MAX, &content);
    if (!st || st == ST_NOT_FOUND || file_is_unreadable(st))
        st = write_file(t, path, &content);
    mem_free(content.bytes);
    return st;
}

enum status backup_target_partition(const struct backup_target *t, const struct partition_snapshot *p) {
    if (p->count == 0 && p->start == 0)
        return ST_OK;

    enum status st = file_make_folders(t->dir_fd, p->folder);
    for (int32_t i = 0; !st && i < p->markers_count; i++)
        st = copy_file(t, p, p->markers[i]);

    if (!st && p->start > 0)
        st = copy_file(t, p, (struct file_name){.kind = PARTITION_START, .offset = p->start});
    return described(t, st);
}

enum status backup_target_append(struct backup_target *t, const struct segment_check *c, int64_t from,
                                 int64_t to) {
    char path[PARTITION_PATH_BYTES];
    uint8_t buffer[BUFFER_BYTES];
    enum status st = backup_target_check_room(t, to - from);
    if (st)
        return st;

    if (from == 0) {
        file_close(&t->segment_fd);
        partition_snapshot_path(c->partition, c->segment, SEGMENT_LOG, path);
        st = file_open(t->dir_fd, path, O_WRONLY | O_CREAT | O_TRUNC, &t->segment_fd);
    }
    for (int64_t at = from; !st && at < to; at += BUFFER_BYTES) {
        size_t size = (size_t)(to - at < BUFFER_BYTES ? to - at : BUFFER_BYTES), got = 0;
        st = file_read(c->segment->fd, buffer, size, at, &got);
        if (st || got < size)
            return st ? st : ST_AGAIN;
        st = file_write_flat(t->segment_fd, buffer, size, at);
    }

    /* The server's syncs wait for all that the disk has queued, so the copy must not run ahead of it. */
    if (!st)
        sync_file_range(t->segment_fd, from, to - from, SYNC_FILE_RANGE_WRITE);
    t->unsynced_bytes += to - from;
    if (!st && t->unsynced_bytes >= UNSYNCED_BYTES_MAX) {
        st = file_sync(t->segment_fd);
        t->unsynced_bytes = 0;
    }
    return described(t, st);
}

enum status backup_target_replay(const struct backup_target *t, const struct journal_index *journal,
                                 const struct journal_range *from, int64_t end) {
    assert(t->segment_fd >= 0);
    enum status st = backup_target_check_room(t, end - from->position);
    return st ? st : described(t, journal_index_apply(journal, from, t->segment_fd, &end));
}

enum status backup_target_end_segment(struct backup_target *t, const struct segment_check *c,
                                      bool is_sealed) {
    char path[PARTITION_PATH_BYTES];
    struct stat source;
    assert(t->segment_fd >= 0 && !c->is_damaged);

    /* Retention and compaction use the time of the last write. */
    if (fstat(c->segment->fd, &source) == 0)
        futimens(t->segment_fd, (struct timespec[]){source.st_atim, source.st_mtim});
    enum status st = close_written(&t->segment_fd, ST_OK);

    /* The marks name no boot, so a start assumes that consumers have read records beyond the end. */
    const struct index_marks marks = {.written = c->end,
                                      .synced = c->end,
                                      .first_append_wall_ms = c->marks.first_append_wall_ms,
                                      .sealed = is_sealed};
    partition_snapshot_path(c->partition, c->segment, SEGMENT_INDEX, path);
    if (!st)
        st = index_save(t->dir_fd, path, c->segment->base_offset, &c->index, 0, &marks, false);
    return described(t, st);
}

/* ---- the end ---- */

/* Set the owner and mode of a file or tree, and sync it. A folder changes its owner after its content. */
static enum status hand_over(void *target, int folder_fd, const char *name) {
    struct backup_target *t = target;
    struct stat file = {0};
    int fd = -1;
    enum status st = file_open(folder_fd, name, O_RDONLY | O_NOFOLLOW, &fd);
    if (!st && fstat(fd, &file) != 0)
        st = file_status(errno);
    if (!st && S_ISDIR(file.st_mode))
        st = file_each_name(fd, ".", hand_over, t);

    if (!st) {
        fchmod(fd, S_ISDIR(file.st_mode) ? 0700 : 0600);
        if (file.st_uid != t->owner.st_uid)
            t->has_other_owner |= fchown(fd, t->owner.st_uid, t->owner.st_gid) != 0;
        st = fsync(fd) == 0 ? ST_OK : file_status(errno);
    }
    file_close(&fd);
    return st;
}

/* The list omits the checksum, which `users passwd` of an older program deletes. */
static enum status write_catalog_and_list(const struct backup_target *t,
                                          const struct catalog_snapshot *catalog) {
    uint8_t witness[CATALOG_WITNESS_BYTES], sum[CATALOG_SUM_BYTES];
    struct file_image list = {0};
    catalog_witness_encode(catalog->found.changes_count, witness);
    catalog_snapshot_sum(&catalog->image, sum);

    enum status st = write_file(t, CATALOG_FILE, &catalog->image);
    if (!st && catalog->found.is_sealed)
        st = write_file(t, CATALOG_WITNESS_FILE, &(struct file_image){witness, sizeof witness});

    if (!st)
        st = backup_list_make(t->dir_fd, &list);
    if (!st)
        st = write_file(t, BACKUP_LIST_FILE, &list);
    mem_free(list.bytes);
    return st ? st : write_file(t, CATALOG_SUM_FILE, &(struct file_image){sum, sizeof sum});
}

enum status backup_target_finish(struct backup_target *t, const struct catalog_snapshot *catalog,
                                 int32_t epoch) {
    assert(t->run.state == RUN_INCOMPLETE);
    enum status st = backup_target_check_room(t, (int64_t)catalog->image.len);
    if (st)
        return st;

    st = write_catalog_and_list(t, catalog);
    if (!st && t->has_image_file) /* after the list, because a start can remove this file */
        st = file_make_empty(t->dir_fd, STORE_IMAGE_FILE);
    if (!st)
        st = hand_over(t, t->dir_fd, ".");
    if (!st)
        st = file_sync_parents(t->dir_fd);
    if (!st)
        st = run_file_change(&t->run, t->dir_fd, (struct run_file){epoch, RUN_BACKUP});
    return described(t, st);
}
