#include "store/restore_switch.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "store/core/file.h"
#include "store/store_image.h"

/*
 * Releases up to 0.7.0 would use a mixture of both states. With this greatest possible epoch file, they refuse
 * the directory in each command, even with accept-loss.
 */
#define GUARD_FILE "epoch-2147483646.incomplete"

/* Each name that a release creates in a data directory, except for the lock and those of a restore. */
static const char *const replaced_patterns[] = {
    "topics",
    "catalog.db",
    "catalog.db-*",
    "catalog.witness",
    "catalog.sum",
    "catalog.copy",
    "catalog.former",
    "catalog.*.new",
    "offsets.log",
    "offsets.new",
    "backup.list",
    "backup.list.new",
    "members.boot",
    "members.boot.new",
    "reserve",
    "reserve-[0-9]",
    "epoch-[0-9]*.*",
    "journal-????????????????",
    "repair-[0-9]*T[0-9]*Z",
    "accept-loss",
    STORE_PAUSE_FILE,
    STORE_IMAGE_FILE,
    REPAIR_UNFINISHED_FILE,
};

bool restore_switch_replaces(const char *name) {
    for (size_t i = 0; i < COUNT_OF(replaced_patterns); i++)
        if (fnmatch(replaced_patterns[i], name, 0) == 0)
            return strcmp(name, GUARD_FILE) != 0;
    return false;
}

enum status restore_switch_check(int dir_fd) {
    enum status st = file_find(dir_fd, GUARD_FILE);
    if (st == ST_NOT_FOUND)
        st = file_find(dir_fd, RESTORE_UNFINISHED_FOLDER);

    return st == ST_NOT_FOUND ? ST_OK : st ? st : ST_IN_USE;
}

static enum status status_of(int result) {
    return result == 0 ? ST_OK : file_status(errno);
}

/* ---- up to the commit ---- */

enum status restore_switch_prepare(int dir_fd) {
    enum status st = status_of(mkdirat(dir_fd, RESTORE_PARTIAL_FOLDER, 0700));
    if (!st)
        st = status_of(mkdirat(dir_fd, RESTORE_PARTIAL_FOLDER "/" RESTORE_OLD, 0700));
    return st ? st : file_sync_folder(dir_fd, RESTORE_PARTIAL_FOLDER);
}

enum status restore_switch_commit(int dir_fd) {
    ASSERT_ALWAYS(restore_switch_check(dir_fd) != ST_IN_USE);
    enum status st = file_make_empty(dir_fd, GUARD_FILE);
    if (!st)
        st = file_sync_folder(dir_fd, ".");
    return st ? st : status_of(renameat(dir_fd, RESTORE_PARTIAL_FOLDER, dir_fd, RESTORE_UNFINISHED_FOLDER));
}

/* ---- after the commit ---- */

struct name_move {
    int to_fd;
    bool moves_all; /* false: only the names that a restore replaces */
    int32_t moved_count;
};

static enum status move_name(void *move, int from_fd, const char *name) {
    struct name_move *m = move;
    if (!m->moves_all && !restore_switch_replaces(name))
        return ST_OK;

    m->moved_count++;
    return status_of(renameat(from_fd, name, m->to_fd, name));
}

/* Some file systems skip names in a listing during which others vanish, so the last listing must find none. */
static enum status move_names(int from_fd, struct name_move move) {
    enum status st = ST_OK;
    do {
        move.moved_count = 0;
        st = file_each_name(from_fd, ".", move_name, &move);
    } while (!st && move.moved_count > 0);

    if (!st)
        st = file_sync_folder(move.to_fd, ".");
    return st ? st : file_sync_folder(from_fd, ".");
}

/* No link may redirect the renames of root. */
static enum status open_folder(int at_fd, const char *name, int *fd_out) {
    return file_open(at_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, fd_out);
}

/* The folders of one completion. All are borrowed. */
struct switch_folders {
    int dir_fd, work_fd;
};

/* While RESTORE_OLD exists, the data directory has no new file. */
static enum status move_old_out(struct switch_folders f, struct restore_outcome *out) {
    char name[sizeof out->kept];
    int old_fd = -1;
    enum status st = open_folder(f.work_fd, RESTORE_OLD, &old_fd);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;

    st = move_names(f.dir_fd, (struct name_move){.to_fd = old_fd});
    file_close(&old_fd);
    if (st || unlinkat(f.work_fd, RESTORE_OLD, AT_REMOVEDIR) == 0) /* succeeds if nothing was replaced */
        return st;

    time_t now = clock_wall_ms() / 1000;
    do {
        struct tm parts;
        strftime(name, sizeof name, "replaced-%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
        now++;
    } while (file_exists(f.dir_fd, name));

    st = status_of(renameat(f.work_fd, RESTORE_OLD, f.dir_fd, name));
    if (!st)
        memcpy(out->kept, name, sizeof name);
    return st;
}

static enum status move_new_in(struct switch_folders f) {
    int new_fd = -1;
    enum status st = open_folder(f.work_fd, RESTORE_NEW, &new_fd);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;

    st = move_names(new_fd, (struct name_move){.to_fd = f.dir_fd, .moves_all = true});
    file_close(&new_fd);
    return st ? st : status_of(unlinkat(f.work_fd, RESTORE_NEW, AT_REMOVEDIR));
}

/* Each step first syncs the result of the step before, which a killed process may have left unsynced. */
static enum status complete(struct switch_folders f, struct restore_outcome *out) {
    enum status st = file_sync_folder(f.dir_fd, ".");
    if (!st)
        st = move_old_out(f, out);

    if (!st)
        st = file_sync_folder(f.dir_fd, ".");
    if (!st)
        st = file_sync_folder(f.work_fd, ".");
    if (!st)
        st = move_new_in(f);

    if (!st)
        st = file_remove(f.dir_fd, GUARD_FILE);
    if (!st)
        st = status_of(unlinkat(f.dir_fd, RESTORE_UNFINISHED_FOLDER, AT_REMOVEDIR));
    return st ? st : file_sync_folder(f.dir_fd, ".");
}

enum status restore_switch_settle(int dir_fd, struct restore_outcome *out) {
    int work_fd = -1;
    enum status st = open_folder(dir_fd, RESTORE_UNFINISHED_FOLDER, &work_fd);
    *out = (struct restore_outcome){.end = RESTORE_ABSENT};
    if (st != ST_NOT_FOUND) {
        out->end = RESTORE_COMPLETED;
        if (!st)
            st = complete((struct switch_folders){dir_fd, work_fd}, out);
        file_close(&work_fd);
        return st;
    }

    st = file_exists(dir_fd, GUARD_FILE) ? file_remove(dir_fd, GUARD_FILE) : ST_OK;
    if (!st && file_exists(dir_fd, RESTORE_PARTIAL_FOLDER))
        out->end = file_remove_tree(dir_fd, RESTORE_PARTIAL_FOLDER) ? RESTORE_COPY_LEFT : RESTORE_UNDONE;
    return st;
}
