#include "cli/import/state.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/client/report.h"

#define APPLICATION_ID 0x69676b69 /* "igki" */
#define FORMAT         1
#define BUSY_MS        10000
#define STATEMENTS_MAX 48
#define DAMAGED                                                                                              \
    "it is damaged. To start over, remove it, delete the copied topics on the target, and run this command " \
    "again. Those topics may have the only copy of some records."

static const char schema[] =
    "BEGIN; PRAGMA application_id = 1768385385; PRAGMA user_version = 1;"
    "CREATE TABLE clusters (source TEXT NOT NULL, target TEXT NOT NULL);"
    "CREATE TABLE topics (name TEXT PRIMARY KEY, carried TEXT, aside TEXT);"
    "CREATE TABLE partitions (id INTEGER PRIMARY KEY AUTOINCREMENT, topic TEXT, number INT, source_next INT,"
    "  planned INT, confirmed INT, whole_ms INT, needs_check INT, UNIQUE (topic, number));"
    "CREATE TABLE ranges (id INT, target INT, source INT, count INT, PRIMARY KEY (id, target)) WITHOUT ROWID;"
    "CREATE INDEX ranges_by_source ON ranges (id, source, count);"
    "CREATE TABLE positions (name TEXT, id INT, before INT, wanted INT, PRIMARY KEY (name, id)) WITHOUT "
    "ROWID;"
    "COMMIT";

/* A file of version 0.3 lacks these tables. */
#define LATER_TABLES(schema_name)                                                           \
    "CREATE TABLE " schema_name ".verified (id INTEGER PRIMARY KEY, target_end INT);"       \
    "CREATE TABLE " schema_name ".sizes (id INT, source_end INT, bytes INT,"                \
    "  PRIMARY KEY (id, source_end)) WITHOUT ROWID;"                                        \
    "CREATE TABLE " schema_name ".accepted (id INT, kind INT CHECK (kind BETWEEN 0 AND 3)," \
    "  source_first INT, source_end INT, PRIMARY KEY (id, kind, source_first)) WITHOUT ROWID;"

static const char later_schema[] =
    "BEGIN; CREATE TRIGGER unverify AFTER INSERT ON partitions BEGIN"
    "  UPDATE verified SET target_end = new.confirmed WHERE id = new.id AND target_end > new.confirmed;"
    "END;" LATER_TABLES("main") "COMMIT";

struct import_state {
    const char *path;
    sqlite3 *db;
    int lock_fd; /* -1: none */
    struct {
        const char *sql; /* a literal, found by its address */
        sqlite3_stmt *prepared;
    } statements[STATEMENTS_MAX];
    sqlite3_stmt *row; /* of the last query, if it had one */
};

[[noreturn]] static void give_up(const struct import_state *s) {
    report_fatal("the state file %s: %s. No record is lost; run the command again when that is fixed",
                 s->path, sqlite3_errmsg(s->db));
}

static sqlite3_stmt *prepare(struct import_state *s, const char *sql) {
    int i = 0;
    while (s->statements[i].sql && s->statements[i].sql != sql)
        i++;
    ASSERT_ALWAYS(i + 1 < STATEMENTS_MAX);

    if (!s->statements[i].sql && sqlite3_prepare_v2(s->db, sql, -1, &s->statements[i].prepared, NULL))
        give_up(s);
    s->statements[i].sql = sql;
    return s->statements[i].prepared;
}

/*
 * Runs a statement in the open transaction, or in a new one. types: a letter for each argument, 'n' for an
 * int64_t and 't' for a text or NULL. True: it has a row, which is valid until the next query.
 */
