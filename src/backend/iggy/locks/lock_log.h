/*
 * The locks of groups (backend/group_locks.h), as a table in the Iggy topic `<default stream>.meta/group_locks`.
 * D11-130 to D11-134 have the rules. Nothing is read or created before the first call, or with protocol 0.11.
 */
#ifndef BACKEND_IGGY_LOCK_LOG_H
#define BACKEND_IGGY_LOCK_LOG_H

#include "backend/group_locks.h"
#include "backend/iggy/core/iggy_impl.h"

/* l: the first loop; borrowed. ST_NO_MEMORY. */
MUST_USE enum status lock_log_new(struct bridge_loop *l, struct group_locks **out);

/* The other functions take NULL. */

/* Releases all locks, after the last call has ended. Blocks for at most about a second, so not on a loop. */
void lock_log_leave(struct group_locks *locks);

void lock_log_stop(struct group_locks *locks, const struct bridge_loop *l); /* on each loop */
void lock_log_free(struct group_locks *locks);
#endif
