/*
 * One change of the catalog:
 *
 *   checkpoint, if due -> statements -> seal -> commit -> witness
 *
 * The frames of a failed commit can be complete, and a start would apply them. So they are cut off. Until that
 * has succeeded, and while the witness is behind, no other change begins.
 */
#include <assert.h>

#include "store/catalog/catalog_impl.h"
#include "store/catalog/catalog_witness.h"
#include "store/core/file.h"

/* Few, because a checkpoint on a full disk may have to add as many pages to catalog.db. */
#define CHECKPOINT_FRAMES 128

/* ---- the witness ---- */

static enum status write_witness(struct catalog *c, bool syncs) {
    uint8_t content[CATALOG_WITNESS_BYTES];
    catalog_witness_encode(c->seal.changes_count, content);

    enum status st =
        catalog_files_write(&c->files, c->witness_fd, (struct bytes){content, sizeof content}, 0);
    if (!st && syncs)
        st = file_sync(c->witness_fd);
    c->is_witness_behind = st != ST_OK;
    return st;
}

static int count_frames(void *catalog, sqlite3 *, const char *, int frames_count) {
    struct catalog *c = catalog;
    c->frames_count = frames_count;
    return SQLITE_OK;
}

enum status catalog_changes_start(struct catalog *c) {
    int64_t size = 0;
    sqlite3_wal_hook(c->db, count_frames, c); /* ends SQLite's own checkpoints */

    enum status st = catalog_files_open(&c->files, CATALOG_WITNESS_FILE, &c->witness_fd);
    if (!st)
        st = file_size(c->witness_fd, &size);
    if (!st && size > CATALOG_WITNESS_BYTES)
        st = file_cut(c->witness_fd, CATALOG_WITNESS_BYTES);
    if (!st && size == 0)
        st = file_sync_folder(c->files.dir_fd, ".");

    /* Without a change, the server can run also while the witness is behind. */
    c->has_failed = !st && write_witness(c, true) != ST_OK;
    return st;
}

/* ---- transactions ---- */

enum status catalog_checkpoint(struct catalog *c) {
    const enum status st = catalog_status(c, sqlite3_wal_checkpoint(c->db, "main"));
    c->frames_count = st ? CHECKPOINT_FRAMES : 0;
    return st;
}

static enum status end_doubt(struct catalog *c) {
    const enum status st = c->is_in_doubt ? catalog_files_cut_wal(&c->files) : ST_OK;
    c->is_in_doubt = st != ST_OK;
    return st;
}

/* After a checkpoint the log is written from its beginning again, so it does not grow into the reserve. */
static enum status checkpoint_if_due(struct catalog *c) {
    const struct reserve *reserve = c->files.use.reserve;
    if (c->frames_count < (reserve && reserve_is_short(reserve) ? 1 : CHECKPOINT_FRAMES))
        return ST_OK;

    const enum status st = catalog_checkpoint(c);
    return st == ST_NO_SPACE && c->kind == CHANGE_VITAL ? ST_OK : st; /* the log may still have room */
}

enum status catalog_begin(struct catalog *c, enum catalog_change_kind kind) {
    c->kind = kind;
    c->files.use.share = kind == CHANGE_VITAL ? RESERVE_ALL : RESERVE_HALF;
    c->next = c->seal;
    c->has_changed_rows = false;

    enum status st = end_doubt(c);
    if (!st && c->is_witness_behind)
        st = write_witness(c, true);
    if (!st)
        st = checkpoint_if_due(c);
    if (st)
        return st;

    c->files.wal_new_from = INT64_MAX;
    return catalog_run(c, "BEGIN IMMEDIATE", "");
}

static void roll_back(struct catalog *c) {
    if (!sqlite3_get_autocommit(c->db))
        (void)catalog_run(c, "ROLLBACK", "");
}

static enum status commit_change(struct catalog *c) {
    c->next.changes_count++;
    enum status st = catalog_seal_store(c);
    if (st)
        return st;

    st = catalog_run(c, "COMMIT", "");
    if (st) {
        roll_back(c);
        c->is_in_doubt = c->files.wal_new_from < INT64_MAX;
        c->has_failed = end_doubt(c) != ST_OK;
        return st;
    }

    /* The change is durable, so an error here is no error of the change. */
    c->seal = c->next;
    c->has_failed = write_witness(c, c->kind != CHANGE_MEMBERS) != ST_OK;
    return ST_OK;
}

enum status catalog_finish(struct catalog *c, enum status st) {
    /* A transaction without an effect is not written. After a failure it is, to try the files. */
    if (!st && (c->next.rows_sum != c->seal.rows_sum || c->has_failed))
        st = commit_change(c);
    roll_back(c);

    if (st == ST_IO || st == ST_READ_ONLY || st == ST_CORRUPT)
        c->has_failed = true;
    assert(c->has_failed || !(c->is_in_doubt || c->is_witness_behind));
    catalog_files_end_step(&c->files);
    return st;
}

bool catalog_is_in_doubt(const struct catalog *c) {
    return c->is_in_doubt;
}

bool catalog_is_healthy(const struct catalog *c) {
    return !c->has_failed;
}

bool catalog_has_failed(struct catalog *c) {
    if (c->has_failed)
        (void)catalog_finish(c, catalog_begin(c, CHANGE_VITAL));
    return c->has_failed;
}
