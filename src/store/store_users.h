/*
 * Users, access tokens, consumer groups and their settings, as rows of the catalog. users/, iggy_server/ and backend/embedded give them their meaning.
 * Each change is one transaction, and on stable storage when the call returns. All calls block, and can be made on any thread.
 * All changes: ST_IO, ST_NO_SPACE, ST_READ_ONLY, ST_CORRUPT, ST_NO_MEMORY: nothing has changed.
 */
#ifndef STORE_STORE_USERS_H
#define STORE_STORE_USERS_H

#include "store/store.h"

/* Text and bytes are borrowed: from the caller, or by fn until it returns. Ids are never used again. */
struct store_user {
    uint32_t id;
    int64_t created_us;
    bool active;
    struct str name;
    struct str password_hash;
    struct bytes permissions; /* opaque; len -1: none */
    struct bytes scram_keys;  /* opaque; len -1: none */
};
struct store_token {
    uint32_t user_id;
    struct str name;    /* unique for the user */
    struct bytes hash;  /* of the token; unique */
    int64_t expires_us; /* wall clock; INT64_MAX: never */
};
struct store_group {
    uint32_t stream_id, topic_id, group_id; /* group ids of a topic begin at 0 */
    struct str name;                        /* unique for the topic */
};

/* Settings of a Kafka group, which belongs to no topic. */
struct store_group_settings {
    struct str group;                 /* any bytes */
    int32_t session_ms, heartbeat_ms; /* 0: not set */
};

/* Call fn for each row, in the order of ids. fn must not call the store. Its first status other than ST_OK is returned. ST_IO, ST_CORRUPT, ST_NO_MEMORY. */
MUST_USE enum status store_each_user(struct store *s, enum status (*fn)(void *, const struct store_user *),
                                     void *user);
MUST_USE enum status store_each_token(struct store *s, enum status (*fn)(void *, const struct store_token *),
                                      void *user);
MUST_USE enum status store_each_group(struct store *s, enum status (*fn)(void *, const struct store_group *),
                                      void *user);
MUST_USE enum status store_each_group_settings(struct store *s,
                                               enum status (*fn)(void *, const struct store_group_settings *),
                                               void *user);

/* The first user gets the id 0. ST_EXISTS: the name. */
MUST_USE enum status store_user_add(struct store *s, const struct store_user *u, uint32_t *id_out);
/* Change all but id and created_us. ST_NOT_FOUND; ST_EXISTS: another user has the name. */
MUST_USE enum status store_user_set(struct store *s, const struct store_user *u);
MUST_USE enum status store_user_remove(struct store *s, uint32_t id); /* and the tokens. ST_NOT_FOUND */

/* The names that users have had before a deletion or a renaming. A name is added once, and never removed. */
MUST_USE enum status store_each_former_user(struct store *s, enum status (*fn)(void *, struct str name),
                                            void *user);
MUST_USE enum status store_former_user_add(struct store *s, struct str name);

/* ST_EXISTS: the name, or the hash; ST_NOT_FOUND: the user. */
MUST_USE enum status store_token_add(struct store *s, const struct store_token *t);
/* ST_NOT_FOUND */
MUST_USE enum status store_token_remove(struct store *s, uint32_t user_id, struct str name);

/* ST_EXISTS: the name; ST_NOT_FOUND: the topic, or (remove) the group. Deleting a topic removes its groups. */
MUST_USE enum status store_group_add(struct store *s, uint32_t stream_id, uint32_t topic_id, struct str name,
                                     uint32_t *group_id_out);
MUST_USE enum status store_group_remove(struct store *s, uint32_t stream_id, uint32_t topic_id,
                                        uint32_t group_id);

/* Replace the group's settings. Without any, the row is removed. */
MUST_USE enum status store_group_settings_set(struct store *s, const struct store_group_settings *g);
#endif
