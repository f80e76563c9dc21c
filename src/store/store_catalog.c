/* Checks and opens the catalog during the start of a store. A start that is refused changes none of its files. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "store/backup_list.h"
#include "store/catalog/catalog_copy.h"
#include "store/catalog/catalog_impl.h"
#include "store/core/file.h"
#include "store/offsets/offsets_file.h"
#include "store/store_impl.h"

#define COPY_SPARE_BYTES ((int64_t)16 << 20) /* a disk with less free space gets no new copy of the catalog */

static enum status refuse_catalog(const struct store *s, struct store_error *error, enum status st,
                                  const char *reason) {
    return store_refuse(error, st, "%s/" CATALOG_FILE ": the catalog can't be used: %s", s->data_dir, reason);
}

/* What the checks have found, for the steps that change the directory. */
struct start_findings {
    bool is_wal_stale;
    bool is_restored;   /* clients may know later leader epochs than the directory does */
    bool is_incomplete; /* and the operator has accepted that */
    bool has_gone_back; /* the catalog may lack changes */
    struct last_list list;
};

static enum status check_list(struct store *s, const struct catalog_snapshot *catalog,
                              struct start_findings *found, struct store_error *error) {
    char problem[BACKUP_PROBLEM_BYTES];
    struct backup_list list;
    enum status st = backup_list_check(s->env.dir_fd, catalog, &list);
    if (st && !s->accepts_loss)
        st = refuse_folder(s, error, st, "the files in " BACKUP_LIST_FILE " can't be checked");
    else
        st = ST_OK;

    for (int32_t i = 0; !st && i < list.count; i++) {
        found->is_incomplete |= list.files[i].fault != LISTED_OK;
        found->has_gone_back |= list.files[i].fault == LISTED_EXTRA;
        if (found->is_incomplete && !s->accepts_loss)
            st = store_refuse(
                error, ST_CORRUPT,
                "%s is %s: %s: %s. Copy it again into an empty directory, run `" STORE_REPAIR_COMMAND
                "`" ACCEPT_LOSS_TEXT,
                s->data_dir,
                list.is_of_backup || catalog->has_sum ? "not a whole backup" : "not as the server left it",
                list.files[i].path, listed_file_problem(&list.files[i], problem));
    }

    const struct listed_file *offsets = backup_list_find(&list, OFFSETS_FILE);
    found->list.offsets_bytes = offsets ? offsets->size_bytes : 0;
    found->is_restored |= list.is_of_backup;

    /* A list without a file of the catalog holds until the run begins. */
    found->list.holds = list.is_present && !found->is_incomplete && !backup_list_find(&list, CATALOG_FILE);
    backup_list_release(&list);
    return st;
}

/* The checks of `verify`, on a copy in memory. SQLite would open an older state of damaged files in silence. */
static enum status check_files(struct store *s, struct catalog_opening *how, struct start_findings *found,
                               struct store_error *error) {
    struct catalog_snapshot catalog;
    enum status st = catalog_snapshot_take(s->env.dir_fd, false, &catalog);
    if (st == ST_CORRUPT && !catalog.is_new && how->accepts_loss) {
        found->has_gone_back = true;
        catalog_snapshot_release(&catalog);
        st = catalog_snapshot_take(s->env.dir_fd, true, &catalog);
    }

    how->is_new = catalog.is_new;
    how->is_synced = catalog.is_synced;
    found->is_wal_stale = catalog.is_wal_stale;
    found->has_gone_back |= catalog.has_gone_back;
    found->is_restored = s->run.state == RUN_NONE && file_exists(s->env.dir_fd, CATALOG_COPY_FILE);

    if (catalog.is_new)
        st = ST_OK;
    else if (st)
        st = refuse_catalog(s, error, st, catalog.reason);
    else
        st = check_list(s, &catalog, found, error);
    catalog_snapshot_release(&catalog);
    return st;
}

/* An older catalog can have a shorter retention than the operator has set since. */
static enum status pause_retention(struct store *s) {
    struct reserve_use use = {.reserve = &s->env.reserve, .share = RESERVE_ALL};
    enum status st;
    do
        st = catalog_copy_retire(s->env.dir_fd);
    while (reserve_retry(&use, st));
    return st;
}

