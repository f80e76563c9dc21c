/*
 * OAUTHBEARER: a client's first message, a token, and a JWKS. The lines of an input are also a token's header
 * and claims before their encoding, and a JWKS for it. The corpus has no private key, so no signature
 * may be valid.
 */
#include <stdio.h>
#include <stdlib.h>

#include "kafka/logins/bearer.h"
#include "oauth/key_set.h"
#include "oauth/libraries.h"

#define NOW_WALL_MS ((int64_t)1800000000000)
#define INPUT_MAX   8192

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool claim) {
    if (!claim)
        abort();
}

static void check_token(struct str text, const struct key_set *keys) {
    static const struct token_rules rules = {"i", "a,b", "sub", 30000};
    struct token token;
    const enum token_fault fault = token_read(text, &rules, NOW_WALL_MS, &token);
    require(token_fault_text(fault) && strlen(token.name) < TOKEN_TEXT_BYTES);
    if (fault)
        return;

    require(token.name[0] && token.session_ms > 0);
    require(!keys || key_set_verify(keys, &token) != TOKEN_VALID);
}

static char *encode(struct str part, char *to, char end) {
    const size_t len =
        part.len > 0 ? jose_library()->encode(part.ptr, (size_t)part.len, to, (size_t)part.len * 2 + 4) : 0;
    to[len] = end;
    return to + len + 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0 || size > INPUT_MAX)
        return 0;

    struct str rest = {(const char *)data, (int32_t)size}, header = STR(""), claims = STR(""),
               signature = STR("");
    struct bearer_message message;
    if (bearer_split(rest, &message)) {
        require(message.token.len > 0 && bearer_acts_as(&message, message.authorization_id));
        (void)bearer_acts_as(&message, STR("a,b=c"));
        check_token(message.token, NULL);
    }

    struct key_set *keys = NULL;
    if (str_next_part(&rest, '\n', &header) && str_next_part(&rest, '\n', &claims) &&
        str_next_part(&rest, '\n', &signature) && rest.len > 0)
        require((key_set_new(rest, &keys, (char[KEY_SET_PROBLEM_BYTES]){0}) == ST_OK) == (keys != NULL));

    static char text[INPUT_MAX * 4];
    (void)encode(signature, encode(claims, encode(header, text, '.'), '.'), '\0');
    check_token(str_of(text), keys);
    key_set_free(keys);
    return 0;
}
