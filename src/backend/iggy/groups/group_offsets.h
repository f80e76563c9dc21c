/*
 * Committed offsets of consumer groups (D12): three calls of the backend, in commit.c, committed.c and
 * group_list.c. Without external groups, and for an id that is too long for their names, the topic of offsets
 * alone serves these calls (offsets_topic.h).
 */
#ifndef BACKEND_IGGY_GROUP_OFFSETS_H
#define BACKEND_IGGY_GROUP_OFFSETS_H

#include "backend/iggy/core/iggy_impl.h"

void iggy_commit_op(struct backend *b, struct backend_commit *c);
void iggy_committed_op(struct backend *b, struct backend_committed *c);
void iggy_groups_op(struct backend *b, struct backend_groups *g);

/*
 * iggy_groups_op for the mirror of the cluster log. A deletion is marked as one that the log has, too.
 * with_offsets leaves the offsets of a group empty unless `reads` is true or NULL.
 */
typedef bool group_filter_fn(const struct backend_groups *call, struct str group);
void iggy_groups_of_mirror(struct bridge_loop *l, struct backend_groups *call, group_filter_fn *reads);

/*
 * After the offsets were read: no gateway without CLUSTER has changed those of this group after this time, by
 * its own clock. 0: never; INT64_MAX: unknown, because Iggy keeps no times for external groups. On the last loop.
 */
int64_t group_changed_wall_ms(struct bridge_loop *l, struct str group);

/* By topic and partition, for structs that begin with a struct backend_part. */
int compare_parts(const void *left, const void *right);

/* Completes the call. Parts without an error get st. */
void commit_complete(struct backend_commit *call, enum status st);
#endif
