/*
 * JSON encoders differ in which characters they escape, and in the case of hex digits. So the record is
 * unescaped, in pieces, and the text is compared with the result. Most records are ruled out before that,
 * because they lack a backslash or the text's plain part.
 */
#include "console/pattern.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PIECE_BYTES         4096
#define CHARACTER_BYTES_MAX 4
#define UNIT_BYTES          6 /* a backslash, "u" and four hex digits */
#define SCHEMA_PREFIX_BYTES 5
#define SHOWN_CODE_MIN      0xa1 /* the page's JSON view keeps the escapes of lower code points */

/* ---- JSON's escapes ---- */

/* The UTF-16 code unit that is escaped at in.ptr[at]; -1: none. */
static int32_t unit_at(struct bytes in, int32_t at) {
    if (in.len - at < UNIT_BYTES || in.ptr[at] != '\\' || in.ptr[at + 1] != 'u')
        return -1;

    int32_t unit = 0;
    for (int32_t i = 2; i < UNIT_BYTES; i++) {
        const uint8_t digit = in.ptr[at + i];
        if (!isxdigit(digit))
            return -1;
        unit = unit * 16 + (digit & 0xf) + (digit >> 6) * 9;
    }
    return unit;
}

struct json_escape {
    int32_t code; /* -1: the backslash begins no escape */
    int32_t len;
};

static struct json_escape escape_at(struct bytes in, int32_t at) {
    static const uint8_t short_forms[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                             ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};
    assert(in.ptr[at] == '\\');
    if (in.len - at > 1 && short_forms[in.ptr[at + 1]])
        return (struct json_escape){short_forms[in.ptr[at + 1]], 2};

    const int32_t unit = unit_at(in, at);
    if (unit < 0xd800 || unit > 0xdfff)
        return (struct json_escape){unit, unit < 0 ? 1 : UNIT_BYTES};

    const int32_t low = unit_at(in, at + UNIT_BYTES);
    if (unit >= 0xdc00 || low < 0xdc00 || low > 0xdfff)
        return (struct json_escape){-1, 1};
    return (struct json_escape){0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00), 2 * UNIT_BYTES};
}

/* As escape_at, for JSON within a JSON string: an escaped backslash can begin an escape of the inner text. */
static struct json_escape nested_escape_at(struct bytes in, int32_t at) {
    const struct json_escape outer = escape_at(in, at);
    if (outer.code != '\\')
        return outer;

    uint8_t inner[2 * UNIT_BYTES] = {'\\'};
    int32_t ends[2 * UNIT_BYTES] = {outer.len}, count = 1;
    for (; count < (inner[1] == 'u' ? 2 * UNIT_BYTES : 2) && at + ends[count - 1] < in.len; count++) {
        const int32_t next = at + ends[count - 1];
        const struct json_escape one =
            in.ptr[next] == '\\' ? escape_at(in, next) : (struct json_escape){in.ptr[next], 1};
        inner[count] = one.code > 0 && one.code < 0x80 ? (uint8_t)one.code : 0;
        ends[count] = ends[count - 1] + one.len;
    }

    const struct json_escape escape = escape_at((struct bytes){inner, count}, 0);
    return escape.code < 0 ? outer : (struct json_escape){escape.code, ends[escape.len - 1]};
}

/* Writes UTF-8, and returns its length. */
static int32_t character_write(int32_t code, uint8_t *out) {
    static const uint8_t first_bits[CHARACTER_BYTES_MAX] = {0, 0xc0, 0xe0, 0xf0};
    const int32_t following = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);

    for (int32_t i = following; i > 0; i--, code >>= 6)
        out[i] = (uint8_t)(0x80 | (code & 0x3f));
    out[0] = (uint8_t)(first_bits[following] | code);
    return following + 1;
}

enum unescaping { UNESCAPE_ONCE, UNESCAPE_AS_SHOWN, UNESCAPE_TWICE };

/* Moves bytes from *rest to a piece that has `len` bytes, until it is nearly full. Returns its new length. */
static int32_t piece_fill(uint8_t piece[PIECE_BYTES], int32_t len, struct bytes *rest, enum unescaping how) {
    const int32_t code_min = how == UNESCAPE_AS_SHOWN ? SHOWN_CODE_MIN : 0;
    const struct bytes in = *rest;
    int32_t at = 0;

    while (at < in.len && len <= PIECE_BYTES - UNIT_BYTES) {
        if (in.ptr[at] != '\\') {
            const size_t most = (size_t)(in.len - at < PIECE_BYTES - len ? in.len - at : PIECE_BYTES - len);
            const uint8_t *backslash = memchr(in.ptr + at, '\\', most);
            const size_t run = backslash ? (size_t)(backslash - (in.ptr + at)) : most;
            memcpy(piece + len, in.ptr + at, run);
            len += (int32_t)run;
            at += (int32_t)run;
            continue;
        }

        const struct json_escape escape =
            how == UNESCAPE_TWICE ? nested_escape_at(in, at) : escape_at(in, at);
        if (escape.code >= code_min) {
            len += character_write(escape.code, piece + len);
        } else {
            assert(escape.len <= UNIT_BYTES);
            memcpy(piece + len, in.ptr + at, (size_t)escape.len);
            len += escape.len;
        }
        at += escape.len;
    }

    *rest = (struct bytes){in.ptr + at, in.len - at};
    return len;
}

