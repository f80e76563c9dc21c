/* Hashes of passwords and tokens, and the keys for SCRAM logins. None of them is ever logged. Any thread. */
#ifndef USERS_SECRETS_H
#define USERS_SECRETS_H

#include "base/scram_keys.h"

#define PASSWORD_HASH_BYTES 128 /* of the encoded text, terminated */
#define TOKEN_HASH_BYTES    32

/* Argon2id as text, with parameters and a new salt. Takes tens of milliseconds and 19 MiB. ST_NO_MEMORY. */
MUST_USE enum status password_hash(struct str password, char out[PASSWORD_HASH_BYTES]);

/* ST_OK: the password fits; ST_LOGIN_REFUSED; ST_NO_MEMORY. hash NULL: no password fits, and the check takes as long as others. */
MUST_USE enum status password_check(const char *hash, struct str password);

/* HMAC-SHA-256 of a name and its password, to recognize a login. False: an invalid length, or out of memory. Compare by login_mac_matches. */
#define LOGIN_KEY_BYTES 32
#define LOGIN_MAC_BYTES 32
MUST_USE bool login_mac(const uint8_t key[LOGIN_KEY_BYTES], struct str name, struct str password,
                        uint8_t out[LOGIN_MAC_BYTES]);
MUST_USE bool login_mac_matches(const uint8_t a[LOGIN_MAC_BYTES], const uint8_t b[LOGIN_MAC_BYTES]);

/* Stored SCRAM keys, for each mechanism: iterations and length of the salt (4 bytes each, big-endian), salt, stored key, server key. */
#define SCRAM_ROW_BYTES   (8 + SCRAM_SALT_BYTES_MAX + 2 * SCRAM_HASH_BYTES_MAX)
#define SCRAM_SAVED_BYTES (SCRAM_MECHANISMS * SCRAM_ROW_BYTES)

/*
 * What the store has of a password: a hash for clients that send it, and keys for SCRAM logins. Kafka's API
 * delivers only keys. `hash` then holds the name of the mechanism whose keys were set last.
 */
struct password_secrets {
    char hash[PASSWORD_HASH_BYTES];
    uint8_t scram[SCRAM_SAVED_BYTES];
};

/* With new salts. Takes as long as password_hash and scram_save. ST_NO_MEMORY. */
MUST_USE enum status password_secrets_make(struct str password, struct password_secrets *out);

/*
 * Checks a password against the hash, and against the keys that were set through Kafka's API. Every refusal
 * takes the same time, also with zeroed secrets, which no password fits. ST_LOGIN_REFUSED; ST_NO_MEMORY.
 */
MUST_USE enum status password_secrets_check(const struct password_secrets *s, struct str password);

/* Removes the SCRAM keys that the password fits. ST_NOT_FOUND: it fits none; ST_NO_MEMORY. */
MUST_USE enum status password_secrets_drop_keys(struct password_secrets *s, struct str password);

/* The same for the keys and the hash. */
MUST_USE enum status password_secrets_drop(struct password_secrets *s, struct str password);

/* Whether there is neither a hash nor a key. */
bool password_secrets_are_empty(const struct password_secrets *s);

/* False: the user has only SCRAM keys, or no password. */
bool password_secrets_have_hash(const struct password_secrets *s);

/* Whether keys from Kafka's API stand beside an older hash, as catalogs before version 5 can have them. */
bool password_secrets_are_mixed(const struct password_secrets *s);

/* The SCRAM keys alone. Takes some 20 ms. ST_NO_MEMORY. */
MUST_USE enum status scram_save(struct str password, uint8_t out[SCRAM_SAVED_BYTES]);

/* Replaces the keys of one mechanism; NULL: removes them. */
void scram_put(uint8_t saved[SCRAM_SAVED_BYTES], int mechanism, const struct scram_keys *keys);

/* Whether there are keys for the mechanism. */
bool scram_has(const uint8_t saved[SCRAM_SAVED_BYTES], int mechanism);

/* mechanism: SCRAM_SHA_256 or SCRAM_SHA_512. ST_NOT_FOUND: no keys; ST_CORRUPT. */
MUST_USE enum status scram_load(const uint8_t saved[SCRAM_SAVED_BYTES], int mechanism,
                                struct scram_keys *out);

/* A random text of `len` letters and digits, terminated. */
void secret_make_up(char *out, size_t len);

/* A token is long and random, so its SHA-256 is enough. */
void token_hash(struct str token, uint8_t out[TOKEN_HASH_BYTES]);
#endif
