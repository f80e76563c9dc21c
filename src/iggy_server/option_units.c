#include "iggy_server/option_units.h"

#include <ctype.h>
#include <stdckdint.h>
#include <strings.h>

#include "iggy/iggy.h"

#define SECOND_NS          UINT64_C(1000000000)
#define FRACTION_SCALE_MAX UINT64_C(1000000000000000000) /* later digits are ignored */

/* A value in nanoseconds or bits. It is wide enough for a number of 64 bits times a unit. */
__extension__ typedef unsigned __int128 unit_sum;

struct option_unit {
    const char *names; /* separated by '|' */
    uint64_t factor;
};

/* clang-format off */
static const struct option_unit time_units[] = { /* nanoseconds */
    {"ns|nsec|nanos", 1}, {"us|usec|\xc2\xb5s", 1000}, {"ms|msec|millis", 1000000},
    {"s|sec|secs|second|seconds", SECOND_NS}, {"m|min|mins|minute|minutes", 60 * SECOND_NS},
    {"h|hr|hrs|hour|hours", 3600 * SECOND_NS}, {"d|day|days", 86400 * SECOND_NS},
    {"w|wk|wks|week|weeks", 604800 * SECOND_NS}, {"M|month|months", 2630016 * SECOND_NS},
    {"y|yr|yrs|year|years", 31557600 * SECOND_NS}, {NULL, 0}};
static const struct option_unit size_units[] = { /* bits */
    {"bit|bits", 1}, {"|b", 8},
    {"kbit|kbits", 1000}, {"k|kb", 8000}, {"ki|kib|kibs", UINT64_C(8) << 10},
    {"mbit|mbits", 1000000}, {"m|mb", 8000000}, {"mi|mib|mibs", UINT64_C(8) << 20},
    {"gbit|gbits", 1000000000}, {"g|gb", 8000000000}, {"gi|gib|gibs", UINT64_C(8) << 30},
    {"tbit|tbits", 1000000000000}, {"t|tb", 8000000000000}, {"ti|tib|tibs", UINT64_C(8) << 40},
    {"p|pb", 8000000000000000}, {"pi|pib", UINT64_C(8) << 50},
    {"e|eb", 8000000000000000000}, {"ei|eib", UINT64_C(8) << 60}, {NULL, 0}};
/* clang-format on */

static bool is_one_of(struct str text, const char *names, bool any_case) {
    struct str left = str_of(names), name;
    while (str_next_part(&left, '|', &name))
        if (name.len == text.len &&
            (any_case ? strncasecmp : strncmp)(name.ptr, text.ptr, (size_t)name.len) == 0)
            return true;
    return false;
}

/* In any case, but the exact spelling wins: "M" is a month, and "m" a minute. 0: there is no such unit. */
static uint64_t unit_factor(const struct option_unit *units, struct str name) {
    for (int any_case = 0; any_case < 2; any_case++)
        for (const struct option_unit *u = units; u->names; u++)
            if (is_one_of(name, u->names, any_case))
                return u->factor;
    return 0;
}

static const char *skip_blanks(const char *at, const char *end) {
    while (at < end && isspace((unsigned char)*at))
        at++;
    return at;
}

static bool is_digit_at(const char *at, const char *end) {
    return at < end && isdigit((unsigned char)*at);
}

/* Reads a number and its unit, and returns their end. NULL: there are none. */
static const char *term_read(const struct option_unit *units, const char *at, const char *end,
                             unit_sum *out) {
    uint64_t whole = 0, fraction = 0, scale = 1;
    if (!is_digit_at(at, end))
        return NULL;
    for (; is_digit_at(at, end); at++)
        if (ckd_mul(&whole, whole, 10) || ckd_add(&whole, whole, *at - '0'))
            return NULL;

    if (at < end && *at == '.' && is_digit_at(at + 1, end))
        for (at++; is_digit_at(at, end); at++)
            if (scale < FRACTION_SCALE_MAX) {
                fraction = fraction * 10 + (uint64_t)(*at - '0');
                scale *= 10;
            }

    const char *name = at = skip_blanks(at, end);
    while (at < end && !isspace((unsigned char)*at) && !is_digit_at(at, end))
        at++;

    const unit_sum factor = unit_factor(units, (struct str){name, (int32_t)(at - name)});
    *out = factor * whole + (factor * fraction + scale - 1) / scale;
    return factor > 0 ? at : NULL;
}

/* The sum of all terms, in multiples of `divisor`, after `rounding` was added. */
static bool terms_read(const struct option_unit *units, struct str text, uint64_t divisor, uint64_t rounding,
                       uint64_t *out) {
    assert(text.len >= 0 && rounding < divisor);
    const char *end = text.ptr + text.len, *at = text.ptr;
    const unit_sum sum_max = (unit_sum)UINT64_MAX * divisor;
    unit_sum sum = 0;

    do {
        unit_sum term = 0;
        at = term_read(units, skip_blanks(at, end), end, &term);
        if (!at || term > sum_max - sum)
            return false;
        sum += term;
    } while (skip_blanks(at, end) < end);

    *out = (uint64_t)((sum + rounding) / divisor);
    return true;
}

bool option_expiry_us(struct str text, uint64_t *out) {
    const bool is_never = is_one_of(text, "never_expire|unlimited|none", true);
    *out = is_never ? IGGY_NEVER : 0;
    return is_never || is_one_of(text, "server_default|default", true) ||
           terms_read(time_units, text, 1000, 0, out);
}

bool option_bytes(struct str text, uint64_t *out) {
    *out = 0;
    return is_one_of(text, "server_default|unlimited|none", true) || terms_read(size_units, text, 8, 7, out);
}

bool option_limit_bytes(struct str text, uint64_t *out) {
    *out = IGGY_NEVER;
    return is_one_of(text, "unlimited|none|never_expire", true) || option_bytes(text, out);
}
