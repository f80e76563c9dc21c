/* Numbers as people and programs write them: 604_800_000, 6.048e+08, 7d, 1.5GB. Any thread. */
#ifndef CONFIG_QUANTITY_H
#define CONFIG_QUANTITY_H

#include "base/base.h"

/* The unit of the result, and of a number that has no unit. */
enum quantity_unit {
    QUANTITY_COUNT,
    QUANTITY_BYTES,
    QUANTITY_IGGY_BYTES, /* as in Iggy's configuration: also K, M, G and T, as powers of 1000 */
    QUANTITY_MS,
    QUANTITY_SECS,
    QUANTITY_MINUTES
};

/* False: text is malformed or ambiguous, or the result is not a whole int64_t. Nothing is rounded. */
MUST_USE bool quantity_parse(const char *text, enum quantity_unit unit, int64_t *out);
#endif
