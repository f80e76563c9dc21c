/*
 * Users of the embedded log, with passwords (Argon2id), Iggy's permissions, and access tokens. The store's catalog has them, and memory a copy.
 * Changes and logins block, so they run in the work pool. Lookups and checks of permissions are short. Any thread.
 * Results are Iggy's error codes (iggy/errors.h), 0: done. After an error nothing has changed. Besides the codes below, functions that block can
 * return 58 (out of memory) and 13000 (disk error).
 */
#ifndef USERS_USERS_H
#define USERS_USERS_H

#include <stdio.h>

#include "base/arena.h"
#include "base/scram_keys.h"
#include "iggy/message.h"
#include "store/store.h"
#include "users/acl.h"

struct users;

#define WELL_KNOWN_PASSWORD "iggy" /* of ./run and compose.yaml */

#define USERS_ROOT_ID        0
#define USERS_PASSWORD_BYTES 33 /* of a generated one, terminated */
#define USERS_TOKEN_BYTES    69 /* raw token, terminated */

#define USERS_MAX                   10000
#define USERS_TOKENS_MAX            100   /* of one user */
#define USERS_PERMISSIONS_BYTES_MAX 65536 /* of one user, encoded: some 7,000 topics */

/*
 * Loads the users. If there are none, creates root with this name and password. root_password NULL: generated_out gets a random one ("" otherwise).
 * ST_INVALID: the name or password is not allowed; ST_CORRUPT; others as the store's.
 */
MUST_USE enum status users_open(struct store *store, const char *root_name, const char *root_password,
                                struct users **out, char generated_out[USERS_PASSWORD_BYTES]);
void users_close(struct users *u); /* takes NULL */

/* Calls limit_write for users, ACLs, former names and tokens. Waits for no I/O. */
void users_write_limits(struct users *u, FILE *to);

/* Whether users_open has created the root user, and so has used its name and password. */
bool users_root_is_new(const struct users *u);

/* Whether users_open could load the permissions and keys in this row of the catalog. Any thread. */
struct store_user;
bool users_row_is_valid(const struct store_user *row);

/* Checks the root user's password without a login. Blocks. ST_LOGIN_REFUSED; ST_NO_MEMORY. */
MUST_USE enum status users_root_password_check(struct users *u, struct str password);

/* ---- the root user with WELL_KNOWN_PASSWORD: the first two calls block, and are only for the start ---- */

/* ST_OK: that password fits root's hash, or its keys of a SCRAM mechanism. ST_NOT_FOUND; ST_NO_MEMORY. */
MUST_USE enum status users_root_find_well_known(struct users *u);

/*
 * Removes the hash and the keys that this password fits. If root has no others, it gets the password
 * `replacement`. ST_NOT_FOUND: nothing fits, and nothing has changed; ST_NO_MEMORY; ST_IO.
 */
MUST_USE enum status users_root_drop_well_known(struct users *u, struct str replacement);

/* Whether it fits SCRAM keys of root. Valid after one of the calls above, also after later changes. */
bool users_root_has_known_keys(const struct users *u);

/* ---- logins ---- */

#define USERS_RECENT_US ((int64_t)5 * 60 * 1000000)

/* Whether users_login accepted this login in the last USERS_RECENT_US, so that many connections of one client need one check. Does not block. */
MUST_USE bool users_login_recent(struct users *u, struct str name, struct str password,
                                 uint32_t *user_id_out);

/* 42: no such user, wrong password, or inactive; each takes the same time. Blocks. */
MUST_USE uint32_t users_login(struct users *u, struct str name, struct str password, uint32_t *user_id_out);
/*
 * The keys for a SCRAM login. Does not block.
 * mechanism    SCRAM_SHA_256 or SCRAM_SHA_512
 * out          if the user does not exist, is inactive or has no keys: keys that no password fits, always with the same salt, so that clients cannot
 *              find out which users exist
 * user_id_out  valid if the login succeeds. Check users_is_active again then
 * ST_NO_MEMORY.
 */
MUST_USE enum status users_scram_keys(struct users *u, struct str name, int mechanism, struct scram_keys *out,
                                      uint32_t *user_id_out);

/* The iterations of each mechanism's keys; 0: the user has none. Does not block. ST_NOT_FOUND: no such user. */
MUST_USE enum status users_scram_iterations(struct users *u, struct str name, int32_t out[SCRAM_MECHANISMS]);

