#include "oauth/token.h"

#include <stdio.h>
#include <sys/param.h>

#include <jansson.h>

#include "oauth/libraries.h"

/* Within the clock skew, a session lasts at least this long, so that a client can use it. */
#define SESSION_MS_MIN 2000

/* Clients multiply a session's length, so it must be far from an overflow. */
#define SESSION_MS_MAX ((double)INT32_MAX)

static const struct token_algorithm algorithms[] = {
    {"RS256", NULL}, {"RS384", NULL},    {"RS512", NULL},    {"PS256", NULL},    {"PS384", NULL},
    {"PS512", NULL}, {"ES256", "P-256"}, {"ES384", "P-384"}, {"ES512", "P-521"},
};

const char *token_fault_text(enum token_fault fault) {
    static const char *const texts[TOKEN_FAULTS_COUNT] = {
        [TOKEN_VALID] = "the token is valid",
        [TOKEN_TOO_LARGE] = "the token is too large: the limit is 32 KiB",
        [TOKEN_MALFORMED] = "the token is not a JWT",
        [TOKEN_UNSIGNED] = "the token is unsigned",
        [TOKEN_WRONG_ALGORITHM] = "the token's algorithm is not accepted: only RSA and ECDSA signatures are",
        [TOKEN_CRITICAL_HEADER] = "the token has a critical header, which is not supported",
        [TOKEN_WRONG_ISSUER] = "the token has the wrong issuer",
        [TOKEN_WRONG_AUDIENCE] = "the token has the wrong audience",
        [TOKEN_NO_EXPIRY] = "the token has no expiry",
        [TOKEN_EXPIRED] = "the token has expired",
        [TOKEN_NOT_YET_VALID] = "the token is not yet valid",
        [TOKEN_NO_NAME] = "the token lacks the claim with the name, of 1 to 250 bytes",
        [TOKEN_UNKNOWN_KEY] = "the token's key is unknown or was withdrawn",
        [TOKEN_WRONG_SIGNATURE] = "the token's signature is wrong",
    };
    assert(fault < TOKEN_FAULTS_COUNT);
    return texts[fault];
}

/* ---- JSON ---- */

static bool is_base64url(struct str part) {
    for (int32_t i = 0; i < part.len; i++) {
        const char c = part.ptr[i];
        if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') && c != '-' &&
            c != '_')
            return false;
    }
    return part.len % 4 != 1;
}

/* The caller owns the object. NULL: the part is no JSON object. */
static json_t *decode_object(struct str part) {
    char bytes[TOKEN_BYTES_MAX];
    const size_t size = jose_library()->decode(part.ptr, (size_t)part.len, bytes, sizeof bytes);
    if (size > sizeof bytes)
        return NULL;

    /* Providers write ids of 64 bits and more as numbers. */
    json_t *json = json_loadb(bytes, size, JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);
    if (json_is_object(json))
        return json;
    json_decref(json);
    return NULL;
}

/* Empty if the value is no string. jansson refuses strings with a NUL. */
static const char *text_of(const json_t *value) {
    return json_is_string(value) ? json_string_value(value) : "";
}

/* False: out has only the beginning. */
static bool copy_text(const json_t *value, char out[TOKEN_TEXT_BYTES]) {
    return snprintf(out, TOKEN_TEXT_BYTES, "%s", text_of(value)) < TOKEN_TEXT_BYTES;
}

static enum token_fault fault_at(const json_t *value, enum token_fault fault, struct token *t) {
    (void)copy_text(value, t->found);
    return fault;
}

/* ---- checks ---- */

static enum token_fault check_header(const json_t *header, struct token *t) {
    const json_t *algorithm = json_object_get(header, "alg"), *key_id = json_object_get(header, "kid");
    for (size_t i = 0; i < COUNT_OF(algorithms); i++)
        if (strcmp(algorithms[i].name, text_of(algorithm)) == 0)
            t->algorithm = &algorithms[i];

    if (strcasecmp(text_of(algorithm), "none") == 0)
        return TOKEN_UNSIGNED;
    if (!t->algorithm)
        return fault_at(algorithm, TOKEN_WRONG_ALGORITHM, t);
    if (json_object_get(header, "crit"))
        return TOKEN_CRITICAL_HEADER;
    return (!key_id || json_is_string(key_id)) && copy_text(key_id, t->key_id) ? TOKEN_VALID
                                                                               : TOKEN_MALFORMED;
}

