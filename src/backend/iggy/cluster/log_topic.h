/* The Iggy topic that holds the cluster log. */
#ifndef BACKEND_IGGY_LOG_TOPIC_H
#define BACKEND_IGGY_LOG_TOPIC_H

#include "backend/iggy/metadata/meta_topic.h"

#define LOG_TOPIC        "cluster_log"
#define LOG_REASON_BYTES 512

/*
 * Creates the topic if it does not exist, and checks that it keeps its records long enough. Blocks.
 * Sets b->log_created_us.
 * reason_out  on failure: one sentence for the operator
 * ST_UNAVAILABLE, ST_TIMED_OUT: a later call may succeed; ST_INVALID: the topic's settings; ST_DENIED ...
 */
MUST_USE enum status log_topic_find(struct bridge *b, struct blocking *server, int64_t deadline_ms,
                                    char reason_out[LOG_REASON_BYTES]);

/*
 * The leader epoch for a gateway without CLUSTER: above all that gateways with CLUSTER=on have agreed on, which
 * running clients may know; 0 without a readable cluster log. Blocks. ST_UNAVAILABLE: a later call may succeed.
 */
MUST_USE enum status log_topic_epoch(const struct bridge *b, struct blocking *server, int64_t deadline_ms,
                                     int32_t *out);

/* One sentence about a request for the topic that has failed with st. command: enum iggy_command_code. */
void log_topic_explain(const struct bridge *b, uint32_t command, enum status st, char out[LOG_REASON_BYTES]);
#endif
