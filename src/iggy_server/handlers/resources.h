/* The changes that one handler makes for another. */
#ifndef IGGY_SERVER_HANDLERS_RESOURCES_H
#define IGGY_SERVER_HANDLERS_RESOURCES_H

#include "iggy_server/command.h"

/*
 * update_resource (0.12) for a user or a stream. Blocks. They return 0, an error of options_check, 41, or
 *   user    20: no such user; 43, 45, 46: the name or status; 4108: root cannot be inactive. users.c
 *   stream  1009: no such stream; 1012, 1013: the name. streams.c
 */
uint32_t user_update_resource(struct command *cmd, const struct iggy_update_resource_req *in);
uint32_t stream_update_resource(struct command *cmd, const struct iggy_update_resource_req *in);

/*
 * Deletes all messages of a topic, and the offsets that Iggy's consumers and groups have stored. New messages
 * get the next offsets, so no Kafka consumer finds itself beyond the end. Blocks. deletions.c
 */
uint32_t topic_purge(struct command *cmd, struct topic *t);
#endif