static bool query(struct import_state *s, const char *sql, const char *types, ...) {
    sqlite3_reset(s->row);
    if (sqlite3_get_autocommit(s->db) && sqlite3_exec(s->db, "BEGIN", NULL, NULL, NULL))
        give_up(s);

    sqlite3_stmt *statement = prepare(s, sql);
    va_list args;
    va_start(args, types);
    for (int i = 0; types[i]; i++) {
        if (types[i] == 'n')
            sqlite3_bind_int64(statement, i + 1, va_arg(args, int64_t));
        else
            sqlite3_bind_text(statement, i + 1, va_arg(args, const char *), -1, SQLITE_STATIC);
    }
    va_end(args);

    const int result = sqlite3_step(statement);
    if (result != SQLITE_ROW && result != SQLITE_DONE)
        give_up(s);
    s->row = statement;
    return result == SQLITE_ROW;
}

static int64_t number(const struct import_state *s, int column) {
    return sqlite3_column_int64(s->row, column);
}

static const char *text(const struct import_state *s, struct arena *a, int column) {
    const char *value = (const char *)sqlite3_column_text(s->row, column);
    return value ? needed_text(a, value).ptr : NULL;
}

/* ---- the file ---- */

/* SQLite's check does not see a wrong number. Each map must have no hole, and fit its partition's row. */
static bool has_sound_maps(struct import_state *s) {
    const char *sql =
        "SELECT 1 FROM partitions p WHERE confirmed NOT BETWEEN 0 AND planned OR (SELECT"
        "  total(count) != planned OR max(source + count) > source_next FROM ranges WHERE id = p.id)"
        "UNION ALL SELECT 1 FROM (SELECT *, lag(target + count, 1, 0) OVER map AS target_end,"
        "  lag(source + count, 1, 0) OVER map AS source_end FROM ranges"
        "  WINDOW map AS (PARTITION BY id ORDER BY target))"
        "  WHERE count < 1 OR target != target_end OR source < source_end";
    sqlite3_stmt *q = NULL;
    const bool is_sound = !sqlite3_prepare_v2(s->db, sql, -1, &q, NULL) && sqlite3_step(q) == SQLITE_DONE;

    sqlite3_finalize(q);
    return is_sound;
}

/* Reads the header and all pages, and changes nothing in a file that is not ours. */
static const char *check(struct import_state *s, bool *is_empty_out) {
    sqlite3_stmt *q = NULL;
    const char *sql = "SELECT application_id, user_version, (SELECT count(*) FROM sqlite_schema),"
                      "  (SELECT * FROM pragma_quick_check) = 'ok'"
                      "  FROM pragma_application_id, pragma_user_version";
    int result = sqlite3_prepare_v2(s->db, sql, -1, &q, NULL);
    if (result == SQLITE_OK)
        result = sqlite3_step(q);

    const char *problem = NULL;
    if (result != SQLITE_ROW)
        problem = result == SQLITE_NOTADB    ? "it is no state file of import"
                  : result == SQLITE_CORRUPT ? DAMAGED
                                             : sqlite3_errstr(result);
    else if (sqlite3_column_int(q, 0) == 0 && sqlite3_column_int(q, 2) == 0)
        *is_empty_out = true;
    else if (sqlite3_column_int(q, 0) != APPLICATION_ID)
        problem = "it is no state file of import";
    else if (sqlite3_column_int(q, 1) != FORMAT)
        problem = "a newer version of this program has written it";
    else if (!sqlite3_column_int(q, 3) || !has_sound_maps(s))
        problem = DAMAGED;

    sqlite3_finalize(q);
    return problem;
}

static const char *open_database(struct import_state *s, const char *path, bool *is_empty_out) {
    const int result = sqlite3_open_v2(path, &s->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);
    if (result)
        return sqlite3_errstr(result);

    sqlite3_busy_timeout(s->db, BUSY_MS);
    return check(s, is_empty_out);
}

