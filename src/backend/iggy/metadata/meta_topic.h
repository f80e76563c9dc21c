/* Topics of the gateways themselves, in the stream `<default stream>.meta`. Kafka clients do not see them. */
#ifndef BACKEND_IGGY_META_TOPIC_H
#define BACKEND_IGGY_META_TOPIC_H

#include "backend/iggy/metadata/topic_facts.h"
#include "iggy_client/blocking.h"

#define META_STREAM_BYTES 256

void meta_stream_name(const struct bridge *b, char out[META_STREAM_BYTES]);

/* One persisted partition without retention. Its segments are small, so that a topic log can be trimmed. */
struct topic_plan meta_plan_keep_all(void);

/*
 * Creates the topic, and the stream if that does not exist. Another gateway may create both at the same time.
 * Blocks. Statuses as bridge_status; ST_OK also if the topic exists.
 */
MUST_USE enum status meta_topic_create(const struct bridge *b, struct blocking *server, struct str name,
                                       struct topic_plan *plan, int64_t deadline_ms);
#endif
