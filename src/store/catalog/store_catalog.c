/* Checks and opens the catalog during the start of a store. A start that is refused changes none of its files. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "store/backup/backup_list.h"
#include "store/catalog/catalog_snapshot.h"
#include "store/file.h"
#include "store/store_impl.h"

static enum status refuse_catalog(const struct store *s, struct store_error *error, enum status st,
                                  const char *reason) {
    return store_refuse(error, st, "%s/" CATALOG_FILE ": the catalog can't be used: %s", s->data_dir, reason);
}

static enum status keep_problem(void *text_out, const char *problem) {
    snprintf(text_out, BACKUP_PROBLEM_BYTES, "%s", problem);
    return ST_CORRUPT;
}

static enum status check_backup(struct store *s, const struct catalog_snapshot *found,
                                struct store_error *error) {
    char problem[BACKUP_PROBLEM_BYTES] = "";
    const enum status st = backup_list_check(s->env.dir_fd, found, keep_problem, problem);
    if (st == ST_CORRUPT)
        return store_refuse(error, st, "%s is not a whole backup: %s. Copy it again" ACCEPT_LOSS_TEXT,
                            s->data_dir, problem);
    return st ? refuse_folder(s, error, st, "the files of the backup can't be checked") : ST_OK;
}

/* The checks of `verify`, on a copy in memory. SQLite would open an older state of damaged files in silence. */
static enum status check_files(struct store *s, struct catalog_opening *how, struct store_error *error) {
    struct catalog_snapshot found;
    enum status st = catalog_snapshot_take(s->env.dir_fd, how->accepts_loss, &found);
    how->is_new = found.is_new;
    how->is_synced = found.is_synced;

    if (found.is_new)
        st = ST_OK;
    else if (st)
        st = refuse_catalog(s, error, st, found.reason);
    else if (!how->accepts_loss)
        st = check_backup(s, &found, error);
    catalog_snapshot_release(&found);
    return st;
}

static enum status remove_file(const struct store *s, const char *name) {
    if (unlinkat(s->env.dir_fd, name, 0) != 0)
        return errno == ENOENT ? ST_OK : file_status(errno);
    return file_sync_folder(s->env.dir_fd, ".");
}

/* Note what the end of the last run means, and remove the files that only hold for an unchanged backup. */
static enum status prepare_folder(struct store *s, struct store_error *error) {
    enum status st = store_members_open(s);
    if (st)
        return refuse_folder(s, error, st, "can't remove members.boot");
    st = end_run(s, RUN_CRASHED);
    if (st)
        return refuse_folder(s, error, st, "can't write its epoch file");

    /* In this order, because the checksum without the list counts as an incomplete copy. */
    st = remove_file(s, CATALOG_SUM_FILE);
    if (!st)
        st = remove_file(s, BACKUP_LIST_FILE);
    return st ? refuse_folder(s, error, st, "can't remove " CATALOG_SUM_FILE " and " BACKUP_LIST_FILE)
              : ST_OK;
}

enum status store_catalog_open(struct store *s, struct store_error *error) {
    char reason[CATALOG_REASON_BYTES];
    s->accepts_loss = faccessat(s->env.dir_fd, ACCEPT_LOSS_FILE, F_OK, 0) == 0;
    struct catalog_opening how = {
        .dir_fd = s->env.dir_fd, .reserve = &s->env.reserve, .accepts_loss = s->accepts_loss};
    enum status st = run_file_find(s->env.dir_fd, &s->run);
    if (st)
        return refuse_folder(s, error, st, "can't be read");
    if (s->run.state == RUN_INCOMPLETE)
        return store_refuse(error, ST_CORRUPT, "%s" RUN_INCOMPLETE_TEXT, s->data_dir);

    st = check_files(s, &how, error);
    if (!st)
        st = prepare_folder(s, error);
    if (st)
        return st;

    st = catalog_open(&how, &s->catalog, reason);
    if (st)
        return refuse_catalog(s, error, st, reason);
    const struct catalog_upgrade upgraded = catalog_upgraded(s->catalog);
    if (upgraded.from > 0 && s->env.settings.on_converted)
        s->env.settings.on_converted(s->data_dir, upgraded.from, upgraded.to);

    st = how.accepts_loss ? remove_file(s, ACCEPT_LOSS_FILE) : ST_OK;
    return st ? refuse_folder(s, error, st, "can't remove " ACCEPT_LOSS_FILE) : ST_OK;
}

bool store_catalog_failed(struct store *s) {
    if (catalog_is_healthy(s->catalog)) /* a health check must not wait for changes */
        return false;

    const bool has_failed = catalog_has_failed(store_lock(s));
    store_unlock(s, ST_OK);
    return has_failed;
}
