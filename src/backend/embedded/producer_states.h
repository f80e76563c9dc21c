/*
 * The latest batches of the producers that number their records, for one partition. With them a batch that is sent twice is stored once, and a
 * batch is refused while an earlier one is missing: a client with several requests in flight sends a lost batch again after the later ones.
 * In memory, and loaded from the end of the log. One thread at a time: partition_writer has the lock.
 */
#ifndef BACKEND_EMBEDDED_PRODUCER_STATES_H
#define BACKEND_EMBEDDED_PRODUCER_STATES_H

#include "backend/backend.h"
#include "base/list.h"
#include "store/store.h"

#define PRODUCER_STATES_MAX \
    1024 /* of one partition; then the producer without batches for the longest time is removed */

/* Zeroed is empty. */
struct producer_states {
    struct producer_state *by_id; /* owned */
    struct link recent;           /* the longest inactive producer first */
    int64_t gap_end; /* of the last gap that loading has passed; compaction removed batches there */
    bool is_loaded;
};

/* A batch of Kafka's idempotent producers, or with Iggy's producer section. */
struct numbered_batch {
    uint64_t producer_id;
    int32_t producer_epoch;
    uint32_t base_sequence; /* at most INT32_MAX */
    int32_t count;          /* of records or messages */
    bool kafka;             /* Kafka's rules, not Iggy's */
    int64_t base_offset;
    int64_t timestamp_ms; /* the greatest of a Kafka batch; otherwise -1 */
};

/* Load the states from the last 32 MiB of an open partition, once. Blocks. Damage ends the loading. ST_IO, ST_NO_MEMORY. */
enum status producer_states_load(struct producer_states *ps, struct partition *p) MUST_USE;

/*
 * Check the batch that will be stored next, at base_offset (D1-13).
 *
 * ST_OK                the batch is new and now remembered. If it cannot be stored, release the states
 * ST_EXISTS            it is stored already, at *offset_out. Iggy: also if it is older than the remembered batches; *offset_out is -1 then
 * ST_BAD_SEQUENCE      an earlier batch is missing, or a part of this one is stored. Kafka: also if it is older than the remembered batches
 * ST_UNKNOWN_PRODUCER  Iggy: the first batch of an unknown producer must have sequence 0. Kafka accepts any
 * ST_FENCED            the producer has a newer epoch
 */
enum status producer_states_check(struct producer_states *ps, const struct numbered_batch *batch,
                                  int64_t *offset_out) MUST_USE;

/* Whether the states show that no batch of the producer is missing before this one, or that it is fenced. */
bool producer_states_reach(struct producer_states *ps, const struct numbered_batch *batch);

/* Whether a stored batch is among the remembered ones. */
bool producer_states_have(struct producer_states *ps, const struct numbered_batch *batch);

/* Copy all producers into the arena. ST_NO_MEMORY. */
enum status producer_states_list(const struct producer_states *ps, struct arena *a,
                                 struct backend_producer **out, int32_t *count_out) MUST_USE;

void producer_states_release(struct producer_states *ps); /* empty afterwards */
#endif
