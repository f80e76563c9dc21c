/* Stores brokers that a client has chosen for existing partitions, with CLUSTER=on (D6-4). On the request's loop. */
#ifndef KAFKA_REASSIGN_H
#define KAFKA_REASSIGN_H

#include "kafka/request.h"

struct reassign_choice {
    int32_t partition; /* at least 0 */
    struct int32s brokers;
};

/* Borrowed until done. */
struct reassign_topic {
    struct str name;
    const struct reassign_choice *choices;
    int32_t choices_count; /* 0: nothing is done */
    enum status status;    /* out; as backend_configure. ST_TOO_BIG: the topic's choices exceed their limit */
};

typedef void reassign_fn(void *user);

/* Calls `done`, at once or later, or closes the request. The caller has checked the rights and the brokers. */
void reassign_start(struct request *r, struct reassign_topic *topics, int32_t count, int64_t deadline_ms,
                    reassign_fn *done, void *user);

/* Kafka's error for a status, and its message. */
int16_t reassign_error(enum status st);
struct str reassign_message(enum status st);
#endif
