#include "store/catalog/catalog.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/mem.h"
#include "store/catalog/catalog_impl.h"
#include "store/core/file.h"

#define APPLICATION_ID 0x49474b43 /* "IGKC" */

/* Step i upgrades a catalog from version i to i + 1. Steps of released versions never change. */
static const char *const steps[] = {
    "CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;"
    "CREATE TABLE streams (stream_id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL UNIQUE,"
    " next_topic_id INTEGER NOT NULL DEFAULT 1);"
    "CREATE TABLE topics (stream_id INTEGER NOT NULL, topic_id INTEGER NOT NULL, name TEXT NOT NULL, uuid "
    "BLOB NOT NULL,"
    " partitions_count INTEGER NOT NULL, created_us INTEGER NOT NULL,"
    " PRIMARY KEY (stream_id, topic_id), UNIQUE (stream_id, name)) WITHOUT ROWID;"
    "CREATE TABLE topic_settings (stream_id INTEGER NOT NULL, topic_id INTEGER NOT NULL, key TEXT NOT NULL,"
    " value TEXT NOT NULL, PRIMARY KEY (stream_id, topic_id, key)) WITHOUT ROWID;",

    /* Version 1 removed the folders of all unused topic numbers at each start. They become leftovers. */
    "ALTER TABLE streams ADD COLUMN created_us INTEGER NOT NULL DEFAULT 0;"
    "UPDATE streams SET created_us = coalesce("
    " (SELECT min(t.created_us) FROM topics t WHERE t.stream_id = streams.stream_id),"
    " CAST(strftime('%s', 'now') AS INTEGER) * 1000000);"
    "ALTER TABLE topics ADD COLUMN next_group_id INTEGER NOT NULL DEFAULT 0;"
    "CREATE TABLE leftovers (stream_id INTEGER NOT NULL, topic_id INTEGER NOT NULL, partition INTEGER NOT "
    "NULL,"
    " PRIMARY KEY (stream_id, topic_id, partition)) WITHOUT ROWID;"
    "WITH RECURSIVE given (stream_id, topic_id, behind) AS ("
    " SELECT stream_id, 1, next_topic_id FROM streams WHERE next_topic_id > 1"
    " UNION ALL SELECT stream_id, topic_id + 1, behind FROM given WHERE topic_id + 1 < behind)"
    "INSERT INTO leftovers SELECT g.stream_id, g.topic_id, -1 FROM given g WHERE NOT EXISTS ("
    " SELECT 1 FROM topics t WHERE t.stream_id = g.stream_id AND t.topic_id = g.topic_id);"
    "CREATE TABLE users (user_id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL UNIQUE,"
    " created_us INTEGER NOT NULL, active INTEGER NOT NULL, password_hash TEXT NOT NULL, permissions BLOB);"
    "CREATE TABLE tokens (user_id INTEGER NOT NULL, name TEXT NOT NULL, hash BLOB NOT NULL UNIQUE,"
    " expires_us INTEGER NOT NULL, PRIMARY KEY (user_id, name)) WITHOUT ROWID;"
    "CREATE TABLE consumer_groups (stream_id INTEGER NOT NULL, topic_id INTEGER NOT NULL,"
    " group_id INTEGER NOT NULL, name TEXT NOT NULL,"
    " PRIMARY KEY (stream_id, topic_id, group_id), UNIQUE (stream_id, topic_id, name)) WITHOUT ROWID;",

    ("CREATE TABLE group_settings (name BLOB PRIMARY KEY, session_ms INTEGER NOT NULL,"
     " heartbeat_ms INTEGER NOT NULL) WITHOUT ROWID;"),

    "ALTER TABLE users ADD COLUMN scram_keys BLOB;",

    ("CREATE TABLE acls (resource INTEGER NOT NULL, pattern INTEGER NOT NULL, name TEXT NOT NULL,"
     " principal TEXT NOT NULL, host TEXT NOT NULL, operation INTEGER NOT NULL, permission INTEGER NOT NULL,"
     " PRIMARY KEY (resource, pattern, name, principal, host, operation, permission)) WITHOUT ROWID;"),

    "CREATE TABLE group_members (name BLOB NOT NULL PRIMARY KEY, state BLOB NOT NULL);",

    /* Up to version 6, a topic with the policy compact was promised to keep all records. */
    ("INSERT OR IGNORE INTO topic_settings SELECT stream_id, topic_id, 'server.keeps.all', 'true'"
     " FROM topic_settings WHERE key = 'cleanup.policy' AND value LIKE '%compact%';"),

    /* No table changes. An older program would ignore the journal, and lose records after a power cut. */
    "",

    /* The folder also has a witness, and can have the states of producers. */
    ("CREATE TABLE seal (changes_count INTEGER NOT NULL, sum INTEGER NOT NULL);"
     "INSERT INTO seal VALUES (0, 0);" MARK_FORMER_USERS_SQL),
};
static_assert(COUNT_OF(steps) == CATALOG_VERSION, "each version has a step");
#define SEALED_VERSION 9 /* the first one with a seal */
#define SCHEMA_VERSION ((int)COUNT_OF(steps))

