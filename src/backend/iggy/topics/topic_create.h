/* Creates one topic, and its stream if that does not exist (D6-11). On a loop. */
#ifndef BACKEND_IGGY_TOPIC_CREATE_H
#define BACKEND_IGGY_TOPIC_CREATE_H

#include "backend/iggy/topics/topic_metadata.h"

/*
 * in   name (Kafka's), plan, deadline_ms; the rest is zeroed
 *      place      only if name.len is -1: a topic that Kafka clients do not see. It has no results
 * out  op.status  ST_OK: id and replicas_count are set. ST_EXISTS; ST_BAD_PARTITIONS, ST_BAD_REPLICAS, ST_POLICY; ST_DENIED; ST_UNAVAILABLE;
 *                 ST_TIMED_OUT ...
 */
struct topic_create {
    struct op op;
    struct str name;
    struct iggy_place place;
    struct topic_plan plan;
    int64_t deadline_ms;
    struct uuid id;
    int32_t replicas_count;

    /* private */
    struct bridge_loop *loop;
    bool stream_created;
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX];
    struct iggy_create_topic_req topic;
    struct iggy_create_stream_req stream;
    struct iggy_request request;
    struct topic_lookup lookup;
};
void topic_create_start(struct bridge_loop *l, struct topic_create *c, op_fn *done);

/* Whether a replication factor is accepted; 0: the server chooses. */
bool topic_may_have_replicas(const struct bridge *b, int32_t count);
#endif
