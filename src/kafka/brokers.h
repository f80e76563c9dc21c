/*
 * The brokers that a client sees: this server, or with CLUSTER=on the live gateways that have a listener with
 * the name of the client's listener (D4-10). On the request's loop.
 */
#ifndef KAFKA_BROKERS_H
#define KAFKA_BROKERS_H

#include "kafka/request.h"

struct broker {
    int32_t node_id;
    struct str host; /* valid until the caller returns to its loop */
    int32_t port;
};

/* In the request's arena. */
struct brokers {
    struct broker *all; /* by node id; the first one is the controller */
    int32_t count;      /* at least 1 */
    int32_t *ring;      /* their node ids, repeated: each list of replicas is a part of this array */
};

/* False: the request has been closed. */
bool brokers_list(struct request *r, struct brokers *out) MUST_USE;

/*
 * The node ids of a partition's replicas, of which the first is the leader. The copies are on Iggy nodes,
 * which are no brokers. So brokers stand for them, repeatedly if there are fewer brokers than copies.
 * replicas_count: at most BACKEND_REPLICAS_MAX
 */
struct int32s brokers_replicas(const struct brokers *b, const struct uuid *topic, int32_t partition,
                               int32_t replicas_count);

/* False: no broker has this node id. */
bool broker_find(const struct request *r, int32_t node_id, struct broker *out) MUST_USE;

/* The coordinator of a group. False: no broker is that at present. */
bool broker_of_group(const struct request *r, struct str group, struct broker *out) MUST_USE;
#endif
