#include "users/secrets.h"

#include <argon2.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "base/be.h"
#include "base/random.h"
#include "iggy/iggy.h"

/* As OWASP recommends, and as Iggy's own server uses. */
#define ARGON2_PASSES     2
#define ARGON2_MEMORY_KIB 19456
#define ARGON2_LANES      1
#define SALT_BYTES        16
#define HASH_BYTES        32

/* No password fits this hash. Catalogs before version 5 store it for users who have only SCRAM keys. */
static const char password_of_nobody[PASSWORD_HASH_BYTES] =
    "$argon2id$v=19$m=19456,t=2,p=1$MTIzNDU2Nzg5MGFiY2RlZg$bm8gcGFzc3dvcmQgZXZlciBjb21lcyB0byB0aGlzLi4";

enum status password_hash(struct str password, char out[PASSWORD_HASH_BYTES]) {
    uint8_t salt[SALT_BYTES];
    random_fill(salt, sizeof salt);
    int err =
        argon2id_hash_encoded(ARGON2_PASSES, ARGON2_MEMORY_KIB, ARGON2_LANES, password.ptr,
                              (size_t)password.len, salt, sizeof salt, HASH_BYTES, out, PASSWORD_HASH_BYTES);
    return err == ARGON2_OK ? ST_OK : ST_NO_MEMORY;
}

enum status password_check(const char *hash, struct str password) {
    int err = argon2id_verify(hash ? hash : password_of_nobody, password.ptr, (size_t)password.len);
    if (err == ARGON2_MEMORY_ALLOCATION_ERROR)
        return ST_NO_MEMORY;
    return hash && err == ARGON2_OK ? ST_OK : ST_LOGIN_REFUSED;
}

bool login_mac(const uint8_t key[LOGIN_KEY_BYTES], struct str name, struct str password,
               uint8_t out[LOGIN_MAC_BYTES]) {
    uint8_t text[IGGY_USERNAME_BYTES_MAX + 1 + IGGY_PASSWORD_BYTES_MAX];
    if (name.len < 1 || name.len > IGGY_USERNAME_BYTES_MAX || password.len < 1 ||
        password.len > IGGY_PASSWORD_BYTES_MAX)
        return false;
    size_t name_len = (size_t)name.len, password_len = (size_t)password.len;
    memcpy(text, name.ptr, name_len);
    text[name_len] = 0; /* a name has no zero byte */
    memcpy(text + name_len + 1, password.ptr, password_len);
    bool made = HMAC(EVP_sha256(), key, LOGIN_KEY_BYTES, text, name_len + 1 + password_len, out, NULL);
    explicit_bzero(text, sizeof text);
    return made;
}

bool login_mac_matches(const uint8_t a[LOGIN_MAC_BYTES], const uint8_t b[LOGIN_MAC_BYTES]) {
    return CRYPTO_memcmp(a, b, LOGIN_MAC_BYTES) == 0;
}

void scram_put(uint8_t saved[SCRAM_SAVED_BYTES], int mechanism, const struct scram_keys *keys) {
    uint8_t *row = saved + mechanism * SCRAM_ROW_BYTES, *at = row + 8;
    explicit_bzero(row, SCRAM_ROW_BYTES);
    if (!keys)
        return;
    be_set(row, 4, (uint32_t)keys->iterations);
    be_set(row + 4, 4, (uint32_t)keys->salt_bytes);
    memcpy(at, keys->salt, sizeof keys->salt);
    memcpy(at + sizeof keys->salt, keys->stored_key, sizeof keys->stored_key);
    memcpy(at + sizeof keys->salt + sizeof keys->stored_key, keys->server_key, sizeof keys->server_key);
}

enum status scram_save(struct str password, uint8_t out[SCRAM_SAVED_BYTES]) {
    enum status st = ST_OK;
    for (int i = 0; i < SCRAM_MECHANISMS && !st; i++) {
        struct scram_keys keys = {.iterations = SCRAM_ITERATIONS, .salt_bytes = SCRAM_SALT_BYTES};
        random_fill(keys.salt, SCRAM_SALT_BYTES);
        st = scram_keys_make(&scram_mechanisms[i], password, &keys);
        scram_put(out, i, &keys);
        explicit_bzero(&keys, sizeof keys);
    }
    return st;
}

bool scram_has(const uint8_t saved[SCRAM_SAVED_BYTES], int mechanism) {
    return be_get(saved + mechanism * SCRAM_ROW_BYTES, 8) != 0;
}

enum status scram_load(const uint8_t saved[SCRAM_SAVED_BYTES], int mechanism, struct scram_keys *out) {
    const uint8_t *row = saved + mechanism * SCRAM_ROW_BYTES, *at = row + 8;
    if (!scram_has(saved, mechanism))
        return ST_NOT_FOUND;
    out->iterations = (int32_t)be_get(row, 4);
    out->salt_bytes = (int32_t)be_get(row + 4, 4);
    memcpy(out->salt, at, sizeof out->salt);
    memcpy(out->stored_key, at + sizeof out->salt, sizeof out->stored_key);
    memcpy(out->server_key, at + sizeof out->salt + sizeof out->stored_key, sizeof out->server_key);
    bool good = out->iterations > 0 && out->salt_bytes > 0 && out->salt_bytes <= SCRAM_SALT_BYTES_MAX;
    return good ? ST_OK : ST_CORRUPT;
}