static const char *open_file(struct import_state *s, enum state_access access) {
    const bool creates = access == STATE_WRITE, writes = creates || access == STATE_UPDATE;
    s->lock_fd = open(s->path, O_CLOEXEC | (writes ? O_RDWR : O_RDONLY) | (creates ? O_CREAT : 0), 0666);
    if (s->lock_fd < 0 && (creates || errno != ENOENT))
        return strerror(errno);
    if (s->lock_fd >= 0 && access != STATE_READ &&
        flock(s->lock_fd, (writes ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? "another import is using it" : strerror(errno);

    /* SQLite gives names such as ":memory:" and "file:x" a meaning of their own. */
    char path[PATH_MAX + 2];
    snprintf(path, sizeof path, "%s%s", s->path[0] == '/' ? "" : "./", s->path);

    bool is_empty = s->lock_fd < 0;
    const char *problem = is_empty ? NULL : open_database(s, path, &is_empty);
    if (!problem && is_empty && !creates) {
        sqlite3_close(s->db);
        problem = open_database(s, ":memory:", &is_empty);
    }
    if (problem)
        return problem;

    int result = SQLITE_OK;
    if (writes)
        result =
            sqlite3_exec(s->db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL", NULL, NULL, NULL);
    if (!result && is_empty)
        result = sqlite3_exec(s->db, schema, NULL, NULL, NULL);
    if (!result && sqlite3_exec(s->db, "SELECT 1 FROM verified LIMIT 0", NULL, NULL, NULL) == SQLITE_ERROR)
        result = sqlite3_exec(s->db, writes ? later_schema : LATER_TABLES("temp"), NULL, NULL, NULL);
    if (!result)
        result = sqlite3_exec(
            s->db, "CREATE TEMP TABLE open_keys (id INT, key INT, target INT, PRIMARY KEY (id, key))", NULL,
            NULL, NULL);
    return result ? sqlite3_errstr(result) : NULL;
}

const char *state_open(const char *path, enum state_access access, struct import_state **out) {
    struct import_state *s = needed(mem_take_zeroed(1, sizeof *s));
    s->path = path;

    const char *problem = open_file(s, access);
    if (problem)
        state_close(s);
    else
        *out = s;
    return problem;
}

void state_close(struct import_state *s) {
    if (!s)
        return;

    for (int i = 0; s->statements[i].sql; i++)
        sqlite3_finalize(s->statements[i].prepared);
    sqlite3_close(s->db);

    /* Only now: closing any descriptor of the file releases SQLite's locks. */
    if (s->lock_fd >= 0)
        close(s->lock_fd);
    mem_free(s);
}

void state_commit(struct import_state *s) {
    sqlite3_reset(s->row);
    if (!sqlite3_get_autocommit(s->db) && sqlite3_exec(s->db, "COMMIT", NULL, NULL, NULL))
        give_up(s);
}

struct state_clusters state_clusters(struct import_state *s, struct arena *a) {
    if (!query(s, "SELECT source, target FROM clusters", ""))
        return (struct state_clusters){0};
    return (struct state_clusters){text(s, a, 0), text(s, a, 1)};
}

void state_save_clusters(struct import_state *s, struct state_clusters ids) {
    query(s, "INSERT INTO clusters VALUES (?, ?)", "tt", ids.source, ids.target);
}

/* ---- topics ---- */

struct state_topic state_topic(struct import_state *s, struct arena *a, const char *name) {
    if (!query(s, "SELECT carried, aside FROM topics WHERE name = ?", "t", name))
        return (struct state_topic){.name = name};
    return (struct state_topic){name, text(s, a, 0), text(s, a, 1)};
}

void state_save_topic(struct import_state *s, struct state_topic topic) {
    query(s, "REPLACE INTO topics VALUES (?, ?, ?)", "ttt", topic.name, topic.carried, topic.aside);
}

struct state_topic state_next_aside(struct import_state *s, struct arena *a, const char *after) {
    if (!query(s, "SELECT * FROM topics WHERE name > ? AND aside NOT NULL ORDER BY name", "t", after))
        return (struct state_topic){0};
    return (struct state_topic){text(s, a, 0), text(s, a, 1), text(s, a, 2)};
}

void state_forget_partitions(struct import_state *s, const char *topic) {
    query(s, "DELETE FROM ranges WHERE id IN (SELECT id FROM partitions WHERE topic = ?)", "t", topic);
    query(s, "DELETE FROM sizes WHERE id IN (SELECT id FROM partitions WHERE topic = ?)", "t", topic);
    query(s, "DELETE FROM partitions WHERE topic = ?", "t", topic);
}

/* ---- partitions ---- */

struct state_partition state_partition(struct import_state *s, const char *topic, int32_t index) {
    if (!query(s, "SELECT * FROM partitions WHERE topic = ? AND number = ?", "tn", topic, (int64_t)index))
        return (struct state_partition){0, COPY_PROGRESS_NEW};
    return (struct state_partition){
        number(s, 0), {number(s, 3), number(s, 4), number(s, 5), number(s, 6), number(s, 7) != 0}};
}

void state_save_partition(struct import_state *s, const char *topic, int32_t index,
                          struct state_partition *p) {
    const struct copy_progress *c = &p->progress;
    ASSERT_ALWAYS(c->confirmed <= c->planned);

    query(s, "REPLACE INTO partitions VALUES (nullif(?, 0), ?, ?, ?, ?, ?, ?, ?)", "ntnnnnnn", p->id, topic,
          (int64_t)index, c->source_next, c->planned, c->confirmed, c->whole_ms, (int64_t)c->needs_check);
    p->id = sqlite3_last_insert_rowid(s->db);
}

void state_save_range(struct import_state *s, int64_t id, struct offset_range range) {
    ASSERT_ALWAYS(id > 0 && range.count > 0);
    query(s, "REPLACE INTO ranges VALUES (?, ?, ?, ?)", "nnnn", id, range.target, range.source, range.count);
}

static struct offset_range find_range(struct import_state *s, const char *sql, int64_t id, int64_t offset) {
    if (!query(s, sql, "nn", id, offset))
        return (struct offset_range){0};
    return (struct offset_range){number(s, 0), number(s, 1), number(s, 2)};
}

struct offset_range state_range_at_source(struct import_state *s, int64_t id, int64_t offset) {
    return find_range(
        s, "SELECT source, target, count FROM ranges WHERE id = ? AND source <= ? ORDER BY source DESC", id,
        offset);
}

struct offset_range state_range_at_target(struct import_state *s, int64_t id, int64_t offset) {
    return find_range(
        s, "SELECT source, target, count FROM ranges WHERE id = ? AND target <= ? ORDER BY target DESC", id,
        offset);
}

void state_cut(struct import_state *s, struct state_partition *p, int64_t target_end) {
    ASSERT_ALWAYS(target_end >= 0 && target_end <= p->progress.planned);
    if (target_end < p->progress.confirmed)
        p->progress.whole_ms = 0; /* not known for the shorter map */
    p->progress.confirmed = target_end;
    if (target_end == p->progress.planned)
        return;

    const struct offset_range range = state_range_at_target(s, p->id, target_end);
    p->progress.source_next = offset_range_source(range, target_end);
    p->progress.planned = target_end;

    query(s, "DELETE FROM ranges WHERE id = ? AND target >= ?", "nn", p->id, target_end);
    if (range.target < target_end)
        state_save_range(s, p->id, offset_range_cut(range, target_end));
}

int64_t state_verified(struct import_state *s, int64_t id) {
    return query(s, "SELECT target_end FROM verified WHERE id = ?", "n", id) ? number(s, 0) : 0;
}

void state_save_verified(struct import_state *s, int64_t id, int64_t end) {
    assert(id > 0 && end >= 0);
    query(s, "REPLACE INTO verified VALUES (?, ?)", "nn", id, end);
}

/* ---- sizes ---- */

int64_t state_size(struct import_state *s, int64_t id, int64_t start, int64_t *end_out) {
    query(s, "SELECT sum(bytes), max(source_end) FROM sizes WHERE id = ? AND source_end > ?", "nn", id,
          start);
    *end_out = number(s, 1);
    return number(s, 0);
}

void state_add_size(struct import_state *s, int64_t id, int64_t end, int64_t bytes, int64_t step_bytes) {
    assert(id > 0 && bytes >= 0);

    /* Later rows exist only if the map was cut back to no record, so that counting began again. */
    query(s, "DELETE FROM sizes WHERE id = ? AND source_end >= ?", "nn", id, end);
    if (query(s, "SELECT source_end, bytes FROM sizes WHERE id = ? ORDER BY source_end DESC", "n", id) &&
        number(s, 1) < step_bytes) {
        bytes += number(s, 1);
        query(s, "DELETE FROM sizes WHERE id = ? AND source_end = ?", "nn", id, number(s, 0));
    }
    query(s, "INSERT INTO sizes VALUES (?, ?, ?)", "nnn", id, end, bytes);
}

/* ---- accepted gaps and changes ---- */

void state_save_accepted(struct import_state *s, int64_t id, struct accepted_span span) {
    assert(id > 0 && span.first < span.end);
    query(s,
          "INSERT INTO accepted VALUES (?, ?, ?, ?) ON CONFLICT (id, kind, source_first)"
          "  DO UPDATE SET source_end = max(source_end, excluded.source_end)",
          "nnnn", id, (int64_t)span.kind, span.first, span.end);
}

bool state_accepted(struct import_state *s, int64_t id, int64_t place, struct accepted_span *out) {
    if (!query(s, "SELECT * FROM accepted WHERE id = ? ORDER BY kind DESC, source_first LIMIT 1 OFFSET ?",
               "nn", id, place))
        return false;

    *out = (struct accepted_span){(enum accepted_kind)number(s, 1), number(s, 2), number(s, 3)};
    return true;
}

struct accepted_span state_last_accepted(struct import_state *s, int64_t id, enum accepted_kind kind) {
    query(s, "SELECT source_first, max(source_end) FROM accepted WHERE id = ? AND kind = ?", "nn", id,
          (int64_t)kind);
    return (struct accepted_span){kind, number(s, 0), number(s, 1)};
}

/* ---- groups ---- */

bool state_has_group(struct import_state *s, const char *group) {
    return query(s, "SELECT 1 FROM positions WHERE name = ?", "t", group);
}

struct position_memory state_position(struct import_state *s, const char *group, int64_t id) {
    if (!query(s, "SELECT before, wanted FROM positions WHERE name = ? AND id = ?", "tn", group, id))
        return (struct position_memory){OFFSET_NONE, OFFSET_NONE};
    return (struct position_memory){number(s, 0), number(s, 1)};
}

void state_save_position(struct import_state *s, const char *group, int64_t id, struct position_memory m) {
    assert(id > 0);
    query(s, "REPLACE INTO positions VALUES (?, ?, ?, ?)", "tnnn", group, id, m.before, m.wanted);
}

/* ---- open keys ---- */

void state_open_key(struct import_state *s, int64_t id, uint64_t key, int64_t target_offset) {
    query(s, "REPLACE INTO open_keys VALUES (?, ?, ?)", "nnn", id, (int64_t)key, target_offset);
}

void state_close_key(struct import_state *s, int64_t id, uint64_t key) {
    query(s, "DELETE FROM open_keys WHERE id = ? AND key = ?", "nn", id, (int64_t)key);
}

bool state_has_key(struct import_state *s, int64_t id, uint64_t key) {
    return query(s, "SELECT 1 FROM open_keys WHERE id = ? AND key = ?", "nn", id, (int64_t)key);
}

int64_t state_first_open_key(struct import_state *s, int64_t id) {
    query(s, "SELECT ifnull(min(target), -1) FROM open_keys WHERE id = ?", "n", id);
    return number(s, 0);
}

void state_forget_keys(struct import_state *s) {
    query(s, "DELETE FROM open_keys", "");
}
