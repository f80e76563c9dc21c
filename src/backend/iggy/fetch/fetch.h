/* The backend's calls for Fetch and ListOffsets. reads.h describes a Fetch. */
#ifndef BACKEND_IGGY_FETCH_FETCH_H
#define BACKEND_IGGY_FETCH_FETCH_H

#include "backend/iggy/metadata/topic_metadata.h"

/* As in backend.h. */
void iggy_read_op(struct backend *b, struct backend_read *r);
void iggy_read_release_op(struct backend *b, struct backend_read *r);
void iggy_watch_op(struct backend *b, struct backend_watch *w);
void iggy_offsets_op(struct backend *b, struct backend_offsets *o);
struct backend_distance iggy_distance_op(struct backend *b);

/*
 * Records were appended through this gateway: wake the clients that wait for them, on every loop (D2-41).
 * Call it on a loop, before they are acknowledged. base: the offset of the first one; -1: unknown.
 */
void bridge_appended(struct bridge *b, const struct topic_metadata *metadata, int32_t partition,
                     const struct iggy_request *send, int64_t base, int64_t count);
#endif