/* ---- SQLite ---- */

enum status catalog_status(const struct catalog *c, int code) {
    switch (code & 0xff) {
    case SQLITE_OK:
    case SQLITE_ROW:
    case SQLITE_DONE:
        return ST_OK;
    case SQLITE_NOMEM:
        return ST_NO_MEMORY;
    case SQLITE_FULL:
        return ST_NO_SPACE;
    case SQLITE_READONLY:
    case SQLITE_PERM:
        return ST_READ_ONLY;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        return ST_CORRUPT;
    case SQLITE_CONSTRAINT: /* of keys; no other is ever broken */
        return ST_EXISTS;
    case SQLITE_BUSY:
        return ST_IN_USE;
    case SQLITE_IOERR:
    case SQLITE_CANTOPEN:
        return c->files.failure == ST_READ_ONLY ? ST_READ_ONLY : ST_IO;
    default:
        return ST_IO;
    }
}

/* *at: the next parameter. Moves on. */
static int bind(sqlite3_stmt *q, int *at, char type, va_list *args) {
    struct str s;
    struct bytes b;
    struct topic_number topic;
    switch (type) {
    case 'i':
        return sqlite3_bind_int64(q, (*at)++, va_arg(*args, int64_t));
    case 'n':
        return sqlite3_bind_int64(q, (*at)++, va_arg(*args, uint32_t));
    case 'd':
        return sqlite3_bind_int(q, (*at)++, va_arg(*args, int32_t));
    case 't':
        topic = va_arg(*args, struct topic_number);
        sqlite3_bind_int64(q, (*at)++, topic.stream_id);
        return sqlite3_bind_int64(q, (*at)++, topic.topic_id);
    case 'u':
        return sqlite3_bind_blob(q, (*at)++, va_arg(*args, const struct uuid *)->b, 16, SQLITE_STATIC);
    case 's':
        s = va_arg(*args, struct str);
        return sqlite3_bind_text(q, (*at)++, s.len > 0 ? s.ptr : "", s.len > 0 ? s.len : 0, SQLITE_STATIC);
    default:
        b = va_arg(*args, struct bytes);
        return b.len < 0 ? sqlite3_bind_null(q, (*at)++)
                         : sqlite3_bind_blob(q, (*at)++, b.len > 0 ? (const void *)b.ptr : "", b.len,
                                             SQLITE_STATIC);
    }
}

static enum status prepare(struct catalog *c, sqlite3_stmt **out, const char *sql, const char *types,
                           va_list *args) {
    int at = 1, code = sqlite3_prepare_v2(c->db, sql, -1, out, NULL);
    for (; code == SQLITE_OK && *types; types++)
        code = bind(*out, &at, *types, args);
    return catalog_status(c, code);
}

