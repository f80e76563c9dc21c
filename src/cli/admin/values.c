#include "cli/admin/values.h"

#include <ctype.h>
#include <stdlib.h>
#include <time.h>

#include "cli/client/option_values.h"

#define DIGITS          "0123456789"
#define DURATION_MS_MAX 1e18

/* The whole hours of the zones that Kafka's tool accepts. */
#define ZONE_HOURS_MIN (-13)
#define ZONE_HOURS_MAX 14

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

    const long zone_hours = zone.tm_gmtoff / 3600;
    if (time.tm_sec > 59 || zone_hours < ZONE_HOURS_MIN || zone_hours > ZONE_HOURS_MAX)
        return false;

    /* timegm turns 30 February into a day of March. */
    const int day = time.tm_mday;
    *wall_ms_out = ((int64_t)timegm(&time) - zone.tm_gmtoff) * 1000 + ms;
    return rest && !*rest && time.tm_mday == day && *wall_ms_out >= 0;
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

/* False: the closing quote is missing, or text follows it. */
static bool unquote(char *field) {
    if (!field || field[0] != '"')
        return true;

    char *end = field;
    for (const char *c = field + 1; *c; c++) {
        /* NOLINTNEXTLINE(bugprone-inc-dec-in-conditions): && orders the two */
        if (*c == '"' && *++c != '"') {
            *end = '\0';
            return !c[strspn(c, " \t")];
        }
        *end++ = *c;
    }
    return false;
}

bool admin_parse_plan_line(char *line, struct planned_offset *out) {
    line[strcspn(line, "\r\n")] = '\0';
    const char *offset = cut_field(&line), *partition = cut_field(&line);
    char *topic = cut_field(&line);
    out->topic = topic;
    out->group = line;

    return topic && unquote(topic) && unquote(line) &&
           option_parse_number(partition, 0, INT32_MAX, &out->partition) &&
           option_parse_number(offset, 0, INT64_MAX, &out->offset);
}

/* Like strsep, but a separator does not count if the next bracket is a closing one. */
static char *cut_outside_brackets(char **rest, char separator) {
    char *first = *rest, *found = strchr(first, separator);
    while (found && found[strcspn(found, "[]")] == ']')
        found = strchr(found + 1, separator);

    if (found)
        *found = '\0';
    *rest = found ? found + 1 : NULL;
    return first;
}

bool admin_parse_settings(struct arena *a, const char *text, struct setting_list *out) {
    char *rest = (char *)arena_text(a, str_of(text)).ptr;
    struct backend_setting *items = arena_take_array(a, struct backend_setting, strlen(text) / 2 + 1);
    int32_t count = 0;

    /* Commas at the end are ignored. */
    while (items && rest && rest[strspn(rest, ",")]) {
        char *after_key = cut_outside_brackets(&rest, ',');
        const char *key = cut_outside_brackets(&after_key, '=');
        char *value = after_key ? cut_outside_brackets(&after_key, '=') : NULL;
        if (!value || after_key)
            return false;

        int32_t len = 0;
        for (const char *c = value; *c; c++)
            if (*c != '[' && *c != ']')
                value[len++] = *c;

        const struct backend_setting setting = {arena_text(a, str_trimmed(str_of(key))),
                                                arena_text(a, str_trimmed((struct str){value, len}))};
        if (!setting.key.ptr || !setting.value.ptr)
            return false;
        properties_put(items, &count, setting.key, setting.value);
    }

    *out = (struct setting_list){items, count};
    return count > 0;
}
