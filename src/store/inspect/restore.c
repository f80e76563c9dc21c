/*
 * store_restore: checks a backup, copies it into the data directory as `backup` would, and exchanges the files
 * (restore_switch.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <unistd.h>

#include "store/backup_list.h"
#include "store/inspect/folder_walk.h"
#include "store/restore_switch.h"
#include "store/store_image.h"
#include "store/store_impl.h"

#define LOCK_FILE "lock"

struct restore_run {
    struct store_inspection *call; /* its data_dir is the backup */
    struct store_restore *restore;
    int dir_fd, lock_fd; /* owned; -1: does not exist yet */
    struct stat owner;
};

/* Describe an error in the data directory, unless it has a text already. */
static enum status failed(const struct restore_run *r, enum status st, const char *doing) {
    if (!st || r->call->error.text[0])
        return st;
    return store_refuse(&r->call->error, st, "%s: %s: %s", r->restore->data_dir, doing, store_cause(st));
}

/* ---- checks that change nothing ---- */

/* A rename must not fail after the commit, because the broker could then start with neither state. */
static bool is_movable(int dir_fd, const char *name) {
    struct statx file;
    struct stat folder, own;
    if (statx(dir_fd, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &file) == 0 &&
        (file.stx_attributes & (STATX_ATTR_MOUNT_ROOT | STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND)))
        return false;

    if (fstat(dir_fd, &folder) != 0 || fstatat(dir_fd, name, &own, AT_SYMLINK_NOFOLLOW) != 0 ||
        !S_ISDIR(own.st_mode))
        return true;
    return own.st_dev == folder.st_dev && faccessat(dir_fd, name, W_OK, AT_EACCESS) == 0;
}

struct tree_check {
    const struct restore_run *run;
    char path[PATH_MAX]; /* of the folder that is listed */
};

/*
 * A relative link would break in replaced-TIME. A mount would move there, and hide the restored files after the
 * next boot. Unreadable files are no reason to refuse, because the restore is their remedy.
 */
static enum status check_tree(void *check, int folder_fd, const char *name) {
    struct tree_check *t = check;
    struct statx file;
    char first;
    enum status st = ST_OK;
    if (statx(folder_fd, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &file) != 0)
        return ST_OK;

    const size_t len = strlen(t->path);
    snprintf(t->path + len, sizeof t->path - len, "/%s", name);
    if (file.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        st = store_refuse(&t->run->call->error, ST_INVALID,
                          "%s is a mount point. Unmount it, or restore into an empty directory", t->path);
    else if (S_ISLNK(file.stx_mode) && readlinkat(folder_fd, name, &first, 1) == 1 && first != '/')
        st = store_refuse(&t->run->call->error, ST_INVALID,
                          "%s is a relative link, which would break when it is moved aside. Make it absolute",
                          t->path);
    else if (S_ISDIR(file.stx_mode))
        st = file_each_name(folder_fd, name, check_tree, t);

    t->path[len] = '\0';
    return st == ST_INVALID ? st : ST_OK;
}

static enum status check_name(void *run, int dir_fd, const char *name) {
    const struct restore_run *r = run;
    struct stat file;
    const bool is_replaced = restore_switch_replaces(name);
    if (!is_replaced && strcmp(name, RESTORE_PARTIAL_FOLDER) != 0 &&
        strcmp(name, RESTORE_UNFINISHED_FOLDER) != 0)
        return ST_OK;

    if (fstatat(dir_fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0 && file_is_within(r->call->data_dir, &file))
        return store_refuse(
            &r->call->error, ST_INVALID,
            "the restore would replace %s/%s, which has the backup. Move the backup elsewhere",
            r->restore->data_dir, name);
    if (!is_replaced)
        return ST_OK;
    if (!is_movable(dir_fd, name))
        return store_refuse(
            &r->call->error, ST_INVALID,
            "%s/%s can't be moved aside: it is a mount point, or is protected from this user. "
            "Change that, or restore into an empty directory",
            r->restore->data_dir, name);

    struct tree_check tree = {.run = r};
    snprintf(tree.path, sizeof tree.path, "%s", r->restore->data_dir);
    return check_tree(&tree, dir_fd, name);
}

static enum status check_places(struct restore_run *r) {
    char above[PATH_MAX];
    struct stat backup;
    const char *data_dir = r->restore->data_dir;
    snprintf(above, sizeof above, "%s", data_dir);

