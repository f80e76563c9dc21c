/*
 * Sequence gaps: batches of idempotent producers that have failed and were not sent again yet.
 *
 * When a later batch of the partition is acknowledged, such a producer takes an earlier batch without an answer for stored, because Kafka
 * would have refused the later one. So the batches after a failed one are refused until that one is stored (G-6).
 *
 * They get REQUEST_TIMED_OUT. After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka would send all unacknowledged
 * batches with new sequence numbers, and those that are stored already would be stored twice.
 *
 * The later batches are already in flight, or arrive soon, on the same connection of the client. On its next connection, the client sends
 * everything again that has no answer. One thread at a time.
 */
#ifndef BACKEND_SEQUENCE_GAPS_H
#define BACKEND_SEQUENCE_GAPS_H

#include "backend/backend.h"

#define SEQUENCE_GAPS_MAX 65536 /* of a table; after that, a new gap replaces the oldest */
#define SEQUENCE_GAP_MS_MAX \
    ((int64_t)60000) /* a request takes at most 20 s (D1-3), and clients send it again at once */

/* More than one, because a wrong guess loses records, and a further retry costs only the client's backoff. */
#define SEQUENCE_GAP_RETRIES 3

struct sequence_gap;

/* Zeroed is empty. */
struct sequence_gaps {
    struct sequence_gap *all;    /* owned; a hash table, oldest first */
    int64_t incomplete_until_ms; /* until then a gap is not in the table, for lack of memory or room */
};

/* Call this with the result of each batch. Batches without a sequence number are ignored. */
void sequence_gaps_note(struct sequence_gaps *g, uint64_t connection, const struct backend_append_part *part,
                        bool stored, int64_t now_ms);

/*
 * Call this once for a batch, before sequence_gaps_before. A producer begins a retry with the oldest batch that
 * it still has. So the wait for all earlier batches ends when SEQUENCE_GAP_RETRIES retries in a row begin with
 * this one. is_cluster: one retry is enough, because another gateway has usually stored the missing batches.
 */
void sequence_gaps_arrive(struct sequence_gaps *g, uint64_t connection,
                          const struct backend_append_part *part, bool is_cluster);

/*
 * Call this after sequence_gaps_note, if clients do not repeat a batch with that refusal. Some send it in parts,
 * or begin a new epoch. Others only go on, so one retry of a later batch ends the wait.
 */
void sequence_gaps_note_final(struct sequence_gaps *g, uint64_t connection,
                              const struct backend_append_part *part);

/* Whether a batch before this one is missing. */
bool sequence_gaps_before(const struct sequence_gaps *g, uint64_t connection,
                          const struct backend_append_part *part, int64_t now_ms);

/*
 * Whether a batch of an earlier epoch is missing, and this one is not the first of its epoch. After a final
 * refusal, Java gives its batches in flight the first numbers of a new epoch, and sends later ones at once.
 */
bool sequence_gaps_before_epoch(const struct sequence_gaps *g, uint64_t connection,
                                const struct backend_append_part *part, int64_t now_ms);

/*
 * Whether this batch has failed on its connection, and no earlier one is awaited there. On both backends, only
 * such a batch may skip sequence numbers that the log may have lost (D1-49, G-29).
 */
bool sequence_gaps_begins_retry(const struct sequence_gaps *g, uint64_t connection,
                                const struct backend_append_part *part);

/* Whether the table is incomplete, and this batch is neither the first of its epoch nor that of a retry. */
bool sequence_gaps_may_lack(const struct sequence_gaps *g, uint64_t connection,
                            const struct backend_append_part *part, int64_t now_ms);

/* Frees the gaps that have expired; with INT64_MAX all. */
void sequence_gaps_sweep(struct sequence_gaps *g, int64_t now_ms);
#endif
