#include "kafka/logins/bearer.h"

#include <ctype.h>

#define SEPARATOR '\x01'

static struct str after(struct str text, int32_t count) {
    assert(count <= text.len);
    return (struct str){text.ptr + count, text.len - count};
}

/* "n,," or "n,a=ID,". The flag y means that the client could bind to the channel, which no server offers. */
static bool split_header(struct str header, struct str *id_out) {
    struct str flag, id, rest;
    if (!str_next_part(&header, ',', &flag) || !str_next_part(&header, ',', &id) ||
        !str_next_part(&header, ',', &rest) || rest.len > 0 || str_next_part(&header, ',', &rest))
        return false;

    const bool has_id = str_begins_with(id, STR("a="));
    *id_out = has_id ? after(id, STR("a=").len) : id;
    return (str_equal(flag, STR("n")) || str_equal(flag, STR("y"))) && (has_id || id.len == 0);
}

/* "Bearer TOKEN". The result is empty for another value. */
static struct str token_of(struct str value) {
    const struct str scheme = STR("Bearer ");
    if (value.len < scheme.len || !str_equal_ignoring_case((struct str){value.ptr, scheme.len}, scheme))
        return STR("");
    return str_trimmed(after(value, scheme.len));
}

bool bearer_split(struct str message, struct bearer_message *out) {
    struct bearer_message found = {.token = STR_NULL};
    struct str header, pair;
    if (message.len < 2 || !str_equal(after(message, message.len - 2), STR("\x01\x01")))
        return false;

    message.len -= 2;
    if (!str_next_part(&message, SEPARATOR, &header) || !split_header(header, &found.authorization_id))
        return false;

    while (str_next_part(&message, SEPARATOR, &pair)) {
        const char *equals = memchr(pair.ptr, '=', (size_t)pair.len);
        if (!equals || !isalpha((unsigned char)pair.ptr[0]))
            return false;
        if (!str_begins_with(pair, STR("auth=")))
            continue;

        if (found.token.len >= 0)
            return false;
        found.token = token_of(after(pair, STR("auth=").len));
    }

    if (found.token.len > 0)
        *out = found;
    return found.token.len > 0;
}

bool bearer_acts_as(const struct bearer_message *message, struct str name) {
    struct str id = message->authorization_id;
    if (id.len == 0 || str_equal(id, name)) /* most clients do not escape */
        return true;

    for (int32_t i = 0; i < name.len; i++) {
        const char c = name.ptr[i];
        const struct str escaped = c == ',' ? STR("=2C") : c == '=' ? STR("=3D") : (struct str){&c, 1};
        if (!str_begins_with(id, escaped))
            return false;
        id = after(id, escaped.len);
    }
    return id.len == 0;
}