    if (stat(r->call->data_dir, &backup) != 0 || !S_ISDIR(backup.st_mode))
        return store_refuse(&r->call->error, ST_INVALID,
                            "%s is not a directory that this user can open. Name the directory that `backup` "
                            "has written, and unpack an archive first",
                            r->call->data_dir);
    if (file_is_within(r->dir_fd >= 0 ? data_dir : dirname(above), &backup))
        return store_refuse(&r->call->error, ST_INVALID,
                            "the data directory %s is the backup, or lies inside it. Name the broker's "
                            "directory with --data-dir",
                            data_dir);

    /* A broker and a restore each leave a lock file. */
    if (r->dir_fd >= 0 && r->lock_fd < 0 && file_exists(r->dir_fd, BACKUP_LIST_FILE))
        return store_refuse(
            &r->call->error, ST_INVALID,
            "%s is a backup that no broker has used. Name the backup after `restore`, and the "
            "broker's directory, or an empty one, in --data-dir",
            data_dir);
    return r->dir_fd < 0 ? ST_OK : failed(r, file_each_name(r->dir_fd, ".", check_name, r), "can't be read");
}

static enum status check_is_sound(const struct restore_run *r, enum status st) {
    /* The advice of a corrupt catalog names no directory, so the operator would repair the broker's. */
    char *text = r->call->error.text;
    if (st == ST_CORRUPT && strstr(text, STORE_REPAIR_COMMAND)) {
        text[store_length_without_advice(text)] = '\0';
        r->call->damage(r->call->user, text);
    } else if (st || r->call->damaged_count == 0) {
        return st;
    }

    return store_refuse(&r->call->error, ST_CORRUPT,
                        "%s is corrupt. Use another backup, or run `" STORE_REPAIR_COMMAND
                        " --data-dir=COPY` on a copy of this one, and restore that",
                        r->call->data_dir);
}

/* ---- the directory, its owner and its lock ---- */

/* New files of root then belong to the broker from the start, so a kill leaves none that the broker can't use. */
static void act_as_owner(const struct restore_run *r) {
    setfsgid(r->owner.st_gid);
    setfsuid(r->owner.st_uid);
}

static void act_as_caller(void) {
    setfsuid(geteuid());
    setfsgid(getegid());
}

static enum status take_lock(struct restore_run *r, int flags) {
    enum status st = file_open(r->dir_fd, LOCK_FILE, O_RDWR | flags, &r->lock_fd);
    if (st == ST_NOT_FOUND && !(flags & O_CREAT))
        return ST_OK;
    if (!st && flock(r->lock_fd, LOCK_EX | LOCK_NB) != 0)
        st = file_status(errno);

    if (st && file_last_error() == EWOULDBLOCK)
        return store_refuse(&r->call->error, ST_IN_USE, "%s is in use. Stop the broker first",
                            r->restore->data_dir);
    return failed(r, st, "can't write its lock file");
}

static enum status open_directory(struct restore_run *r) {
    return file_open(AT_FDCWD, r->restore->data_dir, O_RDONLY | O_DIRECTORY, &r->dir_fd);
}

/* A missing parent is not created: it is more likely a mistyped path, or a volume that is not mounted. */
static enum status create_directory(struct restore_run *r) {
    enum status st = mkdir(r->restore->data_dir, 0750) == 0 ? ST_OK : file_status(errno);
    if (!st)
        st = open_directory(r);
    if (!st)
        return ST_OK;
    return store_refuse(&r->call->error, ST_INVALID,
                        "%s: can't be created: %s. Check the path, or create it for the broker's user",
                        r->restore->data_dir, store_cause(st));
}

static enum status refuse_content(void *, int, const char *name) {
    return strcmp(name, "lost+found") == 0 ? ST_OK : ST_EXISTS;
}

/* An empty directory of root, such as a new mount point, does not show the broker's user, but the backup does. */
static enum status settle_owner(struct restore_run *r) {
    char catalog[PATH_MAX];
    struct stat of_backup;
    if (geteuid() != 0) {
        r->owner = (struct stat){.st_uid = geteuid(), .st_gid = getegid()};
        return ST_OK;
    }

    const enum status st = repair_files_owner(r->dir_fd, &r->owner);
    if (st || r->owner.st_uid != 0 || file_each_name(r->dir_fd, ".", refuse_content, NULL))
        return st;