enum status catalog_query(struct catalog *c, sqlite3_stmt **out, const char *sql, const char *types, ...) {
    va_list args;
    va_start(args, types);
    enum status st = prepare(c, out, sql, types, &args);
    va_end(args);
    return st;
}

static enum status run(struct catalog *c, const char *sql, const char *types, va_list *args) {
    sqlite3_stmt *q = NULL;
    enum status st = prepare(c, &q, sql, types, args);
    int code = SQLITE_ROW;
    while (!st && code == SQLITE_ROW) {
        code = sqlite3_step(q);
        st = catalog_status(c, code);
    }
    sqlite3_finalize(q);
    return st;
}

enum status catalog_run(struct catalog *c, const char *sql, const char *types, ...) {
    va_list args;
    va_start(args, types);
    enum status st = run(c, sql, types, &args);
    va_end(args);
    return st;
}

enum status catalog_change(struct catalog *c, enum catalog_change_kind kind, const char *sql,
                           const char *types, ...) {
    va_list args;
    va_start(args, types);
    enum status st = catalog_begin(c, kind);
    if (!st)
        st = run(c, sql, types, &args);
    va_end(args);
    return catalog_finish(c, st);
}

enum status catalog_changed(const struct catalog *c, enum status st) {
    return !st && !c->has_changed_rows ? ST_NOT_FOUND : st;
}

bool catalog_next(struct catalog *c, sqlite3_stmt *q, enum status *st) {
    if (*st)
        return false;
    int code = sqlite3_step(q);
    *st = catalog_status(c, code);

    /* SQLite allocates when a text is first read. A failure there would look like an empty value. */
    for (int i = 0; code == SQLITE_ROW && i < sqlite3_column_count(q); i++)
        if (sqlite3_column_type(q, i) == SQLITE_TEXT && !sqlite3_column_text(q, i))
            *st = ST_NO_MEMORY;
    return code == SQLITE_ROW && !*st;
}

struct str catalog_column_str(sqlite3_stmt *q, int column) {
    const char *text = (const char *)sqlite3_column_text(q, column);
    return text ? (struct str){text, sqlite3_column_bytes(q, column)} : STR("");
}

struct bytes catalog_column_bytes(sqlite3_stmt *q, int column) {
    if (sqlite3_column_type(q, column) == SQLITE_NULL)
        return BYTES_NULL;
    const uint8_t *bytes = sqlite3_column_blob(q, column);
    return (struct bytes){bytes ? bytes : (const uint8_t *)"", sqlite3_column_bytes(q, column)};
}

uint32_t catalog_column_u32(sqlite3_stmt *q, int column) {
    return (uint32_t)sqlite3_column_int64(q, column);
}

/* ---- open ---- */

enum status catalog_number(struct catalog *c, const char *sql, int64_t *out) {
    sqlite3_stmt *q = NULL;
    enum status st = catalog_query(c, &q, sql, "");
    *out = catalog_next(c, q, &st) ? sqlite3_column_int64(q, 0) : 0;
    sqlite3_finalize(q);
    return st;
}

enum status catalog_upgrade_tables(struct catalog *c, int64_t from, int64_t to) {
    char pragmas[96];
    enum status st = ST_OK;
    assert(from >= 0 && from <= to && to <= SCHEMA_VERSION);

    for (int64_t version = from; !st && version < to; version++)
        st = catalog_status(c, sqlite3_exec(c->db, steps[version], NULL, NULL, NULL));
    snprintf(pragmas, sizeof pragmas, "PRAGMA application_id = %d; PRAGMA user_version = %d", APPLICATION_ID,
             (int)to);
    return st ? st : catalog_status(c, sqlite3_exec(c->db, pragmas, NULL, NULL, NULL));
}

/* From version 0 (an empty file) or later to this one. */
static enum status upgrade(struct catalog *c, int64_t version, const char **reason) {
    if (version == SCHEMA_VERSION)
        return ST_OK;

