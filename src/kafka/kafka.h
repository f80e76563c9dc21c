/* The Kafka listener, for app/. BEHAVIOUR.md has its rules in chapters A and B. */
#ifndef KAFKA_KAFKA_H
#define KAFKA_KAFKA_H

#include <stdio.h>

#include "backend/backend.h"
#include "net/budget.h"

struct access;
struct coordinator_settings;
struct kafka;
struct listener;
struct oauth;
struct principals;
struct tls;

/* An address at which clients connect. */
struct kafka_listener_settings {
    const char *name;            /* for metrics and the log */
    const char *bind_address;    /* "IP:port"; port 0: any */
    const char *advertised_host; /* NULL: the bound IP, which must not be a wildcard */
    int advertised_port;         /* 0: the bound one */
    struct tls *tls;             /* borrowed; NULL: without TLS */
    bool has_logins;             /* clients must log in by SASL */
    bool only_reads_and_writes;  /* clients are ACCESS_READ_WRITE; not with logins or principals */
    const struct principals
        *principals; /* maps certificates to users; borrowed; NULL, also with has_logins: no mapping */
};

struct kafka_settings {
    const struct kafka_listener_settings *listeners;
    int listeners_count;
    int64_t connections_max;        /* of each listener */
    int64_t connections_per_ip_max; /* of each listener; 0: no limit */
    int64_t request_bytes_max;
    int64_t message_bytes_max; /* default of max.message.bytes; 0: Kafka's */
    int64_t batch_bytes_max;   /* of one record batch after decompression */
    int64_t idle_ms, read_ms, write_ms;
    int64_t login_idle_ms;     /* replaces idle_ms before the login */
    uint32_t sasl_mechanisms;  /* from kafka_sasl_mechanisms; 0: all */
    int64_t login_lifetime_ms; /* after this time a client must log in again; 0: never */
    struct oauth *oauth;       /* checks tokens; borrowed; NULL: no OAUTHBEARER */
    bool tokens_may_name_root;
    int32_t in_flight_max; /* requests of one connection that run at the same time */
    uint16_t instance_id;
    int32_t node_id;  /* at least 0 */
    const char *rack; /* borrowed; NULL: none */
    bool auto_create_topics;
    int32_t partitions_default;
    bool accept_compact, accept_any_replication;
    bool replicates;      /* the backend keeps as many copies of a topic as its replication factor asks for */
    int32_t replicas_max; /* with replicates: the number of nodes */
    bool keeps_log;       /* the backend is the embedded log */
    struct setting_list topic_defaults;    /* from kafka_topic_defaults; borrowed */
    int64_t retention_ms, retention_bytes; /* defaults of topics; -1: unlimited */
    int64_t segment_bytes, segment_ms;     /* 0: the backend has no such settings */
    int64_t offsets_retention_ms; /* of inactive groups; 0: forever, or the backend deletes them itself */
    bool groups_have_owners; /* GROUP_OWNERS=prefix: users can only use groups that are named after them */
    const struct coordinator_settings *groups; /* without functions; NULL: the defaults */
    const char *cluster_id;
    struct backend *backend;
    struct budget *budget;
    struct loop **loops;
    int loops_count;
    struct loop *large_loop;  /* for large requests (request.h); NULL: none */
    struct loop *groups_loop; /* for the group coordinator; NULL: large_loop, or else the first loop */
};

/* Reads a list of SASL mechanisms, "PLAIN,SCRAM-SHA-256", for kafka_settings. 0: it is empty, or has an unknown one. */
uint32_t kafka_sasl_mechanisms(const char *names);

/*
 * Reads defaults for all topics: "message.max.bytes=5000000,cleanup.policy=[compact,delete]". A name is that
 * of a topic's or of a broker's setting. settings say which values are accepted. out is in the arena, and
 * borrows from text. ST_INVALID: problem_out says why; ST_NO_MEMORY.
 */
enum status kafka_topic_defaults(const struct kafka_settings *settings, struct arena *a, const char *text,
                                 struct setting_list *out, struct str *problem_out) MUST_USE;

/*
 * Binds all listeners. Settings and their texts are copied; backend, tls, budget and loops are borrowed. Before the loops start.
 * failed_out  the index of the listener that failed; -1: the failure has another reason
 * ST_INVALID: not an address, or a wildcard without advertised host; others as listener_new.
 */
enum status kafka_new(const struct kafka_settings *settings, struct kafka **out, int *failed_out) MUST_USE;

/* Constant, and valid as long as its kafka. A client learns only the address of its own listener. */
struct kafka_listener {
    struct kafka *kafka;
    struct str name, advertised_host; /* terminated; owned */
    int32_t advertised_port;
    bool has_tls, has_logins, only_reads_and_writes;
    const struct principals *principals;
    struct listener *listener; /* owned */
    struct op drained;
};

/* In the order of the settings. */
const struct kafka_listener *kafka_listeners(const struct kafka *k, int *count_out);

/*
 * Checks whether records can be stored and read now. Blocks for some seconds at most, so it must not run on a loop. The
 * loops must run.
 */
void kafka_check(struct kafka *k, struct backend_check *out);

/*
 * Writes the sizes of topics, and members and lag of consumer groups, as far as the user may describe them.
 * Any thread. user NULL: all. partitions: also the offsets of partitions.
 */
struct snapshot;
void kafka_write_usage(struct kafka *k, const struct snapshot *s, const struct access_user *user,
                       bool partitions, FILE *to);

/* Writes the metrics of requests (base/metrics.h). Any thread. */
void kafka_write_metrics(const struct kafka *k, FILE *to);

/* Starts to accept connections. access: borrowed; NULL only if no listener has logins or principals. Once; any thread. */
void kafka_open(struct kafka *k, struct access *access);

/* Drains all listeners (listener_drain). Fetches stop waiting. done: all connections are closed. Any thread. */
void kafka_stop(struct kafka *k, int64_t drain_ms, struct op *done);

void kafka_free(struct kafka *k); /* after the loops have stopped; takes NULL */
#endif
