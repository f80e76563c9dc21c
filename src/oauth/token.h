/*
 * An access token: a signed JWT in compact form (RFC 7519). This file checks all but the signature
 * (key_set.h). Nothing in a token names a place from which anything is read. Any thread.
 */
#ifndef OAUTH_TOKEN_H
#define OAUTH_TOKEN_H

#include "base/base.h"

#define TOKEN_BYTES_MAX  32768
#define TOKEN_TEXT_BYTES 251 /* of a name or a key id, terminated; no ACL can have a longer name */

enum token_fault {
    TOKEN_VALID,
    TOKEN_TOO_LARGE,
    TOKEN_MALFORMED,
    TOKEN_UNSIGNED,
    TOKEN_WRONG_ALGORITHM,
    TOKEN_CRITICAL_HEADER,
    TOKEN_WRONG_ISSUER,
    TOKEN_WRONG_AUDIENCE,
    TOKEN_NO_EXPIRY,
    TOKEN_EXPIRED,
    TOKEN_NOT_YET_VALID,
    TOKEN_NO_NAME,
    TOKEN_UNKNOWN_KEY,
    TOKEN_WRONG_SIGNATURE,
    TOKEN_FAULTS_COUNT
};

/* An asymmetric algorithm of RFC 7518, and the keys that it takes. */
struct token_algorithm {
    const char *name;
    const char *curve; /* NULL: RSA */
};

/* The texts are borrowed. */
struct token_rules {
    const char *issuer;
    const char *audiences; /* separated by commas; a token needs one of them. NULL: not checked */
    const char *name_claim;
    int64_t skew_ms; /* by which the provider's clock may differ */
};

/* After a fault, each field is zeroed or set. */
struct token {
    struct str header, claims, signature; /* parts of the text, in base64url; never for the log */
    const struct token_algorithm *algorithm;
    char key_id[TOKEN_TEXT_BYTES]; /* empty: the header has none */
    char name[TOKEN_TEXT_BYTES];
    char found[TOKEN_TEXT_BYTES]; /* the value that caused the fault, cut; for the log */
    int64_t session_ms;           /* from now until the session must end; at least 1 */
};

/* Always writes out. Lack of memory counts as TOKEN_MALFORMED. */
MUST_USE enum token_fault token_read(struct str text, const struct token_rules *rules, int64_t now_wall_ms,
                                     struct token *out);

/* For the log. Static text. */
const char *token_fault_text(enum token_fault fault);
#endif