/* 53: unknown; 54: expired; 47: the user is inactive. Blocks. */
MUST_USE uint32_t users_login_token(struct users *u, struct str token, uint32_t *user_id_out);

/* ---- permissions ---- */

enum user_action {
    ACTION_POLL,           /* poll, get, store and delete offsets; stream and topic */
    ACTION_SEND,           /* stream and topic */
    ACTION_READ_TOPIC,     /* get_topic, all group commands; stream and topic */
    ACTION_DESCRIBE_TOPIC, /* of Kafka: to see that a topic exists, and its offsets. Any right on the topic is enough; stream and topic */
    ACTION_READ_TOPICS,    /* get_topics; stream */
    ACTION_CREATE_TOPIC,   /* stream */
    ACTION_MANAGE_TOPIC,   /* update, delete, purge, partitions, segments; stream and topic */
    ACTION_READ_STREAM,    /* stream */
    ACTION_READ_STREAMS,
    ACTION_CREATE_STREAM,
    ACTION_MANAGE_STREAM, /* update, delete, purge; stream */
    ACTION_READ_SERVER,   /* stats, clients, snapshot */
    ACTION_MANAGE_SERVER, /* the list of changes */
    ACTION_READ_USERS,
    ACTION_MANAGE_USERS,
    ACTION_NONE, /* no Iggy permission allows this action */

    /* ACLs distinguish more actions than Iggy's permissions do. The table of decision.c defines them. */
    ACTION_SHOW_TOPIC, /* to an Iggy client, which gets offsets and settings together */
    ACTION_USE_IGGY_GROUPS,
    ACTION_CREATE_BY_NAME, /* without an ACL of the cluster */
    ACTION_FIND_TO_DELETE,
    ACTION_DELETE_TOPIC,
    ACTION_DELETE_RECORDS,
    ACTION_GROW_TOPIC,
    ACTION_SHRINK_TOPIC,
    ACTION_CONFIGURE_TOPIC,
    ACTION_READ_GROUP,
    ACTION_DESCRIBE_GROUP,
    ACTION_READ_GROUP_SETTINGS,
    ACTION_DELETE_GROUP,
    ACTION_CONFIGURE_GROUP,
    ACTION_USE_UNNAMED_GROUP,    /* the right on topics that replaces an ACL of a group; as ACTION_POLL */
    ACTION_MANAGE_UNNAMED_GROUP, /* the same, as ACTION_MANAGE_TOPIC */
    ACTION_LIST_ALL_GROUPS,
    ACTION_CREATE_ANY_TOPIC,
    ACTION_WRITE_IDEMPOTENT,
    ACTION_READ_SERVER_SETTINGS,
    ACTION_CONFIGURE_SERVER,
    ACTIONS
};

/* The action up to ACTION_NONE whose Iggy permissions allow this action. */
enum user_action action_in_iggy(enum user_action action);

#define ACCESS_NO_TOPIC  UINT32_MAX       /* only Iggy permissions for the whole stream count */
#define ACCESS_ANY_TOPIC (UINT32_MAX - 1) /* the right to poll or to send on one topic is enough */

/* What a client asks to do. Iggy's permissions go by the ids, and ACLs by the name. */
struct question {
    enum user_action action;
    uint32_t stream_id, topic_id;
    struct str name; /* of the topic or group; empty: all of them; len -1: outside of Kafka's stream */
};

enum verdict {
    VERDICT_ALLOWED,
    VERDICT_DENIED,  /* by an ACL; or ACLs name the group, and none allows the action */
    VERDICT_NO_RULE, /* nothing allows the action, and nothing denies it */
};

/* By ACLs and Iggy's permissions (decision.h). A deleted or inactive user is denied, root never. */
enum verdict users_decide(struct users *u, uint32_t user_id, struct acl_host host, const struct question *q);

/* The same for a name from a certificate, by ACLs alone. Denied unless users_never_had that name. */
enum verdict users_decide_principal(struct users *u, struct str name, struct acl_host host,
                                    const struct question *q);

/* Whether no user has this name, or has had it. */
bool users_never_had(struct users *u, struct str name);

/* By Iggy's permissions alone. Actions without a stream or topic ignore stream_id and topic_id. A deleted or inactive user may do nothing, root everything. */
bool users_may(struct users *u, uint32_t user_id, enum user_action action, uint32_t stream_id,
               uint32_t topic_id);

/* Whether a user has this name, active or not. */
bool users_have(struct users *u, struct str name);

/* False: deleted or inactive. */
bool users_is_active(struct users *u, uint32_t user_id);

