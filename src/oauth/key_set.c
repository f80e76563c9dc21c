#include "oauth/key_set.h"

#include <stdio.h>

#include <jansson.h>
#include <openssl/err.h>

#include "base/mem.h"
#include "oauth/libraries.h"

#define RSA_BITS_MIN 2048
#define RSA_BITS_MAX 8192
#define TRIES_MAX    4 /* keys for one token; a verification takes up to a millisecond */
#define UTF8_MARK    "\xEF\xBB\xBF"

/* The texts are in the set's JSON. */
struct signing_key {
    const char *id, *algorithm; /* empty: not given */
    const char *curve;          /* NULL: RSA */
    json_t *jwk;                /* owned */
};

struct key_set {
    json_t *json; /* owned */
    int32_t count;
    struct signing_key keys[];
};

static const char *member(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

/* Some providers write null for a member that they do not have. */
static bool lacks(const json_t *object, const char *name) {
    const json_t *value = json_object_get(object, name);
    return !value || json_is_null(value);
}

static bool is_for_signatures(const json_t *jwk) {
    const json_t *operations = json_object_get(jwk, "key_ops");
    bool may_verify = lacks(jwk, "key_ops");
    for (size_t i = 0; i < json_array_size(operations); i++) {
        const char *operation = json_string_value(json_array_get(operations, i));
        may_verify |= operation && strcmp(operation, "verify") == 0;
    }

    return may_verify && (lacks(jwk, "use") || strcmp(member(jwk, "use"), "sig") == 0);
}

/* A member in base64url. Some providers write padding, or plain base64. NULL: it is missing; no memory. */
static json_t *number_of(const json_t *jwk, const char *name) {
    struct str text = str_of(member(jwk, name));
    while (text.len > 0 && text.ptr[text.len - 1] == '=')
        text.len--;

    char *copy = text.len > 0 ? mem_text(text) : NULL;
    for (char *c = copy; c && *c; c++)
        *c = (char)(*c == '+' ? '-' : *c == '/' ? '_' : *c);

    json_t *number = copy ? json_string(copy) : NULL;
    mem_free(copy);
    return number;
}

/* Only the public members, so that the library never has a secret key. NULL: another type, or an incomplete key. */
static json_t *public_part(const json_t *jwk) {
    const char *type = member(jwk, "kty");
    const bool is_rsa = strcmp(type, "RSA") == 0;
    const char *first = is_rsa ? "n" : "x", *second = is_rsa ? "e" : "y";
    if (!is_rsa && strcmp(type, "EC") != 0)
        return NULL;

    json_t *part = is_rsa ? json_pack("{ss}", "kty", type)
                          : json_pack("{ss ss}", "kty", type, "crv", member(jwk, "crv"));
    if (json_object_set_new(part, first, number_of(jwk, first)) == 0 &&
        json_object_set_new(part, second, number_of(jwk, second)) == 0)
        return part;

    json_decref(part);
    return NULL;
}

/* The library would print its errors. The arguments are those of jose_cfg_err_t. */
static void ignore_error(void *, const char *, int, uint64_t, const char *, va_list) {
}

/* For one thread. NULL: no memory. */
static jose_cfg_t *quiet_library(void) {
    jose_cfg_t *library = jose_library()->settings_new();
    if (library)
        jose_library()->set_error_handler(library, ignore_error, NULL);
    return library;
}

static void library_release(jose_cfg_t *library) {
    if (library)
        jose_library()->settings_unref(library);
    ERR_clear_error(); /* a TLS connection of this thread would take these errors for its own */
}

static bool is_usable(const json_t *jwk) {
    jose_cfg_t *library = quiet_library();
    EVP_PKEY *key = library ? jose_library()->import_key(library, jwk) : NULL;
    const int bits = key ? EVP_PKEY_get_bits(key) : 0;
    const bool is_rsa = key && EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA;

    EVP_PKEY_free(key);
    library_release(library);
    return is_rsa ? bits >= RSA_BITS_MIN && bits <= RSA_BITS_MAX : bits > 0;
}

/* A key that cannot be used is left out, as RFC 7517 asks. */
static void key_set_add(struct key_set *set, const json_t *jwk) {
    json_t *part = is_for_signatures(jwk) ? public_part(jwk) : NULL;
    if (!part || !is_usable(part)) {
        json_decref(part);
        return;
    }

    const bool is_rsa = strcmp(member(jwk, "kty"), "RSA") == 0;
    set->keys[set->count++] = (struct signing_key){.id = member(jwk, "kid"),
                                                   .algorithm = member(jwk, "alg"),
                                                   .curve = is_rsa ? NULL : member(jwk, "crv"),
                                                   .jwk = part};
}

/* error: NULL if the text is JSON. */
static void describe_problem(struct str json, const json_error_t *error,
                             char problem[KEY_SET_PROBLEM_BYTES]) {
    if (!error)
        (void)snprintf(problem, KEY_SET_PROBLEM_BYTES, "the JSON lacks the list \"keys\"");
    else if (str_begins_with(json, STR("\xFF\xFE")) || str_begins_with(json, STR("\xFE\xFF")))
        (void)snprintf(problem, KEY_SET_PROBLEM_BYTES, "the text is in UTF-16, but JSON needs UTF-8");
    else
        (void)snprintf(problem, KEY_SET_PROBLEM_BYTES, "line %d, column %d: %s", error->line, error->column,
                       error->text);
}

enum status key_set_new(struct str json, struct key_set **out, char problem[KEY_SET_PROBLEM_BYTES]) {
    const size_t skipped = str_begins_with(json, STR(UTF8_MARK)) ? strlen(UTF8_MARK) : 0;
    json_error_t error;
    json_t *root = json_loadb(json.ptr + skipped, (size_t)json.len - skipped, 0, &error);
    const json_t *keys = json_object_get(root, "keys");
    const size_t count = json_array_size(keys);

    const enum status st = !json_is_array(keys) ? ST_INVALID : count > KEY_SET_KEYS_MAX ? ST_TOO_BIG : ST_OK;
    struct key_set *set = st ? NULL : mem_take_zeroed(1, sizeof *set + count * sizeof *set->keys);
    if (st == ST_INVALID)
        describe_problem(json, root ? NULL : &error, problem);
    if (!set) {
        json_decref(root);
        return st ? st : ST_NO_MEMORY;
    }

    set->json = root;
    for (size_t i = 0; i < count; i++)
        key_set_add(set, json_array_get(keys, i));

    *out = set;
    return ST_OK;
}

void key_set_free(struct key_set *set) {
    if (!set)
        return;

    for (int32_t i = 0; i < set->count; i++)
        json_decref(set->keys[i].jwk);
    json_decref(set->json);
    mem_free(set);
}

int32_t key_set_count(const struct key_set *set) {
    return set->count;
}

bool key_set_equal(const struct key_set *a, const struct key_set *b) {
    return json_equal(a->json, b->json);
}

/* ---- signatures ---- */

static bool key_fits(const struct signing_key *key, const struct token_algorithm *algorithm) {
    const bool has_type = key->curve && algorithm->curve ? strcmp(key->curve, algorithm->curve) == 0
                                                         : key->curve == algorithm->curve;
    return has_type && (!key->algorithm[0] || strcmp(key->algorithm, algorithm->name) == 0);
}

static bool key_has_signed(const struct signing_key *key, const struct token *t) {
    json_t *jws = json_pack("{ss# ss# ss#}", "protected", t->header.ptr, t->header.len, "payload",
                            t->claims.ptr, t->claims.len, "signature", t->signature.ptr, t->signature.len);
    jose_cfg_t *library = quiet_library();
    const bool has_signed = jws && library && jose_library()->verify(library, jws, NULL, key->jwk, false);

    library_release(library);
    json_decref(jws);
    return has_signed;
}

enum token_fault key_set_verify(const struct key_set *set, const struct token *token) {
    assert(token->algorithm && token->session_ms > 0);
    bool is_known = false;
    int32_t tries = 0;

    for (const struct signing_key *key = set->keys; key < set->keys + set->count; key++) {
        if (token->key_id[0] && strcmp(key->id, token->key_id) != 0)
            continue;

        is_known = token->key_id[0];
        if (key_fits(key, token->algorithm) && tries++ < TRIES_MAX && key_has_signed(key, token))
            return TOKEN_VALID;
    }
    return is_known ? TOKEN_WRONG_SIGNATURE : TOKEN_UNKNOWN_KEY;
}
