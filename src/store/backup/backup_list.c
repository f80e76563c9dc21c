#include "store/backup/backup_list.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "base/mem.h"
#include "store/file_kinds.h"
#include "store/run_file.h"

#define HEADER_BYTES 8
#define SIZE_BYTES   8
#define ENTRY_BYTES  (SIZE_BYTES + 1) /* without the path */
#define SUM_BYTES    8

_Static_assert(PARTITION_PATH_BYTES <= UINT8_MAX, "the length of a path has one byte");

static const uint8_t header[HEADER_BYTES] = {'I', 'G', 'K', 'L', 1};

/* ---- writing ---- */

struct list_writer {
    uint8_t *bytes; /* owned */
    int32_t len, room;
    char path[PARTITION_PATH_BYTES]; /* of the folder that is listed: empty, or with a slash at its end */
};

static enum status put(struct list_writer *w, const void *bytes, size_t size) {
    if (w->len > INT32_MAX / 2 || !MEM_RESERVE(w->bytes, w->room, w->len + (int32_t)size))
        return ST_NO_MEMORY;
    memcpy(w->bytes + w->len, bytes, size);
    w->len += (int32_t)size;
    return ST_OK;
}

static enum status put_file(struct list_writer *w, int64_t size_bytes) {
    uint8_t entry[ENTRY_BYTES];
    le_set64(entry, (uint64_t)size_bytes);
    entry[SIZE_BYTES] = (uint8_t)strlen(w->path);

    const enum status st = put(w, entry, sizeof entry);
    return st ? st : put(w, w->path, entry[SIZE_BYTES]);
}

static enum status put_name(void *writer, int folder_fd, const char *name) {
    struct list_writer *w = writer;
    struct stat file;
    if (strcmp(name, RUN_FILE_INCOMPLETE) == 0)
        return ST_OK;
    if (fstatat(folder_fd, name, &file, AT_SYMLINK_NOFOLLOW) != 0)
        return file_status(errno);

    const size_t len = strlen(w->path), room = sizeof w->path - len;
    if ((size_t)snprintf(w->path + len, room, "%s%s", name, S_ISDIR(file.st_mode) ? "/" : "") >= room)
        return file_status(ENAMETOOLONG);

    const enum status st =
        S_ISDIR(file.st_mode) ? file_each_name(folder_fd, name, put_name, w) : put_file(w, file.st_size);
    w->path[len] = '\0';
    return st;
}

enum status backup_list_make(int dir_fd, struct file_image *out) {
    struct list_writer w = {0};
    enum status st = put(&w, header, sizeof header);
    if (!st)
        st = file_each_name(dir_fd, ".", put_name, &w);

    if (!st) {
        uint8_t sum[SUM_BYTES];
        le_set64(sum, XXH3_64bits(w.bytes, (size_t)w.len));
        st = put(&w, sum, sizeof sum);
    }
    *out = (struct file_image){w.bytes, (size_t)w.len};
    return st;
}

/* ---- reading ---- */

enum status backup_list_read(const struct file_image *list, backup_file_fn *fn, void *user) {
    if (list->len < HEADER_BYTES + SUM_BYTES || memcmp(list->bytes, header, HEADER_BYTES) != 0)
        return ST_CORRUPT;
    const size_t end = list->len - SUM_BYTES;
    if (le_get64(list->bytes + end) != XXH3_64bits(list->bytes, end))
        return ST_CORRUPT;

    enum status st = ST_OK;
    for (size_t at = HEADER_BYTES; !st && at < end;) {
        char path[PARTITION_PATH_BYTES] = "";
        const uint8_t *entry = list->bytes + at;
        const size_t len = end - at > ENTRY_BYTES ? entry[SIZE_BYTES] : 0;
        if (len == 0 || len >= sizeof path || len > end - at - ENTRY_BYTES)
            return ST_CORRUPT;

        memcpy(path, entry + ENTRY_BYTES, len);
        st = fn(user, path, (int64_t)le_get64(entry));
        at += ENTRY_BYTES + len;
    }
    return st;
}

struct list_check {
    int dir_fd;
    backup_problem_fn *report;
    void *user;
    bool has_entries;
};

/* A longer file is no problem: `users passwd` of an older program changes the catalog, and leaves the list. */
static enum status check_file(void *check, const char *path, int64_t size_bytes) {
    struct list_check *c = check;
    char problem[BACKUP_PROBLEM_BYTES];
    struct stat file;
    c->has_entries = true;

    if (fstatat(c->dir_fd, path, &file, 0) != 0) {
        if (errno != ENOENT && errno != ENOTDIR)
            return file_status(errno);
        snprintf(problem, sizeof problem, "%s: the file is missing", path);
    } else if (file.st_size < size_bytes) {
        snprintf(problem, sizeof problem, "%s: the file has only %" PRId64 " of %" PRId64 " bytes", path,
                 (int64_t)file.st_size, size_bytes);
    } else {
        return ST_OK;
    }
    return c->report(c->user, problem);
}

enum status backup_list_check(int dir_fd, const struct catalog_snapshot *catalog, backup_problem_fn *fn,
                              void *user) {
    struct list_check check = {.dir_fd = dir_fd, .report = fn, .user = user};
    struct file_image list = {0};
    if (!catalog->may_be_backup)
        return ST_OK;

    enum status st = file_read_image(dir_fd, BACKUP_LIST_FILE, INT32_MAX, &list);
    if (!st)
        st = backup_list_read(&list, check_file, &check);
    mem_free(list.bytes);

    /* Each program that can copy a sealed catalog writes a list. */
    if (st == ST_NOT_FOUND)
        return catalog->has_sum && catalog->found.is_sealed
                   ? fn(user, BACKUP_LIST_FILE ": the file is missing")
                   : ST_OK;
    return st == ST_CORRUPT && !check.has_entries ? fn(user, BACKUP_LIST_FILE ": the file is damaged") : st;
}