enum status password_secrets_make(struct str password, struct password_secrets *out) {
    enum status st = password_hash(password, out->hash);
    return st ? st : scram_save(password, out->scram);
}

bool password_secrets_have_hash(const struct password_secrets *s) {
    return s->hash[0] == '$' && strcmp(s->hash, password_of_nobody) != 0;
}

/*
 * One bit for each mechanism whose keys a password must fit. Keys that this server made together with the hash
 * are left out. If the order of two keys is not stored, both count, because either can be of an old password.
 */
static unsigned deciding_mechanisms(const struct password_secrets *s) {
    unsigned all = 0, newest = 0;
    struct scram_keys keys;
    for (int i = 0; i < SCRAM_MECHANISMS; i++) {
        if (scram_load(s->scram, i, &keys) != ST_OK)
            continue;

        if (!password_secrets_have_hash(s) || keys.iterations != SCRAM_ITERATIONS ||
            keys.salt_bytes != SCRAM_SALT_BYTES)
            all |= 1U << i;
        if (strcmp(s->hash, scram_mechanisms[i].name) == 0)
            newest = 1U << i;
    }

    explicit_bzero(&keys, sizeof keys);
    return newest ? newest : all;
}

bool password_secrets_are_mixed(const struct password_secrets *s) {
    return password_secrets_have_hash(s) && deciding_mechanisms(s) != 0;
}

/* Statuses as password_check. iterations_out: the work that was done, also after a refusal. */
static enum status scram_check(const uint8_t saved[SCRAM_SAVED_BYTES], int mechanism, struct str password,
                               int32_t *iterations_out) {
    struct scram_keys kept = {0};
    enum status st = scram_load(saved, mechanism, &kept);
    struct scram_keys made = kept;
    if (!st)
        st = scram_keys_make(&scram_mechanisms[mechanism], password, &made);
    if (!st && CRYPTO_memcmp(made.stored_key, kept.stored_key, sizeof kept.stored_key) != 0)
        st = ST_LOGIN_REFUSED;
    *iterations_out = kept.iterations;

    explicit_bzero(&kept, sizeof kept);
    explicit_bzero(&made, sizeof made);
    return st;
}

enum status password_secrets_check(const struct password_secrets *s, struct str password) {
    enum status st = password_check(password_secrets_have_hash(s) ? s->hash : NULL, password);
    if (st != ST_LOGIN_REFUSED)
        return st;

    int32_t iterations[SCRAM_MECHANISMS] = {0};
    unsigned deciding = deciding_mechanisms(s);
    st = deciding ? ST_OK : ST_LOGIN_REFUSED;
    for (int i = 0; i < SCRAM_MECHANISMS && !st; i++)
        if (deciding & 1U << i)
            st = scram_check(s->scram, i, password, &iterations[i]);

    /* The remaining iterations are spent, so that the time of a refusal does not show which users exist. */
    for (int i = 0; i < SCRAM_MECHANISMS && st == ST_LOGIN_REFUSED; i++) {
        struct scram_keys rest = {.iterations = SCRAM_ITERATIONS - iterations[i],
                                  .salt_bytes = SCRAM_SALT_BYTES};
        if (rest.iterations > 0 && scram_keys_make(&scram_mechanisms[i], STR("nobody"), &rest) != ST_OK)
            st = ST_NO_MEMORY;
    }
    return st;
}

enum status password_secrets_drop_keys(struct password_secrets *s, struct str password) {
    enum status result = ST_NOT_FOUND;
    for (int i = 0; i < SCRAM_MECHANISMS; i++) {
        int32_t iterations;
        const enum status st = scram_check(s->scram, i, password, &iterations);
        if (st == ST_NO_MEMORY)
            return st;

        if (!st) {
            scram_put(s->scram, i, NULL);
            result = ST_OK;
        }
    }
    return result;
}

static bool has_keys(const struct password_secrets *s) {
    return scram_has(s->scram, SCRAM_SHA_256) || scram_has(s->scram, SCRAM_SHA_512);
}

enum status password_secrets_drop(struct password_secrets *s, struct str password) {
    /* Keys that were made together with the hash answer for it, and take less time. */
    const bool keys_decide = has_keys(s) && !password_secrets_are_mixed(s);
    const enum status of_keys = password_secrets_drop_keys(s, password);
    if (of_keys == ST_NO_MEMORY || !password_secrets_have_hash(s))
        return of_keys;

    const enum status of_hash = keys_decide ? of_keys : password_check(s->hash, password);
    if (!of_hash)
        memcpy(s->hash, password_of_nobody, sizeof s->hash);
    return of_hash == ST_LOGIN_REFUSED ? of_keys : of_hash;
}

bool password_secrets_are_empty(const struct password_secrets *s) {
    return !password_secrets_have_hash(s) && !has_keys(s);
}

void secret_make_up(char *out, size_t len) {
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    const unsigned count = sizeof letters - 1, fair = 256 / count * count;
    uint8_t bytes[64];
    for (size_t at = 0; at < len;) {
        random_fill(bytes, sizeof bytes);
        for (size_t i = 0; i < sizeof bytes && at < len; i++)
            if (bytes[i] < fair)
                out[at++] = letters[bytes[i] % count];
    }
    explicit_bzero(bytes, sizeof bytes);
    out[len] = '\0';
}

void token_hash(struct str token, uint8_t out[TOKEN_HASH_BYTES]) {
    SHA256((const uint8_t *)token.ptr, (size_t)token.len, out);
}
