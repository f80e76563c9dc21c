/* Removes the offsets and metadata of a deleted topic from __kafka_offsets, where they would otherwise be copied for ever. */
#ifndef BACKEND_IGGY_OFFSETS_DROP_H
#define BACKEND_IGGY_OFFSETS_DROP_H

#include "backend/iggy/groups/offsets_topic.h"
#include "net/op_join.h"

/* On one loop; it cannot be cancelled. The offsets of a later topic with that name stay. */
struct offsets_drop {
    struct op op;                   /* the status of the read, or of an append that has failed */
    struct topic_incarnation topic; /* in: Iggy has confirmed its deletion. The name is borrowed */
    struct uuid id;                 /* in: Kafka's id of that topic */
    int64_t deadline_ms;            /* in; monotonic */

    /* private */
    struct bridge_loop *loop;
    struct topic_log_call read;
    struct offsets_message message;
    enum status problem;
    struct op_join join; /* of the appends */
};

void offsets_drop_start(struct bridge_loop *l, struct offsets_drop *drop, op_fn *done);
#endif
