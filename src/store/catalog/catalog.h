/*
 * The catalog: a SQLite file with the streams, the topics and their settings. store_users.c keeps users, tokens and groups in it.
 * Each change is one transaction, and on stable storage when the call returns. One caller at a time (the store's catalog_lock). Blocks.
 */
#ifndef STORE_CATALOG_H
#define STORE_CATALOG_H

#include "base/arena.h"
#include "base/base.h"
#include "store/core/common.h"
#include "store/core/reserve.h"

#define CATALOG_FILE     "catalog.db"
#define CATALOG_WAL_FILE CATALOG_FILE "-wal"
#define CATALOG_SUM_FILE "catalog.sum" /* the checksum of CATALOG_FILE in a backup */

#define CATALOG_REASON_BYTES 384
#define CATALOG_NEWER_REASON "it was written by a newer version of this program"

/* An operator creates this file to allow one start that loses data. Errors about damage end with the text. */
#define ACCEPT_LOSS_FILE "accept-loss"
#define ACCEPT_LOSS_TEXT \
    ", or create the empty file " ACCEPT_LOSS_FILE " in the data folder to start with what is left"

#define RUN_REPAIR_TEXT ". Run `" STORE_REPAIR_COMMAND "`"

struct catalog;
struct file_image;

/* How Iggy identifies a topic. */
struct topic_number {
    uint32_t stream_id, topic_id;
};

struct catalog_opening {
    int dir_fd;              /* of the data folder; borrowed */
    struct reserve *reserve; /* borrowed */
    bool is_synced;          /* as in catalog_snapshot */
    bool is_new;             /* as in catalog_snapshot */
    bool accepts_loss;       /* the content counts as it is, also if its seal is wrong */
};

/*
 * Open the files after catalog_snapshot_take has checked them, and create them if they are missing. A catalog of
 * an older version is upgraded in one transaction. reason_out: after a failure, the cause for store_error.
 * ST_CORRUPT: not a catalog, damaged, or of a newer version; ST_IN_USE; ST_READ_ONLY; ST_NO_SPACE; ST_IO;
 * ST_NO_MEMORY
 */
MUST_USE enum status catalog_open(const struct catalog_opening *how, struct catalog **out,
                                  char reason_out[CATALOG_REASON_BYTES]);

/* What catalog_open_image has found, before the upgrade. */
struct catalog_found {
    bool is_sealed;        /* the version has a seal and a witness */
    bool is_seal_broken;   /* the rows do not have the sum that the seal names */
    int64_t changes_count; /* 0 without a seal */
};

/* As catalog_open, for a copy in memory of a file's bytes. Also checks the structure, and the indexes. */
MUST_USE enum status catalog_open_image(struct bytes image, struct catalog **out,
                                        struct catalog_found *found_out,
                                        char reason_out[CATALOG_REASON_BYTES]);
void catalog_keep_wal(struct catalog *c); /* catalog_close then leaves catalog.db-wal as it is */
void catalog_close(struct catalog *c);    /* takes NULL */

/* The bytes of a database file with the present content. The caller frees *out. ST_NO_MEMORY; ST_IO. */
MUST_USE enum status catalog_serialize(struct catalog *c, struct file_image *out);

/* The number of committed changes. */
int64_t catalog_changes_count(const struct catalog *c);

/* Whether a change that has failed may still take effect at the next start. */
bool catalog_is_in_doubt(const struct catalog *c);

/* Whether changes fail because of the files. After a failure, the call tries a change without content. */
bool catalog_has_failed(struct catalog *c);

/* Whether no such failure is known. Does not block, and may be called during a change on another thread. */
bool catalog_is_healthy(const struct catalog *c);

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
MUST_USE enum status
catalog_each_stream(struct catalog *c, enum status (*fn)(void *, const struct catalog_stream *), void *user);
MUST_USE enum status catalog_each_topic(struct catalog *c,
                                        enum status (*fn)(void *, const struct catalog_topic *), void *user);

/* Copy settings with their texts into one block of memory (mem_free). NULL: out of memory. */
MUST_USE struct store_setting *settings_new(const struct store_setting *from, int32_t count);

/* Read all settings of a topic. *out: as settings_new. */
MUST_USE enum status catalog_settings_get(struct catalog *c, struct topic_number topic,
                                          struct store_setting **out, int32_t *count_out);

/* Changes. ST_EXISTS: the name; ST_IO, ST_NO_SPACE, ST_READ_ONLY, ST_CORRUPT, ST_NO_MEMORY: nothing has changed, but see catalog_is_in_doubt. */
MUST_USE enum status catalog_stream_next_id(struct catalog *c, uint32_t *id_out); /* never used before */
MUST_USE enum status catalog_stream_add(struct catalog *c, const struct catalog_stream *stream);
MUST_USE enum status catalog_stream_rename(struct catalog *c, uint32_t stream_id, struct str name);
MUST_USE enum status catalog_stream_remove(struct catalog *c, uint32_t stream_id); /* without topics */
/* The topic's number is never used again. */
MUST_USE enum status catalog_topic_add(struct catalog *c, const struct catalog_topic *t,
                                       const struct store_setting *settings, int32_t count);
MUST_USE enum status catalog_topic_rename(struct catalog *c, struct topic_number topic, struct str name);
/* Also removes its groups. Its folder becomes a leftover. */
MUST_USE enum status catalog_topic_remove(struct catalog *c, struct topic_number topic);
/* The caller has made sure that the new partitions have no folders, so these are no leftovers any more. */
MUST_USE enum status catalog_topic_grow(struct catalog *c, struct topic_number topic,
                                        int32_t partitions_count);
/* The folders of the removed partitions become leftovers. */
MUST_USE enum status catalog_topic_shrink(struct catalog *c, struct topic_number topic, int32_t before,
                                          int32_t after);
MUST_USE enum status catalog_topic_set(struct catalog *c, struct topic_number topic,
                                       const struct store_setting *settings, int32_t count);

/* Leftovers: folders that still have to be removed after a deletion. They are recorded together with the deletion. */
struct catalog_leftover {
    struct topic_number topic;
    int32_t partition; /* -1: the topic's folder */
};
MUST_USE enum status catalog_leftovers(struct catalog *c, struct catalog_leftover **out,
                                       int32_t *count_out); /* *out: mem_free */
MUST_USE enum status catalog_leftovers_done(struct catalog *c, const struct catalog_leftover *rows,
                                            int32_t count);
/* all its partitions */
MUST_USE enum status catalog_partitions_done(struct catalog *c, struct topic_number topic);
#endif
