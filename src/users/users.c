/* Users in memory: opening, logins, lookups. changes.c has the changes. */
#include "users/users_impl.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "base/search.h"
#include "base/utf8.h"
#include "iggy/errors.h"

/* ---- users and tokens ---- */

static int compare_user_name(const void *name, const void *user) {
    return str_compare(*(const struct str *)name, ((const struct user *)user)->row.name);
}

static int compare_token_name(const void *a, const void *b) {
    const struct store_token *x = a, *y = b;
    int order = compare_u32(&x->user_id, &y->user_id);
    return order != 0 ? order : str_compare(x->name, y->name);
}

static int compare_token_hash(const void *hash, const void *token) {
    return memcmp(hash, ((const struct store_token *)token)->hash.ptr, TOKEN_HASH_BYTES);
}

enum status user_new(const struct store_user *from, struct user **out) {
    enum status st = ST_NO_MEMORY;
    struct scram_keys keys;
    struct user *user = mem_take_zeroed(1, sizeof *user);
    if (!user)
        return st;
    user->row = *from;
    user->row.name.ptr = mem_text(from->name);
    user->row.password_hash.ptr = mem_text(from->password_hash);
    user->row.scram_keys.ptr = mem_take_zeroed(1, SCRAM_SAVED_BYTES);
    if (!user->row.name.ptr || !user->row.password_hash.ptr || !user->row.scram_keys.ptr)
        goto fail;
    st = from->permissions.len < 0 ? ST_OK : permissions_load(from->permissions, &user->permissions);
    user->row.permissions = user->permissions ? user->permissions->wire : BYTES_NULL;
    if (from->scram_keys.len >= 0 && from->scram_keys.len != SCRAM_SAVED_BYTES)
        st = ST_CORRUPT;
    if (st)
        goto fail;
    if (from->scram_keys.len > 0)
        memcpy((void *)user->row.scram_keys.ptr, from->scram_keys.ptr, SCRAM_SAVED_BYTES);
    for (int i = 0; i < SCRAM_MECHANISMS; i++)
        if (scram_load(user->row.scram_keys.ptr, i, &keys) == ST_CORRUPT)
            st = ST_CORRUPT;
    explicit_bzero(&keys, sizeof keys);
    if (st)
        goto fail;
    *out = user;
    return ST_OK;
fail:
    user_free(user);
    return st;
}

void user_free(struct user *user) {
    if (!user)
        return;
    if (user->row.password_hash.ptr)
        explicit_bzero((void *)user->row.password_hash.ptr, (size_t)user->row.password_hash.len);
    if (user->row.scram_keys.ptr)
        explicit_bzero((void *)user->row.scram_keys.ptr, SCRAM_SAVED_BYTES);
    mem_free((void *)user->row.name.ptr);
    mem_free((void *)user->row.password_hash.ptr);
    mem_free((void *)user->row.scram_keys.ptr);
    permissions_free(user->permissions);
    mem_free(user);
}

void user_secrets(const struct user *user, struct password_secrets *out) {
    memset(out, 0, sizeof *out);
    if (!user)
        return;

    snprintf(out->hash, sizeof out->hash, "%s", user->row.password_hash.ptr);
    memcpy(out->scram, user->row.scram_keys.ptr, sizeof out->scram);
}

bool user_has_secrets(const struct user *user, const struct password_secrets *earlier) {
    /* A hash has a salt of its own, so equal hashes are enough unless keys from Kafka's API count as well. */
    bool hash_decides = password_secrets_have_hash(earlier) && !password_secrets_are_mixed(earlier);
    return str_equal(user->row.password_hash, str_of(earlier->hash)) &&
           (hash_decides || memcmp(user->row.scram_keys.ptr, earlier->scram, sizeof earlier->scram) == 0);
}