static bool is_expected(const json_t *audience, const struct token_rules *rules) {
    const struct str name = str_of(text_of(audience));
    return name.len > 0 && str_list_has(str_of(rules->audiences), name);
}

static enum token_fault check_audience(const json_t *audience, const struct token_rules *rules,
                                       struct token *t) {
    bool is_ours = !rules->audiences || is_expected(audience, rules);
    for (size_t i = 0; !is_ours && i < json_array_size(audience); i++)
        is_ours = is_expected(json_array_get(audience, i), rules);

    const json_t *first = json_is_array(audience) ? json_array_get(audience, 0) : audience;
    return is_ours ? TOKEN_VALID : fault_at(first, TOKEN_WRONG_AUDIENCE, t);
}

static enum token_fault fault_in_time(double from_now_ms, enum token_fault fault, struct token *t) {
    (void)snprintf(t->found, sizeof t->found, "%.0f s %s", MAX(from_now_ms, -from_now_ms) / 1000,
                   from_now_ms > 0 ? "from now" : "ago");
    return fault;
}

/* Times stay doubles, because a token can have any number. */
static enum token_fault check_times(const json_t *claims, double skew_ms, double now_ms, struct token *t) {
    const json_t *expiry = json_object_get(claims, "exp"), *begin = json_object_get(claims, "nbf");
    if (!json_is_number(expiry))
        return TOKEN_NO_EXPIRY;
    if (begin && !json_is_number(begin))
        return TOKEN_MALFORMED;

    const double left_ms = json_number_value(expiry) * 1000 - now_ms;
    const double early_ms = begin ? json_number_value(begin) * 1000 - now_ms : 0;
    if (left_ms + skew_ms < 1)
        return fault_in_time(left_ms, TOKEN_EXPIRED, t);
    if (early_ms > skew_ms)
        return fault_in_time(early_ms, TOKEN_NOT_YET_VALID, t);

    const double session_ms = MIN(MAX(left_ms, SESSION_MS_MIN), left_ms + skew_ms);
    t->session_ms = (int64_t)MIN(session_ms, SESSION_MS_MAX);
    assert(t->session_ms >= 1);
    return TOKEN_VALID;
}

static enum token_fault check_claims(const json_t *claims, const struct token_rules *rules,
                                     int64_t now_wall_ms, struct token *t) {
    const bool has_name = copy_text(json_object_get(claims, rules->name_claim), t->name) && t->name[0];
    const json_t *issuer = json_object_get(claims, "iss");
    if (strcmp(text_of(issuer), rules->issuer) != 0)
        return fault_at(issuer, TOKEN_WRONG_ISSUER, t);

    enum token_fault fault = check_audience(json_object_get(claims, "aud"), rules, t);
    if (!fault)
        fault = check_times(claims, (double)rules->skew_ms, (double)now_wall_ms, t);
    return fault || has_name ? fault : TOKEN_NO_NAME;
}

enum token_fault token_read(struct str text, const struct token_rules *rules, int64_t now_wall_ms,
                            struct token *out) {
    assert(rules->issuer[0] && rules->skew_ms >= 0);
    *out = (struct token){0};
    if (text.len > TOKEN_BYTES_MAX)
        return TOKEN_TOO_LARGE;

    struct str *const parts[] = {&out->header, &out->claims, &out->signature}, more;
    for (size_t i = 0; i < COUNT_OF(parts); i++)
        if (!str_next_part(&text, '.', parts[i]) || !is_base64url(*parts[i]))
            return TOKEN_MALFORMED;
    if (str_next_part(&text, '.', &more))
        return TOKEN_MALFORMED;

    json_t *header = decode_object(out->header), *claims = decode_object(out->claims);
    enum token_fault fault = header && claims ? check_header(header, out) : TOKEN_MALFORMED;
    if (!fault && out->signature.len == 0)
        fault = TOKEN_UNSIGNED;
    if (!fault)
        fault = check_claims(claims, rules, now_wall_ms, out);

    json_decref(header);
    json_decref(claims);
    return fault;
}
