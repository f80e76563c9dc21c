#include "store/inspect/repair_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "store/catalog/catalog_copy.h"
#include "store/core/run_file.h"

#define LOCK_FILE    "lock"
#define PATH_BYTES   192
#define NUMBER_BYTES 24
#define COPY_BYTES   ((size_t)64 * 1024)

/* ---- the lock and the owner ---- */

/* An operator may have restored the catalog as root, but never the lock file. */
enum status repair_files_owner(int dir_fd, struct stat *out) {
    static const char *const names[] = {LOCK_FILE, CATALOG_FILE, "."};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (fstatat(dir_fd, names[i], out, AT_SYMLINK_NOFOLLOW) == 0)
            return ST_OK;
    return file_status(errno);
}

static enum status take_lock(struct repair_files *f, int flags) {
    const enum status st = file_open(f->dir_fd, LOCK_FILE, flags, &f->lock_fd);
    if (st || flock(f->lock_fd, (f->repair->applies ? LOCK_EX : LOCK_SH) | LOCK_NB) == 0)
        return st;

    const enum status failure = file_status(errno);
    return file_last_error() == EWOULDBLOCK ? ST_IN_USE : failure;
}

enum status repair_files_init(struct repair_files *f, int dir_fd, struct store_repair *repair) {
    struct stat owner;
    *f = (struct repair_files){.dir_fd = dir_fd, .repair = repair, .lock_fd = -1, .report_fd = -1};
    enum status st = repair_files_owner(dir_fd, &owner);
    if (st)
        return st;

    /* New files then belong to the server, and no link in its directory can redirect a write of root. */
    if (repair->applies && owner.st_uid != geteuid()) {
        setfsgid(owner.st_gid);
        setfsuid(owner.st_uid);
        if ((uid_t)setfsuid(owner.st_uid) != owner.st_uid)
            return file_status(EPERM);
    }

    st = take_lock(f, repair->applies ? O_RDWR : O_RDONLY);
    return st == ST_NOT_FOUND ? ST_OK : st; /* a backup gets the file only when it is changed */
}

void repair_files_release(struct repair_files *f) {
    file_close(&f->report_fd);
    file_close(&f->lock_fd);
    setfsuid(geteuid());
    setfsgid(getegid());
}

/* ---- the originals ---- */

/* Sync each directory above a file. */
static enum status sync_path(int dir_fd, const char *path) {
    char above[PATH_BYTES];
    enum status st = ST_OK;
    snprintf(above, sizeof above, "./%s", path);

    for (char *slash = strrchr(above, '/'); !st && slash; slash = strrchr(above, '/')) {
        *slash = '\0';
        st = file_sync_folder(dir_fd, above);
    }
    return st;
}

static enum status open_report(struct repair_files *f) {
    char name[sizeof f->repair->originals], path[PATH_BYTES];
    enum status st = f->lock_fd < 0 ? take_lock(f, O_RDWR | O_CREAT) : ST_OK;

    for (time_t now = clock_wall_ms() / 1000; !st && !f->repair->originals[0]; now++) {
        struct tm parts;
        strftime(name, sizeof name, "repair-%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
        if (mkdirat(f->dir_fd, name, 0700) == 0)
            memcpy(f->repair->originals, name, sizeof name);
        else if (errno != EEXIST)
            st = file_status(errno);
    }

    snprintf(path, sizeof path, "%s/report.txt", f->repair->originals);
    if (!st)
        st = file_open(f->dir_fd, path, O_WRONLY | O_CREAT | O_EXCL, &f->report_fd);
    return st ? st : sync_path(f->dir_fd, path);
}

void repair_files_report(struct repair_files *f, const char *line) {
    struct iovec pieces[] = {{(void *)line, strlen(line)}, {"\n", 1}};
    assert(f->repair->applies);
    if (f->report_error)
        return;

    enum status st = f->report_fd < 0 ? open_report(f) : ST_OK;
    if (!st)
        st = file_write(f->report_fd, pieces, COUNT_OF(pieces), f->report_bytes);
    f->report_bytes += (int64_t)strlen(line) + 1;
    f->report_error = st ? file_last_error() : 0;
}

static enum status sync_report(const struct repair_files *f) {
    ASSERT_ALWAYS(f->repair->applies && (f->report_fd >= 0 || f->report_error));
    return f->report_error ? file_status(f->report_error) : file_sync(f->report_fd);
}

/* NOLINTNEXTLINE(bugprone-easily-swappable-parameters): as for link */
static enum status copy_readable(int dir_fd, const char *path, const char *copy_path) {
    uint8_t buffer[COPY_BYTES];
    int from = -1, to = -1;
    int64_t size = 0;
    enum status st = file_open(dir_fd, path, O_RDONLY, &from);
    if (!st)
        st = file_size(from, &size);
    if (!st)
        st = file_open(dir_fd, copy_path, O_WRONLY | O_CREAT | O_EXCL, &to);