enum status token_new(const struct store_token *from, struct store_token **out) {
    struct store_token *token = mem_take(sizeof *token + TOKEN_HASH_BYTES + (size_t)from->name.len);
    if (!token)
        return ST_NO_MEMORY;
    uint8_t *hash = (uint8_t *)(token + 1);
    char *name = (char *)hash + TOKEN_HASH_BYTES;
    memcpy(hash, from->hash.ptr, TOKEN_HASH_BYTES);
    memcpy(name, from->name.ptr, (size_t)from->name.len);
    *token = *from;
    token->hash.ptr = hash;
    token->name.ptr = name;
    *out = token;
    return ST_OK;
}

enum status users_reserve(struct users *u) {
    enum status st = sorted_reserve(&u->by_id, 1);
    return st ? st : sorted_reserve(&u->by_name, 1);
}

void users_put(struct users *u, struct user *user) {
    sorted_put(&u->by_id, sorted_place(&u->by_id, compare_u32, &user->row.id), user);
    sorted_put(&u->by_name, sorted_place(&u->by_name, compare_user_name, &user->row.name), user);
}

void users_take(struct users *u, const struct user *user) {
    sorted_take(&u->by_id, sorted_place(&u->by_id, compare_u32, &user->row.id), 1);
    sorted_take(&u->by_name, sorted_place(&u->by_name, compare_user_name, &user->row.name), 1);
}

enum status tokens_reserve(struct users *u) {
    enum status st = sorted_reserve(&u->tokens_by_name, 1);
    return st ? st : sorted_reserve(&u->tokens_by_hash, 1);
}

void tokens_put(struct users *u, struct store_token *t) {
    sorted_put(&u->tokens_by_name, sorted_place(&u->tokens_by_name, compare_token_name, t), t);
    sorted_put(&u->tokens_by_hash, sorted_place(&u->tokens_by_hash, compare_token_hash, t->hash.ptr), t);
}

void tokens_take(struct users *u, const struct store_token *t) {
    sorted_take(&u->tokens_by_name, sorted_place(&u->tokens_by_name, compare_token_name, t), 1);
    sorted_take(&u->tokens_by_hash, sorted_place(&u->tokens_by_hash, compare_token_hash, t->hash.ptr), 1);
}

struct user *user_by_id(const struct users *u, uint32_t id) {
    return sorted_find(&u->by_id, compare_u32, &id);
}

struct user *user_by_name(const struct users *u, struct str name) {
    return sorted_find(&u->by_name, compare_user_name, &name);
}

struct user *user_find(const struct users *u, const struct iggy_identifier *id) {
    return id->kind == IGGY_BY_ID ? user_by_id(u, id->id) : user_by_name(u, id->name);
}

struct store_token *token_by_name(const struct users *u, uint32_t user_id, struct str name) {
    const struct store_token key = {.user_id = user_id, .name = name};
    return sorted_find(&u->tokens_by_name, compare_token_name, &key);
}

size_t user_tokens(const struct users *u, uint32_t user_id, size_t *first_out) {
    const struct store_token key = {.user_id = user_id, .name = STR("")};
    size_t end = *first_out = sorted_place(&u->tokens_by_name, compare_token_name, &key);
    while (end < u->tokens_by_name.count &&
           ((const struct store_token *)u->tokens_by_name.rows[end])->user_id == user_id)
        end++;
    return end - *first_out;
}

bool username_is_valid(struct str name) {
    return name.len >= IGGY_USERNAME_BYTES_MIN && name.len <= IGGY_USERNAME_BYTES_MAX &&
           utf8_is_valid(name.ptr, (size_t)name.len) && !memchr(name.ptr, '\0', (size_t)name.len);
}

bool password_is_valid(struct str password) {
    return password.len >= IGGY_PASSWORD_BYTES_MIN && password.len <= IGGY_PASSWORD_BYTES_MAX;
}

/* ---- opening ---- */

