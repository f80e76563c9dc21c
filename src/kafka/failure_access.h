/*
 * The cause of a failed authorization, for failure.c. A decision returns only a status, so the question is
 * asked again when the response is written. On the handler's loop.
 */
#ifndef KAFKA_FAILURE_ACCESS_H
#define KAFKA_FAILURE_ACCESS_H

#include "kafka/clients.h"
#include "kafka/request.h"

/*
 * Replaces the cause of e, and sets its reason. No effect for another error code, or if the refusal has no
 * known explanation. e->topic is set; group: the whole id.
 * Returns the name of the gateway's own Iggy user if Iggy has refused that user, and otherwise NULL.
 */
const char *failure_explain_access(const struct request *r, int16_t code, struct str group,
                                   struct client_error *e);
#endif
