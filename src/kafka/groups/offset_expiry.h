/*
 * Deletes committed offsets of groups that have been inactive for a retention time (D11-67, KIP-211). kafka/groups/expiry_rules.h has the rules.
 *
 *   timer -> backend_groups: groups with offsets -> [coordinator] scan_begin: find the next group with possibly expired offsets -> timer
 *                                                      ^                                           |
 *                                                      |                                           v
 *                                                   backend_commit: delete them  <-  [coordinator] pick_begin  <-  backend_committed
 *
 * The backend deletes only offsets that are still as old, so a member that commits meanwhile loses nothing.
 */
#ifndef KAFKA_OFFSET_EXPIRY_H
#define KAFKA_OFFSET_EXPIRY_H

#include "backend/backend.h"
#include "kafka/groups/groups.h"

struct offset_expiry;

struct offset_expiry_settings {
    struct backend *backend; /* must keep ages and have group_has_offsets; borrowed */
    struct groups *groups;   /* borrowed */
    struct loop *loop;       /* the coordinator's */
    int64_t retention_ms;    /* above 0 */
};

/* ST_NO_MEMORY. */
MUST_USE enum status offset_expiry_new(const struct offset_expiry_settings *settings,
                                       struct offset_expiry **out);
void offset_expiry_free(struct offset_expiry *e); /* after the loops have stopped; takes NULL */

/* The first check is after the usual interval, in which members can return. Any thread; takes NULL. */
void offset_expiry_start(struct offset_expiry *e);

/* No more checks. A running one ends after its current step. Any thread; takes NULL. */
void offset_expiry_stop(struct offset_expiry *e);
#endif