/* Both passwords stay valid, because clients may depend on either. */
static void warn_of_two_passwords(const struct user *user) {
    struct password_secrets secrets;
    user_secrets(user, &secrets);
    if (password_secrets_are_mixed(&secrets))
        log_line(LOG_WARN, "users",
                 "an earlier password of this user may still be valid: set the password again",
                 LSTR("user", user->row.name));
    explicit_bzero(&secrets, sizeof secrets);
}

bool users_row_is_valid(const struct store_user *row) {
    struct user *user = NULL;
    const enum status st = user_new(row, &user);

    user_free(user);
    return st != ST_CORRUPT;
}

static enum status load_user(void *users, const struct store_user *from) {
    struct users *u = users;
    struct user *user;
    if (user_by_name(u, from->name) || user_by_id(u, from->id))
        return ST_CORRUPT;
    enum status st = users_reserve(u);
    if (!st)
        st = user_new(from, &user);
    if (!st) {
        users_put(u, user);
        warn_of_two_passwords(user);
    }
    return st;
}

static enum status load_token(void *users, const struct store_token *from) {
    struct users *u = users;
    struct store_token *token;
    if (from->hash.len != TOKEN_HASH_BYTES || token_by_name(u, from->user_id, from->name) ||
        sorted_find(&u->tokens_by_hash, compare_token_hash, from->hash.ptr))
        return ST_CORRUPT;
    enum status st = tokens_reserve(u);
    if (!st)
        st = token_new(from, &token);
    if (!st)
        tokens_put(u, token);
    return st;
}

/* The first user, who may do everything. */
static enum status create_root(struct users *u, struct str name, struct str password) {
    struct password_secrets secrets;
    struct user *user = NULL;
    if (!username_is_valid(name) || !password_is_valid(password))
        return ST_INVALID;
    enum status st = password_secrets_make(password, &secrets);
    if (st)
        return st;
    struct store_user root = {.id = USERS_ROOT_ID,
                              .created_us = u->now_us(),
                              .active = true,
                              .name = name,
                              .password_hash = str_of(secrets.hash),
                              .permissions = BYTES_NULL,
                              .scram_keys = {secrets.scram, sizeof secrets.scram}};
    st = users_reserve(u);
    if (!st)
        st = user_new(&root, &user);
    if (!st)
        st = store_user_add(u->store, &root, &user->row.id);
    explicit_bzero(&secrets, sizeof secrets);
    if (!st && user->row.id != USERS_ROOT_ID)
        st = ST_CORRUPT;
    if (st)
        user_free(user);
    else
        users_put(u, user);
    return st;
}

/* The salts of users who do not exist must survive a restart, as those of real users do. */
static enum status load_salt_secret(struct users *u) {
    char *kept = NULL;
    enum status st = store_value_get(u->store, SALT_SECRET_KEY, &kept);
    if (!st && kept) {
        snprintf(u->salt_secret, sizeof u->salt_secret, "%s", kept);
    } else if (!st) {
        secret_make_up(u->salt_secret, sizeof u->salt_secret - 1);
        st = store_value_set(u->store, SALT_SECRET_KEY, u->salt_secret);
    }
    mem_free(kept);
    return st;
}