    c->upgraded = (struct catalog_upgrade){version, SCHEMA_VERSION};
    const enum status st = catalog_upgrade_tables(c, version, SCHEMA_VERSION);
    if (st) { /* a rollback would reset SQLite's message */
        snprintf(c->failure, sizeof c->failure, "%s", sqlite3_errmsg(c->db));
        *reason = c->failure;
    }
    return st;
}

static enum status check_structure(struct catalog *c, const char **reason) {
    sqlite3_stmt *q = NULL;
    enum status st = catalog_query(c, &q, "PRAGMA integrity_check(1)", "");
    if (catalog_next(c, q, &st) && !str_equal(catalog_column_str(q, 0), STR("ok"))) {
        st = ST_CORRUPT;
        *reason = "it is damaged";
    }
    sqlite3_finalize(q);
    return st;
}

/* Also loads the seal. *version_out 0: the database is empty. */
static enum status read_version(struct catalog *c, int64_t *version_out, const char **reason) {
    int64_t application = 0, tables = 0;
    enum status st = catalog_number(c, "PRAGMA application_id", &application);
    if (!st)
        st = catalog_number(c, "PRAGMA user_version", version_out);
    if (!st)
        st = catalog_number(c, "SELECT count(*) FROM sqlite_schema", &tables);
    if (!st)
        st = catalog_seal_init(c);
    const int64_t version = *version_out;
    if (st || (tables == 0 && application == 0 && version == 0))
        return st;

    if (application != APPLICATION_ID) {
        *reason = "it is a database, but not a catalog";
        return ST_CORRUPT;
    }
    if (version < 1 || version > SCHEMA_VERSION) {
        *reason = version < 1 ? "it is damaged" : CATALOG_NEWER_REASON;
        return ST_CORRUPT;
    }
    return version >= SEALED_VERSION ? catalog_seal_load(c) : ST_OK;
}

static struct catalog *catalog_new(void) {
    struct catalog *c = mem_take_zeroed(1, sizeof *c);
    if (c)
        c->witness_fd = -1;
    return c;
}

/* Set *out, or describe the error and close c, which may be NULL then. */
static enum status end_opening(struct catalog *c, enum status st, const char *reason, struct catalog **out,
                               char reason_out[CATALOG_REASON_BYTES]) {
    if (st) {
        bool has_message = c && c->db && sqlite3_errcode(c->db) != SQLITE_OK && !c->files.failure;
        snprintf(reason_out, CATALOG_REASON_BYTES, "%s",
                 reason        ? reason
                 : has_message ? sqlite3_errmsg(c->db)
                               : store_cause(st));
        if (c && c->db)
            catalog_keep_wal(c);
        catalog_close(c);
        return st;
    }
    *out = c;
    return ST_OK;
}

static enum status open_files(struct catalog *c, const struct catalog_opening *how) {
    enum status st = catalog_files_init(&c->files, how->dir_fd);
    if (st)
        return st;

    /* A reserve beside a catalog without tables would look like a used folder that has lost them. */
    c->files.use = (struct reserve_use){.reserve = how->is_new ? NULL : how->reserve, .share = RESERVE_ALL};
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
    st = catalog_status(c, sqlite3_open_v2(CATALOG_FILE, &c->db, flags, c->files.name));
    return st ? st
              : catalog_status(c, sqlite3_exec(c->db,
                                               "PRAGMA locking_mode = EXCLUSIVE; PRAGMA temp_store = MEMORY;"
                                               "PRAGMA synchronous = FULL; PRAGMA journal_mode = WAL",
                                               NULL, NULL, NULL));
}

static enum status upgrade_and_seal(struct catalog *c, int64_t version, const char **reason) {
    enum status st = catalog_begin(c, CHANGE_VITAL);
    if (!st)
        st = upgrade(c, version, reason);
    if (!st)
        st = catalog_seal_scan(c);
    return catalog_finish(c, st);
}

