/*
 * Changes of users and tokens: checked, written by the store, then replaced in memory. `changes` is held, except during the slow hashing.
 * Static functions that change something are called with `changes` held.
 */
#include <stdckdint.h>
#include <stdio.h>

#include "base/mem.h"
#include "iggy/errors.h"
#include "users/users_impl.h"

#define CHANGE_BYTES_MAX ((size_t)8 << 20) /* for permissions while they are changed */

uint32_t users_code(enum status st) {
    switch (st) {
    case ST_OK:
        return 0;
    case ST_NO_MEMORY:
        return IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    case ST_LOGIN_REFUSED:
        return IGGY_ERR_INVALID_CREDENTIALS;
    case ST_TOO_BIG:
        return IGGY_ERR_INVALID_COMMAND;
    case ST_NOT_FOUND:
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    default:
        return IGGY_ERR_IO_ERROR;
    }
}

/* ---- users ---- */

/* Allocates before the store writes, so that nothing can fail afterwards. */
static uint32_t user_add(struct users *u, const struct store_user *row, uint32_t *user_id_out) {
    struct user *user = NULL;
    if (user_by_name(u, row->name))
        return IGGY_ERR_USER_ALREADY_EXISTS;
    if (limit_is_exceeded(&users_limit, (int64_t)u->by_id.count + 1, LSTR("user", row->name)))
        return IGGY_ERR_USERS_LIMIT_REACHED;
    enum status st = user_new(row, &user);
    if (st)
        return users_code(st);
    pthread_rwlock_wrlock(&u->lock);
    st = users_reserve(u);
    pthread_rwlock_unlock(&u->lock);
    if (!st)
        st = store_user_add(u->store, row, &user->row.id);
    if (st) {
        user_free(user);
        return st == ST_EXISTS ? IGGY_ERR_USER_ALREADY_EXISTS : users_code(st);
    }
    *user_id_out = user->row.id;
    pthread_rwlock_wrlock(&u->lock);
    users_put(u, user);
    pthread_rwlock_unlock(&u->lock);
    return 0;
}

uint32_t users_create(struct users *u, const struct iggy_create_user_req *in, uint32_t *user_id_out) {
    struct password_secrets secrets;
    struct permissions *permissions = NULL;
    enum status st = ST_OK;
    if (!username_is_valid(in->username))
        return IGGY_ERR_INVALID_USERNAME;
    if (!password_is_valid(in->password))
        return IGGY_ERR_INVALID_PASSWORD;
    if (in->status != IGGY_USER_ACTIVE && in->status != IGGY_USER_INACTIVE)
        return IGGY_ERR_INVALID_USER_STATUS;
    if (in->has_permissions)
        st = permissions_new(&in->permissions, &permissions);
    if (!st)
        st = password_secrets_make(in->password, &secrets);
    uint32_t code = users_code(st);
    if (!st) {
        struct store_user row = {.created_us = u->now_us(),
                                 .active = in->status == IGGY_USER_ACTIVE,
                                 .name = in->username,
                                 .password_hash = str_of(secrets.hash),
                                 .permissions = permissions ? permissions->wire : BYTES_NULL,
                                 .scram_keys = {secrets.scram, sizeof secrets.scram}};
        pthread_mutex_lock(&u->changes);
        code = user_add(u, &row, user_id_out);
        pthread_mutex_unlock(&u->changes);
    }
    explicit_bzero(&secrets, sizeof secrets);
    permissions_free(permissions);
    return code;
}

/* Replaces the user, on disk and in memory; frees `old`. */
static uint32_t user_replace(struct users *u, struct user *old, const struct store_user *changed) {
    struct user *user;
    enum status st = user_new(changed, &user);
    if (st)
        return users_code(st);
    st = store_user_set(u->store, changed);
    if (st) {
        user_free(user);
        return st == ST_EXISTS ? IGGY_ERR_USER_ALREADY_EXISTS : users_code(st);
    }
    user->pairing_until_us = old->pairing_until_us;
    pthread_rwlock_wrlock(&u->lock);
    users_take(u, old);
    users_put(u, user);
    pthread_rwlock_unlock(&u->lock);
    user_free(old);
    if (user->row.id == USERS_ROOT_ID)
        well_known_follow(u, user);
    return 0;
}

