/*
 * Keeps the metadata of commits in __kafka_offsets, because Iggy's offsets have no room for it (D12-43).
 *
 * The offset is stored first, and stays the truth. A row of metadata names its offset, and readers ignore a
 * row with another one. So a program that knows nothing of these rows may still move an offset.
 */
#ifndef BACKEND_IGGY_OFFSET_METADATA_H
#define BACKEND_IGGY_OFFSET_METADATA_H

#include "backend/iggy/core/iggy_impl.h"

/* Stores the offsets of a call, and completes it. Each part that was stored gets the id of its topic. */
typedef void offsets_store_fn(struct bridge_loop *l, struct backend_commit *call);

/*
 * Runs `store` on a copy of the call, then stores the metadata of the parts without an error, and completes
 * the call. On the call's loop. A part whose offset was stored can still get the error of its metadata:
 * ST_POLICY in a full table, or a status of topic_log_append.
 */
void offset_metadata_commit(struct bridge_loop *l, struct backend_commit *call, offsets_store_fn *store);

/*
 * Gives a part that has an offset the metadata and the leader epoch of its commit, if the table has them.
 * Call it after a read of the topic, on any thread, and not with the table locked. ST_NO_MEMORY.
 */
MUST_USE enum status offset_metadata_give(struct bridge *b, const struct backend_committed *call,
                                          const struct uuid *topic, struct backend_committed_part *part);
#endif
