#include "properties/syntax.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/text_file.h"

struct properties_cursor {
    const char *at, *end;
    char *out; /* has room for 3 bytes for each byte of the text */
    bool has_bad_escape;
};

static bool is_blank(char c) {
    return c == ' ' || c == '\t' || c == '\f';
}

static bool is_line_end(const struct properties_cursor *c) {
    return c->at == c->end || *c->at == '\n' || *c->at == '\r';
}

/* A backslash at the end of a line, with the blanks that begin the next line. */
static void skip_continuations(struct properties_cursor *c) {
    while (c->at < c->end && *c->at == '\\' &&
           (c->at + 1 == c->end || c->at[1] == '\r' || c->at[1] == '\n')) {
        c->at++;
        c->at += c->at < c->end && *c->at == '\r';
        c->at += c->at < c->end && *c->at == '\n';
        while (c->at < c->end && is_blank(*c->at))
            c->at++;
    }
}

static void skip_blanks(struct properties_cursor *c) {
    while (c->at < c->end && is_blank(*c->at))
        c->at++;
    skip_continuations(c);
}

/* The four digits of \uXXXX. -1: they are not there. */
static int32_t take_unit(struct properties_cursor *c) {
    char digits[5] = "";
    for (int i = 0; i < 4; i++) {
        skip_continuations(c);
        if (c->at == c->end || !isxdigit((uint8_t)*c->at))
            return -1;
        digits[i] = *c->at++;
    }
    return (int32_t)strtol(digits, NULL, 16);
}

/* After \u: one unit, or a surrogate pair. -1: anything else. */
static int32_t take_code_point(struct properties_cursor *c) {
    const int32_t first = take_unit(c);
    if (first < 0xd800 || first > 0xdfff)
        return first;

    skip_continuations(c);
    if (first >= 0xdc00 || c->end - c->at < 2 || memcmp(c->at, "\\u", 2) != 0)
        return -1;
    c->at += 2;

    const int32_t second = take_unit(c);
    return second >= 0xdc00 && second <= 0xdfff ? 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00) : -1;
}

static void put_code_point(struct properties_cursor *c, int32_t point) {
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    const int follow = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    assert(point >= 0 && point <= 0x10ffff);

    *c->out++ = (char)(leads[follow] | (point >> (6 * follow)));
    for (int i = follow - 1; i >= 0; i--)
        *c->out++ = (char)(0x80 | ((point >> (6 * i)) & 0x3f));
}

static void take_byte(struct properties_cursor *c) {
    assert(c->at < c->end);
    *c->out++ = *c->at++;
}

/* After a backslash. Each of the letters stands for the character at the same place of meanings. */
static void take_escaped_letter(struct properties_cursor *c, const char *letters, const char *meanings) {
    const char *known = strchr(letters, *c->at);
    if (known) {
        *c->out++ = meanings[known - letters];
        c->at++;
    } else {
        take_byte(c);
    }
}

/* At a backslash. */
static void take_escape(struct properties_cursor *c) {
    const char *backslash = c->at;
    skip_continuations(c);
    if (c->at != backslash)
        return;

    if (*++c->at != 'u') {
        take_escaped_letter(c, "tnrf", "\t\n\r\f");
        return;
    }

    c->at++;
    const int32_t point = take_code_point(c);
    if (point > 0)
        put_code_point(c, point);
    else
        c->has_bad_escape = true;
}

static struct str take_text(struct properties_cursor *c, bool is_key, bool has_escapes) {
    const char *begin = c->out;
    while (!is_line_end(c) && !(is_key && (is_blank(*c->at) || *c->at == '=' || *c->at == ':'))) {
        if (*c->at == '\\' && has_escapes)
            take_escape(c);
        else
            take_byte(c);
    }

    /* Kafka trims values. */
    const struct str whole = {begin, (int32_t)(c->out - begin)}, text = is_key ? whole : str_trimmed(whole);
    *c->out++ = '\0';
    ((char *)text.ptr)[text.len] = '\0';
    return text;
}

void properties_put(struct backend_setting *items, int32_t *count, struct str key, struct str value) {
    int32_t i = 0;
    while (i < *count && !str_equal(items[i].key, key))
        i++;

    items[i] = (struct backend_setting){key, value};
    *count += i == *count;
}

