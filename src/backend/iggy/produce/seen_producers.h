/*
 * The idempotent producers whose batches this gateway has stored. Iggy has no command that lists producers
 * (D18-4), and with protocol 0.11 it does not recognize retries (last_batches.h). In memory, and shared by all
 * loops. Any thread.
 */
#ifndef BACKEND_IGGY_SEEN_PRODUCERS_H
#define BACKEND_IGGY_SEEN_PRODUCERS_H

#include "backend/backend.h"
#include "backend/iggy/produce/last_batches.h"

/*
 * Pairs of producer and partition. At the limit, the pair that has been inactive longest is removed, but none
 * with a write in flight. Without room or memory, a batch is written and not recorded.
 */
#define SEEN_PRODUCERS_MAX 16384

/*
 * If the removed pair was active within this time, the table is too small for the producers. The new pair then
 * gets no ATTEMPT_EARLY, because most batches would.
 */
#define SEEN_ACTIVE_MS ((int64_t)300 * 1000)

struct seen_producers;
struct seen_producer;

/* It has the topic's name, because the loops learn the id of a recreated topic at different times. */
struct seen_key {
    uint64_t topic, principal; /* hashes of the names */
    int64_t id;
    int32_t partition;
};

/* A batch of an idempotent producer on its way to Iggy. */
struct seen_batch {
    struct seen_key key;
    struct batch_attempt attempt; /* the caller sets all but the range */
    uint32_t crc;
    int64_t max_timestamp;
    struct iggy_u128 first_id; /* the caller sets it before the write, as the next one */
    int64_t now_ms;            /* monotonic */
    struct seen_producer *row; /* private; set while the batch counts as in flight */
};

/* topic: Kafka's name. principal: empty without one. False: the batch has no sequence numbers. */
bool seen_batch_of(struct str topic, struct str principal, const struct backend_append_part *part,
                   struct seen_batch *out) MUST_USE;

enum status seen_producers_new(struct seen_producers **out) MUST_USE; /* ST_NO_MEMORY */
void seen_producers_free(struct seen_producers *s);                   /* takes NULL */

/*
 * last_batches_begin. After ATTEMPT_WRITE, call seen_producers_note, _doubt or _cancel.
 * wait  of the current loop, or NULL. With ATTEMPT_WAIT it is started, and completes when that write has ended.
 *       It cannot be cancelled.
 */
enum attempt_verdict seen_producers_begin(struct seen_producers *s, struct seen_batch *batch, struct op *wait,
                                          struct written_batch *first_out) MUST_USE;

/* Call this with each batch that Iggy has confirmed, also without seen_producers_begin. part has the result. */
void seen_producers_note(struct seen_producers *s, struct seen_batch *batch, const struct uuid *topic_id,
                         const struct backend_append_part *part);

/* In place of that: the write has no result. If Iggy has the batch, then at from_offset or later. */
void seen_producers_doubt(struct seen_producers *s, struct seen_batch *batch, int64_t from_offset,
                          int64_t append_ms);

/* The batch was not written. No effect on a batch that is not in flight. */
void seen_producers_cancel(struct seen_producers *s, struct seen_batch *batch);

/* last_batches_remove. */
void seen_producers_remove(struct seen_producers *s, const struct seen_key *key,
                           const struct written_batch *batch);

/* Copies the producers of part->partition, which exists, into the arena and sets them in part. ST_NO_MEMORY. */
enum status seen_producers_list(struct seen_producers *s, struct str topic, const struct uuid *topic_id,
                                struct arena *a, struct backend_producers_part *part) MUST_USE;
#endif
