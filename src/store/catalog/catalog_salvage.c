#include "store/catalog/catalog_salvage.h"

#include <stdio.h>

#include "base/be.h"
#include "base/mem.h"
#include "store/catalog/catalog_impl.h"

#define PAGE_BYTES     4096
#define AT_PAGES_COUNT 28 /* in SQLite's header */
#define STEPS_PER_BYTE 64 /* of SQLite's virtual machine for one statement: corrupt pages can form a cycle */
#define NO_TABLE       (-1)

/* sqlite_sequence comes last, because inserting streams and users changes it. */
static const struct {
    const char *name;
    int64_t first_version;
} tables[] = {{"meta", 1},           {"users", 2},     {"streams", 1},       {"topics", 1},
              {"topic_settings", 1}, {"leftovers", 2}, {"tokens", 2},        {"consumer_groups", 2},
              {"group_settings", 3}, {"acls", 5},      {"group_members", 6}, {"sqlite_sequence", 1}};
enum { TABLE_META, TABLE_USERS, TABLES_COUNT = COUNT_OF(tables), TABLE_SEQUENCE = TABLES_COUNT - 1 };

/* The corrupt catalog. */
struct salvage_origin {
    struct catalog *catalog; /* owned; NULL: nothing can be read */
    int64_t version;
    int64_t changes_count, sum; /* of its seal; the first is -1 without one */
    bool is_broken[TABLES_COUNT];
};

static enum status only_memory(enum status st) {
    return st == ST_NO_MEMORY ? st : ST_OK;
}

/* ---- copying rows ---- */

static enum status prepare_insert(sqlite3_stmt *rows, const char *table, struct catalog *to,
                                  sqlite3_stmt **out) {
    sqlite3_str *sql = sqlite3_str_new(to->db);
    sqlite3_str_appendf(sql, "INSERT OR IGNORE INTO %s VALUES (?", table);
    for (int i = 1; i < sqlite3_column_count(rows); i++)
        sqlite3_str_appendall(sql, ", ?");
    sqlite3_str_appendall(sql, ")");

    char *text = sqlite3_str_finish(sql);
    const enum status st = text ? catalog_query(to, out, text, "") : ST_NO_MEMORY;
    sqlite3_free(text);
    return st;
}

/* NOLINTNEXTLINE(bugprone-easily-swappable-parameters): SQL and a name */
static enum status copy_selected(struct catalog *from, const char *select, const char *table,
                                 struct catalog *to) {
    sqlite3_stmt *rows = NULL, *insert = NULL;
    enum status st = catalog_query(from, &rows, select, "");
    if (!st)
        st = prepare_insert(rows, table, to, &insert);

    while (catalog_next(from, rows, &st)) {
        for (int i = 0; !st && i < sqlite3_column_count(rows); i++)
            st = catalog_status(to, sqlite3_bind_value(insert, i + 1, sqlite3_column_value(rows, i)));
        if (!st)
            st = catalog_status(to, sqlite3_step(insert));
        sqlite3_reset(insert);
    }

    sqlite3_finalize(rows);
    sqlite3_finalize(insert);
    return st && st != ST_NO_MEMORY ? ST_CORRUPT : st;
}

enum status catalog_copy_rows(struct catalog *from, const char *table, const char *condition,
                              struct catalog *to) {
    char select[256];
    snprintf(select, sizeof select, "SELECT * FROM %s NOT INDEXED WHERE %s", table, condition);
    enum status st = copy_selected(from, select, table, to);
    if (st != ST_CORRUPT)
        return st;

    /* The rows behind a corrupt page are reached from the other end. */
    st = catalog_run(from, "PRAGMA reverse_unordered_selects = ON", "");
    if (!st)
        st = only_memory(copy_selected(from, select, table, to));
    if (!st)
        st = catalog_run(from, "PRAGMA reverse_unordered_selects = OFF", "");
    return st == ST_NO_MEMORY ? st : ST_CORRUPT;
}

/*
 * The unique indexes have the names of streams and topics a second time. SQLite reads the index of the topics
 * only together with its table, so that index is declared as a table.
 */
static enum status copy_indexed_names(struct catalog *from, struct catalog *to) {
    static const char *const declaration =
        "UPDATE sqlite_schema SET type = 'table', name = 'names', tbl_name = 'names',"
        " sql = 'CREATE TABLE names (stream_id, name, topic_id, PRIMARY KEY (stream_id, name)) WITHOUT ROWID'"
        " WHERE name = 'sqlite_autoindex_topics_2';"
        "PRAGMA writable_schema = RESET; PRAGMA writable_schema = ON";

