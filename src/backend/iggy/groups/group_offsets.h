/* Committed offsets of consumer groups (D12): three calls of the backend. */
#ifndef BACKEND_IGGY_GROUP_OFFSETS_H
#define BACKEND_IGGY_GROUP_OFFSETS_H

#include "backend/iggy/iggy_impl.h"

void iggy_commit_op(struct backend *b, struct backend_commit *c);
void iggy_committed_op(struct backend *b, struct backend_committed *c);
void iggy_groups_op(struct backend *b, struct backend_groups *g);

/* Completes the call. Parts without an error get st. */
void commit_complete(struct backend_commit *call, enum status st);
#endif