enum status catalog_open(const struct catalog_opening *how, struct catalog **out,
                         char reason_out[CATALOG_REASON_BYTES]) {
    const char *reason = NULL;
    int64_t version = 0;
    struct catalog *c = catalog_new();
    enum status st = c ? open_files(c, how) : ST_NO_MEMORY;
    if (!st)
        st = read_version(c, &version, &reason);

    /* The last process may have cut off a failed commit, and ended before that was durable. */
    if (!st)
        st = how->is_synced ? file_sync(c->files.wal_fd) : catalog_files_rewrite_wal(&c->files);

    /* The witness comes first, so that no crash leaves a sealed catalog without one. */
    if (!st)
        st = catalog_changes_start(c);
    if (!st && (version < SCHEMA_VERSION || how->accepts_loss))
        st = upgrade_and_seal(c, version, &reason);
    if (!st)
        st = catalog_seal_follow(c);

    if (!st) {
        (void)catalog_checkpoint(c); /* after an error, the next change repeats it */
        catalog_files_end_step(&c->files);
        c->files.use.reserve = how->reserve;
    }
    return end_opening(c, st, reason, out, reason_out);
}

enum { AT_WRITE_VERSION = 18, AT_READ_VERSION = 19, WITHOUT_WAL = 1, WITH_WAL = 2 };

static enum status load_image(struct catalog *c, struct bytes image) {
    if (image.len <= AT_READ_VERSION)
        return ST_CORRUPT;
    uint8_t *copy = sqlite3_malloc(image.len);
    if (!copy)
        return ST_NO_MEMORY;

    /* A database in memory cannot have a write-ahead log. */
    memcpy(copy, image.ptr, (size_t)image.len);
    if (copy[AT_WRITE_VERSION] == WITH_WAL && copy[AT_READ_VERSION] == WITH_WAL)
        copy[AT_WRITE_VERSION] = copy[AT_READ_VERSION] = WITHOUT_WAL;
    return catalog_status(
        c, sqlite3_deserialize(c->db, "main", copy, image.len, image.len,
                               SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE));
}

enum status catalog_serialize(struct catalog *c, struct file_image *out) {
    sqlite3_int64 size = 0;
    uint8_t *pages = sqlite3_serialize(c->db, "main", &size, 0);
    if (!pages)
        return size > 0 ? ST_NO_MEMORY : ST_IO;

    *out = (struct file_image){mem_take((size_t)size), (size_t)size};
    if (out->bytes) {
        memcpy(out->bytes, pages, out->len);
        out->bytes[AT_WRITE_VERSION] = out->bytes[AT_READ_VERSION] = WITH_WAL;
    }
    sqlite3_free(pages);
    return out->bytes ? ST_OK : ST_NO_MEMORY;
}

int64_t catalog_changes_count(const struct catalog *c) {
    return c->seal.changes_count;
}

enum status catalog_open_unchecked(struct bytes image, struct catalog **out) {
    struct catalog *c = *out = catalog_new();
    const enum status st = c ? catalog_status(c, sqlite3_open(":memory:", &c->db)) : ST_NO_MEMORY;
    return st || image.len == 0 ? st : load_image(c, image);
}

enum status catalog_open_image(struct bytes image, struct catalog **out, struct catalog_found *found_out,
                               char reason_out[CATALOG_REASON_BYTES]) {
    const char *reason = NULL;
    int64_t version = 0;
    struct catalog *c;
    enum status st = catalog_open_unchecked(image, &c);
    if (!st)
        st = read_version(c, &version, &reason);
    if (!st && version == 0) {
        st = ST_CORRUPT;
        reason =
            "it has no tables, so catalog.db-wal is missing, empty or damaged. Copy the whole data folder";
    }
    if (!st)
        st = check_structure(c, &reason);

    if (!st && version >= SEALED_VERSION)
        st = catalog_seal_scan(c);
    if (!st) {
        *found_out = (struct catalog_found){.is_sealed = version >= SEALED_VERSION,
                                            .is_seal_broken = c->next.rows_sum != c->seal.rows_sum,
                                            .changes_count = c->seal.changes_count};
        st = upgrade(c, version, &reason);
    }

    /* Without files, an error such as a missing column can only be damage. */
    return end_opening(c, st && st != ST_NO_MEMORY ? ST_CORRUPT : st, reason, out, reason_out);
}

