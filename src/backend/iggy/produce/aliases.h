/*
 * The producer under which Iggy gets the batches of a Kafka producer that it has forgotten (G-64). An alias is
 * named by the Kafka sequence with which it begins, and 0 stands for the producer's own id. RETRIES.md has the
 * rule. No I/O and no clock; any thread.
 */
#ifndef BACKEND_IGGY_ALIASES_H
#define BACKEND_IGGY_ALIASES_H

#include "iggy/batch.h"

/* Records of one alias. The limit keeps message ids unique when the producer's sequence wraps. */
#define ALIAS_RECORDS_MAX 1000000000

/* The alias of a batch with this first sequence, if the batch before it had `alias`. */
int32_t alias_continue(int32_t alias, int32_t sequence);

/*
 * The stamp of a batch under an alias. Gateways of all releases must agree on it.
 * own           the stamp with the producer's own id
 * producer_key  as in mapping/message_id.h
 */
struct iggy_producer alias_stamp(struct iggy_producer own, uint64_t producer_key, int32_t alias);
#endif
