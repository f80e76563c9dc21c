/* SQLite with our types and statuses, for catalog.c and store_users.c. */
#ifndef STORE_CATALOG_IMPL_H
#define STORE_CATALOG_IMPL_H

#include <sqlite3.h>

#include "base/base.h"
#include "store/catalog/catalog.h"

struct catalog {
    sqlite3 *db;
    char failure[256]; /* why the upgrade failed */
    struct catalog_upgrade upgraded;
};

/* The status of a result code of SQLite. ST_EXISTS: there is a row with this key. */
enum status catalog_status(const struct catalog *c, int code) MUST_USE;

/*
 * Prepare and bind; finalize *out also after an error. types has a letter for each argument, whose text and bytes are borrowed until then:
 * i int64_t; n uint32_t; d int32_t; s struct str; u const struct uuid *; x struct bytes (len -1: NULL); t struct topic_number (two parameters).
 */
enum status catalog_query(struct catalog *c, sqlite3_stmt **out, const char *sql, const char *types,
                          ...) MUST_USE;

/* Run a statement, and ignore rows that it returns. */
enum status catalog_run(struct catalog *c, const char *sql, const char *types, ...) MUST_USE;

/* ST_NOT_FOUND if the last statement changed no row; otherwise st. */
enum status catalog_changed(const struct catalog *c, enum status st) MUST_USE;

enum status catalog_begin(struct catalog *c) MUST_USE;
/* Commit if st is ST_OK, otherwise roll back and return st. */
enum status catalog_finish(struct catalog *c, enum status st) MUST_USE;

/* False: no more rows, or an error, which is in *st. */
bool catalog_next(struct catalog *c, sqlite3_stmt *q, enum status *st) MUST_USE;

/* Borrowed until the next step. */
struct str catalog_column_str(sqlite3_stmt *q, int column);
struct bytes catalog_column_bytes(sqlite3_stmt *q, int column); /* len -1: NULL */
uint32_t catalog_column_u32(sqlite3_stmt *q, int column);
#endif