    enum status st =
        copy_selected(from, "SELECT stream_id, name, 1, 0 FROM streams ORDER BY name", "streams", to);
    if (st != ST_NO_MEMORY)
        st = catalog_status(from, sqlite3_exec(from->db, declaration, NULL, NULL, NULL));
    if (!st)
        st = copy_selected(from, "SELECT stream_id, topic_id, name, randomblob(16), 1, 0, 0 FROM names",
                           "topics", to);
    return only_memory(st);
}

/* ---- opening ---- */

static int interrupt(void *) {
    return 1;
}

static void origin_close(struct salvage_origin *o) {
    catalog_close(o->catalog);
    *o = (struct salvage_origin){.version = CATALOG_VERSION, .changes_count = -1};
}

/* A catalog without a readable schema is closed again. */
static enum status origin_open(struct salvage_origin *o, const struct file_image *image) {
    const size_t steps_max = (image->len + PAGE_BYTES) * STEPS_PER_BYTE;
    int64_t tables_count = 0;
    origin_close(o);

    enum status st = catalog_open_unchecked((struct bytes){image->bytes, (int32_t)image->len}, &o->catalog);
    if (!st) {
        /* With a writable schema, SQLite also reads a file that is cut, or has an invalid table. */
        sqlite3 *db = o->catalog->db;
        sqlite3_progress_handler(db, steps_max < INT32_MAX ? (int)steps_max : INT32_MAX, interrupt, NULL);
        sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_VIEW, 0, NULL);
        st = catalog_status(
            o->catalog,
            sqlite3_exec(db, "PRAGMA writable_schema = ON; PRAGMA cell_size_check = ON", NULL, NULL, NULL));
    }
    if (!st)
        st = catalog_number(o->catalog, "PRAGMA user_version", &o->version);
    if (!st)
        st = catalog_number(o->catalog, "SELECT count(sql) FROM sqlite_schema", &tables_count);
    if (st || tables_count == 0 || o->version < 1 || o->version > CATALOG_VERSION) {
        origin_close(o);
        return only_memory(st);
    }

    st = catalog_number(o->catalog, "SELECT changes_count FROM seal", &o->changes_count);
    if (!st)
        st = catalog_number(o->catalog, "SELECT sum FROM seal", &o->sum);
    if (st || o->changes_count < 1 || o->changes_count > INT64_MAX / 4)
        o->changes_count = -1;
    return only_memory(st);
}

/*
 * The first page has the schema, and is the same in catalogs with the same history of upgrades. A page of
 * another catalog counts if the seal is then found, or the structure is whole.
 */
static enum status open_with_first_page(struct salvage_origin *o, const struct catalog_salvage *s,
                                        const struct file_image *of) {
    if (s->image.len <= PAGE_BYTES || of->len < PAGE_BYTES)
        return ST_OK;
    memcpy(s->image.bytes, of->bytes, PAGE_BYTES);
    be_set(s->image.bytes + AT_PAGES_COUNT, 4, s->image.len / PAGE_BYTES);

    enum status st = origin_open(o, &s->image);
    if (st || (o->changes_count > 0 && o->changes_count == s->witnessed_count))
        return st;

    struct catalog_snapshot whole = {0};
    st = catalog_open_image((struct bytes){s->image.bytes, (int32_t)s->image.len}, &whole.catalog,
                            &whole.found, whole.reason);
    catalog_snapshot_release(&whole);
    if (st)
        origin_close(o);
    return only_memory(st);
}

static enum status open_empty(int64_t version, struct catalog **out) {
    enum status st = catalog_open_unchecked((struct bytes){0}, out);
    if (!st)
        st = catalog_seal_init(*out);
    return st ? st : catalog_upgrade_tables(*out, 0, version);
}

/* Replace the first page, if that leads to a readable catalog. Otherwise *o stays. */
static enum status replace_schema(struct salvage_origin *o, const struct catalog_salvage *s) {
    struct salvage_origin mended = {0};
    enum status st = s->older ? open_with_first_page(&mended, s, &s->older->image) : ST_OK;

    for (int64_t version = CATALOG_VERSION; !st && !mended.catalog && version > 0; version--) {
        struct catalog_snapshot empty = {0};
        st = open_empty(version, &empty.catalog);
        if (!st)
            st = catalog_serialize(empty.catalog, &empty.image);
        if (!st)
            st = open_with_first_page(&mended, s, &empty.image);
        catalog_snapshot_release(&empty);
    }

    if (mended.catalog) {
        origin_close(o);
        *o = mended;
    }
    return st;
}

/* Whether each table has a definition that SQLite accepts. */
static bool has_schema(const struct salvage_origin *o) {
    bool has_all = o->catalog != NULL;
    for (int i = 0; has_all && i < TABLES_COUNT; i++)
        has_all = tables[i].first_version > o->version ||
                  sqlite3_table_column_metadata(o->catalog->db, "main", tables[i].name, NULL, NULL, NULL,
                                                NULL, NULL, NULL) == SQLITE_OK;
    return has_all;
}