struct catalog_upgrade catalog_upgraded(const struct catalog *c) {
    return c->upgraded;
}

void catalog_keep_wal(struct catalog *c) {
    sqlite3_db_config(c->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
}

void catalog_close(struct catalog *c) {
    if (!c)
        return;
    c->files.use.share = RESERVE_ALL; /* for the last checkpoint */
    sqlite3_close(c->db);
    file_close(&c->witness_fd);
    catalog_files_release(&c->files);
    mem_free(c);
}

/* ---- reading ---- */

enum status catalog_each_stream(struct catalog *c, enum status (*fn)(void *, const struct catalog_stream *),
                                void *user) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(c, &q, "SELECT stream_id, next_topic_id, created_us, name FROM streams", "");
    while (catalog_next(c, q, &st))
        st = fn(user, &(struct catalog_stream){
                          .id = catalog_column_u32(q, 0),
                          .next_topic_id = catalog_column_u32(q, 1),
                          .created_us = sqlite3_column_int64(q, 2),
                          .name = catalog_column_str(q, 3),
                      });
    sqlite3_finalize(q);
    return st;
}

enum status catalog_each_topic(struct catalog *c, enum status (*fn)(void *, const struct catalog_topic *),
                               void *user) {
    sqlite3_stmt *q = NULL;
    enum status st = catalog_query(
        c, &q, "SELECT stream_id, topic_id, name, uuid, partitions_count, created_us FROM topics", "");
    while (catalog_next(c, q, &st)) {
        struct catalog_topic t = {
            .number = {catalog_column_u32(q, 0), catalog_column_u32(q, 1)},
            .name = catalog_column_str(q, 2),
            .partitions_count = sqlite3_column_int(q, 4),
            .created_us = sqlite3_column_int64(q, 5),
        };
        struct bytes uuid = catalog_column_bytes(q, 3);
        bool good = uuid.len == sizeof t.id && t.partitions_count >= 0;
        if (good)
            memcpy(&t.id, uuid.ptr, sizeof t.id);
        st = good ? fn(user, &t) : ST_CORRUPT;
    }
    sqlite3_finalize(q);
    return st;
}

/* Copy text to *at, which moves behind it. */
static const char *put_text(char **at, const char *text) {
    size_t bytes = strlen(text) + 1;
    char *copy = memcpy(*at, text, bytes);
    *at += bytes;
    return copy;
}

struct store_setting *settings_new(const struct store_setting *from, int32_t count) {
    size_t bytes = (size_t)count * sizeof *from;
    for (int32_t i = 0; i < count; i++)
        bytes += strlen(from[i].key) + strlen(from[i].value) + 2;
    struct store_setting *all = mem_take(bytes + 1);
    if (!all)
        return NULL;
    char *texts = (char *)(all + count);
    for (int32_t i = 0; i < count; i++) {
        all[i].key = put_text(&texts, from[i].key);
        all[i].value = put_text(&texts, from[i].value);
    }
    return all;
}

enum status catalog_settings_get(struct catalog *c, struct topic_number topic, struct store_setting **out,
                                 int32_t *count_out) {
    sqlite3_stmt *q = NULL;
    struct arena texts;
    struct store_setting *rows = NULL;
    int32_t count = 0, room = 0;
    arena_init(&texts, NULL, 0, SIZE_MAX);
    enum status st = catalog_query(
        c, &q, "SELECT key, value FROM topic_settings WHERE stream_id = ? AND topic_id = ?", "t", topic);
    while (catalog_next(c, q, &st)) {
        struct store_setting row = {arena_text(&texts, catalog_column_str(q, 0)).ptr,
                                    arena_text(&texts, catalog_column_str(q, 1)).ptr};
        if (row.key && row.value && MEM_RESERVE(rows, room, count + 1))
            rows[count++] = row;
        else
            st = ST_NO_MEMORY;
    }
    sqlite3_finalize(q);
    if (!st) {
        *out = settings_new(rows, count);
        *count_out = count;
        st = *out ? ST_OK : ST_NO_MEMORY;
    }
    mem_free(rows);
    arena_release(&texts);
    return st;
}

