#include "store/inspect/catalog_mend.h"

#include <stdio.h>

#include "store/catalog/catalog_impl.h"
#include "store/catalog/catalog_salvage.h"
#include "store/store_acls.h"
#include "store/store_users.h"

#define IS_ID(column) "typeof(" column ") = 'integer' AND " column " BETWEEN 1 AND 2147483647"
#define HAS_NAME                                                                                         \
    "typeof(name) = 'text' AND length(CAST(name AS BLOB)) BETWEEN 1 AND 255 AND NOT instr(CAST(name AS " \
    "BLOB), x'00')"
#define OF_TOPIC "(stream_id, topic_id) IN (SELECT stream_id, topic_id FROM topics)"

/* A listed partition may have been added again since. The ids of topics are never used twice. */
static const char *const removals = "DELETE FROM streams WHERE NOT (" IS_ID(
    "stream_id") " AND " HAS_NAME ");"
                 "DELETE FROM topics WHERE NOT (" IS_ID("stream_id") " AND " IS_ID(
                     "topic_id") " AND " HAS_NAME ");"
                                 "UPDATE topics SET uuid = randomblob(16), created_us = 0 WHERE "
                                 "length(CAST(uuid AS BLOB)) != 16;"
                                 "UPDATE topics SET partitions_count = 1 WHERE partitions_count NOT BETWEEN "
                                 "0 AND 499999;"
                                 "DELETE FROM leftovers WHERE partition != -1 OR " OF_TOPIC ";"
                                 "DELETE FROM consumer_groups WHERE NOT (" OF_TOPIC " AND " HAS_NAME ");"
                                 "DELETE FROM group_settings WHERE length(CAST(name AS BLOB)) = 0;"
                                 "DELETE FROM group_members;"
                                 "DELETE FROM acls WHERE NOT accepts_acl(resource, pattern, operation, "
                                 "permission, name, principal, host);"
                                 "DELETE FROM users WHERE NOT (user_id BETWEEN 0 AND 2147483647 AND " HAS_NAME
                                 " AND accepts_user(name, password_hash, permissions, scram_keys));"
                                 "INSERT OR IGNORE INTO meta SELECT '" FORMER_USER_KEY
                                 "' || name, '' FROM users WHERE 0 NOT IN (SELECT user_id FROM users);"
                                 "DELETE FROM users WHERE 0 NOT IN (SELECT user_id FROM users);"
                                 "DELETE FROM sqlite_sequence WHERE name = 'users' AND NOT EXISTS (SELECT 1 "
                                 "FROM users);"
                                 "DELETE FROM tokens WHERE user_id NOT IN (SELECT user_id FROM users) OR "
                                 "length(CAST(hash AS BLOB)) != 32;";

static const char *const additions =
    "INSERT OR IGNORE INTO streams (stream_id, name) SELECT stream_id, 'recovered-' || stream_id FROM topics;"
    "INSERT OR IGNORE INTO streams (stream_id, name) SELECT stream_id, 'recovered-' || hex(randomblob(8)) "
    "FROM topics;"
    "UPDATE streams SET next_topic_id = max(CAST(next_topic_id AS INTEGER),"
    " (SELECT coalesce(max(topic_id), 0) + 1 FROM topics t WHERE t.stream_id = streams.stream_id));"
    "UPDATE topics SET next_group_id = max(CAST(next_group_id AS INTEGER), (SELECT coalesce(max(group_id) + "
    "1, 0)"
    " FROM consumer_groups g WHERE g.stream_id = topics.stream_id AND g.topic_id = topics.topic_id));";

static struct bytes bytes_of_value(sqlite3_value *value) {
    if (sqlite3_value_type(value) == SQLITE_NULL)
        return BYTES_NULL;
    const uint8_t *bytes = sqlite3_value_blob(value);
    return bytes ? (struct bytes){bytes, sqlite3_value_bytes(value)} : (struct bytes){(const uint8_t *)"", 0};
}

static struct str text_of_value(sqlite3_value *value) {
    const struct bytes b = bytes_of_value(value);
    return b.len > 0 ? (struct str){(const char *)b.ptr, b.len} : STR("");
}

static void accepts_acl(sqlite3_context *call, int count, sqlite3_value **values) {
    const struct store_repair *rules = sqlite3_user_data(call);
    const struct acl acl = {
        .resource = (int8_t)sqlite3_value_int(values[0]),
        .pattern = (int8_t)sqlite3_value_int(values[1]),
        .operation = (int8_t)sqlite3_value_int(values[2]),
        .permission = (int8_t)sqlite3_value_int(values[3]),
        .name = text_of_value(values[4]),
        .principal = text_of_value(values[5]),
        .host = text_of_value(values[count - 1]),
    };
    sqlite3_result_int(call, rules->accepts_acl(&acl));
}