const char *properties_parse(struct arena *a, struct str text, struct setting_list *out) {
    struct backend_setting *items = arena_take_array(a, struct backend_setting, PROPERTIES_COUNT_MAX);
    struct properties_cursor c = {
        .at = text.ptr, .end = text.ptr + text.len, .out = arena_take_array(a, char, 3 * text.len + 2)};
    if (!items || !c.out)
        return status_text(ST_NO_MEMORY);

    int32_t count = 0;
    if (str_begins_with(text, STR(TEXT_MARK)))
        c.at += 3;

    for (; c.at < c.end; c.at += c.at < c.end) {
        skip_blanks(&c);
        if (is_line_end(&c) || *c.at == '#' || *c.at == '!') {
            while (!is_line_end(&c))
                c.at++;
            continue;
        }
        if (count == PROPERTIES_COUNT_MAX)
            return "it has too many keys";

        const struct str key = take_text(&c, true, true);
        skip_blanks(&c);
        c.at += c.at < c.end && (*c.at == '=' || *c.at == ':');

        /* Only librdkafka has these keys, and its files have no escapes. */
        const bool is_literal =
            str_list_has(STR("sasl.username, sasl.password, sasl.oauthbearer.client.secret"), key);
        properties_put(items, &count, key, take_text(&c, false, !is_literal));
    }

    *out = (struct setting_list){items, count};
    return c.has_bad_escape ? "it has a \\u that is no character; write a backslash as \\\\" : NULL;
}

const char *properties_file_read(struct arena *a, const char *path, struct str *out) {
    char *text;
    const char *why;
    if (text_file_read_as(path, TEXT_PROPERTIES, &text, &why))
        return why;

    const bool fits = strlen(text) <= PROPERTIES_BYTES_MAX;
    *out = arena_text(a, fits ? str_of(text) : STR(""));
    text_free(text);
    return !fits ? "it is larger than 1 MiB" : out->ptr ? NULL : status_text(ST_NO_MEMORY);
}

/* ---- JAAS ---- */

/* After a backslash between quotes, as java.io.StreamTokenizer reads it. */
static void take_jaas_escape(struct properties_cursor *c) {
    const size_t digits_max = *c->at <= '3' ? 3 : 2, digits_count = strspn(c->at, "01234567");
    if (digits_count == 0) {
        take_escaped_letter(c, "abfnrtv", "\a\b\f\n\r\t\v");
        return;
    }

    int32_t point = 0;
    for (size_t i = 0; i < digits_count && i < digits_max; i++)
        point = point * 8 + (*c->at++ - '0');
    put_code_point(c, point);
}

/* A word, or a text in quotes. */
static struct str take_jaas_token(struct properties_cursor *c) {
    const char *begin = c->out;
    const char quote = (char)(*c->at == '"' || *c->at == '\'' ? *c->at++ : '\0');

    while (*c->at && (quote ? *c->at != quote : !isspace((uint8_t)*c->at) && !strchr("=;", *c->at))) {
        if (quote && *c->at == '\\' && c->at[1]) {
            c->at++;
            take_jaas_escape(c);
        } else {
            take_byte(c);
        }
    }

    c->at += quote && *c->at;
    *c->out++ = '\0';
    return str_of(begin);
}

struct str properties_jaas_option(struct str entry, const char *name, char *room) {
    struct properties_cursor c = {.at = entry.ptr, .end = entry.ptr + entry.len};
    c.out = room;
    struct str value = STR_NULL;
    bool follows_name = false, follows_sign = false;

    while (c.at < c.end) {
        if (isspace((uint8_t)*c.at) || *c.at == '=' || *c.at == ';') {
            follows_sign |= *c.at++ == '=';
        } else if (strncmp(c.at, "/*", 2) == 0) {
            const char *close = strstr(c.at + 2, "*/");
            c.at = close ? close + 2 : c.end;
        } else if (strncmp(c.at, "//", 2) == 0) {
            c.at += strcspn(c.at, "\r\n");
        } else {
            const struct str token = take_jaas_token(&c);
            if (follows_name && follows_sign)
                value = token;
            follows_name = !follows_sign && str_equal(token, str_of(name));
            follows_sign = false;
        }
    }
    return value;
}