static uint32_t user_update(struct users *u, const struct iggy_identifier *id, struct str name,
                            uint8_t status) {
    struct user *old = user_find(u, id);
    if (!old)
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    if (old->row.id == USERS_ROOT_ID && status == IGGY_USER_INACTIVE)
        return IGGY_ERR_CANNOT_MODIFY_ROOT_USER;
    struct store_user changed = old->row;
    if (name.len >= 0) {
        const struct user *other = user_by_name(u, name);
        if (other && other != old)
            return IGGY_ERR_USER_ALREADY_EXISTS;
        const enum status st = other ? ST_OK : former_names_add(u, old->row.name);
        if (st)
            return users_code(st);
        changed.name = name;
    }
    if (status != 0)
        changed.active = status == IGGY_USER_ACTIVE;
    return user_replace(u, old, &changed);
}

uint32_t users_update(struct users *u, const struct iggy_identifier *id, struct str name, uint8_t status) {
    if (name.len >= 0 && !username_is_valid(name))
        return IGGY_ERR_INVALID_USERNAME;
    if (status != 0 && status != IGGY_USER_ACTIVE && status != IGGY_USER_INACTIVE)
        return IGGY_ERR_INVALID_USER_STATUS;
    pthread_mutex_lock(&u->changes);
    uint32_t code = user_update(u, id, name, status);
    pthread_mutex_unlock(&u->changes);
    return code;
}

/* The user, if the permissions can be changed. 20; 49. */
static uint32_t find_for_permissions(const struct users *u, const struct iggy_identifier *id,
                                     struct user **out) {
    *out = user_find(u, id);
    if (!*out)
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    return (*out)->row.id == USERS_ROOT_ID ? IGGY_ERR_CANNOT_CHANGE_PERMISSIONS : 0;
}

/* p NULL: none. */
static uint32_t permissions_replace(struct users *u, struct user *old, const struct permissions *p) {
    struct store_user changed = old->row;
    changed.permissions = p ? p->wire : BYTES_NULL;
    return user_replace(u, old, &changed);
}

uint32_t users_set_permissions(struct users *u, const struct iggy_identifier *id,
                               const struct iggy_permissions *p) {
    struct permissions *permissions = NULL;
    struct user *old;
    enum status st = p ? permissions_new(p, &permissions) : ST_OK;
    if (st)
        return users_code(st);
    pthread_mutex_lock(&u->changes);
    uint32_t code = find_for_permissions(u, id, &old);
    if (!code)
        code = permissions_replace(u, old, permissions);
    pthread_mutex_unlock(&u->changes);
    permissions_free(permissions);
    return code;
}

uint32_t users_change_permissions(struct users *u, const struct iggy_identifier *id,
                                  permissions_change_fn *change, void *arg) {
    struct permissions *permissions = NULL;
    struct iggy_permissions p = {0};
    struct user *old;
    struct arena a;
    arena_init(&a, NULL, 0, CHANGE_BYTES_MAX);
    pthread_mutex_lock(&u->changes);
    uint32_t code = find_for_permissions(u, id, &old);
    enum status st = !code && old->permissions ? permissions_show(old->permissions, &a, &p) : ST_OK;
    if (!code && !st && change(arg, &a, &p)) {
        st = permissions_new(&p, &permissions);
        if (!st)
            code = permissions_replace(u, old, permissions);
    }
    pthread_mutex_unlock(&u->changes);
    permissions_free(permissions);
    arena_release(&a);
    return code ? code : users_code(st);
}

uint32_t users_delete(struct users *u, const struct iggy_identifier *id) {
    pthread_mutex_lock(&u->changes);
    struct user *user = user_find(u, id);
    uint32_t code = !user                           ? IGGY_ERR_RESOURCE_NOT_FOUND
                    : user->row.id == USERS_ROOT_ID ? IGGY_ERR_CANNOT_DELETE_USER
                                                    : users_code(former_names_add(u, user->row.name));
    if (!code)
        code = users_code(store_user_remove(u->store, user->row.id));
    if (!code) { /* the store has also removed the tokens */
        size_t first;
        pthread_rwlock_wrlock(&u->lock);
        users_take(u, user);
        for (size_t left = user_tokens(u, user->row.id, &first); left > 0; left--) {
            struct store_token *token = u->tokens_by_name.rows[first];
            tokens_take(u, token);
            mem_free(token);
        }
        pthread_rwlock_unlock(&u->lock);
        user_free(user);
    }
    pthread_mutex_unlock(&u->changes);
    return code;
}

