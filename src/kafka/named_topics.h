/* Finds the topics of a request that needs a right on the cluster, and none on topics. On the request's loop. */
#ifndef KAFKA_NAMED_TOPICS_H
#define KAFKA_NAMED_TOPICS_H

#include "kafka/request.h"

/* topics: one for each element of the request, in the request's arena. */
typedef void named_topics_fn(struct request *r, const struct backend_topics_part *topics);

/* Calls `done` later, or closes the request. Each element begins with the name of a topic, a struct str. */
void named_topics_find(struct request *r, const void *elements, size_t element_bytes, int32_t count,
                       int32_t timeout_ms, named_topics_fn *done);

/* ST_OK: the topic has this partition. Otherwise ST_NOT_FOUND, or why the topic could not be looked up. */
MUST_USE enum status named_topic_has(const struct backend_topics_part *topic, int32_t partition);
#endif
