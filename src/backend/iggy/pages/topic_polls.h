/* Polls of a Kafka topic, and what their pages show about the ends of its partitions. */
#ifndef BACKEND_IGGY_TOPIC_POLLS_H
#define BACKEND_IGGY_TOPIC_POLLS_H

#include "backend/iggy/core/polls.h"
#include "backend/iggy/metadata/ends.h"

/* poll_start_at for a partition of a Kafka topic. metadata: borrowed until done. */
void poll_start(struct poll_request *p, struct bridge_loop *l, const struct topic_metadata *metadata,
                uint32_t partition, op_fn *done);

/* poll_start for a page that tells the end 0 from 1, if the protocol can. Not behind a known end of 1. */
void poll_start_exact(struct poll_request *p, struct bridge_loop *l, const struct topic_metadata *metadata,
                      uint32_t partition, op_fn *done);

/* Who answers the reads of a topic. */
enum end_source page_source(struct bridge *b, const struct topic_metadata *metadata);

/* ends_report for a page. */
int64_t page_report(struct bridge *b, const struct topic_metadata *metadata, int32_t partition,
                    const struct message_page *page);

/* The number of messages to poll for about this many bytes. */
uint32_t poll_count(const struct partition_metadata *partition, int64_t bytes, uint32_t count_max);

/* False: Iggy may have restarted lately, and shows a partition as empty until it has loaded it (D2-26). */
bool topic_is_loaded(struct bridge *b, const struct topic_metadata *metadata);
#endif
