/*
 * Sequence gaps: batches of idempotent producers that have failed and were not sent again yet.
 *
 * When a later batch of the partition is acknowledged, such a producer takes an earlier batch without an answer for stored, because Kafka
 * would have refused the later one. So the batches after a failed one are not acknowledged until that one is stored (G-6). An Iggy server
 * that checks sequence numbers itself does not need this.
 *
 * The later batches are already in flight, or arrive soon, on the same connection of the client. On its next connection, the client sends
 * everything again that has no answer. All functions run on one loop.
 */
#ifndef BACKEND_IGGY_SEQUENCE_GAPS_H
#define BACKEND_IGGY_SEQUENCE_GAPS_H

#include "backend/backend.h"

#define SEQUENCE_GAPS_MAX 1024 /* of a loop; after that, a new gap replaces the oldest */
#define SEQUENCE_GAP_MS_MAX \
    ((int64_t)60000) /* a request takes at most 20 s (D1-3), and clients send it again at once */

/* The missing batches of one producer in one partition. */
struct sequence_gap {
    uint64_t connection;
    int64_t producer_id;
    uint64_t topic_hash;
    int32_t partition;
    int16_t epoch;
    uint32_t first; /* the sequence number of the first missing batch */
    uint32_t end;   /* the one after the last failed batch */
    int64_t until_ms;
};

/* Zeroed is empty. */
struct sequence_gaps {
    int32_t count, oldest;
    struct sequence_gap all[SEQUENCE_GAPS_MAX];
};

/* Call this with the result of each batch. Batches without a sequence number are ignored. */
void sequence_gaps_note(struct sequence_gaps *g, uint64_t connection, const struct backend_append_part *part,
                        bool stored, int64_t now_ms);

/* Whether a batch before this one is missing. */
bool sequence_gaps_before(const struct sequence_gaps *g, uint64_t connection,
                          const struct backend_append_part *part, int64_t now_ms);
#endif
