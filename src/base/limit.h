/*
 * Limits on things that accumulate, such as users or committed offsets. Each has a name, which is its label in
 * the gauge of metric_limit. Such a limit refuses only a write that adds something. It never applies to loading,
 * reading or deleting, so the used amount can exceed it.
 */
#ifndef BASE_LIMIT_H
#define BASE_LIMIT_H

#include "base/base.h"

/*
 * Returns max, which is at least 1, unless a test has lowered the limit with an environment variable such as
 * KGW_TEST_LIMITS="users=5,acls=10". Values outside 1 to max are ignored. Costs one getenv. Any thread.
 */
int64_t limit_of(const char *name, int64_t max);
#endif