    /* Where root may not give files away, they stay its own. */
    snprintf(catalog, sizeof catalog, "%s/" CATALOG_FILE, r->call->data_dir);
    if (stat(catalog, &of_backup) == 0 && of_backup.st_uid != 0 &&
        fchown(r->dir_fd, of_backup.st_uid, of_backup.st_gid) == 0)
        r->owner = of_backup;
    return ST_OK;
}

static enum status take_directory(struct restore_run *r) {
    enum status st = r->dir_fd < 0 ? create_directory(r) : ST_OK;
    if (!st)
        st = failed(r, settle_owner(r), "can't be read");
    r->restore->owner = r->owner.st_uid;
    if (st || r->lock_fd >= 0)
        return st;

    act_as_owner(r);
    st = take_lock(r, O_CREAT);
    act_as_caller();
    return st;
}

/* ---- the copy ---- */

/*
 * Kafka's variables keep applying to a service, although backups of 0.6.0 lack their marker. The way back to a
 * replaced state also takes back a marker that the restore has brought.
 */
static enum status find_kept_image_file(const struct restore_run *r) {
    char path[PATH_MAX];
    const bool goes_back =
        realpath(r->call->data_dir, path) && fnmatch(RESTORE_KEPT_PATTERN, basename(path), 0) == 0;
    return goes_back ? ST_NOT_FOUND : file_find(r->dir_fd, STORE_IMAGE_FILE);
}

static enum status copy_and_commit(const struct restore_run *r) {
    char path[PATH_MAX];
    struct store_inspection *call = r->call;
    const enum status marker = find_kept_image_file(r);
    if (marker != ST_OK && marker != ST_NOT_FOUND)
        return marker;

    const struct restored_copy copy = {.owner = r->owner, .has_image_file = marker == ST_OK};
    if (snprintf(path, sizeof path, "%s/" RESTORE_PARTIAL_FOLDER "/" RESTORE_NEW, r->restore->data_dir) >=
        (int)sizeof path)
        return file_status(ENAMETOOLONG);

    act_as_owner(r);
    enum status st = restore_switch_prepare(r->dir_fd);
    act_as_caller();
    if (st)
        return st;

    call->topics_count = call->partitions_count = call->log_bytes = 0;
    st = check_is_sound(r, walk_copy(call, path, &copy));
    if (!st && call->has_other_owner)
        st = store_refuse(&call->error, ST_READ_ONLY, "%s: the files can't be given to uid %u", path,
                          r->owner.st_uid);
    if (st)
        return st;

    act_as_owner(r);
    st = restore_switch_commit(r->dir_fd);
    act_as_caller();
    return st;
}

static enum status settle(const struct restore_run *r, struct restore_outcome *out) {
    return failed(r, restore_switch_settle(r->dir_fd, out), "its files can't be exchanged");
}

static enum status replace_files(const struct restore_run *r) {
    struct store_restore *restore = r->restore;
    enum status st = settle(r, &restore->earlier);
    if (st)
        return st;
    if (restore->earlier.end == RESTORE_COPY_LEFT)
        return store_refuse(&r->call->error, ST_INVALID,
                            "%s/" RESTORE_PARTIAL_FOLDER ", the copy of an interrupted restore, can't be "
                            "removed. Delete it as root",
                            restore->data_dir);

    /* A network file system can report an error for a rename that it has made. */
    st = failed(r, copy_and_commit(r), "can't be written");
    const enum status settled = settle(r, &restore->own);
    if (st && (settled || restore->own.end != RESTORE_COMPLETED)) {
        restore->is_unfinished = file_exists(r->dir_fd, RESTORE_UNFINISHED_FOLDER);
        return st;
    }

    ASSERT_ALWAYS(restore->own.end == RESTORE_COMPLETED);
    restore->is_unfinished = settled != ST_OK;
    return settled;
}

enum status store_restore(struct store_inspection *call, struct store_restore *restore) {
    struct restore_run r = {.call = call, .restore = restore, .dir_fd = -1, .lock_fd = -1};
    enum status st = open_directory(&r);
    if (st)
        st = st == ST_NOT_FOUND ? ST_OK : failed(&r, st, "can't be opened");
    else
        st = take_lock(&r, 0);

    if (!st)
        st = check_places(&r);
    if (!st)
        st = check_is_sound(&r, store_verify(call));
    if (!st)
        st = take_directory(&r);
    if (!st)
        st = replace_files(&r);
    restore->is_earlier_unfinished =
        st && !restore->is_unfinished && r.dir_fd >= 0 && file_exists(r.dir_fd, RESTORE_UNFINISHED_FOLDER);

    file_close(&r.lock_fd);
    file_close(&r.dir_fd);
    return st;
}
