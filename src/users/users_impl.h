/* The users and access tokens in memory: shared by users.c and changes.c. */
#ifndef USERS_USERS_IMPL_H
#define USERS_USERS_IMPL_H

#include <pthread.h>

#include "base/limit.h"
#include "base/sorted.h"
#include "store/store_users.h"
#include "users/bindings.h"
#include "users/permissions.h"
#include "users/secrets.h"
#include "users/users.h"

#define SALT_SECRET_BYTES 33
#define SALT_SECRET_KEY   "scram.salt_secret" /* in the store */

/* A change replaces the whole struct. Only the fields from login_mac on change in place. */
struct user {
    struct store_user row;              /* as in the store; texts are owned and terminated */
    struct permissions *permissions;    /* owned; NULL: none */
    uint8_t login_mac[LOGIN_MAC_BYTES]; /* of the last login with a password */
    int64_t login_until_us;             /* wall clock; until then, the same login needs no check */

    /* Wall clock; until then, keys for the missing mechanism belong to the same password. Needs `changes`. */
    int64_t pairing_until_us;
};

/* `changes` is held while the store writes, and never taken on an event loop. `lock` is held for short computations only. Writers hold both. */
struct users {
    struct store *store; /* borrowed */
    pthread_mutex_t changes;
    pthread_rwlock_t lock;
    struct bindings bindings;
    struct sorted by_id, by_name;                 /* struct user; owned */
    struct sorted tokens_by_name, tokens_by_hash; /* struct store_token; owned; by_name: by user and name */
    struct sorted former_names;                   /* of former_names.c; owned */
    int64_t (*now_us)(void);                      /* wall clock; tests replace it */
    uint8_t login_key[LOGIN_KEY_BYTES];           /* for login_mac; random */
    bool root_is_new;                             /* users_open has created the root user */
    _Atomic bool root_has_known_keys;             /* see users_root_has_known_keys */
    char salt_secret[SALT_SECRET_BYTES]; /* the salts of users who do not exist follow from this text */
};

/* users_limits.c. tokens_limit applies to each user. */
extern struct limit users_limit, acls_limit, former_names_limit, tokens_limit;

/* With a lock held. NULL: not found. */
struct user *user_find(const struct users *u, const struct iggy_identifier *id);
struct user *user_by_id(const struct users *u, uint32_t id);
struct user *user_by_name(const struct users *u, struct str name);
struct store_token *token_by_name(const struct users *u, uint32_t user_id, struct str name);
/* The number of a user's tokens, which stand together in tokens_by_name from *first_out on. */
size_t user_tokens(const struct users *u, uint32_t user_id, size_t *first_out);

/* With a lock held. The caller erases the copy. user NULL: zeroed secrets. */
void user_secrets(const struct user *user, struct password_secrets *out);
/* With a lock held. Whether the password is still that of an earlier user_secrets. */
bool user_has_secrets(const struct user *user, const struct password_secrets *earlier);

/* Copies. ST_CORRUPT: permissions or keys that cannot be read; ST_NO_MEMORY. */
MUST_USE enum status user_new(const struct store_user *from, struct user **out);
void user_free(struct user *user); /* takes NULL */
/* freed by mem_free */
MUST_USE enum status token_new(const struct store_token *from, struct store_token **out);

/* Reserve memory, then put: with `lock` held. users_take and tokens_take leave the row to the caller. */
MUST_USE enum status users_reserve(struct users *u);
void users_put(struct users *u, struct user *user);
void users_take(struct users *u, const struct user *user);
MUST_USE enum status tokens_reserve(struct users *u);
void tokens_put(struct users *u, struct store_token *token);
void tokens_take(struct users *u, const struct store_token *token);

/* For users_open. ST_CORRUPT: an ACL is not valid; others as the store's. */
MUST_USE enum status users_load_acls(struct users *u);

/* For users_open: see unnamed_groups.c. Statuses as the store's. */
MUST_USE enum status unnamed_groups_convert(struct users *u);

/* Updates root_has_known_keys after a change of root. With `changes` held. Blocks. */
void well_known_follow(struct users *u, const struct user *root);

/* former_names.c. Statuses as the store's. add: with `changes` held, before the user loses the name. */
MUST_USE enum status former_names_load(struct users *u);
MUST_USE enum status former_names_add(struct users *u, struct str name);
void former_names_release(struct users *u);

/* users_never_had, with a lock held. */
bool name_is_unclaimed(const struct users *u, struct str name);

/* Iggy's error code for a status. */
uint32_t users_code(enum status st);

/*
 * Stores new secrets of a password. checked: the secrets that the old password was checked against. Blocks.
 * 20: no such user; 42: the password has changed since the check.
 */
MUST_USE uint32_t password_replace(struct users *u, uint32_t user_id, const struct password_secrets *checked,
                                   const struct password_secrets *secrets);

/* Whether Iggy allows the text as a user name, or as a password. */
bool username_is_valid(struct str name);
bool password_is_valid(struct str password);
#endif