/* ---- changes ---- */

enum status catalog_stream_next_id(struct catalog *c, uint32_t *id_out) {
    int64_t last;
    enum status st = catalog_number(c, "SELECT seq FROM sqlite_sequence WHERE name = 'streams'", &last);
    *id_out = (uint32_t)last + 1;
    return st;
}

enum status catalog_stream_add(struct catalog *c, const struct catalog_stream *stream) {
    return catalog_change(c, CHANGE_ORDINARY,
                          "INSERT INTO streams (stream_id, name, created_us) VALUES (?, ?, ?)", "nsi",
                          stream->id, stream->name, stream->created_us);
}

enum status catalog_stream_rename(struct catalog *c, uint32_t stream_id, struct str name) {
    return catalog_change(c, CHANGE_ORDINARY, "UPDATE streams SET name = ? WHERE stream_id = ?", "sn", name,
                          stream_id);
}

enum status catalog_stream_remove(struct catalog *c, uint32_t stream_id) {
    return catalog_change(c, CHANGE_VITAL, "DELETE FROM streams WHERE stream_id = ?", "n", stream_id);
}

static enum status insert_settings(struct catalog *c, struct topic_number topic,
                                   const struct store_setting *settings, int32_t count) {
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < count; i++)
        st = catalog_run(
            c, "INSERT OR REPLACE INTO topic_settings (stream_id, topic_id, key, value) VALUES (?, ?, ?, ?)",
            "tss", topic, str_of(settings[i].key), str_of(settings[i].value));
    return st;
}

enum status catalog_topic_add(struct catalog *c, const struct catalog_topic *t,
                              const struct store_setting *settings, int32_t count) {
    enum status st = catalog_begin(c, CHANGE_ORDINARY);
    if (!st)
        st = catalog_run(c, "UPDATE streams SET next_topic_id = ? WHERE stream_id = ?", "in",
                         (int64_t)t->number.topic_id + 1, t->number.stream_id);
    if (!st)
        st = catalog_run(c,
                         "INSERT INTO topics (stream_id, topic_id, name, uuid, partitions_count, created_us)"
                         " VALUES (?, ?, ?, ?, ?, ?)",
                         "tsudi", t->number, t->name, &t->id, t->partitions_count, t->created_us);
    if (!st)
        st = insert_settings(c, t->number, settings, count);
    return catalog_finish(c, st);
}

enum status catalog_topic_rename(struct catalog *c, struct topic_number topic, struct str name) {
    return catalog_change(c, CHANGE_ORDINARY,
                          "UPDATE topics SET name = ? WHERE stream_id = ? AND topic_id = ?", "st", name,
                          topic);
}

static enum status leftover_add(struct catalog *c, struct topic_number topic, int32_t partition) {
    return catalog_run(c,
                       "INSERT OR REPLACE INTO leftovers (stream_id, topic_id, partition) VALUES (?, ?, ?)",
                       "td", topic, partition);
}

enum status catalog_topic_remove(struct catalog *c, struct topic_number topic) {
    static const char *const deletions[] = {
        "DELETE FROM topic_settings WHERE stream_id = ? AND topic_id = ?",
        "DELETE FROM consumer_groups WHERE stream_id = ? AND topic_id = ?",
        "DELETE FROM leftovers WHERE stream_id = ? AND topic_id = ?",
        "DELETE FROM topics WHERE stream_id = ? AND topic_id = ?",
        "DELETE FROM meta WHERE " IS_SHRINK_KEY_SQL,
    };
    enum status st = catalog_begin(c, CHANGE_VITAL);
    for (size_t i = 0; !st && i < COUNT_OF(deletions); i++)
        st = catalog_run(c, deletions[i], "t", topic);
    if (!st)
        st = leftover_add(c, topic, -1);
    return catalog_finish(c, st);
}

