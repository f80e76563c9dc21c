#include "cli/client/name_pattern.h"

#include <assert.h>
#include <ctype.h>

#include "cli/client/report.h"

#define WORD_CLASS   "[:alnum:]_"
#define QUANTIFIERS  "*+?{"
#define REASON_BYTES 200
#define BAD_ESCAPE   "the only escapes are \\d, \\w, \\. and \\-"

/* A translation in progress. Each copy_ function advances both pointers, and returns NULL or a refusal. */
struct pattern_cursor {
    const char *from;
    char *to;
};

static bool is_one_of(char c, const char *set) {
    return c && strchr(set, c);
}

static void keep_bytes(struct pattern_cursor *c, size_t count) {
    c->to = mempcpy(c->to, c->from, count);
    c->from += count;
}

/*
 * At the start of an alternative outside all groups. If it has no special character but dots, it is a name,
 * and is copied so that it matches only itself.
 */
static bool copy_name(struct pattern_cursor *c) {
    const char *end = c->from + strcspn(c->from, "|[]()*+?{}^$\\");
    if (end == c->from || (*end && *end != '|'))
        return false;

    while (c->from < end) {
        if (*c->from == '.')
            *c->to++ = '\\';
        keep_bytes(c, 1);
    }
    return true;
}

/* ---- lists ---- */

/* As in Kafka, the ends lose white space and then quotes, all blanks go, and each comma becomes a bar. */
static const char *list_as_alternatives(struct arena *a, const char *text) {
    static const char *const layers[] = {" \t\r\n\f\v", " \"'"};
    const char *end = text + strlen(text);
    for (size_t i = 0; i < COUNT_OF(layers); i++) {
        text += strspn(text, layers[i]);
        while (end > text && is_one_of(end[-1], layers[i]))
            end--;
    }

    char *joined = NEEDED_ARRAY(a, char, strlen(text) + 1);
    for (char *to = joined; text < end; text++)
        if (*text != ' ')
            *to++ = (char)(*text == ',' ? '|' : *text);
    return joined;
}

/* As a regular expression such a text would match only names with a comma, so no topic. */
static bool is_list(const char *text) {
    for (const char *c = text; *c; c++)
        if ((*c == ',' && is_one_of(c[1], QUANTIFIERS)) || (*c == '\\' && is_one_of(c[1], ", ")))
            return false;
    return strchr(text, ',') && !strpbrk(text, "|()[{");
}

/* ---- the syntax of POSIX ---- */

const char *name_pattern_bracket_end(const char *at, const char *end) {
    at += at[1] == '^' ? 2 : 1;
    for (const char *first = at; at < end && (*at != ']' || at == first); at++) {
        if (*at != '[' || at + 1 == end || !strchr(":.=", at[1]))
            continue;

        const char closing[] = {at[1], ']', '\0'};
        const char *close = strstr(at + 2, closing);
        at = close ? close + 1 : at;
    }
    return at;
}

static const char *copy_posix(struct pattern_cursor *c, bool *has_comma_out) {
    int depth = 0;
    bool begins_branch = true;
    for (const char *end = c->from + strlen(c->from); c->from < end;) {
        const char *at = c->from;
        if (begins_branch && copy_name(c)) {
            *has_comma_out |= memchr(at, ',', (size_t)(c->from - at)) != NULL;
            continue;
        }

        depth += (*at == '(') - (*at == ')');
        begins_branch = *at == '|' && depth == 0;
        size_t len = *at == '\\' && at[1] ? 2 : 1;
        if (*at == '[')
            len = (size_t)(name_pattern_bracket_end(at, end) - at);
        if (*at == '{')
            len += strspn(at + 1, "0123456789,");
        assert(len > 0 && at + len <= end);

        if (at[0] == '\\' && at[1] == 'd') {
            c->to = stpcpy(c->to, "[0-9]");
            c->from += len;
        } else if (memmem(at, len, "\\d", 2) || memmem(at, len, "\\D", 2)) {
            return "write [0-9] for [\\d], and [^0-9] for \\D"; /* both would match the letter */
        } else {
            *has_comma_out |= at[*at == '\\'] == ',';
            keep_bytes(c, len);
        }
    }
    return NULL;
}

/* ---- the syntax of Java ---- */

/* Writes the inside of a bracket expression. */
static const char *copy_escape(struct pattern_cursor *c) {
    assert(*c->from == '\\');
    const char letter = c->from[1];
    if (!is_one_of(letter, "dw-."))
        return BAD_ESCAPE;

    c->to = stpcpy(c->to, letter == 'd'   ? "0-9"
                          : letter == 'w' ? WORD_CLASS
                          : letter == '-' ? "[.-.]"
                                          : "[...]");
    c->from += 2;
    return NULL;
}