    for (int64_t at = 0; !st && at < size; at += (int64_t)COPY_BYTES) {
        const size_t len = (size_t)(size - at) < COPY_BYTES ? (size_t)(size - at) : COPY_BYTES;
        st = file_read_or_zeros(from, buffer, len, at);
        if (!st)
            st = file_write_flat(to, buffer, len, at);
    }
    if (!st)
        st = file_sync(to);

    if (st && to >= 0)
        unlinkat(dir_fd, copy_path, 0);
    file_close(&from);
    file_close(&to);
    return st;
}

enum status repair_files_keep(const struct repair_files *f, const char *path) {
    char kept[PATH_BYTES];
    enum status st = sync_report(f);
    snprintf(kept, sizeof kept, "%s/%s", f->repair->originals, path);
    if (st || file_exists(f->dir_fd, kept))
        return st;
    if (!file_exists(f->dir_fd, path))
        return errno == ENOENT ? ST_OK : file_status(errno);

    char *slash = strrchr(kept, '/');
    *slash = '\0';
    st = file_make_folders(f->dir_fd, kept);
    *slash = '/';

    /* A hard link needs no space. Some file systems have none, and a topic can be on another disk. */
    if (!st && linkat(f->dir_fd, path, f->dir_fd, kept, 0) != 0)
        st = copy_readable(f->dir_fd, path, kept);
    return st ? st : sync_path(f->dir_fd, kept);
}

enum status repair_files_mark(const struct repair_files *f, const char *originals, const char *mark,
                              int64_t number) {
    char text[NUMBER_BYTES];
    const int len = snprintf(text, sizeof text, "%" PRId64 "\n", number);
    int fd = -1;

    enum status st = sync_report(f);
    if (!st)
        st = file_open(f->dir_fd, originals ? originals : f->repair->originals, O_RDONLY | O_DIRECTORY, &fd);
    if (!st)
        st = file_replace(fd, mark, &(struct file_image){(uint8_t *)text, (size_t)len}, 1);
    file_close(&fd);
    return st;
}

struct mark_search {
    const char *mark;
    struct marked_originals latest;
};

/* The names have the time, so they sort by it. */
static enum status consider_originals(void *search, int dir_fd, const char *name) {
    struct mark_search *s = search;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", name, s->mark);

    if (str_begins_with(str_of(name), STR("repair-")) && strlen(name) < sizeof s->latest.name &&
        strcmp(name, s->latest.name) > 0 && file_exists(dir_fd, path))
        memcpy(s->latest.name, name, strlen(name) + 1);
    return ST_OK;
}

enum status repair_files_find(int dir_fd, const char *mark, struct marked_originals *out) {
    struct mark_search search = {.mark = mark, .latest.fd = -1};
    struct marked_originals *found = &search.latest;
    struct file_image content = {0};
    enum status st = file_each_name(dir_fd, ".", consider_originals, &search);
    if (!st)
        st = found->name[0] ? file_open(dir_fd, found->name, O_RDONLY | O_DIRECTORY, &found->fd)
                            : ST_NOT_FOUND;
    if (!st)
        st = file_read_image(found->fd, mark, NUMBER_BYTES - 1, &content);

    char text[NUMBER_BYTES] = "";
    if (!st && content.len > 0)
        memcpy(text, content.bytes, content.len);
    found->number = strtoll(text, NULL, 10);
    mem_free(content.bytes);

    if (st)
        file_close(&found->fd);
    else
        *out = *found;
    return st;
}

/* ---- changes ---- */

enum status repair_files_begin(struct repair_files *f) {
    struct run_file run;
    enum status st = sync_report(f);
    if (st || f->has_new_epoch)
        return st;

    st = f->has_gone_back ? catalog_copy_retire(f->dir_fd) : ST_OK;
    if (!st)
        st = run_file_find(f->dir_fd, &run);
    if (st)
        return st;

    /*
     * Without the file the epoch is unknown, so the start takes it from the clock, as for a backup. The file of a
     * stop stays beside the new one until the repair ends, because a repeated repair needs that knowledge.
     */
    const bool is_restored = run.state == RUN_NONE || run.state == RUN_BACKUP ||
                             (run.state == RUN_STOPPED && file_exists(f->dir_fd, CATALOG_SUM_FILE));
    run.state = run.state == RUN_STOPPED ? RUN_NONE : run.state;
    st = run_file_change(&run, f->dir_fd,
                         (struct run_file){run.epoch, is_restored ? RUN_BACKUP : RUN_CRASHED});
    f->has_new_epoch = !st;
    return st;
}

enum status repair_files_replace(struct repair_files *f, const char *path, const char *new_path) {
    enum status st = repair_files_keep(f, path);
    if (!st)
        st = repair_files_begin(f);

    if (!st && renameat(f->dir_fd, new_path, f->dir_fd, path) != 0)
        st = file_status(errno);
    return st ? st : sync_path(f->dir_fd, path);
}

enum status repair_files_set_aside(struct repair_files *f, const char *path) {
    enum status st = repair_files_keep(f, path);
    if (!st)
        st = repair_files_begin(f);

    if (!st && unlinkat(f->dir_fd, path, 0) != 0)
        return errno == ENOENT ? ST_OK : file_status(errno);
    return st ? st : sync_path(f->dir_fd, path);
}
