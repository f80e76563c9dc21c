/* Kafka's rules for names of topics, checked before any backend call. Any thread. */
#ifndef KAFKA_TOPIC_NAME_H
#define KAFKA_TOPIC_NAME_H

#include "base/arena.h"
#include "base/internal_topics.h"

#define TOPIC_NAME_BYTES_MAX 249

/* 1 to 249 bytes of A-Z a-z 0-9 . _ -, and neither "." nor "..". A null name is not valid. */
bool topic_name_is_valid(struct str name);

/* Kafka's error_message for a name that is not valid. ptr NULL: no memory. */
MUST_USE struct str topic_name_problem(struct arena *a, struct str name);

/* Names that differ only in '.' and '_' are equal here: in Kafka they would have the same metric name, so the second one is refused. */
int topic_name_compare_metric(struct str a, struct str b);
bool topic_name_can_collide(struct str name); /* it has a '.' or a '_' */
#endif
