/*
 * The join of a fork-join: counts concurrent branches, so that the last one to end continues the work.
 *
 *   op_join_init -> for each branch: op_join_add, and start it -> op_join_arrive
 *                                    at the end of each branch: op_join_arrive
 *
 * The code that starts the branches counts as a branch itself. So the join cannot complete while branches are
 * still being started, and it also completes if there are none.
 *
 * Ownership  The caller embeds the join, which holds no resources.
 * Errors     No function fails. The caller keeps the statuses of its branches, and cancels them if necessary.
 * Threads    All calls for one join are on one loop.
 */
#ifndef NET_OP_JOIN_H
#define NET_OP_JOIN_H

#include "base/base.h"

struct op_join {
    int32_t open_count; /* private: branches that have not arrived */
};

/* Begins with one branch, the caller. A join that has completed may begin again. */
static inline void op_join_init(struct op_join *join) {
    join->open_count = 1;
}

/* Adds a branch, before that branch starts. The join must not have completed. */
static inline void op_join_add(struct op_join *join) {
    assert(join->open_count > 0 && join->open_count < INT32_MAX);
    join->open_count++;
}

/* Ends a branch. True: that was the last one, so the caller continues the work and may free the join. */
MUST_USE static inline bool op_join_arrive(struct op_join *join) {
    assert(join->open_count > 0);
    return --join->open_count == 0;
}
#endif
