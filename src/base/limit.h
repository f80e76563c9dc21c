/*
 * Limits on things that accumulate, such as users or committed offsets. Each has a name, which is its label in
 * the gauge of metric_limit. Such a limit refuses only a write that adds something. It never applies to loading,
 * reading or deleting, so the used amount can exceed it.
 */
#ifndef BASE_LIMIT_H
#define BASE_LIMIT_H

#include <stdio.h>

#include "base/logging.h"

/*
 * Returns max, which is at least 1, unless a test has lowered the limit with an environment variable such as
 * KGW_TEST_LIMITS="users=5,acls=10". Values outside 1 to max are ignored. Costs one getenv. Any thread.
 */
int64_t limit_of(const char *name, int64_t max);

/* A static variable, of which only name and max are initialized. Its functions are for any thread. */
struct limit {
    const char *name;
    int64_t max;
    _Atomic int64_t effective_max; /* the result of limit_of; 0 before the first use */
    struct log_limit warnings;
};

/* As limit_of, but only the first call reads the environment. */
int64_t limit_max(struct limit *l);

/* Logs that the limit is reached, at most once in LOG_LIMIT_MS. subject names the refused write. */
void limit_warn(struct limit *l, struct log_field subject);

/* Whether the amount that a write needs in all exceeds the limit. If so, it calls limit_warn. */
MUST_USE bool limit_is_exceeded(struct limit *l, int64_t needed, struct log_field subject);

/* Writes the limit's sample with metric_limit. */
void limit_write(struct limit *l, int64_t used, FILE *to);
#endif
