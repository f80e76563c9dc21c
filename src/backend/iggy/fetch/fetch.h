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

/* A write of this gateway that Iggy has stored. All of it is borrowed for the call. */
struct appended {
    struct topic_metadata *metadata;
    int32_t partition;
    const struct iggy_request *send;
    struct bytes batch; /* as it was sent; send->tail continues it */
    int64_t base;       /* the offset of the first message, from the response to send; -1: unknown */
    int64_t count;      /* of messages */
    bool has_stamp;     /* a producer and a sequence, by which Iggy may have recognized an earlier attempt */
};

/*
 * Wakes the clients that wait for the records, on every loop (D2-41), and keeps the records for them if that
 * saves a read (D2-55). Call it on the loop l, before the records are acknowledged.
 */
void bridge_appended(struct bridge_loop *l, const struct appended *write);
#endif
