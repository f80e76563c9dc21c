/* The groups that have committed offsets, which the coordinator does not know. Requests about groups look them up before they ask the coordinator. */
#ifndef KAFKA_GROUP_COMMITTED_H
#define KAFKA_GROUP_COMMITTED_H

#include "kafka/groups/groups.h"
#include "kafka/request.h"

#define GROUP_BACKEND_WAIT_MS ((int64_t)15000) /* F-1 */

/* Starts list->op for all groups, whose names go to the arena. A backend that keeps no offsets has none. */
void committed_groups_list(struct request *r, struct arena *a, struct backend_groups *list, op_fn *done);

/* The same for only these names, in any order. Without memory it closes the request, and done does not run. */
void committed_groups_find(struct request *r, const struct str *names, int32_t count,
                           struct backend_groups *list, op_fn *done);

bool committed_groups_have(const struct backend_groups *list, struct str group);

/* The error code for a group that is not in the list: KERR_NONE, unless the list could not be read. That must never look like "no such group" (D11-66). */
int16_t committed_groups_error(const struct request *r, const struct backend_groups *list);
#endif
