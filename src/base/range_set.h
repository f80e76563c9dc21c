/* A set of numbers from 0 on, as a few ranges. It needs no allocation, because it may forget a range. */
#ifndef BASE_RANGE_SET_H
#define BASE_RANGE_SET_H

#include "base/base.h"

#define RANGE_SET_MAX 8

/* Without `until` itself. It is empty unless from < until. */
struct number_range {
    int64_t from, until;
};

/* Zeroed is empty. */
struct range_set {
    struct number_range all[RANGE_SET_MAX + 1]; /* ascending, and no two touch */
    int32_t count;
};

/* Beyond RANGE_SET_MAX ranges, the shortest one is removed, but not the highest or the new one. */
void range_set_add(struct range_set *s, struct number_range added);

/* Removes all numbers from this one on. */
void range_set_cut(struct range_set *s, int64_t from);

/* The number after the highest one; 0: the set is empty. */
int64_t range_set_end(const struct range_set *s);

/* The highest part of `within` that the set lacks. False: it lacks none. */
MUST_USE bool range_set_last_missing(const struct range_set *s, struct number_range within,
                                     struct number_range *out);
#endif
