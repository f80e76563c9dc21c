#include "store/store_acls.h"

#include <fcntl.h>

#include "store/catalog/catalog_impl.h"
#include "store/catalog/catalog_snapshot.h"
#include "store/core/file.h"
#include "store/store_impl.h"

#define COLUMNS "resource, pattern, operation, permission, name, principal, host"
#define ROW     "(?, ?, ?, ?, ?, ?, ?)"
#define INSERT  "INSERT OR IGNORE INTO acls (" COLUMNS ") VALUES " ROW

#define PERMISSION_DENY 2 /* Kafka's number */

enum status store_each_acl(struct store *s, acl_fn *fn, void *arg) {
    sqlite3_stmt *q = NULL;
    struct catalog *c = store_lock(s);

    enum status st = catalog_query(c, &q, "SELECT " COLUMNS " FROM acls", "");
    while (catalog_next(c, q, &st))
        st = fn(arg, &(struct acl){
                         .resource = (int8_t)sqlite3_column_int(q, 0),
                         .pattern = (int8_t)sqlite3_column_int(q, 1),
                         .operation = (int8_t)sqlite3_column_int(q, 2),
                         .permission = (int8_t)sqlite3_column_int(q, 3),
                         .name = catalog_column_str(q, 4),
                         .principal = catalog_column_str(q, 5),
                         .host = catalog_column_str(q, 6),
                     });

    sqlite3_finalize(q);
    return store_unlock(s, st);
}

bool store_dir_has_acls(const char *data_dir) {
    struct catalog_snapshot snapshot = {0};
    int64_t has_acls = 0;
    int dir_fd = -1;

    enum status st = file_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY, &dir_fd);
    if (!st)
        st = catalog_snapshot_take(dir_fd, true, &snapshot);
    if (!st)
        st = catalog_number(snapshot.catalog, "SELECT EXISTS (SELECT 1 FROM acls)", &has_acls);

    catalog_snapshot_release(&snapshot);
    file_close(&dir_fd);
    return !st && has_acls;
}

/* key: as in store_acls_add_marked; NULL: none. */
static enum status run_for_each(struct store *s, enum catalog_change_kind kind, const char *sql,
                                const struct acl *acls, size_t count, const char *key) {
    struct catalog *c = store_lock(s);

    enum status st = catalog_begin(c, kind);
    for (const struct acl *a = acls; !st && a < acls + count; a++)
        st = catalog_run(c, sql, "ddddsss", a->resource, a->pattern, a->operation, a->permission, a->name,
                         a->principal, a->host);
    if (!st && key)
        st = catalog_run(c, "INSERT OR REPLACE INTO meta (key, value) VALUES (?, '')", "s", str_of(key));

    return store_unlock(s, catalog_finish(c, st));
}

enum status store_acls_add(struct store *s, const struct acl *acls, size_t count) {
    bool has_denial = false;
    for (size_t i = 0; i < count; i++)
        has_denial |= acls[i].permission == PERMISSION_DENY;

    return run_for_each(s, has_denial ? CHANGE_VITAL : CHANGE_ORDINARY, INSERT, acls, count, NULL);
}

enum status store_acls_add_marked(struct store *s, const struct acl *acls, size_t count, const char *key) {
    return run_for_each(s, CHANGE_VITAL, INSERT, acls, count, key);
}

enum status store_acls_remove(struct store *s, const struct acl *acls, size_t count) {
    return run_for_each(s, CHANGE_VITAL, "DELETE FROM acls WHERE (" COLUMNS ") = " ROW, acls, count, NULL);
}