/* Note what the end of the last run means, and remove the files that only hold for an unchanged backup. */
static enum status prepare_folder(struct store *s, const struct start_findings *found,
                                  struct store_error *error) {
    const int dir_fd = s->env.dir_fd;
    enum status st = found->has_gone_back ? pause_retention(s) : ST_OK;
    if (st)
        return refuse_folder(s, error, st, "can't create " STORE_PAUSE_FILE);
    store_check_pause(s);

    if (s->run.state != RUN_BACKUP && (found->is_restored || found->is_incomplete))
        st = run_file_change(&s->run, dir_fd,
                             (struct run_file){s->run.epoch, found->is_restored ? RUN_BACKUP : RUN_CRASHED});
    if (st)
        return refuse_folder(s, error, st, "can't write its epoch file");

    s->env.last_run = last_run_find(dir_fd, s->run.state, s->env.boot, found->list);
    st = store_members_open(s);
    if (st)
        return refuse_folder(s, error, st, "can't remove members.boot");
    st = end_run(s, RUN_CRASHED);
    if (st)
        return refuse_folder(s, error, st, "can't write its epoch file");

    st = found->is_wal_stale ? file_remove(dir_fd, CATALOG_WAL_FILE) : ST_OK;
    if (st)
        return refuse_folder(s, error, st, "can't remove an outdated " CATALOG_WAL_FILE);

    /* In this order, because the checksum without the list counts as an incomplete copy. */
    st = file_remove(dir_fd, CATALOG_SUM_FILE);
    if (!st && !found->list.holds)
        st = file_remove(dir_fd, BACKUP_LIST_FILE);
    return st ? refuse_folder(s, error, st, "can't remove " CATALOG_SUM_FILE " and " BACKUP_LIST_FILE)
              : ST_OK;
}

bool store_check_pause(struct store *s) {
    const bool is_paused = file_find(s->env.dir_fd, STORE_PAUSE_FILE) != ST_NOT_FOUND;
    atomic_store(&s->is_paused, is_paused);
    return is_paused;
}

bool store_is_paused(const struct store *s) {
    return atomic_load(&s->is_paused);
}

enum status store_catalog_copy(struct store *s) {
    struct catalog_snapshot now = {0};
    if (reserve_is_short(&s->env.reserve) || file_free_bytes(s->env.dir_fd) < COPY_SPARE_BYTES)
        return ST_NO_SPACE;

    struct catalog *c = store_lock(s);
    if (catalog_changes_count(c) == s->copied_changes_count)
        return store_unlock(s, ST_OK);

    enum status st = store_unlock(s, catalog_serialize(c, &now.image));
    if (!st)
        st = catalog_snapshot_open_sealed(&now);

    /* A save of members leaves the witness unsynced. Behind the copy, it would look like an older file. */
    if (!st)
        st = file_sync(c->witness_fd);
    if (!st)
        st = catalog_copy_save(s->env.dir_fd, &now);
    if (!st)
        s->copied_changes_count = now.found.changes_count;

    catalog_snapshot_release(&now);
    return st;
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

    const enum status repair =
        s->accepts_loss ? ST_NOT_FOUND : file_find(s->env.dir_fd, REPAIR_UNFINISHED_FILE);
    if (repair != ST_OK && repair != ST_NOT_FOUND)
        return store_refuse(error, repair, "%s/" REPAIR_UNFINISHED_FILE " can't be read: %s", s->data_dir,
                            store_cause(repair));
    if (repair == ST_OK)
        return store_refuse(error, ST_CORRUPT,
                            "%s: a repair was interrupted" RUN_REPAIR_TEXT " again" ACCEPT_LOSS_TEXT,
                            s->data_dir);

    struct start_findings found = {0};
    st = check_files(s, &how, &found, error);
    if (!st)
        st = prepare_folder(s, &found, error);
    if (st)
        return st;

    st = catalog_open(&how, &s->catalog, reason);
    if (st)
        return refuse_catalog(s, error, st, reason);
    const struct catalog_upgrade upgraded = catalog_upgraded(s->catalog);
    if (upgraded.from > 0 && s->env.settings.on_converted)
        s->env.settings.on_converted(s->data_dir, upgraded.from, upgraded.to);

    /* In the changes that the catalog has lost, a topic may have regained a partition. */
    st = store_is_paused(s)
             ? catalog_change(s->catalog, CHANGE_VITAL, "DELETE FROM leftovers WHERE partition >= 0", "")
             : ST_OK;
    if (st)
        return refuse_catalog(s, error, st, store_cause(st));

    st = how.accepts_loss ? file_remove(s->env.dir_fd, REPAIR_UNFINISHED_FILE) : ST_OK;
    if (!st && how.accepts_loss)
        st = file_remove(s->env.dir_fd, ACCEPT_LOSS_FILE);
    return st ? refuse_folder(s, error, st, "can't remove " ACCEPT_LOSS_FILE) : ST_OK;
}

bool store_catalog_failed(struct store *s) {
    if (catalog_is_healthy(s->catalog)) /* a health check must not wait for changes */
        return false;

    const bool has_failed = catalog_has_failed(store_lock(s));
    store_unlock(s, ST_OK);
    return has_failed;
}
