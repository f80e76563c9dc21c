#include "kafka/logins/scram.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>

#include "base/utf8.h"

#define BASE64_BYTES(bytes) (((bytes) + 2) / 3 * 4 + 1) /* with the terminator of EVP_EncodeBlock */

/* ---- reading ---- */

/* The value of "x=value" at the beginning of rest, up to the next comma; rest is then what follows that comma. */
static bool take_value(struct str *rest, char letter, struct str *value) {
    struct str part;
    if (!str_next_part(rest, ',', &part) || part.len < 2 || part.ptr[0] != letter || part.ptr[1] != '=')
        return false;
    *value = (struct str){part.ptr + 2, part.len - 2};
    return true;
}

/* A name, in which "=2C" is a comma and "=3D" an equals sign. */
static bool read_name(struct str from, char out[SCRAM_NAME_BYTES]) {
    int32_t len = 0;
    for (int32_t i = 0; i < from.len; i++) {
        char letter = from.ptr[i];
        if (letter == '=') {
            struct str code = {from.ptr + i, from.len - i < 3 ? from.len - i : 3};
            if (!str_equal(code, STR("=2C")) && !str_equal(code, STR("=3D")))
                return false;
            letter = code.ptr[2] == 'C' ? ',' : '=';
            i += 2;
        }
        if (len == SCRAM_NAME_BYTES - 1)
            return false;
        out[len++] = letter;
    }
    out[len] = '\0';
    return len > 0;
}

static bool nonce_is_good(struct str nonce) {
    for (int32_t i = 0; i < nonce.len; i++)
        if (nonce.ptr[i] <= ' ' || nonce.ptr[i] > '~')
            return false;
    return nonce.len > 0 && nonce.len <= SCRAM_NONCE_BYTES - SCRAM_SERVER_NONCE_BYTES - 2;
}

/* Texts without NUL, so that they can be terminated. */
static bool message_is_good(struct str message) {
    return message.len > 0 && message.len < SCRAM_MESSAGE_BYTES &&
           !memchr(message.ptr, '\0', (size_t)message.len) && utf8_is_valid(message.ptr, (size_t)message.len);
}

enum status scram_begin(struct scram *s, const struct scram_mechanism *m, struct str message) {
    char on_behalf_of[SCRAM_NAME_BYTES];
    struct str rest = message, flag, other, name, nonce;
    *s = (struct scram){.mechanism = m};
    if (!message_is_good(message) || !str_next_part(&rest, ',', &flag))
        return ST_INVALID;
    if (flag.len > 1 && flag.ptr[0] == 'p')
        return ST_UNSUPPORTED;
    if (!str_equal(flag, STR("n")) && !str_equal(flag, STR("y")))
        return ST_INVALID;
    struct str identity = rest;
    if (!str_next_part(&rest, ',', &other) || rest.len < 0)
        return ST_INVALID;
    struct str header = {message.ptr, (int32_t)(rest.ptr - message.ptr)}, bare = rest;
    if (!take_value(&rest, 'n', &name) || !read_name(name, s->name) || !take_value(&rest, 'r', &nonce) ||
        !nonce_is_good(nonce))
        return ST_INVALID;
    /* A client may name the user on whose behalf it acts, but only itself (as on Kafka). */
    if (other.len > 0 && (!take_value(&identity, 'a', &other) || !read_name(other, on_behalf_of) ||
                          strcmp(on_behalf_of, s->name) != 0))
        return ST_INVALID;
    memcpy(s->binding, "c=", 2);
    EVP_EncodeBlock((uint8_t *)s->binding + 2, (const uint8_t *)header.ptr, header.len);
    snprintf(s->nonce, sizeof s->nonce, "r=%.*s", (int)nonce.len, nonce.ptr);
    snprintf(s->signed_text, sizeof s->signed_text, "%.*s", (int)bare.len, bare.ptr);
    return ST_OK;
}

/* ---- answering ---- */

static void text_add(char *text, size_t text_bytes, const char *more) {
    size_t len = strlen(text);
    snprintf(text + len, text_bytes - len, "%s", more);
}

void scram_challenge(struct scram *s, const struct scram_keys *keys, const char *server_nonce,
                     char out[SCRAM_MESSAGE_BYTES]) {
    char salt[BASE64_BYTES(SCRAM_SALT_BYTES_MAX)];
    s->keys = *keys;
    EVP_EncodeBlock((uint8_t *)salt, keys->salt, keys->salt_bytes);
    snprintf(s->server_nonce, sizeof s->server_nonce, "%s", server_nonce);
    text_add(s->nonce, sizeof s->nonce, server_nonce);
    snprintf(out, SCRAM_MESSAGE_BYTES, "%s,s=%s,i=%d", s->nonce, salt, (int)keys->iterations);
    text_add(s->signed_text, sizeof s->signed_text, ",");
    text_add(s->signed_text, sizeof s->signed_text, out);
}

