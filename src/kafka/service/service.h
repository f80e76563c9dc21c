/* The life of the Kafka listeners, and their reports for health checks and metrics. */
#ifndef KAFKA_SERVICE_SERVICE_H
#define KAFKA_SERVICE_SERVICE_H

#include "kafka/kafka.h"

struct snapshot;

/*
 * Binds all listeners. Settings and their texts are copied; backend, tls, budget and loops are borrowed. Before the loops start.
 * failed_out  the index of the listener that failed; -1: the failure has another reason
 * ST_INVALID: not an address, or a wildcard without advertised host; others as listener_new.
 */
MUST_USE enum status kafka_new(const struct kafka_settings *settings, struct kafka **out, int *failed_out);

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
void kafka_write_usage(struct kafka *k, const struct snapshot *s, const struct access_user *user,
                       bool partitions, FILE *to);

/* Starts to accept connections. access: borrowed; NULL only if no listener has logins or principals. Once; any thread. */
void kafka_open(struct kafka *k, struct access *access);

/* Drains all listeners (listener_drain). Fetches stop waiting. done: all connections are closed. Any thread. */
void kafka_stop(struct kafka *k, int64_t drain_ms, struct op *done);

void kafka_free(struct kafka *k); /* after the loops have stopped; takes NULL */
#endif
