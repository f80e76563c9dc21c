/*
 * Committed offsets with CLUSTER=on. The cluster log stores them. The storage of a gateway without CLUSTER
 * (groups/group_offsets.h) is their mirror.
 *
 *   commits.c      slots that come and go, and their upkeep
 *   calls.c        the calls of the backend
 *   room.c         how much of a slot the offsets may fill
 *   sweep.c        deletes the offsets of deleted topics
 *   mirror.c       copies changes from the log to the mirror
 *   import.c       copies changes from the mirror to the log, after all gateways were down
 *   held.c         the offsets that an import could not read yet
 *   mirror_note.c  the rule that decides between the two
 *   edit.c         reads and writes the entries of entries.c
 */
#ifndef BACKEND_IGGY_COMMITS_H
#define BACKEND_IGGY_COMMITS_H

#include "backend/iggy/core/iggy_impl.h"

/* Sets the hooks of the log, so call it before the loops run. ST_NO_MEMORY. */
MUST_USE enum status commits_new(struct cluster_log *log, struct commits **out);
void commits_free(struct commits *c); /* after the loops have stopped; takes NULL */

/*
 * As in backend.h, on any loop. A call that starts on the log's loop is bound to the tenure of that moment. A
 * list has the groups of this gateway.
 */
void commits_commit_op(struct backend *b, struct backend_commit *call);
void commits_committed_op(struct backend *b, struct backend_committed *call);
void commits_groups_op(struct backend *b, struct backend_groups *call);

/* Only the log's loop can read the log; on other threads the result is true. */
bool commits_group_has_offsets(struct backend *b, struct str group);

void commits_write_metrics(const struct commits *c, FILE *to); /* any thread */
void commits_write_limits(const struct commits *c, FILE *to);  /* the same; of the fullest slot here */
#endif