static const char *copy_class(struct pattern_cursor *c) {
    keep_bytes(c, c->from[1] == '^' ? 2 : 1);

    for (const char *first = c->from; *c->from != ']' || c->from == first;) {
        const char *at = c->from;
        if (!*at)
            return "a [ is not closed";
        if (is_one_of(*at, "[&"))
            return "a class contains [ or &";
        if (!isascii(at[0]) && at[1] == '-' && at[2] != ']')
            return "a range begins outside ASCII"; /* regcomp would check the order of single bytes */

        if (*at == '-' && at - first >= 2 && at[-2] == '\\' && isalpha((uint8_t)at[-1])) {
            c->to = stpcpy(c->to, "[.-.]"); /* in Java, no range begins with \d or \w */
            c->from++;
        } else if (*at != '\\') {
            keep_bytes(c, 1);
        } else if (copy_escape(c)) {
            return BAD_ESCAPE;
        }
    }

    keep_bytes(c, 1);
    return NULL;
}

/* POSIX repeats the repetition if a second quantifier follows. Java never does. */
static const char *copy_quantifier(struct pattern_cursor *c) {
    const char *at = c->from;
    const size_t len = *at == '{' ? strspn(at + 1, "0123456789") + 2 : 1;
    if (*at == '{' && (len == 2 || at[len - 1] != '}'))
        return "braces take one number, because a comma separates names";
    keep_bytes(c, len);

    /* Only *? matches the same whole names in both. */
    c->from += at[0] == '*' && at[1] == '?';
    return is_one_of(*c->from, QUANTIFIERS) ? "a quantifier follows another" : NULL;
}

static const char *copy_java(struct pattern_cursor *c) {
    const char *refusal = NULL;
    int depth = 0;
    int anchored_depth = 0; /* this many of the open groups, from the outside, contain ^ or $ */

    for (bool begins_branch = true; *c->from && !refusal;) {
        const char *at = c->from;
        if (begins_branch && copy_name(c))
            continue;

        depth += (*at == '(') - (*at == ')');
        begins_branch = *at == '|' && depth == 0;
        if (depth < 0)
            return "a ) closes no group";
        if (at[0] == '(' && at[1] == '?')
            return "a group begins with ?";

        /* glibc overlooks such an anchor: (^a){2} matches aa. */
        if (depth < anchored_depth && is_one_of(at[1], "+{"))
            return "a repeated group contains ^ or $";
        if (depth < anchored_depth || is_one_of(*at, "^$"))
            anchored_depth = depth;

        if (*at == '[') {
            refusal = copy_class(c);
        } else if (is_one_of(*at, QUANTIFIERS)) {
            refusal = copy_quantifier(c);
        } else if (*at == '\\') {
            *c->to++ = '[';
            refusal = copy_escape(c);
            *c->to++ = ']';
        } else {
            keep_bytes(c, 1);
        }
    }
    return refusal;
}

/* ---- patterns ---- */

const char *name_pattern_translate(struct arena *a, const char *text, enum pattern_syntax syntax,
                                   struct name_pattern *out) {
    if (syntax == PATTERN_KAFKA || (syntax == PATTERN_POSIX_OR_LIST && is_list(text)))
        text = list_as_alternatives(a, text);

    struct pattern_cursor c = {text, NEEDED_ARRAY(a, char, strlen(text) * sizeof WORD_CLASS + 1)};
    *out = (struct name_pattern){.text = c.to};
    return syntax == PATTERN_KAFKA ? copy_java(&c) : copy_posix(&c, &out->has_literal_comma);
}

const char *name_pattern_compile(struct arena *a, const char *text, enum pattern_syntax syntax,
                                 struct name_pattern *out) {
    const char *refusal = name_pattern_translate(a, text, syntax, out);
    if (refusal)
        return refusal;

    const char *whole = needed((char *)arena_printf(a, "^(%s)$", out->text).ptr);
    const int error = regcomp(&out->compiled, whole, REG_EXTENDED | REG_NOSUB);
    if (!error)
        return NULL;

    char *reason = NEEDED_ARRAY(a, char, REASON_BYTES);
    regerror(error, &out->compiled, reason, REASON_BYTES);
    return reason;
}

bool name_pattern_matches(const struct name_pattern *pattern, const char *name) {
    return pattern && regexec(&pattern->compiled, name, 0, NULL, 0) == 0;
}