static enum status set_partitions_count(struct catalog *c, struct topic_number topic,
                                        int32_t partitions_count) {
    return catalog_run(c, "UPDATE topics SET partitions_count = ? WHERE stream_id = ? AND topic_id = ?", "dt",
                       partitions_count, topic);
}

enum status catalog_topic_grow(struct catalog *c, struct topic_number topic, int32_t partitions_count) {
    enum status st = catalog_begin(c, CHANGE_ORDINARY);
    if (!st)
        st = set_partitions_count(c, topic, partitions_count);
    if (!st)
        st = catalog_run(
            c, "DELETE FROM leftovers WHERE stream_id = ? AND topic_id = ? AND partition BETWEEN 0 AND ?",
            "td", topic, partitions_count - 1);
    return catalog_finish(c, st);
}

enum status catalog_topic_shrink(struct catalog *c, struct topic_number topic, int32_t before,
                                 int32_t after) {
    enum status st = catalog_begin(c, CHANGE_VITAL);
    if (!st)
        st = set_partitions_count(c, topic, after);
    if (!st)
        st = catalog_run(
            c, "INSERT OR REPLACE INTO meta VALUES (" SHRINK_PREFIX_SQL " || ?3, hex(randomblob(8)))", "td",
            topic, after);
    for (int32_t i = after; !st && i < before; i++)
        st = leftover_add(c, topic, i);
    return catalog_finish(c, st);
}

enum status catalog_topic_set(struct catalog *c, struct topic_number topic,
                              const struct store_setting *settings, int32_t count) {
    enum status st = catalog_begin(c, CHANGE_VITAL);
    if (!st)
        st = catalog_run(c, "DELETE FROM topic_settings WHERE stream_id = ? AND topic_id = ?", "t", topic);
    if (!st)
        st = insert_settings(c, topic, settings, count);
    return catalog_finish(c, st);
}

/* ---- leftovers ---- */

enum status catalog_leftovers(struct catalog *c, struct catalog_leftover **out, int32_t *count_out) {
    sqlite3_stmt *q = NULL;
    struct catalog_leftover *rows = NULL;
    int32_t count = 0, room = 0;
    enum status st = catalog_query(c, &q, "SELECT stream_id, topic_id, partition FROM leftovers", "");
    while (catalog_next(c, q, &st)) {
        if (MEM_RESERVE(rows, room, count + 1))
            rows[count++] = (struct catalog_leftover){{catalog_column_u32(q, 0), catalog_column_u32(q, 1)},
                                                      sqlite3_column_int(q, 2)};
        else
            st = ST_NO_MEMORY;
    }
    sqlite3_finalize(q);
    if (st) {
        mem_free(rows);
        return st;
    }
    *out = rows;
    *count_out = count;
    return ST_OK;
}

enum status catalog_leftovers_done(struct catalog *c, const struct catalog_leftover *rows, int32_t count) {
    if (count == 0)
        return ST_OK;
    enum status st = catalog_begin(c, CHANGE_VITAL);
    for (int32_t i = 0; !st && i < count; i++)
        st = catalog_run(c, "DELETE FROM leftovers WHERE stream_id = ? AND topic_id = ? AND partition = ?",
                         "td", rows[i].topic, rows[i].partition);
    return catalog_finish(c, st);
}

enum status catalog_partitions_done(struct catalog *c, struct topic_number topic) {
    return catalog_change(c, CHANGE_VITAL,
                          "DELETE FROM leftovers WHERE stream_id = ? AND topic_id = ? AND partition >= 0",
                          "t", topic);
}