/* The active user with this name. False: there is none. */
MUST_USE bool users_find_active(struct users *u, struct str name, uint32_t *user_id_out);

/* ---- lookups: copies in the arena ---- */

/* ST_NOT_FOUND; ST_NO_MEMORY. */
MUST_USE enum status users_find(struct users *u, const struct iggy_identifier *id, struct arena *a,
                                struct iggy_user_details *out);
/* Sorted by id. ST_NO_MEMORY. */
MUST_USE enum status users_list(struct users *u, struct arena *a, struct iggy_get_users_res *out);
MUST_USE enum status users_tokens(struct users *u, uint32_t user_id, struct arena *a,
                                  struct iggy_get_tokens_res *out);

/* ---- ACLs: these block. Errors as the store's; after an error nothing has changed ---- */

/* acls: without acl_problem; existing ones are no error. ST_OUT_OF_RANGE: more than ACLS_MAX. */
MUST_USE enum status users_add_acls(struct users *u, const struct acl *acls, size_t count);
MUST_USE enum status users_remove_acls(struct users *u, const struct acl *acls, size_t count);

/* Calls fn for each ACL that the filter selects. fn must not call functions of this header. */
MUST_USE enum status users_each_acl(struct users *u, const struct acl *filter, acl_fn *fn, void *arg);

/* ---- changes: block ---- */

/* 3: too many permissions, also below; 43, 44, 45: invalid name, password or status; 46: the name exists; 55: too many users. */
MUST_USE uint32_t users_create(struct users *u, const struct iggy_create_user_req *in, uint32_t *user_id_out);
/* name.len -1, status 0: unchanged. 20: no such user; 43, 45, 46; 4108: root cannot become inactive. */
MUST_USE uint32_t users_update(struct users *u, const struct iggy_identifier *id, struct str name,
                               uint8_t status);
MUST_USE uint32_t users_set_permissions(struct users *u, const struct iggy_identifier *id,
                                        const struct iggy_permissions *p /* NULL: none */); /* 20; 49: root */
MUST_USE uint32_t users_delete(struct users *u, const struct iggy_identifier *id);          /* 20; 48: root */
/* 20; 42: `current` is wrong; 44. */
MUST_USE uint32_t users_change_password(struct users *u, const struct iggy_identifier *id, struct str current,
                                        struct str changed);
/* The same without the current password. 20; 44. */
MUST_USE uint32_t users_reset_password(struct users *u, const struct iggy_identifier *id, struct str changed);

/*
 * Changes permissions atomically. `change` edits p, with memory from the arena, and must not block or call functions of this header. False: no change.
 * Codes as users_set_permissions, also if `change` returns false.
 */
typedef bool permissions_change_fn(void *arg, struct arena *a, struct iggy_permissions *p);
MUST_USE uint32_t users_change_permissions(struct users *u, const struct iggy_identifier *id,
                                           permissions_change_fn *change, void *arg);

/* Changes of one user's SCRAM keys, by mechanism. A mechanism is set, removed or not named. */
struct scram_update {
    const struct scram_keys *set[SCRAM_MECHANISMS]; /* borrowed; NULL: not set */
    bool remove[SCRAM_MECHANISMS];
};

#define USERS_PAIRING_US ((int64_t)10 * 60 * 1000000)

/*
 * Applies all changes or none (D13-42). New keys are a new password: the old hash and the other keys are
 * removed. But Kafka's tools set one mechanism after the other, and keys do not show whether their passwords
 * are equal. So for USERS_PAIRING_US after a new password, keys for its missing mechanism are added to it.
 * An unknown user is created, without permissions. by: the user who asks.
 * 20: no keys to remove; 43: invalid name; 55: too many users; 4108: another user asks for root, or root would
 * be left without a password.
 */
MUST_USE uint32_t users_set_scram(struct users *u, uint32_t by, struct str name,
                                  const struct scram_update *update);

/*
 * expiry_us: from now; IGGY_NEVER or 0: never. raw_out: the token, which is not stored. 20: no such user; 50: invalid name; 51: the name exists;
 * 52: the user has USERS_TOKENS_MAX tokens; 56: invalid expiry.
 */
MUST_USE uint32_t users_create_token(struct users *u, uint32_t user_id, struct str name, uint64_t expiry_us,
                                     char raw_out[USERS_TOKEN_BYTES]);
MUST_USE uint32_t users_delete_token(struct users *u, uint32_t user_id, struct str name); /* 20 */
#endif
