/*
 * The latest batches of the producers that number their records, for one partition. With them a batch that is
 * sent twice is stored once, and a batch is refused while an earlier one is missing: a client with several
 * requests in flight sends a lost batch again after the later ones.
 *
 * No I/O: producers.c loads and saves the states. One thread at a time: partition_writer has the lock.
 */
#ifndef BACKEND_EMBEDDED_PRODUCER_STATES_H
#define BACKEND_EMBEDDED_PRODUCER_STATES_H

#include "backend/backend.h"
#include "base/list.h"

#define PRODUCER_BATCHES_KEPT 5 /* Kafka clients have at most this many in flight */

/* By the wall clock, after the last append. The default of Kafka's producer.id.expiration.ms. */
#define PRODUCER_EXPIRY_MS ((int64_t)24 * 3600 * 1000)
/* Monotonic, after the last append. By default, Java repeats a batch for 2 minutes, librdkafka for 5. */
#define PRODUCER_ACTIVE_MS ((int64_t)15 * 60 * 1000)

/* Of one partition. The producer with the oldest append is removed first. */
#define PRODUCER_STATES_KEPT 1024  /* beyond this number, only active producers stay */
#define PRODUCER_STATES_MAX  16384 /* beyond this number, active producers are removed too */

/* Zeroed is empty. */
struct producer_states {
    struct producer_state *by_id; /* owned */
    struct link recent;           /* the longest inactive producer first */
    int64_t gap_end;              /* before this offset, batches may be missing: removed, damaged or lost */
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

/* One moment by both clocks of the server. */
struct producer_time {
    int64_t wall_ms, monotonic_ms;
};

struct kept_batch {
    uint32_t base_sequence;
    int32_t count;
    int64_t base_offset;
};

/* The epoch and the latest batches of one producer. */
struct producer_history {
    int32_t epoch;
    int32_t batches_count;                            /* 0: the producer is new */
    struct kept_batch batches[PRODUCER_BATCHES_KEPT]; /* the newest first */
    int64_t timestamp_ms;                             /* of the newest batch */
    struct producer_time appended;
};

/* The state of a producer before one batch. Valid until the next producer_states_trim or expiry. */
struct producer_undo {
    struct producer_state *producer;
    struct producer_history before;
};

/* Whether the states show that no batch of the producer is missing before this one, or that it is fenced. */
bool producer_states_reach(const struct producer_states *ps, const struct numbered_batch *batch);

/* Whether the producer is known, and the batch skips some of its sequence numbers. */
bool producer_states_leave_gap(const struct producer_states *ps, const struct numbered_batch *batch);

/*
 * Check the batch that would be stored next (D1-13). Changes nothing.
 *
 * ST_OK                the batch is new. Kafka: it may skip sequence numbers that the log may have lost
 * ST_EXISTS            it is stored already, at *offset_out
 * ST_BAD_SEQUENCE      it is neither the next batch, nor exactly one of the kept ones
 * ST_UNKNOWN_PRODUCER  Iggy: the first batch of an unknown producer must have sequence 0. Kafka accepts any
 * ST_FENCED            the producer has a newer epoch
 */
MUST_USE enum status producer_states_check(const struct producer_states *ps,
                                           const struct numbered_batch *batch, int64_t *offset_out);

/* Make a batch the newest of its producer, without a check. ST_NO_MEMORY: nothing has changed. */
MUST_USE enum status producer_states_add(struct producer_states *ps, const struct numbered_batch *batch,
                                         struct producer_time appended, struct producer_undo *undo_out);

/* Take back the last `count` calls of producer_states_add. undos: in the order of those calls. */
void producer_states_undo(struct producer_states *ps, const struct producer_undo *undos, int32_t count);

/* Apply PRODUCER_STATES_MAX, when the added batches are stored. */
void producer_states_trim(struct producer_states *ps);

/* Remove and count the inactive producers that have expired, or exceed PRODUCER_STATES_KEPT (D18-4). */
int32_t producer_states_expire(struct producer_states *ps, struct producer_time now);

/* The states as bytes (docs/internals/STORE.md). *out: owned by the caller (mem_free). ST_NO_MEMORY. */
MUST_USE enum status producer_states_encode(const struct producer_states *ps, uint8_t **out, size_t *len_out);

/*
 * Fill empty states from those bytes. monotonic_ms stands for the time of each producer's last append.
 * ST_CORRUPT, ST_NO_MEMORY: the states stay empty.
 */
MUST_USE enum status producer_states_decode(struct producer_states *ps, struct bytes in,
                                            int64_t monotonic_ms);

/* Copy all producers into the arena. ST_NO_MEMORY. */
MUST_USE enum status producer_states_list(const struct producer_states *ps, struct arena *a,
                                          struct backend_producer **out, int32_t *count_out);

void producer_states_release(struct producer_states *ps); /* empty afterwards */
#endif
