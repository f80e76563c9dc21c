/* Requests of Kafka's protocol over a broker_link, after tool_connect. Main thread; the calls block. */
#ifndef CLI_ADMIN_REQUESTS_H
#define CLI_ADMIN_REQUESTS_H

#include "cli/admin/tool.h"
#include "wire/kerr.h"
#include "wire/kmsg.h"

#define ANY_BROKER (-1) /* one of the bootstrap addresses */

enum { ENTITY_TOPIC = 2, ENTITY_BROKER = 4, ENTITY_GROUP = 32 }; /* resource types of settings */

/* The highest version of a request that this program and the bootstrap broker have. -1: none. */
int16_t tool_request_version(struct admin_tool *t, const struct schema *schema);

/*
 * Sends a request, a struct of the schema, and decodes its response into the tool's arena. The request is
 * repeated after a lost connection, so a repetition must be harmless. The process ends without a valid
 * response within --timeout, and if the broker lacks this API.
 * Each wait counts in t->stalls_count, and can replace t->metadata.
 * False, never with ANY_BROKER: the broker is not in the cluster, and there is no response.
 */
bool tool_request(struct admin_tool *t, int32_t broker_id, const struct schema *schema, const void *request,
                  void *response_out);

/* Ends the process unless a response has one result for each part of its request. */
void tool_expect_results(int32_t results_count, int32_t parts_count);

/* The broker's message for an error, or else the description of its code. */
const char *tool_error_text(struct admin_tool *t, int16_t code, struct str message);

/* A terminated copy of a text from a response, as tool_printable. A null becomes "null", as in Java. */
const char *tool_shown(struct admin_tool *t, struct str text);
#endif