static void accepts_user(sqlite3_context *call, int count, sqlite3_value **values) {
    const struct store_repair *rules = sqlite3_user_data(call);
    const struct store_user user = {
        .name = text_of_value(values[0]),
        .password_hash = text_of_value(values[1]),
        .permissions = bytes_of_value(values[2]),
        .scram_keys = bytes_of_value(values[count - 1]),
    };
    sqlite3_result_int(call, rules->accepts_user(&user));
}

static enum status execute(struct catalog *c, const char *statements) {
    return catalog_status(c, sqlite3_exec(c->db, statements, NULL, NULL, NULL));
}

enum status catalog_mend(struct catalog *c, const struct store_repair *rules, bool may_lack_users,
                         bool *has_users_out) {
    int64_t users_before = 0, users_count = 0;
    enum status st = catalog_status(c, sqlite3_create_function(c->db, "accepts_acl", 7, SQLITE_UTF8,
                                                               (void *)rules, accepts_acl, NULL, NULL));
    if (!st)
        st = catalog_status(c, sqlite3_create_function(c->db, "accepts_user", 4, SQLITE_UTF8, (void *)rules,
                                                       accepts_user, NULL, NULL));

    if (!st)
        st = catalog_number(c, "SELECT count(*) FROM users", &users_before);
    if (!st)
        st = execute(c, removals);
    if (!st)
        st = catalog_number(c, "SELECT count(*) FROM users", &users_count);
    if (!st && (may_lack_users || users_count < users_before))
        st = execute(c, MARK_FORMER_USERS_SQL);
    *has_users_out = users_count > 0;
    return st ? st : catalog_add_streams(c, rules->stream);
}

/* The first start creates the stream of the Kafka topics. */
enum status catalog_add_streams(struct catalog *c, const char *first_name) {
    const enum status st = catalog_run(
        c, "INSERT OR IGNORE INTO streams (stream_id, name) SELECT 1, ? FROM topics WHERE stream_id = 1", "s",
        str_of(first_name));
    return st ? st : execute(c, additions);
}

enum status catalog_has_directory(struct catalog *c, struct topic_number topic, int32_t partition,
                                  bool *out) {
    sqlite3_stmt *q = NULL;
    enum status st = catalog_query(
        c, &q,
        "SELECT 1 FROM topics WHERE stream_id = ?1 AND topic_id = ?2 AND partitions_count > ?3 UNION ALL"
        " SELECT 1 FROM leftovers WHERE stream_id = ?1 AND topic_id = ?2 AND partition IN (-1, ?3)",
        "td", topic, partition);

    *out = catalog_next(c, q, &st);
    sqlite3_finalize(q);
    return st;
}

enum status catalog_has_deleted(struct catalog *c, struct topic_number topic, bool *out) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(c, &q,
                      "SELECT 1 FROM sqlite_sequence WHERE name = 'streams' AND seq >= ?1"
                      " AND NOT EXISTS (SELECT 1 FROM streams WHERE stream_id = ?1 AND next_topic_id <= ?2)"
                      " AND NOT EXISTS (SELECT 1 FROM topics WHERE stream_id = ?1 AND topic_id = ?2)",
                      "t", topic);

    *out = catalog_next(c, q, &st);
    sqlite3_finalize(q);
    return st;
}

/* A client may have created another topic with the name. */
static enum status copy_topic_row(struct catalog *from, struct topic_number topic, struct catalog *c) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(from, &q,
                      "SELECT name, uuid, partitions_count, created_us, next_group_id FROM topics"
                      " WHERE stream_id = ? AND topic_id = ?",
                      "t", topic);

    if (catalog_next(from, q, &st))
        st = catalog_run(c,
                         "INSERT OR IGNORE INTO topics SELECT ?1, ?2, column1, ?4, ?5, ?6, ?7"
                         " FROM (VALUES (?3), (printf('recovered-%d-%d', ?1, ?2)))",
                         "tsxnin", topic, catalog_column_str(q, 0), catalog_column_bytes(q, 1),
                         catalog_column_u32(q, 2), (int64_t)sqlite3_column_int64(q, 3),
                         catalog_column_u32(q, 4));
    sqlite3_finalize(q);
    return st;
}

enum status catalog_copy_topic(struct catalog *from, struct topic_number topic, struct catalog *c) {
    char of_topic[64], of_stream[32];
    snprintf(of_stream, sizeof of_stream, "stream_id = %u", topic.stream_id);
    snprintf(of_topic, sizeof of_topic, "%s AND topic_id = %u", of_stream, topic.topic_id);

