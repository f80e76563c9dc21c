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
    int64_t login_idle_ms;                     /* replaces idle_ms before the login */
    uint32_t sasl_mechanisms;                  /* from kafka_sasl_mechanisms; 0: all */
    int64_t login_lifetime_ms;                 /* after this time a client must log in again; 0: never */
    struct oauth *oauth;                       /* checks tokens; borrowed; NULL: no OAUTHBEARER */
    const struct principals *token_principals; /* borrowed; NULL: the name in a token is its principal */
    bool tokens_may_name_root;
    int32_t in_flight_max;    /* requests of one connection that run at the same time */
    bool admits_small_extras; /* memory limits Produce requests, also beyond in_flight_max (session.h) */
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

/* Constant, and valid as long as its kafka. A client learns only the address of its own listener. */
struct kafka_listener {
    struct kafka *kafka;
    struct str name, advertised_host; /* terminated; owned */
    int32_t advertised_port;
    bool has_tls, has_logins, only_reads_and_writes;
    bool is_public; /* not on a loopback address */
    const struct principals *principals;
    struct listener *listener; /* owned */
    struct op drained;
};

/* Writes the metrics of requests (base/metrics.h). Any thread. */
void kafka_write_metrics(const struct kafka *k, FILE *to);
#endif
