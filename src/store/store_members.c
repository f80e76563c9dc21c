/* The rows count only while the file members.boot exists, because removing a file also works on a full disk. */
#include "store/store_members.h"

#include "store/catalog/catalog_impl.h"
#include "store/store_impl.h"

static enum status confirm_rows(struct store *s) {
    const enum status st = boot_file_write(s->env.dir_fd, s->env.boot);
    s->members.has_boot_file = !st;
    return st;
}

static enum status revoke_rows(struct store *s) {
    s->members.has_boot_file = false;
    return boot_file_remove(s->env.dir_fd);
}

enum status store_members_drop(struct store *s) {
    s->members.were_dropped |= s->members.are_valid;
    s->members.are_valid = false;
    return revoke_rows(s);
}

enum status store_members_open(struct store *s) {
    const struct last_run *last = &s->env.last_run;
    s->members.are_valid = last->boot != 0;
    s->members.has_boot_file = last->boot == s->env.boot;
    if (!s->members.are_valid || !last->has_all_records)
        return store_members_drop(s);

    /* After an error, the next save tries again. */
    if (!s->members.has_boot_file)
        (void)confirm_rows(s);
    return ST_OK;
}

bool store_members_were_dropped(const struct store *s) {
    return s->members.were_dropped;
}

enum status store_each_members(struct store *s, store_members_fn *fn, void *arg) {
    sqlite3_stmt *q = NULL;
    struct catalog *c = store_lock(s);
    if (!s->members.are_valid)
        return store_unlock(s, ST_OK);

    enum status st = catalog_query(c, &q, "SELECT name, state FROM group_members ORDER BY name", "");
    while (catalog_next(c, q, &st)) {
        struct bytes name = catalog_column_bytes(q, 0);
        st = fn(arg, &(struct store_members){{(const char *)name.ptr, name.len}, catalog_column_bytes(q, 1)});
    }

    sqlite3_finalize(q);
    return store_unlock(s, st);
}

static enum status row_save(struct catalog *c, struct store_members row) {
    struct bytes name = {(const uint8_t *)row.group.ptr, row.group.len};
    if (row.state.len == 0)
        return catalog_run(c, "DELETE FROM group_members WHERE name = ?", "x", name);
    return catalog_run(
        c, "INSERT INTO group_members VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET state = ?2", "xx",
        name, row.state);
}

enum status store_members_save(struct store *s, store_members_at_fn *at, const void *arg, int32_t count) {
    struct catalog *c = store_lock(s);

    enum status st = catalog_begin(c, CHANGE_MEMBERS);
    if (!st && !s->members.are_valid)
        st = catalog_run(c, "DELETE FROM group_members", "");
    for (int32_t i = 0; !st && i < count; i++)
        st = row_save(c, at(arg, i));
    st = catalog_finish(c, st);
    s->members.are_valid |= !st;

    if (!st && !s->members.has_boot_file)
        st = confirm_rows(s);
    if (st)
        (void)revoke_rows(s);
    return store_unlock(s, st);
}
