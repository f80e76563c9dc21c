/* Arithmetic that stops at the limit of its type, for numbers that another server reports. */
#ifndef BASE_SATURATING_H
#define BASE_SATURATING_H

#include "base/base.h"

/* At most INT64_MAX. sum: at least 0. */
static inline int64_t saturating_add(int64_t sum, uint64_t more) {
    assert(sum >= 0);
    return more > (uint64_t)(INT64_MAX - sum) ? INT64_MAX : sum + (int64_t)more;
}
#endif