/* ---- building ---- */

static enum status store_seal(struct catalog *c, int64_t changes_count) {
    c->seal.changes_count = changes_count - 1;
    c->next.changes_count = changes_count;

    enum status st = catalog_run(c, "BEGIN", "");
    if (!st)
        st = catalog_seal_scan(c);
    if (!st)
        st = catalog_seal_store(c);
    return st ? st : catalog_run(c, "COMMIT", "");
}

enum status catalog_seal_as(struct catalog *c, int64_t changes_count, struct catalog_snapshot *out) {
    assert(changes_count > 0);
    *out = (struct catalog_snapshot){0};

    enum status st = store_seal(c, changes_count);
    if (!st)
        st = catalog_serialize(c, &out->image);
    return st ? st : catalog_snapshot_open_sealed(out);
}

/* Build s->catalog from all readable rows, except those of one table. older may add to incomplete tables. */
static enum status build(struct catalog_salvage *s, struct salvage_origin *o, int replaced_table,
                         const struct catalog_snapshot *older) {
    catalog_close(s->catalog);
    enum status st = open_empty(o->version, &s->catalog);

    for (int i = 0; !st && i < TABLES_COUNT; i++) {
        const bool is_read = o->catalog && i != replaced_table;
        if (is_read && tables[i].first_version <= o->version)
            st = catalog_copy_rows(o->catalog, tables[i].name, "1", s->catalog);
        o->is_broken[i] = !is_read || st;
        st = only_memory(st);
    }
    if (!st)
        st = catalog_upgrade_tables(s->catalog, o->version, CATALOG_VERSION);

    for (int i = 0; !st && older && i < TABLES_COUNT; i++)
        st = o->is_broken[i] ? catalog_copy_rows(older->catalog, tables[i].name, "1", s->catalog) : ST_OK;

    /* That table has no key. Of the rows with one name, the greatest number stays. */
    return st ? st
              : catalog_run(
                    s->catalog,
                    "DELETE FROM sqlite_sequence WHERE rowid NOT IN"
                    " (SELECT id FROM (SELECT rowid AS id, max(seq) FROM sqlite_sequence GROUP BY name))",
                    "");
}

/* ST_CORRUPT: the result does not have the sum in the origin's seal. */
static enum status build_sealed(struct catalog_salvage *s, struct salvage_origin *o, int replaced_table,
                                const struct catalog_snapshot *older) {
    int64_t sum = 0;
    enum status st = o->changes_count < 0 ? ST_CORRUPT : build(s, o, replaced_table, older);
    if (!st)
        st = store_seal(s->catalog, o->changes_count);
    if (!st)
        st = catalog_number(s->catalog, "SELECT sum FROM seal", &sum);
    return !st && sum != o->sum ? ST_CORRUPT : st;
}

static enum status build_what_is_left(struct catalog_salvage *s, struct salvage_origin *o) {
    enum status st = build(s, o, NO_TABLE, s->older);
    if (!st && o->catalog)
        st = copy_indexed_names(o->catalog, s->catalog);

    s->may_lack_users = o->is_broken[TABLE_USERS] || o->is_broken[TABLE_META];
    for (int i = 0; o->catalog && i < TABLE_SEQUENCE; i++) {
        const size_t len = strlen(s->broken_tables);
        if (o->is_broken[i])
            snprintf(s->broken_tables + len, sizeof s->broken_tables - len, "%s%s", len ? ", " : "",
                     tables[i].name);
    }
    return st;
}

enum status catalog_salvage_run(struct catalog_salvage *s) {
    struct salvage_origin origin = {0};
    s->changes_count = s->older ? s->older->found.changes_count : 0;

    enum status st = origin_open(&origin, &s->image);
    if (!st && !has_schema(&origin))
        st = replace_schema(&origin, s);

    /* A wrong bit within a row leaves its table readable. So each table in turn is taken from the older copy. */
    if (!st)
        st = build_sealed(s, &origin, NO_TABLE, NULL);
    for (int i = NO_TABLE; st == ST_CORRUPT && s->older && i < TABLES_COUNT; i++)
        st = build_sealed(s, &origin, i, s->older);

    if (!st && origin.changes_count >= s->changes_count) {
        s->changes_count = origin.changes_count;
        s->is_exact = s->witnessed_count >= 0 && s->changes_count >= s->witnessed_count;
    } else if (!st || st == ST_CORRUPT) {
        if (!st) /* the origin is whole, but the copy is newer */
            origin_close(&origin);
        st = build_what_is_left(s, &origin);
        s->may_lack_users &= origin.catalog != NULL; /* otherwise users and ACLs are from one moment */
    }

    origin_close(&origin);
    return st;
}
