/*
 * The table `seal` has the number of changes, and the sum of the hashes of all other rows. Triggers of this
 * connection keep the sum current, so the cost of a change does not grow with the catalog.
 */
#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "store/catalog/catalog_impl.h"

static uint64_t hash_number(int64_t number, uint64_t seed) {
    uint8_t bytes[8];
    le_set64(bytes, (uint64_t)number);
    return XXH3_64bits_withSeed(bytes, sizeof bytes, seed);
}

/* The SQL function seal_row(1 or -1, table, column, ...) adds a row to the sum, or subtracts it. */
static void seal_row(sqlite3_context *call, int count, sqlite3_value **values) {
    struct catalog *c = sqlite3_user_data(call);
    uint64_t hash = 0;
    for (int i = 1; i < count; i++) {
        const int type = sqlite3_value_type(values[i]);
        if (type == SQLITE_INTEGER) {
            hash = hash_number(sqlite3_value_int64(values[i]), hash + (uint64_t)type);
        } else {
            const void *bytes = sqlite3_value_blob(values[i]);
            const size_t size = bytes ? (size_t)sqlite3_value_bytes(values[i]) : 0;
            hash = XXH3_64bits_withSeed(bytes ? bytes : "", size, hash + (uint64_t)type);
        }
    }

    c->next.rows_sum += hash * (uint64_t)sqlite3_value_int64(values[0]);
    c->has_changed_rows = true;
}

/* ---- SQL for each table ---- */

/* A table, with a statement that has its columns. */
struct sealed_table {
    const char *name;
    sqlite3_stmt *columns;
};

static void write_call(sqlite3_str *sql, struct sealed_table table, bool is_new) {
    sqlite3_str_appendf(sql, "SELECT seal_row(%d, %Q", is_new ? 1 : -1, table.name);
    for (int i = 0; i < sqlite3_column_count(table.columns); i++)
        sqlite3_str_appendf(sql, ", %s.\"%w\"", is_new ? "new" : "old",
                            sqlite3_column_name(table.columns, i));
    sqlite3_str_appendall(sql, ")");
}

static void write_scan(sqlite3_str *sql, struct sealed_table table) {
    write_call(sql, table, true);
    sqlite3_str_appendf(sql, " FROM \"%w\" AS new;", table.name);
}

static void write_triggers(sqlite3_str *sql, struct sealed_table table) {
    static const struct {
        const char *name;
        bool has_old, has_new;
    } events[] = {{"INSERT", false, true}, {"UPDATE", true, true}, {"DELETE", true, false}};

    for (size_t i = 0; i < COUNT_OF(events); i++) {
        sqlite3_str_appendf(sql, "CREATE TEMP TRIGGER \"%s %w\" AFTER %s ON main.\"%w\" BEGIN ",
                            events[i].name, table.name, events[i].name, table.name);
        if (events[i].has_old)
            write_call(sql, table, false);
        if (events[i].has_old && events[i].has_new)
            sqlite3_str_appendall(sql, ";");
        if (events[i].has_new)
            write_call(sql, table, true);
        sqlite3_str_appendall(sql, "; END;");
    }
}

static enum status run_for_tables(struct catalog *c, void (*write)(sqlite3_str *, struct sealed_table)) {
    sqlite3_stmt *q = NULL;
    sqlite3_str *sql = sqlite3_str_new(c->db);
    enum status st = catalog_query(c, &q,
                                   "SELECT name, printf('SELECT * FROM \"%w\"', name) FROM main.sqlite_schema"
                                   " WHERE type = 'table' AND name != 'seal' AND name NOT GLOB 'sqlite_*'",
                                   "");
    while (catalog_next(c, q, &st)) {
        struct sealed_table table = {catalog_column_str(q, 0).ptr, NULL};
        st = catalog_query(c, &table.columns, catalog_column_str(q, 1).ptr, "");
        if (!st)
            write(sql, table);
        sqlite3_finalize(table.columns);
    }
    sqlite3_finalize(q);

    if (!st)
        st = catalog_status(c, sqlite3_str_errcode(sql));
    if (!st)
        st = catalog_status(c, sqlite3_exec(c->db, sqlite3_str_value(sql), NULL, NULL, NULL));
    sqlite3_free(sqlite3_str_finish(sql));
    return st;
}

/* ---- the sum ---- */

/* The part of the stored sum that no trigger maintains. SQLite allows none on its own table of two rows. */
static enum status sum_rest(struct catalog *c, int64_t changes_count, uint64_t *out) {
    const uint64_t rows_sum = c->next.rows_sum;
    const bool has_changed_rows = c->has_changed_rows;
    const enum status st =
        catalog_run(c, "SELECT seal_row(1, 'sqlite_sequence', name, seq) FROM sqlite_sequence", "");

    *out = c->next.rows_sum - rows_sum + hash_number(changes_count, 0);
    c->next.rows_sum = rows_sum;
    c->has_changed_rows = has_changed_rows;
    return st;
}

enum status catalog_seal_load(struct catalog *c) {
    sqlite3_stmt *q = NULL;
    uint64_t sum = 0, rest = 0;
    int64_t changes_count = -1;
    enum status st = catalog_query(c, &q, "SELECT changes_count, sum FROM seal", "");
    if (catalog_next(c, q, &st)) {
        changes_count = sqlite3_column_int64(q, 0);
        sum = (uint64_t)sqlite3_column_int64(q, 1);
    }
    sqlite3_finalize(q);

    if (!st)
        st = changes_count < 0 || changes_count > INT64_MAX / 2 ? ST_CORRUPT
                                                                : sum_rest(c, changes_count, &rest);
    if (!st)
        c->seal = c->next = (struct catalog_seal){changes_count, sum - rest};
    return st;
}

enum status catalog_seal_init(struct catalog *c) {
    return catalog_status(
        c, sqlite3_create_function(c->db, "seal_row", -1, SQLITE_UTF8, c, seal_row, NULL, NULL));
}

enum status catalog_seal_scan(struct catalog *c) {
    c->next.rows_sum = 0;
    const enum status st = catalog_run(
        c, "SELECT seal_row(1, 'sqlite_schema', type, name, tbl_name, sql) FROM main.sqlite_schema", "");
    return st ? st : run_for_tables(c, write_scan);
}

enum status catalog_seal_follow(struct catalog *c) {
    /* Without this setting, no trigger runs for a row that INSERT OR REPLACE deletes. */
    const enum status st = catalog_run(c, "PRAGMA recursive_triggers = ON", "");
    return st ? st : run_for_tables(c, write_triggers);
}

enum status catalog_seal_store(struct catalog *c) {
    uint64_t rest = 0;
    assert(!sqlite3_get_autocommit(c->db) && c->next.changes_count == c->seal.changes_count + 1);

    const enum status st = sum_rest(c, c->next.changes_count, &rest);
    return st ? st
              : catalog_run(c, "UPDATE seal SET changes_count = ?, sum = ?", "ii", c->next.changes_count,
                            (int64_t)(c->next.rows_sum + rest));
}
