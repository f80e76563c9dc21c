/* The provider's public keys: a JWKS (RFC 7517). A set is constant, so any thread can use it. */
#ifndef OAUTH_KEY_SET_H
#define OAUTH_KEY_SET_H

#include "oauth/token.h"

#define KEY_SET_BYTES_MAX     (1 << 20)
#define KEY_SET_KEYS_MAX      1000
#define KEY_SET_PROBLEM_BYTES 256

struct key_set;

/*
 * Keeps the keys for signatures: RSA with 2,048 to 8,192 bits, and ECDSA. The set may be empty.
 * ST_INVALID: the text is no JWKS, and problem says why; ST_TOO_BIG: it has too many keys; ST_NO_MEMORY.
 */
MUST_USE enum status key_set_new(struct str json, struct key_set **out, char problem[KEY_SET_PROBLEM_BYTES]);
void key_set_free(struct key_set *set); /* takes NULL */

int32_t key_set_count(const struct key_set *set);
bool key_set_equal(const struct key_set *a, const struct key_set *b); /* by their JSON */

/*
 * Verifies the signature of a token that token_read has accepted. One without a key id is tried with the
 * first few keys of its type. TOKEN_UNKNOWN_KEY: a newer set may have the key; TOKEN_WRONG_SIGNATURE.
 */
MUST_USE enum token_fault key_set_verify(const struct key_set *set, const struct token *token);
#endif
