/* Topics of the gateways themselves, in the stream `<default stream>.meta`. Kafka clients do not see them. */
#ifndef BACKEND_IGGY_META_TOPIC_H
#define BACKEND_IGGY_META_TOPIC_H

#include "backend/iggy/topics/topic_facts.h"
#include "iggy/batch.h"
#include "iggy_client/blocking.h"

#define META_STREAM_BYTES 256

void meta_stream_name(const struct bridge *b, char out[META_STREAM_BYTES]);

/* One persisted partition without retention. */
struct topic_plan meta_plan_keep_all(void);

/*
 * Creates the topic, and the stream if that does not exist. Another gateway may create both at the same time.
 * Blocks. plan: changed by topic_plan_adapt. Statuses as bridge_status; ST_OK also if the topic exists.
 */
enum status meta_topic_create(const struct bridge *b, struct blocking *server, struct str name,
                              struct topic_plan *plan, int64_t deadline_ms) MUST_USE;

/* A batch of one message. out is valid until the builder is released; a failure releases it. ST_NO_MEMORY. */
enum status meta_batch_build(struct iggy_batch_builder *builder, struct bytes payload,
                             struct bytes *out) MUST_USE;
#endif
