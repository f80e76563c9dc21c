/* SQLite with our types and statuses, for the files of this folder. */
#ifndef STORE_CATALOG_IMPL_H
#define STORE_CATALOG_IMPL_H

#include <sqlite3.h>

#include "base/base.h"
#include "store/catalog/catalog.h"
#include "store/catalog/catalog_files.h"

/*
 * In the table meta, before a number of partitions to which the topic (?1, ?2) was reduced. Each reduction stores
 * a new random value, which shows that the later partitions of an earlier backup are not the present ones.
 */
#define SHRINK_PREFIX_SQL "printf('shrunk.%d.%d.', ?1, ?2)"
#define IS_SHRINK_KEY_SQL "key BETWEEN " SHRINK_PREFIX_SQL " AND " SHRINK_PREFIX_SQL " || '~'"

#define FORMER_USER_KEY "former_user." /* in the table meta, before a name */

#define CATALOG_VERSION 9

/* ACLs without a user may be those of a deleted one, whose certificate must stay locked out. */
#define MARK_FORMER_USERS_SQL                                                                       \
    "INSERT OR IGNORE INTO meta SELECT '" FORMER_USER_KEY "' || substr(principal, 6), '' FROM acls" \
    " WHERE substr(principal, 1, 5) = 'User:' AND length(CAST(principal AS BLOB)) BETWEEN 8 AND 55" \
    " AND substr(principal, 6) NOT IN (SELECT name FROM users);"

enum catalog_change_kind {
    CHANGE_ORDINARY, /* may use half of the reserve */
    CHANGE_VITAL,    /* is a part of the start, helps to make room, or withdraws a right: may use all of it */
    CHANGE_MEMBERS,  /* ordinary; the witness is not synced, because a power cut makes members invalid */
};

struct catalog_seal {
    int64_t changes_count;
    uint64_t rows_sum;
};

struct catalog {
    sqlite3 *db;
    struct catalog_files files; /* zeroed for an image */
    char failure[256];          /* why the upgrade failed */
    struct catalog_upgrade upgraded;
    struct catalog_seal seal; /* as committed */
    int witness_fd;           /* owned; -1: not open */
    int frames_count;         /* in the write-ahead log, since the last checkpoint */
    bool is_in_doubt, is_witness_behind;
    _Atomic bool has_failed;

    /* Of the running or the last transaction: */
    enum catalog_change_kind kind;
    struct catalog_seal next;
    bool has_changed_rows;
};

/* The status of a result code of SQLite. ST_EXISTS: there is a row with this key. */
MUST_USE enum status catalog_status(const struct catalog *c, int code);

/*
 * Prepare and bind; finalize *out also after an error. types has a letter for each argument, whose text and bytes are borrowed until then:
 * i int64_t; n uint32_t; d int32_t; s struct str; u const struct uuid *; x struct bytes (len -1: NULL); t struct topic_number (two parameters).
 */
MUST_USE enum status catalog_query(struct catalog *c, sqlite3_stmt **out, const char *sql, const char *types,
                                   ...);

/* Run a statement, and ignore rows that it returns. Rows may change only after catalog_begin. */
MUST_USE enum status catalog_run(struct catalog *c, const char *sql, const char *types, ...);

/* Run a statement as a transaction of its own. */
MUST_USE enum status catalog_change(struct catalog *c, enum catalog_change_kind kind, const char *sql,
                                    const char *types, ...);

/* ST_NOT_FOUND if the running or the last transaction has found no row to change; otherwise st. */
MUST_USE enum status catalog_changed(const struct catalog *c, enum status st);

/* False: no more rows, or an error, which is in *st. */
MUST_USE bool catalog_next(struct catalog *c, sqlite3_stmt *q, enum status *st);

/* Borrowed until the next step. */
struct str catalog_column_str(sqlite3_stmt *q, int column);
struct bytes catalog_column_bytes(sqlite3_stmt *q, int column); /* len -1: NULL */
uint32_t catalog_column_u32(sqlite3_stmt *q, int column);

/* The first value that a query returns; 0 without a row. */
MUST_USE enum status catalog_number(struct catalog *c, const char *sql, int64_t *out);

/* A database in memory with a copy of the image, unchecked; empty for len 0. Close *out also after an error. */
MUST_USE enum status catalog_open_unchecked(struct bytes image, struct catalog **out);

/* Change the tables from one version to a later one. from 0: create them. */
MUST_USE enum status catalog_upgrade_tables(struct catalog *c, int64_t from, int64_t to);

/* ---- catalog_change.c ---- */

/* Write the witness for c->seal, and take over the checkpoints. Call this before the first change. */
MUST_USE enum status catalog_changes_start(struct catalog *c);

/* Copy the write-ahead log into catalog.db. Not within a transaction. */
MUST_USE enum status catalog_checkpoint(struct catalog *c);

/* Call catalog_finish also after an error. */
MUST_USE enum status catalog_begin(struct catalog *c, enum catalog_change_kind kind);
/* Commit if st is ST_OK, otherwise roll back and return st. */
MUST_USE enum status catalog_finish(struct catalog *c, enum status st);

/* ---- catalog_seal.c ---- */

MUST_USE enum status catalog_seal_init(struct catalog *c); /* before the other calls */
MUST_USE enum status catalog_seal_load(struct catalog *c); /* set c->seal and c->next to the stored seal */
MUST_USE enum status catalog_seal_scan(struct catalog *c); /* compute c->next.rows_sum from all rows */
MUST_USE enum status
catalog_seal_follow(struct catalog *c);                     /* from now on, changes update c->next.rows_sum */
MUST_USE enum status catalog_seal_store(struct catalog *c); /* write c->next, within a transaction */
#endif
