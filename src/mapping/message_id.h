/*
 * The ids of the Iggy messages that this program makes (E-2). An Iggy server assigns no ids, and Iggy's
 * connectors use them as primary keys. Any thread; nothing here can fail.
 */
#ifndef MAPPING_MESSAGE_ID_H
#define MAPPING_MESSAGE_ID_H

#include "base/base.h"
#include "base/le.h"
#include "iggy/batch.h"

/* The start of a range of ids. Ranges begin at random places among 2^127, so they do not overlap. */
struct message_ids {
    uint64_t low, high;
};

/*
 * A new range for the numbers below count, for messages that are sent to an Iggy server. Only the first call
 * of a thread is a system call. The process must not fork after that call.
 */
struct message_ids message_ids_take(uint32_t count);

/*
 * The range for the records that a partition of the embedded log got in one leader epoch. Their numbers are
 * their offsets. Clients store these ids, so the result must be the same in every release.
 */
struct message_ids message_ids_derive(const struct uuid *topic_id, uint32_t partition, int32_t leader_epoch);

/* An id of a range; never 0. time_ms, of any value, separates records that have had the same offset. */
static inline struct iggy_u128 message_id_at(struct message_ids ids, uint64_t number, int64_t time_ms) {
    struct iggy_u128 id = {0};
    le_set64(id.b, ids.low + number);
    le_set64(id.b + sizeof ids.low, (ids.high + (uint64_t)time_ms) | UINT64_C(1) << 63);
    return id;
}

/* ---- the ids of idempotent producers. MAPPING.md has their bits, which are a stored format ---- */

#define MESSAGE_PRODUCER_BITS 47
#define MESSAGE_PRODUCER_TAG  (UINT64_C(0x12) << 58)
#define MESSAGE_IS_LAST       (UINT64_C(1) << 31)

/* The key of one epoch of a user's producer in a partition; never 0. partition: a hash. */
uint64_t message_producer(uint64_t partition, struct str principal, int64_t id, int32_t epoch);

/* A key for one message; never 0, and never that of a producer. */
uint64_t message_id_hash(const struct iggy_u128 *id);

/* Bits 32 to 42 of an attempt. With all of them set, the bits below name an alias of the producer (G-64). */
#define MESSAGE_ALIAS_TAG UINT64_C(0x7ff)

/* attempt: differs for each conversion of a batch. sequence: may have passed INT32_MAX. */
static inline struct iggy_u128 message_id_of(uint64_t producer, uint64_t attempt, uint32_t sequence,
                                             bool is_last) {
    const uint64_t high = attempt >> 32 & MESSAGE_ALIAS_TAG;
    struct iggy_u128 id = {0};
    le_set64(id.b, attempt << 32 | (is_last ? MESSAGE_IS_LAST : 0) | (sequence & INT32_MAX));
    le_set64(id.b + sizeof attempt, producer | (high - (high == MESSAGE_ALIAS_TAG)) << MESSAGE_PRODUCER_BITS);
    return id;
}

/* Writes an alias into the ids of a producer's finished batch, or with 0 a new attempt. Join it afterwards. */
void message_ids_set_alias(struct iggy_batch_builder *b, int32_t alias);

/* The alias in the id of a producer's message; 0: none. Release 0.7.0 can have written a random one. */
int32_t message_id_alias(const struct iggy_u128 *id);

/* Consecutive messages of one attempt of a producer's batch. Zeroed is empty. */
struct message_run {
    struct iggy_u128 id; /* of the last message, as the next two */
    int64_t offset;
    int32_t sequence;
    int32_t count;
    uint64_t producer;
    uint64_t content; /* a hash of the payloads and user headers */
};

/* Continues the run, or begins another one. Returns whether m is the last message of a producer's batch. */
bool message_run_add(struct message_run *run, const struct iggy_message *m, int64_t offset);

/* The run after all messages of a batch. Without a producer, only its id and offset are set. */
struct message_run message_run_of(const struct iggy_batch *batch);
#endif
