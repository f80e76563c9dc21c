#include "cli/admin/values.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "base/address.h"
#include "cli/client/report.h"

#define DIGITS          "0123456789"
#define DURATION_MS_MAX 1e18
#define WORD_CLASS      "[:alnum:]_"

bool admin_parse_number(const char *text, int64_t min, int64_t max, int64_t *out) {
    char *end = NULL;
    errno = 0;
    *out = strtoll(text, &end, 10);
    return end != text && !*end && !errno && *out >= min && *out <= max;
}

bool admin_parse_datetime(const char *text, int64_t *wall_ms_out) {
    struct tm time = {0}, zone = {0};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S.", &time);
    const size_t digits_count = rest ? strspn(rest, DIGITS) : 0;
    if (digits_count < 1 || digits_count > 3)
        return false;

    const int64_t ms = strtol(rest, NULL, 10);
    rest += digits_count;
    if (*rest)
        rest = strptime(rest, "%z", &zone);

    /* timegm turns 30 February into a day of March. */
    const int day = time.tm_mday;
    *wall_ms_out = ((int64_t)timegm(&time) - zone.tm_gmtoff) * 1000 + ms;
    return rest && !*rest && time.tm_mday == day;
}

bool admin_parse_duration(const char *text, int64_t *ms_out) {
    static const struct {
        char letter;
        double ms;
    } units[] = {{'D', 86400e3}, {'H', 3600e3}, {'M', 60e3}, {'S', 1e3}};
    if (toupper((uint8_t)*text++) != 'P')
        return false;

    double sum_ms = 0;
    bool is_complete = false;
    for (size_t i = 0; i < COUNT_OF(units) && *text; i++) {
        if (units[i].letter == 'H' && toupper((uint8_t)*text++) != 'T')
            return false;

        size_t len = strspn(text, DIGITS);
        if (len > 0 && units[i].letter == 'S' && text[len] == '.')
            len += 1 + strspn(text + len + 1, DIGITS);

        is_complete = len > 0 && toupper((uint8_t)text[len]) == units[i].letter;
        if (is_complete) {
            sum_ms += strtod(text, NULL) * units[i].ms;
            text += len + 1;
        }
    }

    *ms_out = (int64_t)(sum_ms < DURATION_MS_MAX ? sum_ms : DURATION_MS_MAX);
    return is_complete && !*text;
}

const char *admin_parse_addresses(struct arena *a, const char *text) {
    const char *all = NULL;
    char one[ADDRESS_TEXT_BYTES];

    for (struct str list = str_of(text); address_list_next(&list, one);) {
        const char *prefix_end = strstr(one, "://");
        const char *bare = prefix_end ? prefix_end + strlen("://") : one;
        if (bare[0] == ':')
            bare = needed((char *)arena_printf(a, "localhost%s", bare).ptr);
        if (address_parse(bare).port <= 0 || strpbrk(bare, "/@"))
            return NULL;

        all = needed((char *)arena_printf(a, "%s%s%s", all ? all : "", all ? "," : "", bare).ptr);
    }
    return all;
}

/* The characters that \c matches, as the inside of a bracket expression. */
static const char *escape_class(char c) {
    return c == 'd' ? "0-9" : c == 'w' ? WORD_CLASS : c == '-' ? "[.-.]" : c == '.' ? "[...]" : NULL;
}

/* As in Kafka, the ends lose their white space first, and then their quotes. */
static const char *trimmed_pattern(struct arena *a, const char *text) {
    static const char *const layers[] = {" \t\r\n\f\v", " \"'"};
    char *copy = needed((char *)arena_printf(a, "%s", text).ptr);

    for (size_t i = 0; i < COUNT_OF(layers); i++) {
        copy += strspn(copy, layers[i]);
        for (size_t len = strlen(copy); len > 0 && strchr(layers[i], copy[len - 1]); len--)
            copy[len - 1] = '\0';
    }
    return copy;
}

const char *admin_parse_pattern(struct arena *a, const char *text) {
    char *pattern = NEEDED_ARRAY(a, char, strlen(text) * sizeof WORD_CLASS + 1), *end = pattern;
    bool is_in_class = false;

    for (const char *c = trimmed_pattern(a, text); *c; c++) {
        if (*c == '\\') {
            const char *class = escape_class(*++c);
            if (!class)
                return NULL;
            end = is_in_class ? stpcpy(end, class) : stpcpy(stpcpy(stpcpy(end, "["), class), "]");
        } else if (is_in_class ? *c == '[' || *c == '&'
                               : strchr("(*+?}", *c) && (c[1] == '+' || (c[1] == '?' && *c != '*'))) {
            /* Nested classes, lookarounds, and possessive or lazy quantifiers. */
            return NULL;
        } else if (*c != ' ') {
            is_in_class = *c == '[' || (is_in_class && *c != ']');
            *end++ = (char)(*c == ',' ? '|' : *c);
        }
    }
    return pattern;
}

/* Cuts the last field off *line. A topic or a number has no comma. */
static char *cut_field(char **line) {
    char *field = *line, *comma = field ? strrchr(field, ',') : NULL;
    if (!comma) {
        *line = NULL;
        return field;
    }

    *comma = '\0';
    return comma + 1;
}

static const char *unquoted(char *field) {
    if (!field || field[0] != '"')
        return field;

    char *end = field;
    for (const char *c = field + 1; *c && (*c != '"' || *++c == '"'); c++)
        *end++ = *c;
    *end = '\0';
    return field;
}

bool admin_parse_plan_line(char *line, struct planned_offset *out) {
    line[strcspn(line, "\r\n")] = '\0';
    const char *offset = cut_field(&line), *partition = cut_field(&line);
    out->topic = unquoted(cut_field(&line));
    out->group = unquoted(line);

    return out->topic && admin_parse_number(partition, 0, INT32_MAX, &out->partition) &&
           admin_parse_number(offset, INT64_MIN, INT64_MAX, &out->offset);
}
