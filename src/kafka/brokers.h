/*
 * The brokers that a client sees: this server, or with CLUSTER=on the live gateways that have a listener with
 * the name of the client's listener (D4-10). On the request's loop.
 */
#ifndef KAFKA_BROKERS_H
#define KAFKA_BROKERS_H

#include "kafka/assignment.h"
#include "kafka/request.h"

struct broker {
    int32_t node_id;
    struct str host; /* valid until the caller returns to its loop */
    int32_t port;
    struct str rack; /* as host; null: none */
};

/* In the request's arena. */
struct brokers {
    struct broker *all;   /* by node id; the first one is the controller */
    int32_t count;        /* of those that lead partitions; at least 1 */
    int32_t listed_count; /* with those that lead none, which follow in `all` */
    bool is_cut_off;      /* as in struct gateways */
    int32_t rotation;     /* as in struct gateways */
    int32_t *ring;        /* the leaders' node ids, repeated: each list of replicas is a part of this array */
};

/* False: the request has been closed. */
MUST_USE bool brokers_list(struct request *r, struct brokers *out);

/* Whether CLUSTER is on, so that clients can choose among brokers. */
bool brokers_are_several(const struct request *r);

bool brokers_have_others(const struct request *r); /* whether a gateway besides this one is live */
bool brokers_are_cut_off(const struct request *r); /* as in struct gateways */

/*
 * The leader epoch with which to compare a client's (D4-11); asked -1: the present one. It is the client's own
 * for an odd one, which lies between two views, so that gateways cannot judge it.
 */
int32_t brokers_epoch(const struct request *r, int32_t asked);

/* What decides the leaders of one topic. It borrows the brokers, and is in the request's arena. */
struct topic_leaders {
    const struct brokers *brokers;
    struct uuid id;
    int32_t replicas_count;   /* at most BACKEND_REPLICAS_MAX */
    struct assignment chosen; /* without brokers that are not live */
    int32_t epoch;
    const struct backend_partition_health *health; /* as in struct backend_topic */
};

/* False: the request has been closed. */
MUST_USE bool topic_leaders_of(struct request *r, const struct brokers *b, const struct backend_topic *topic,
                               struct topic_leaders *out);

/*
 * The node ids of a partition's replicas, of which the first is the leader. The copies are on Iggy nodes,
 * which are no brokers. So brokers stand for them, repeatedly if there are fewer brokers than copies.
 */
struct int32s topic_leaders_replicas(const struct topic_leaders *t, int32_t partition);

/* A partition in Metadata and DescribeTopicPartitions. The lists are parts of topic_leaders_replicas. */
struct partition_brokers {
    int32_t leader; /* -1: the partition is offline */
    struct int32s replicas, in_sync, offline;
};

/* The last replicas stand for Iggy's missing copies, so that a leader is always in sync (D4-29). */
struct partition_brokers topic_leaders_partition(const struct topic_leaders *t, int32_t partition);

/* False: no broker has this node id. */
MUST_USE bool broker_find(const struct request *r, int32_t node_id, struct broker *out);

/* The coordinator of a group. False: no broker is that at present. */
MUST_USE bool broker_of_group(const struct request *r, struct str group, struct broker *out);
#endif
