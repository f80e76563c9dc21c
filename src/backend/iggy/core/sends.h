/* The SendMessages request for messages that the gateway itself writes to one partition. No I/O. */
#ifndef BACKEND_IGGY_SENDS_H
#define BACKEND_IGGY_SENDS_H

#include "iggy/batch.h"
#include "iggy/commands.h"
#include "mapping/topic_map.h"

struct topic_send {
    struct iggy_batch_builder batch;
    struct iggy_send_messages_req body;
    uint64_t wall_us; /* the time of all its messages */
};

/* The names are borrowed until the request is done. */
void topic_send_init(struct topic_send *send, const struct iggy_place *place, uint32_t partition);

/* Copies a message. headers: the user headers, or empty. After an error the earlier messages stay. */
MUST_USE enum status topic_send_add(struct topic_send *send, struct bytes payload, struct bytes headers);

/* The body of the request, valid until the release. At least one message must have been added. */
const struct iggy_send_messages_req *topic_send_finish(struct topic_send *send);

void topic_send_release(struct topic_send *send); /* send may be zeroed, or released already */
#endif
