/* Committed offsets of consumer groups (D12): three calls of the backend. */
#ifndef BACKEND_IGGY_GROUP_OFFSETS_H
#define BACKEND_IGGY_GROUP_OFFSETS_H

#include "backend/iggy/iggy_impl.h"

void iggy_commit_op(struct backend *b, struct backend_commit *c);
void iggy_committed_op(struct backend *b, struct backend_committed *c);
void iggy_groups_op(struct backend *b, struct backend_groups *g);

/* As iggy_groups_op, but with_offsets leaves the offsets of a group empty unless `reads` is true or NULL. */
typedef bool group_filter_fn(const struct backend_groups *call, struct str group);
void iggy_groups_filtered(struct bridge_loop *l, struct backend_groups *call, group_filter_fn *reads);

/* By topic and partition, for structs that begin with a struct backend_part. */
int compare_parts(const void *left, const void *right);

/* Completes the call. Parts without an error get st. */
void commit_complete(struct backend_commit *call, enum status st);
#endif