/* Writers come first, because readers may always be present. */
static void lock_init(pthread_rwlock_t *lock) {
    pthread_rwlockattr_t kind;
    pthread_rwlockattr_init(&kind);
#ifdef __GLIBC__
    pthread_rwlockattr_setkind_np(&kind, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
#endif
    pthread_rwlock_init(lock, &kind);
    pthread_rwlockattr_destroy(&kind);
}

enum status users_open(struct store *store, const char *root_name, const char *root_password,
                       struct users **out, char generated_out[USERS_PASSWORD_BYTES]) {
    struct users *u = mem_take_zeroed(1, sizeof *u);
    if (!u)
        return ST_NO_MEMORY;
    u->store = store;
    u->now_us = clock_wall_us;
    random_fill(u->login_key, sizeof u->login_key);
    pthread_mutex_init(&u->changes, NULL);
    lock_init(&u->lock);
    generated_out[0] = '\0';
    enum status st = store_each_user(store, load_user, u);
    if (!st)
        st = store_each_token(store, load_token, u);
    if (!st)
        st = users_load_acls(u);
    if (!st)
        st = unnamed_groups_convert(u);
    if (!st)
        st = former_names_load(u);
    if (!st)
        st = load_salt_secret(u);
    u->root_is_new = u->by_id.count == 0;
    if (!st && u->root_is_new && !root_password)
        secret_make_up(generated_out, USERS_PASSWORD_BYTES - 1);
    if (!st && u->root_is_new)
        st = create_root(u, str_of(root_name), str_of(root_password ? root_password : generated_out));
    if (!st && !user_by_id(u, USERS_ROOT_ID))
        st = ST_CORRUPT;
    if (st)
        goto fail;
    *out = u;
    return ST_OK;
fail:
    explicit_bzero(generated_out, USERS_PASSWORD_BYTES);
    users_close(u);
    return st;
}

void users_close(struct users *u) {
    if (!u)
        return;
    for (size_t i = 0; i < u->by_id.count; i++)
        user_free(u->by_id.rows[i]);
    for (size_t i = 0; i < u->tokens_by_name.count; i++)
        mem_free(u->tokens_by_name.rows[i]);
    bindings_release(&u->bindings);
    former_names_release(u);
    sorted_release(&u->by_id);
    sorted_release(&u->by_name);
    sorted_release(&u->tokens_by_name);
    sorted_release(&u->tokens_by_hash);
    pthread_rwlock_destroy(&u->lock);
    pthread_mutex_destroy(&u->changes);
    mem_free(u);
}

bool users_root_is_new(const struct users *u) {
    return u->root_is_new;
}

enum status users_root_password_check(struct users *u, struct str password) {
    struct password_secrets secrets;
    pthread_rwlock_rdlock(&u->lock);
    user_secrets(user_by_id(u, USERS_ROOT_ID), &secrets);
    pthread_rwlock_unlock(&u->lock);

    enum status st = password_secrets_check(&secrets, password);
    explicit_bzero(&secrets, sizeof secrets);
    return st;
}

/* ---- logging in ---- */

/* Remembers a successful login. A changed password ends it, because the user is replaced. */
static void login_remember(struct users *u, uint32_t id, const struct password_secrets *checked,
                           struct str name, struct str password) {
    uint8_t mac[LOGIN_MAC_BYTES];
    if (!login_mac(u->login_key, name, password, mac))
        return;
    pthread_rwlock_wrlock(&u->lock);
    struct user *user = user_by_id(u, id);
    if (user && user_has_secrets(user, checked)) {
        memcpy(user->login_mac, mac, sizeof mac);
        user->login_until_us = u->now_us() + USERS_RECENT_US;
    }
    pthread_rwlock_unlock(&u->lock);
}

bool users_login_recent(struct users *u, struct str name, struct str password, uint32_t *user_id_out) {
    uint8_t mac[LOGIN_MAC_BYTES];
    if (!login_mac(u->login_key, name, password, mac))
        return false;
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_name(u, name);
    bool is_recent = user && user->row.active && u->now_us() < user->login_until_us &&
                     login_mac_matches(user->login_mac, mac);
    if (is_recent)
        *user_id_out = user->row.id;
    pthread_rwlock_unlock(&u->lock);
    return is_recent;
}

/* Makes the SCRAM keys of a user who comes from an older version. If that fails, the next login tries again. */
static void add_scram(struct users *u, uint32_t user_id, const struct password_secrets *checked,
                      struct str password) {
    struct password_secrets secrets = *checked;
    if (scram_save(password, secrets.scram) == ST_OK) {
        (void)password_replace(u, user_id, checked, &secrets);
    }
    explicit_bzero(&secrets, sizeof secrets);
}

uint32_t users_login(struct users *u, struct str name, struct str password, uint32_t *user_id_out) {
    struct password_secrets secrets = {0};
    uint32_t id = 0;
    bool has_scram = true;
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_name(u, name);
    if (user && user->row.active) {
        user_secrets(user, &secrets);
        id = user->row.id;
        has_scram = user->row.scram_keys.len >= 0;
    }
    pthread_rwlock_unlock(&u->lock);

    enum status st = password_secrets_check(&secrets, password);
    if (!st && !has_scram)
        add_scram(u, id, &secrets, password);
    if (!st) { /* last, because add_scram replaces the user */
        login_remember(u, id, &secrets, name, password);
        *user_id_out = id;
    }
    explicit_bzero(&secrets, sizeof secrets);
    return users_code(st);
}

/* ST_NOT_FOUND: there are none. */
static enum status user_scram(const struct user *user, int mechanism, struct scram_keys *out) {
    return user && user->row.scram_keys.len >= 0 ? scram_load(user->row.scram_keys.ptr, mechanism, out)
                                                 : ST_NOT_FOUND;
}

enum status users_scram_keys(struct users *u, struct str name, int mechanism, struct scram_keys *out,
                             uint32_t *user_id_out) {
    uint8_t salts[SCRAM_HASH_BYTES_MAX];
    struct scram_keys kept;
    if (!HMAC(EVP_sha512(), u->salt_secret, (int)strlen(u->salt_secret), (const uint8_t *)name.ptr,
              (size_t)name.len, salts, NULL))
        return ST_NO_MEMORY;
    *user_id_out = UINT32_MAX;
    *out = (struct scram_keys){.iterations = SCRAM_ITERATIONS, .salt_bytes = SCRAM_SALT_BYTES};
    memcpy(out->salt, salts + mechanism * SCRAM_SALT_BYTES, SCRAM_SALT_BYTES);
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_name(u, name);
    bool has_keys = user_scram(user, mechanism, &kept) == ST_OK;
    bool may_login = has_keys && user->row.active;
    if (has_keys)
        *out = kept;
    if (may_login)
        *user_id_out = user->row.id;
    pthread_rwlock_unlock(&u->lock);
    explicit_bzero(&kept, sizeof kept);
    if (!may_login) { /* no password fits random keys */
        random_fill(out->stored_key, sizeof out->stored_key);
        random_fill(out->server_key, sizeof out->server_key);
    }
    return ST_OK;
}

uint32_t users_login_token(struct users *u, struct str token, uint32_t *user_id_out) {
    uint8_t hash[TOKEN_HASH_BYTES];
    uint32_t code = 0;
    token_hash(token, hash);
    pthread_rwlock_rdlock(&u->lock);
    const struct store_token *t = sorted_find(&u->tokens_by_hash, compare_token_hash, hash);
    const struct user *user = t ? user_by_id(u, t->user_id) : NULL;
    if (!user)
        code = IGGY_ERR_INVALID_PERSONAL_ACCESS_TOKEN;
    else if (t->expires_us <= u->now_us())
        code = IGGY_ERR_PERSONAL_ACCESS_TOKEN_EXPIRED;
    else if (!user->row.active)
        code = IGGY_ERR_USER_INACTIVE;
    else
        *user_id_out = user->row.id;
    pthread_rwlock_unlock(&u->lock);
    explicit_bzero(hash, sizeof hash);
    return code;
}

enum status users_scram_iterations(struct users *u, struct str name, int32_t out[SCRAM_MECHANISMS]) {
    struct scram_keys keys;
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_name(u, name);
    for (int i = 0; i < SCRAM_MECHANISMS; i++)
        out[i] = user_scram(user, i, &keys) == ST_OK ? keys.iterations : 0;
    pthread_rwlock_unlock(&u->lock);
    explicit_bzero(&keys, sizeof keys);
    return user ? ST_OK : ST_NOT_FOUND;
}

/* ---- lookups ---- */

bool users_may(struct users *u, uint32_t user_id, enum user_action action, uint32_t stream_id,
               uint32_t topic_id) {
    if (user_id == USERS_ROOT_ID)
        return true;
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_id(u, user_id);
    bool may = user && user->row.active && permissions_allow(user->permissions, action, stream_id, topic_id);
    pthread_rwlock_unlock(&u->lock);
    return may;
}

bool users_have(struct users *u, struct str name) {
    pthread_rwlock_rdlock(&u->lock);
    bool found = user_by_name(u, name) != NULL;
    pthread_rwlock_unlock(&u->lock);
    return found;
}

bool users_is_active(struct users *u, uint32_t user_id) {
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_id(u, user_id);
    bool active = user && user->row.active;
    pthread_rwlock_unlock(&u->lock);
    return active;
}

bool users_find_active(struct users *u, struct str name, uint32_t *user_id_out) {
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_name(u, name);
    bool active = user && user->row.active;
    if (active)
        *user_id_out = user->row.id;
    pthread_rwlock_unlock(&u->lock);
    return active;
}

static enum status user_show(const struct user *user, struct arena *a, struct iggy_user *out) {
    *out = (struct iggy_user){
        .id = user->row.id,
        .created_at_us = (uint64_t)user->row.created_us,
        .status = user->row.active ? IGGY_USER_ACTIVE : IGGY_USER_INACTIVE,
        .username = arena_text(a, user->row.name),
    };
    return out->username.ptr ? ST_OK : ST_NO_MEMORY;
}

enum status users_find(struct users *u, const struct iggy_identifier *id, struct arena *a,
                       struct iggy_user_details *out) {
    struct iggy_user_details found = {.has_permissions = false};
    enum status st = ST_NOT_FOUND;
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_find(u, id);
    if (user)
        st = user_show(user, a, &found.user);
    if (!st && user->permissions) {
        found.has_permissions = true;
        st = permissions_show(user->permissions, a, &found.permissions);
    }
    pthread_rwlock_unlock(&u->lock);
    if (!st)
        *out = found;
    return st;
}

enum status users_list(struct users *u, struct arena *a, struct iggy_get_users_res *out) {
    pthread_rwlock_rdlock(&u->lock);
    size_t count = u->by_id.count;
    struct iggy_user *rows = arena_take_array(a, struct iggy_user, count);
    enum status st = rows ? ST_OK : ST_NO_MEMORY;
    for (size_t i = 0; i < count && !st; i++)
        st = user_show(u->by_id.rows[i], a, &rows[i]);
    pthread_rwlock_unlock(&u->lock);
    if (!st)
        *out = (struct iggy_get_users_res){.users = rows, .users_count = (uint32_t)count};
    return st;
}

enum status users_tokens(struct users *u, uint32_t user_id, struct arena *a,
                         struct iggy_get_tokens_res *out) {
    size_t first;
    pthread_rwlock_rdlock(&u->lock);
    size_t count = user_tokens(u, user_id, &first);
    struct iggy_token *rows = arena_take_array(a, struct iggy_token, count);
    enum status st = rows ? ST_OK : ST_NO_MEMORY;
    for (size_t i = 0; i < count && !st; i++) {
        const struct store_token *t = u->tokens_by_name.rows[first + i];
        rows[i].name = arena_text(a, t->name);
        rows[i].expiry_at_us = t->expires_us == INT64_MAX ? 0 : (uint64_t)t->expires_us;
        if (!rows[i].name.ptr)
            st = ST_NO_MEMORY;
    }
    pthread_rwlock_unlock(&u->lock);
    if (!st)
        *out = (struct iggy_get_tokens_res){.tokens = rows, .tokens_count = (uint32_t)count};
    return st;
}
