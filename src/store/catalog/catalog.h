/*
 * The catalog: a SQLite file with the streams, the topics and their settings. store_users.c keeps users, tokens and groups in it.
 * Each change is one transaction, and on stable storage when the call returns. One caller at a time (the store's catalog_lock). Blocks.
 */
#ifndef STORE_CATALOG_H
#define STORE_CATALOG_H

#include "base/base.h"
#include "store/store.h"

#define CATALOG_FILE     "catalog.db"
#define CATALOG_SUM_FILE "catalog.sum" /* the checksum of CATALOG_FILE in a backup */

struct catalog;

/* How Iggy identifies a topic. */
struct topic_number {
    uint32_t stream_id, topic_id;
};

/*
 * Open the file, and create it if it is missing. A file of an older version is upgraded in one transaction.
 * created_out  whether the file was missing
 * reason_out   after a failure: the cause, for store_error
 * ST_CORRUPT: not a catalog, damaged, or of a newer version; ST_READ_ONLY; ST_NO_SPACE; ST_IO; ST_NO_MEMORY
 */
enum status catalog_open(const char *path, struct catalog **out, bool *created_out,
                         char reason_out[256]) MUST_USE;
/* As catalog_open, for a copy in memory of a file's bytes. Also compares the tables with their indexes. */
enum status catalog_open_image(struct bytes image, struct catalog **out, char reason_out[256]) MUST_USE;
void catalog_keep_wal(struct catalog *c); /* catalog_close then leaves catalog.db-wal as it is */
void catalog_close(struct catalog *c);    /* takes NULL */

/* The versions before and after the upgrade by catalog_open. from is 0 if the file was new or current. */
struct catalog_upgrade {
    int64_t from, to;
};
struct catalog_upgrade catalog_upgraded(const struct catalog *c);

/* Call fn for each row. Text is valid until fn returns. A status other than ST_OK from fn ends the iteration and is returned. */
struct catalog_stream {
    uint32_t id, next_topic_id;
    int64_t created_us;
    struct str name;
};
struct catalog_topic {
    struct topic_number number;
    struct str name;
    struct uuid id;
    int32_t partitions_count;
    int64_t created_us;
};
enum status catalog_each_stream(struct catalog *c, enum status (*fn)(void *, const struct catalog_stream *),
                                void *user) MUST_USE;
enum status catalog_each_topic(struct catalog *c, enum status (*fn)(void *, const struct catalog_topic *),
                               void *user) MUST_USE;

/* Copy settings with their texts into one block of memory (mem_free). NULL: out of memory. */
struct store_setting *settings_new(const struct store_setting *from, int32_t count) MUST_USE;

/* Read all settings of a topic. *out: as settings_new. */
enum status catalog_settings_get(struct catalog *c, struct topic_number topic, struct store_setting **out,
                                 int32_t *count_out) MUST_USE;

/* Changes. ST_EXISTS: the name; ST_IO, ST_NO_SPACE, ST_READ_ONLY, ST_CORRUPT, ST_NO_MEMORY: nothing has changed. */
enum status catalog_stream_next_id(struct catalog *c, uint32_t *id_out) MUST_USE; /* never used before */
enum status catalog_stream_add(struct catalog *c, const struct catalog_stream *stream) MUST_USE;
enum status catalog_stream_rename(struct catalog *c, uint32_t stream_id, struct str name) MUST_USE;
enum status catalog_stream_remove(struct catalog *c, uint32_t stream_id) MUST_USE; /* without topics */
/* The topic's number is never used again. */
enum status catalog_topic_add(struct catalog *c, const struct catalog_topic *t,
                              const struct store_setting *settings, int32_t count) MUST_USE;
enum status catalog_topic_rename(struct catalog *c, struct topic_number topic, struct str name) MUST_USE;
/* Also removes its groups. Its folder becomes a leftover. */
enum status catalog_topic_remove(struct catalog *c, struct topic_number topic) MUST_USE;
/* The caller has made sure that the new partitions have no folders, so these are no leftovers any more. */
enum status catalog_topic_grow(struct catalog *c, struct topic_number topic,
                               int32_t partitions_count) MUST_USE;
/* The folders of the removed partitions become leftovers. */
enum status catalog_topic_shrink(struct catalog *c, struct topic_number topic, int32_t before,
                                 int32_t after) MUST_USE;
enum status catalog_topic_set(struct catalog *c, struct topic_number topic,
                              const struct store_setting *settings, int32_t count) MUST_USE;

/* Leftovers: folders that still have to be removed after a deletion. They are recorded together with the deletion. */
struct catalog_leftover {
    struct topic_number topic;
    int32_t partition; /* -1: the topic's folder */
};
enum status catalog_leftovers(struct catalog *c, struct catalog_leftover **out,
                              int32_t *count_out) MUST_USE; /* *out: mem_free */
enum status catalog_leftovers_done(struct catalog *c, const struct catalog_leftover *rows,
                                   int32_t count) MUST_USE;
/* all its partitions */
enum status catalog_partitions_done(struct catalog *c, struct topic_number topic) MUST_USE;
#endif