/* old NULL: creates the user `name`. */
static uint32_t secrets_store(struct users *u, struct user *old, struct str name,
                              const struct password_secrets *secrets, int64_t pairing_until_us) {
    struct store_user row = {
        .created_us = u->now_us(), .active = true, .name = name, .permissions = BYTES_NULL};
    if (old)
        row = old->row;
    row.password_hash = str_of(secrets->hash);
    row.scram_keys = (struct bytes){secrets->scram, sizeof secrets->scram};

    uint32_t id = row.id;
    uint32_t code = old ? user_replace(u, old, &row) : user_add(u, &row, &id);
    if (!code)
        user_by_id(u, id)->pairing_until_us = pairing_until_us;
    return code;
}

uint32_t password_replace(struct users *u, uint32_t user_id, const struct password_secrets *checked,
                          const struct password_secrets *secrets) {
    pthread_mutex_lock(&u->changes);
    struct user *old = user_by_id(u, user_id);
    uint32_t code = !old                              ? IGGY_ERR_RESOURCE_NOT_FOUND
                    : !user_has_secrets(old, checked) ? IGGY_ERR_INVALID_CREDENTIALS
                                                      : secrets_store(u, old, STR_NULL, secrets, 0);
    pthread_mutex_unlock(&u->changes);
    return code;
}

uint32_t users_change_password(struct users *u, const struct iggy_identifier *id, struct str current,
                               struct str changed) {
    struct password_secrets checked, secrets;
    if (!password_is_valid(changed))
        return IGGY_ERR_INVALID_PASSWORD;

    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_find(u, id);
    uint32_t user_id = user ? user->row.id : 0, code = user ? 0 : IGGY_ERR_RESOURCE_NOT_FOUND;
    user_secrets(user, &checked);
    pthread_rwlock_unlock(&u->lock);

    if (!code)
        code = users_code(password_secrets_check(&checked, current));
    if (!code)
        code = users_code(password_secrets_make(changed, &secrets));
    if (!code)
        code = password_replace(u, user_id, &checked, &secrets);
    explicit_bzero(&checked, sizeof checked);
    explicit_bzero(&secrets, sizeof secrets);
    return code;
}

uint32_t users_reset_password(struct users *u, const struct iggy_identifier *id, struct str changed) {
    struct password_secrets secrets;
    if (!password_is_valid(changed))
        return IGGY_ERR_INVALID_PASSWORD;

    uint32_t code = users_code(password_secrets_make(changed, &secrets));
    if (!code) {
        pthread_mutex_lock(&u->changes);
        struct user *old = user_find(u, id);
        code = old ? secrets_store(u, old, STR_NULL, &secrets, 0) : IGGY_ERR_RESOURCE_NOT_FOUND;
        pthread_mutex_unlock(&u->changes);
    }
    explicit_bzero(&secrets, sizeof secrets);
    return code;
}

/* Applies the update to `secrets`, a copy of those of `old`, and stores the result. old NULL: a new user. */
static uint32_t scram_update_apply(struct users *u, struct user *old, struct str name,
                                   const struct scram_update *update, struct password_secrets *secrets) {
    int64_t now_us = u->now_us();
    bool is_pairing = old && now_us < old->pairing_until_us, is_new_password = false;
    for (int i = 0; i < SCRAM_MECHANISMS; i++) {
        assert(!(update->set[i] && update->remove[i]));
        if (update->remove[i] && !scram_has(secrets->scram, i))
            return IGGY_ERR_RESOURCE_NOT_FOUND;
        is_new_password |= update->set[i] && (!is_pairing || scram_has(secrets->scram, i));
    }
    if (!old && !username_is_valid(name))
        return IGGY_ERR_INVALID_USERNAME;

    bool has_keys = false;
    for (int i = 0; i < SCRAM_MECHANISMS; i++) {
        if (is_new_password || update->set[i] || update->remove[i])
            scram_put(secrets->scram, i, update->set[i]);
        if (update->set[i])
            snprintf(secrets->hash, sizeof secrets->hash, "%s", scram_mechanisms[i].name);
        has_keys |= scram_has(secrets->scram, i);
    }

    /* No other user could give root a password again. */
    if (old && old->row.id == USERS_ROOT_ID && !has_keys && !password_secrets_have_hash(secrets))
        return IGGY_ERR_CANNOT_MODIFY_ROOT_USER;
    return secrets_store(u, old, name, secrets, is_new_password ? now_us + USERS_PAIRING_US : 0);
}