    const int changes_before = sqlite3_total_changes(c->db);
    enum status st = copy_topic_row(from, topic, c);
    if (st || sqlite3_total_changes(c->db) == changes_before)
        return st;

    st = catalog_copy_rows(from, "topic_settings", of_topic, c);
    if (!st)
        st = catalog_copy_rows(from, "consumer_groups", of_topic, c);
    return st ? st : catalog_copy_rows(from, "streams", of_stream, c);
}

/* The first value of a query, as a text. Empty without a row. */
static enum status first_text(struct catalog *c, sqlite3_stmt *q, enum status st,
                              char out[CATALOG_NAME_BYTES]) {
    const struct str text = catalog_next(c, q, &st) ? catalog_column_str(q, 0) : STR("");
    snprintf(out, CATALOG_NAME_BYTES, "%.*s", text.len, text.ptr);
    sqlite3_finalize(q);
    return st;
}

enum status catalog_adopt(struct catalog *c, struct topic_number topic, int32_t partitions_count,
                          char name_out[CATALOG_NAME_BYTES]) {
    sqlite3_stmt *q = NULL;
    assert(partitions_count > 0);

    /* The second name is for the case that a client has taken the first. */
    enum status st = catalog_run(
        c,
        "INSERT OR IGNORE INTO topics SELECT ?1, ?2, printf('recovered-%d-%d%s', ?1, ?2, column1),"
        " randomblob(16), 0, 0, 0 FROM (VALUES (''), ('-' || hex(randomblob(8))))",
        "t", topic);
    if (!st && sqlite3_changes(c->db) > 0)
        st = catalog_run(c,
                         "INSERT OR IGNORE INTO topic_settings VALUES (?1, ?2, 'retention.ms', '-1'), (?1, "
                         "?2, 'retention.bytes', '-1')",
                         "t", topic);

    if (!st)
        st = catalog_run(c,
                         "UPDATE topics SET partitions_count = max(partitions_count, ?) WHERE stream_id = ? "
                         "AND topic_id = ?",
                         "dt", partitions_count, topic);
    if (!st)
        st = catalog_query(c, &q, "SELECT name FROM topics WHERE stream_id = ? AND topic_id = ?", "t", topic);
    return first_text(c, q, st, name_out);
}

bool catalog_read_value(struct catalog *c, const char *key, char out[CATALOG_NAME_BYTES]) {
    sqlite3_stmt *q = NULL;
    const enum status st = catalog_query(c, &q, "SELECT value FROM meta WHERE key = ?", "s", str_of(key));
    return !first_text(c, q, st, out) && out[0];
}

/* ST_EXISTS: the other catalog has the topic with the same id. */
static enum status find_same_topic(void *other, const struct catalog_topic *topic) {
    sqlite3_stmt *q = NULL;
    enum status st =
        catalog_query(other, &q, "SELECT 1 FROM topics WHERE stream_id = ? AND topic_id = ? AND uuid = ?",
                      "tu", topic->number, &topic->id);
    const bool is_shared = catalog_next(other, q, &st);
    sqlite3_finalize(q);
    return is_shared ? ST_EXISTS : st;
}

/* A start gives a new cluster id to a catalog that has lost its own, but the ids of its topics stay. */
bool catalog_is_related(struct catalog *a, struct catalog *b) {
    char of_a[CATALOG_NAME_BYTES], of_b[CATALOG_NAME_BYTES];
    return !catalog_read_value(a, STORE_CLUSTER_ID_KEY, of_a) ||
           !catalog_read_value(b, STORE_CLUSTER_ID_KEY, of_b) || strcmp(of_a, of_b) == 0 ||
           catalog_each_topic(a, find_same_topic, b) == ST_EXISTS;
}

enum status catalog_has_same_partition(struct catalog *c, struct catalog *older,
                                       const struct catalog_topic *topic, int32_t partition, bool *out) {
    sqlite3_stmt *q = NULL;
    enum status st = find_same_topic(older, topic);
    bool is_same = st == ST_EXISTS;
    if (is_same)
        st = catalog_query(c, &q,
                           "SELECT key, value FROM meta WHERE " IS_SHRINK_KEY_SQL
                           " AND CAST(substr(key, length(" SHRINK_PREFIX_SQL ") + 1) AS INTEGER) <= ?3",
                           "td", topic->number, partition);

    while (is_same && catalog_next(c, q, &st)) {
        char value[CATALOG_NAME_BYTES];
        is_same = catalog_read_value(older, (const char *)sqlite3_column_text(q, 0), value) &&
                  str_equal(str_of(value), catalog_column_str(q, 1));
    }
    sqlite3_finalize(q);
    *out = is_same;
    return st;
}
