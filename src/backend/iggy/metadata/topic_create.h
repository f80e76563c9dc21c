/* Creates one topic, and its stream if that does not exist (D6-11). On a loop. */
#ifndef BACKEND_IGGY_TOPIC_CREATE_H
#define BACKEND_IGGY_TOPIC_CREATE_H

#include "backend/iggy/metadata/topic_metadata.h"

/* The requests that create a topic. No I/O, so a thread that blocks can send them, too (meta_topic.h). */
struct topic_creation {
    uint32_t code; /* of the next request, as body */
    const void *body;
    struct iggy_create_topic_req topic; /* the last CreateTopic, with these options */
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX];

    const struct bridge *bridge; /* the rest is private */
    struct topic_plan *plan;
    bool has_tried_stream;
    struct iggy_create_stream_req stream;
};

/* The names and the plan are borrowed. The plan is changed to what the server accepts. */
void topic_creation_init(struct topic_creation *c, const struct bridge *b, const struct iggy_place *place,
                         struct topic_plan *plan);

/* The request has ended. True: send the next one. False: status_out is the result, as bridge_status. */
MUST_USE bool topic_creation_continue(struct topic_creation *c, const struct iggy_request *r,
                                      enum status *status_out);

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
    bool may_exist; /* with ST_TIMED_OUT: Iggy may have created the topic */

    struct topic_creation creation;

    /* private */
    struct bridge_loop *loop;
    struct iggy_request request;
    struct topic_lookup lookup;
};
void topic_create_start(struct bridge_loop *l, struct topic_create *c, op_fn *done);

/* Whether a replication factor is accepted; 0: the server chooses. */
bool topic_may_have_replicas(const struct bridge *b, int32_t count);

/* Whether a topic has no quorum without one of its replicas, although Iggy has further nodes. Any thread. */
bool topic_lacks_failover(const struct bridge *b, int32_t replicas_count);
#endif