/*
 * Older versions of librdkafka send their part of the nonce twice (confluentinc/librdkafka#4895). So the nonce must only end with the
 * server's part, although Kafka 4.4 demands an equal one. The proof covers both parts.
 */
static bool nonce_is_ours(const struct scram *s, struct str nonce) {
    size_t len = strlen(s->server_nonce);
    return len > 0 && nonce.len >= (int32_t)len &&
           memcmp(nonce.ptr + nonce.len - len, s->server_nonce, len) == 0;
}

/* Decodes Base64 of exactly `bytes` bytes. out has room for two more. EVP_DecodeBlock alone would accept spaces and any last bits. */
static bool read_base64(struct str text, int32_t bytes, uint8_t *out) {
    char again[BASE64_BYTES(SCRAM_HASH_BYTES_MAX)];
    if (text.len != BASE64_BYTES(bytes) - 1 ||
        EVP_DecodeBlock(out, (const uint8_t *)text.ptr, (int)text.len) < 0)
        return false;
    EVP_EncodeBlock((uint8_t *)again, out, bytes);
    return str_equal(text, str_of(again));
}

/* Whether the proof comes from a client that knows the password. A failure of OpenSSL is ST_NO_MEMORY. */
static enum status check_proof(const struct scram *s, const uint8_t *proof) {
    const EVP_MD *digest = EVP_get_digestbyname(s->mechanism->digest);
    size_t bytes = (size_t)s->mechanism->hash_bytes;
    uint8_t client_key[SCRAM_HASH_BYTES_MAX], stored_key[SCRAM_HASH_BYTES_MAX];
    if (!HMAC(digest, s->keys.stored_key, (int)bytes, (const uint8_t *)s->signed_text, strlen(s->signed_text),
              client_key, NULL))
        return ST_NO_MEMORY;
    for (size_t i = 0; i < bytes; i++)
        client_key[i] ^= proof[i];
    bool hashed = EVP_Digest(client_key, bytes, stored_key, NULL, digest, NULL) == 1;
    explicit_bzero(client_key, sizeof client_key);
    if (!hashed)
        return ST_NO_MEMORY;
    return CRYPTO_memcmp(stored_key, s->keys.stored_key, bytes) == 0 ? ST_OK : ST_LOGIN_REFUSED;
}

enum status scram_finish(struct scram *s, struct str message, char out[SCRAM_MESSAGE_BYTES]) {
    uint8_t proof[SCRAM_HASH_BYTES_MAX + 2], signature[SCRAM_HASH_BYTES_MAX];
    char text[BASE64_BYTES(SCRAM_HASH_BYTES_MAX)], before_proof[SCRAM_MESSAGE_BYTES];
    struct str binding, nonce, value;
    const char *comma = message_is_good(message) ? memrchr(message.ptr, ',', (size_t)message.len) : NULL;
    if (!comma)
        return ST_INVALID;
    struct str rest = {message.ptr, (int32_t)(comma - message.ptr)};
    struct str last = {comma + 1, message.len - rest.len - 1};
    snprintf(before_proof, sizeof before_proof, ",%.*s", (int)rest.len, rest.ptr);
    if (!str_next_part(&rest, ',', &binding) || !str_equal(binding, str_of(s->binding)) ||
        !take_value(&rest, 'r', &nonce) || !nonce_is_ours(s, nonce) || !take_value(&last, 'p', &value) ||
        !read_base64(value, s->mechanism->hash_bytes, proof))
        return ST_INVALID;
    text_add(s->signed_text, sizeof s->signed_text, before_proof);
    enum status st = check_proof(s, proof);
    if (st)
        return st;
    if (!HMAC(EVP_get_digestbyname(s->mechanism->digest), s->keys.server_key, s->mechanism->hash_bytes,
              (const uint8_t *)s->signed_text, strlen(s->signed_text), signature, NULL))
        return ST_NO_MEMORY;
    EVP_EncodeBlock((uint8_t *)text, signature, s->mechanism->hash_bytes);
    snprintf(out, SCRAM_MESSAGE_BYTES, "v=%s", text);
    return ST_OK;
}
