/* What the requests of administrators have in common. */
#ifndef KAFKA_ADMIN_H
#define KAFKA_ADMIN_H

#include "kafka/request.h"

#define ADMIN_PARTITIONS_MAX         1000  /* of a topic (D6-5) */
#define ADMIN_REQUEST_PARTITIONS_MAX 10000 /* that one request may create, as in Kafka */

#define ADMIN_TOO_MANY_PARTITIONS STR("A topic may have at most 1000 partitions.")

enum resource_type {
    RESOURCE_TOPIC = 2,
    RESOURCE_BROKER = 4,
    RESOURCE_BROKER_LOGGER = 8,
    RESOURCE_CLIENT_METRICS = 16,
    RESOURCE_GROUP = 32
};

/* Error for a resource name that is not this node's id; len -1: no error. any: "" is also valid, and means all nodes. */
struct str admin_node_problem(struct request *r, struct str name, bool any);

/* Logs new settings that have no effect: compaction for each topic (D6-3), and min.insync.replicas above 1 once (D6-5). */
void admin_warn_of_settings(const struct request *r, struct str topic, const struct backend_setting *settings,
                            int32_t count);

/* The deadline of a request with this timeout_ms: 1 s to 10 minutes after its arrival (D6-7). Monotonic. */
int64_t admin_deadline_ms(const struct request *r, int32_t timeout_ms);

/* Allows 64 MiB more for a request whose response does not depend on the size of the request. */
void admin_allow_listing(struct request *r);

/* backend_defaults, in the request's memory. False: the request has been closed. */
MUST_USE bool admin_defaults(struct request *r, struct setting_list *out);

/*
 * Error for a manual partition assignment, which must name replicas_count different brokers; len -1: no
 * error. Static text.
 */
struct str admin_assignment_problem(const struct request *r, struct int32s brokers, int32_t replicas_count);

/* The error_message for a status of a backend; null if Kafka sends none. Static text. */
struct str admin_message(enum status st);

/* Version 4. */
struct uuid admin_random_uuid(void);
#endif
