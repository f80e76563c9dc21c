#include "config/quantity.h"

#include <ctype.h>
#include <stdckdint.h>

#define EXPONENT_MAX 18

struct quantity_suffix {
    const char *name;
    int64_t factor;
};

/* K, M and G alone are left out: they are powers of 1000 for Kubernetes, and of 1024 for Docker and Java. */
static const struct quantity_suffix sizes[] = {{"B", 1},
                                               {"KB", 1000},
                                               {"MB", 1000000},
                                               {"GB", 1000000000},
                                               {"TB", 1000000000000},
                                               {"KiB", 1 << 10},
                                               {"MiB", 1 << 20},
                                               {"GiB", 1 << 30},
                                               {"TiB", INT64_C(1) << 40},
                                               {"Ki", 1 << 10},
                                               {"Mi", 1 << 20},
                                               {"Gi", 1 << 30},
                                               {"Ti", INT64_C(1) << 40}};

/* Only in lower case, because 1M can mean a month. */
static const struct quantity_suffix durations[] = {{"ms", 1},      {"s", 1000},    {"m", 60000},
                                                   {"min", 60000}, {"h", 3600000}, {"d", 86400000}};

/* In bytes or milliseconds. 0: the suffix does not fit the unit. */
static int64_t suffix_factor(const char *suffix, enum quantity_unit unit) {
    const char with_b[] = {suffix[0], 'B', '\0'};
    if (unit == QUANTITY_IGGY_BYTES && strlen(suffix) == 1 && strchr("KMGTkmgt", suffix[0]))
        suffix = with_b;

    for (size_t i = 0; (unit == QUANTITY_BYTES || unit == QUANTITY_IGGY_BYTES) && i < COUNT_OF(sizes); i++)
        if (strcasecmp(suffix, sizes[i].name) == 0)
            return sizes[i].factor;

    for (size_t i = 0; unit >= QUANTITY_MS && i < COUNT_OF(durations); i++)
        if (strcmp(suffix, durations[i].name) == 0)
            return durations[i].factor;
    return 0;
}

/* Appends the digits at *at to *number, which has the sign. Returns their count. 0: none, or an overflow. */
static int digits_take(const char **at, int sign, int64_t *number) {
    int count = 0;
    for (; isdigit((unsigned char)**at); count++) {
        if (ckd_mul(number, *number, 10) || ckd_add(number, *number, sign * (**at - '0')))
            return 0;
        *at += (*at)[1] == '_' && isdigit((unsigned char)(*at)[2]) ? 2 : 1;
    }
    return count;
}

/* Takes a number, whose value is *digits * 10 ^ *exponent. Both begin as 0. */
static bool decimal_take(const char **at, int64_t *digits, int64_t *exponent) {
    const int sign = **at == '-' ? -1 : 1;
    *at += **at == '-' || **at == '+';
    if (!digits_take(at, sign, digits))
        return false;

    int decimals = 0;
    if (**at == '.') {
        (*at)++;
        decimals = digits_take(at, sign, digits);
        if (!decimals)
            return false;
    }

    if (**at == 'e' || **at == 'E') {
        *at += (*at)[1] == '+' ? 2 : 1;
        if (!digits_take(at, 1, exponent) || *exponent > EXPONENT_MAX)
            return false;
    } else if (decimals == 3) { /* in many countries 1.000 is a thousand */
        return false;
    }

    *exponent -= decimals;
    return true;
}

bool quantity_parse(const char *text, enum quantity_unit unit, int64_t *out) {
    const char *at = text;
    int64_t number = 0, exponent = 0, divisor = 1;
    if (!decimal_take(&at, &number, &exponent))
        return false;

    if (*at) {
        const int64_t factor = suffix_factor(at + strspn(at, " "), unit);
        if (!factor || ckd_mul(&number, number, factor))
            return false;
        divisor = unit == QUANTITY_MINUTES ? 60000 : unit == QUANTITY_SECS ? 1000 : 1;
    }

    for (; exponent > 0; exponent--)
        if (ckd_mul(&number, number, 10))
            return false;
    for (; exponent < 0; exponent++)
        if (ckd_mul(&divisor, divisor, 10))
            return false;

    assert(divisor > 0);
    if (number % divisor != 0)
        return false;
    *out = number / divisor;
    return true;
}
