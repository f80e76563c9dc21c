/*
 * With CLUSTER=on, librdkafka gets offsets without a leader epoch (D4-28). On the request's loop.
 *
 * If its position has an epoch, a consumer sends OffsetForLeaderEpoch to each new leader. librdkafka can
 * deadlock when it drops a broker for which that request waits (confluentinc/librdkafka#5476). A gateway that
 * is cut off provokes this, because it names leaders that may be down (D4-21). The consumer loses nothing
 * without the request, whose result is a constant (D4-22).
 */
#ifndef KAFKA_HIDDEN_EPOCHS_H
#define KAFKA_HIDDEN_EPOCHS_H

#include "kafka/request.h"

/* Whether the response to this ListOffsets request names the epoch -1. */
bool hidden_epochs_in_offsets(const struct request *r);

/*
 * If the rule applies to this Fetch request, gives each batch of the response a header with the epoch -1. The
 * batches themselves stay as they are, because other consumers share them. Returns memory that the response
 * borrows, for mem_free at the request's end. NULL: the response is unchanged, also for lack of memory.
 */
MUST_USE void *hidden_epochs_apply(const struct request *r, struct fetch_res *response);
#endif
