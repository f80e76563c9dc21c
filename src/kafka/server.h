/* What handlers know of the server. Constant while it runs, except for atomics. */
#ifndef KAFKA_SERVER_H
#define KAFKA_SERVER_H

#include <stdatomic.h>

#include "coordinator/coordinator.h"
#include "kafka/kafka.h"
#include "net/listener.h"
#include "net/reservation.h"

struct kafka {
    struct kafka_settings settings;
    struct kafka_listener *listeners; /* owned */
    int listeners_count;
    atomic_int draining;   /* after kafka_stop: listeners that still have connections */
    struct op *stopped;    /* of the caller of kafka_stop */
    struct access *access; /* from kafka_open on; borrowed; NULL: no listener has logins or principals */
    int32_t node_id;
    struct str cluster_id; /* owned */
    _Atomic bool stopping;
    struct op stop;
    atomic_int reading;                  /* loops that still read requests */
    struct kafka_loop *per_loop;         /* owned; one for each loop, then one for large_loop */
    struct groups *groups;               /* owned; kafka/groups/groups.h */
    struct group_times group_times;      /* the server's, for groups without settings */
    struct group_topics *group_topics;   /* owned; kafka/groups/topics.h */
    struct offset_expiry *offset_expiry; /* owned; kafka/groups/offset_expiry.h; NULL: offsets never expire */
    int64_t memory_bytes;                /* of settings.budget */
    _Atomic int64_t fetch_sessions_bytes; /* of all sessions (kafka/fetch_session.h) */
    _Atomic int64_t extras_bytes;         /* of all requests beyond in_flight_max (kafka/session.h) */
    _Atomic int64_t pipelined_bytes;      /* of all Produce requests that came behind an unanswered request */
    _Atomic int32_t pipelining_count;     /* connections that have such requests */
    struct records_memory fetches;        /* that were read for Fetches and not yet sent to the clients */
    _Atomic uint64_t sessions_opened;     /* since the start */
    struct client_table *clients;         /* owned; kafka/clients.h */
};

struct kafka_loop {
    struct kafka *kafka;
    struct loop_metrics *metrics; /* owned; kafka/metrics.h */
    struct link sessions;
    _Atomic int32_t placed_counts[2]; /* open connections, by placement.is_consumer (kafka/placement.h) */
    struct op stop;
};
#endif