/* ---- comparisons ---- */

static bool has_text(struct bytes in, struct str text, bool is_whole) {
    if (in.len <= 0 || in.len < text.len || (is_whole && in.len != text.len))
        return false;
    return memmem(in.ptr, (size_t)in.len, text.ptr, (size_t)text.len) != NULL;
}

static bool has_unescaped(struct bytes in, struct str text, bool is_whole, enum unescaping how) {
    uint8_t piece[PIECE_BYTES];
    for (int32_t kept = 0;; kept = text.len) {
        const int32_t len = piece_fill(piece, kept, &in, how);
        if (has_text((struct bytes){piece, len}, text, is_whole))
            return true;
        if (is_whole || in.len == 0)
            return false;

        /* A match can lie across two pieces. */
        assert(len > text.len);
        memmove(piece, piece + len - text.len, (size_t)text.len);
    }
}

static bool may_be_escaped(const struct search_pattern *p, struct bytes in) {
    return p->plain.len < p->text.len && in.len > 0 && memchr(in.ptr, '\\', (size_t)in.len);
}

static bool has_any_form(const struct search_pattern *p, struct bytes in, bool is_whole) {
    if (!may_be_escaped(p, in))
        return has_text(in, p->text, is_whole);
    if (!has_text(in, p->plain, false))
        return false;

    /* A text that was copied from the JSON view has only some of the record's escapes. */
    return has_text(in, p->text, is_whole) || has_unescaped(in, p->text, is_whole, UNESCAPE_ONCE) ||
           (p->has_backslash && has_unescaped(in, p->text, is_whole, UNESCAPE_AS_SHOWN)) ||
           (has_text(in, STR("\\\\"), false) && has_unescaped(in, p->text, is_whole, UNESCAPE_TWICE));
}

static bool has_number(const struct search_pattern *p, struct bytes in, bool is_whole) {
    return p->is_number && has_text(in, (struct str){(const char *)p->number, sizeof p->number}, is_whole);
}

bool pattern_is_in(const struct search_pattern *p, struct bytes field) {
    return has_number(p, field, true) || has_any_form(p, field, false);
}

bool pattern_equals(const struct search_pattern *p, struct bytes field) {
    if (has_number(p, field, true) || has_any_form(p, field, true))
        return true;

    /* As in the page, a schema id is from 1 to 2^24 - 1, and a key of 8 bytes is a number. */
    const uint8_t *at = field.ptr;
    const bool has_prefix = field.len > SCHEMA_PREFIX_BYTES && field.len != sizeof p->number &&
                            (at[0] | at[1]) == 0 && (at[2] | at[3] | at[4]) != 0;
    return has_prefix &&
           has_any_form(p, (struct bytes){at + SCHEMA_PREFIX_BYTES, field.len - SCHEMA_PREFIX_BYTES}, true);
}

/* A batch is not unescaped: the length before a field can be the byte of a backslash. */
bool pattern_may_be_in(const struct search_pattern *p, struct bytes batch) {
    return has_text(batch, may_be_escaped(p, batch) ? p->plain : p->text, false) ||
           has_number(p, batch, false);
}

/* ---- the pattern ---- */

static struct str longest_plain_part(struct str text) {
    struct str longest = {text.ptr, 0};
    for (int32_t at = 0, run = 0; at < text.len; at++) {
        const uint8_t byte = (uint8_t)text.ptr[at];
        run = isalnum(byte) || (byte && strchr(" -_.,:", byte)) ? run + 1 : 0;
        if (run > longest.len)
            longest = (struct str){text.ptr + at + 1 - run, run};
    }
    return longest;
}

struct search_pattern pattern_of(struct str text) {
    ASSERT_ALWAYS(text.len > 0 && text.len <= PATTERN_BYTES_MAX);
    struct search_pattern p = {.text = text,
                               .plain = longest_plain_part(text),
                               .has_backslash = memchr(text.ptr, '\\', (size_t)text.len) != NULL};

    /* A number must be written as the page shows it, so "007" and "+7" are only texts. */
    char digits[PATTERN_BYTES_MAX + 1] = "";
    memcpy(digits, text.ptr, (size_t)text.len);
    const int64_t number = strtoll(digits, NULL, 10);
    snprintf(digits, sizeof digits, "%" PRId64, number);
    p.is_number = str_equal(text, str_of(digits));

    for (size_t i = 0; i < sizeof p.number; i++)
        p.number[i] = (uint8_t)((uint64_t)number >> (56 - 8 * i));
    return p;
}
