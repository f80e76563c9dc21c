/*
 * The time at which Iggy clients see a batch as appended. An Iggy batch stores it. A Kafka batch does not, and
 * shows its greatest timestamp instead. The calls need an open partition, and block.
 */
#ifndef BACKEND_EMBEDDED_APPEND_TIME_H
#define BACKEND_EMBEDDED_APPEND_TIME_H

#include "backend/backend.h"
#include "store/store.h"

struct embedded;

/*
 * Answers a part with OFFSET_BY_APPEND: the first batch that is late enough, or the log's start if that is later
 * (L-44). ST_TIMED_OUT: the monotonic deadline_ms has passed, or the broker stops; a repeated search continues.
 * Others as partition_read.
 */
MUST_USE enum status append_time_find(struct embedded *b, const struct topic *t, struct partition *p,
                                      int64_t deadline_ms, struct backend_offset_part *part);

/* store_retention.appended_ms. Other statuses as partition_read. */
MUST_USE enum status append_time_at(struct partition *p, int64_t offset, int64_t *wall_ms_out);
#endif