uint32_t users_set_scram(struct users *u, uint32_t by, struct str name, const struct scram_update *update) {
    struct password_secrets secrets;
    pthread_mutex_lock(&u->changes);
    struct user *old = user_by_name(u, name);
    user_secrets(old, &secrets);
    uint32_t code = old && old->row.id == USERS_ROOT_ID && by != USERS_ROOT_ID
                        ? IGGY_ERR_CANNOT_MODIFY_ROOT_USER
                        : scram_update_apply(u, old, name, update, &secrets);
    pthread_mutex_unlock(&u->changes);

    explicit_bzero(&secrets, sizeof secrets);
    return code;
}

/* ---- tokens ---- */

static uint32_t token_remove(struct users *u, struct store_token *token) {
    enum status st = store_token_remove(u->store, token->user_id, token->name);
    if (st)
        return users_code(st);
    pthread_rwlock_wrlock(&u->lock);
    tokens_take(u, token);
    pthread_rwlock_unlock(&u->lock);
    mem_free(token);
    return 0;
}

/* First removes the user's expired tokens, because they count towards the limit and use their names. */
static uint32_t token_add(struct users *u, const struct store_token *row, int64_t now_us) {
    struct store_token *token = NULL;
    size_t first;
    const struct user *user = user_by_id(u, row->user_id);
    if (!user)
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    for (size_t i = user_tokens(u, row->user_id, &first); i-- > 0;) {
        struct store_token *old = u->tokens_by_name.rows[first + i];
        uint32_t code = old->expires_us <= now_us ? token_remove(u, old) : 0;
        if (code)
            return code;
    }
    if (token_by_name(u, row->user_id, row->name))
        return IGGY_ERR_PERSONAL_ACCESS_TOKEN_ALREADY_EXISTS;
    if (limit_is_exceeded(&tokens_limit, (int64_t)user_tokens(u, row->user_id, &first) + 1,
                          LSTR("user", user->row.name)))
        return IGGY_ERR_PERSONAL_ACCESS_TOKENS_LIMIT_REACHED;
    enum status st = token_new(row, &token);
    if (st)
        return users_code(st);
    pthread_rwlock_wrlock(&u->lock);
    st = tokens_reserve(u);
    pthread_rwlock_unlock(&u->lock);
    if (!st)
        st = store_token_add(u->store, row);
    if (st) {
        mem_free(token);
        return st == ST_EXISTS ? IGGY_ERR_PERSONAL_ACCESS_TOKEN_ALREADY_EXISTS : users_code(st);
    }
    pthread_rwlock_wrlock(&u->lock);
    tokens_put(u, token);
    pthread_rwlock_unlock(&u->lock);
    return 0;
}

uint32_t users_create_token(struct users *u, uint32_t user_id, struct str name, uint64_t expiry_us,
                            char raw_out[USERS_TOKEN_BYTES]) {
    uint8_t hash[TOKEN_HASH_BYTES];
    int64_t now_us = u->now_us(), expires_us = INT64_MAX;
    if (name.len < IGGY_TOKEN_NAME_BYTES_MIN || name.len > IGGY_TOKEN_NAME_BYTES_MAX ||
        memchr(name.ptr, '\0', (size_t)name.len))
        return IGGY_ERR_INVALID_PERSONAL_ACCESS_TOKEN_NAME;
    if (expiry_us != 0 && expiry_us != IGGY_NEVER &&
        (ckd_add(&expires_us, now_us, expiry_us) || expires_us == INT64_MAX))
        return IGGY_ERR_INVALID_PERSONAL_ACCESS_TOKEN_EXPIRY;
    secret_make_up(raw_out, USERS_TOKEN_BYTES - 1);
    token_hash((struct str){raw_out, USERS_TOKEN_BYTES - 1}, hash);
    struct store_token row = {
        .user_id = user_id, .name = name, .hash = {hash, sizeof hash}, .expires_us = expires_us};
    pthread_mutex_lock(&u->changes);
    uint32_t code = token_add(u, &row, now_us);
    pthread_mutex_unlock(&u->changes);
    if (code)
        explicit_bzero(raw_out, USERS_TOKEN_BYTES);
    explicit_bzero(hash, sizeof hash);
    return code;
}

uint32_t users_delete_token(struct users *u, uint32_t user_id, struct str name) {
    pthread_mutex_lock(&u->changes);
    struct store_token *token = token_by_name(u, user_id, name);
    uint32_t code = token ? token_remove(u, token) : IGGY_ERR_RESOURCE_NOT_FOUND;
    pthread_mutex_unlock(&u->changes);
    return code;
}
