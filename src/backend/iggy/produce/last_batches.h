/*
 * The last batches that this gateway has stored for one idempotent producer in one partition, and what they
 * mean for its next batch (G-22). Protocol 0.11 has no sequence numbers, so Iggy cannot recognize a retry.
 *
 * Unlike a Kafka broker, a gateway does not see all batches: another gateway may have stored some, and a write
 * can end without a result. So a gap or an old epoch is no lasting error. No I/O and no clock. One thread at a time.
 */
#ifndef BACKEND_IGGY_LAST_BATCHES_H
#define BACKEND_IGGY_LAST_BATCHES_H

#include "iggy/iggy.h"

#define LAST_BATCHES_MAX 5 /* Kafka's limit of max.in.flight.requests.per.connection with idempotence */

/* The sequence numbers of a batch. After INT32_MAX comes 0. */
struct sequence_range {
    int32_t first, count;
    int16_t epoch;
};

/* A batch that was sent to Iggy, and not refused. Iggy may have lost it since. */
struct written_batch {
    struct sequence_range range;
    uint32_t crc;                   /* of Kafka's batch */
    int64_t base_offset, append_ms; /* as in the response */
    struct iggy_u128 first_id;      /* of its first message */
    bool is_in_doubt; /* the write has no result. If Iggy has it, then at base_offset or later */
    int64_t sent_ms;  /* monotonic: when a write in doubt began */
};

/* Zeroed is empty. */
struct last_batches {
    struct written_batch all[LAST_BATCHES_MAX]; /* the oldest first */
    int32_t count;
    struct sequence_range written; /* of the last added batch that is not in doubt */
    uint64_t connection;           /* the newest one with an added batch */

    const void *writer;            /* has a write in flight; only compared. NULL: none */
    int32_t writing_count;         /* batches in that write */
    struct sequence_range writing; /* the last of them */

    struct sequence_range late; /* of the last batch that got ATTEMPT_LATE */
    uint64_t late_connection;
    struct sequence_range early; /* of the last batch that got ATTEMPT_EARLY; count 0: none */
};

/* A batch that is about to be written. */
struct batch_attempt {
    struct sequence_range range;
    uint64_t connection; /* of the client; a newer one has a higher number */
    const void *writer;  /* has one write in flight at a time; not NULL */
    bool joins;          /* the batch is not the first of its write */
    bool may_overtake;   /* earlier batches of the producer may be missing */
};

enum attempt_verdict {
    ATTEMPT_WRITE,    /* write the batch, and then call last_batches_end */
    ATTEMPT_WAIT,     /* ask again after the write in flight, which may hold the same batch */
    ATTEMPT_REPEATED, /* a batch with these numbers was written */

    /*
     * The producer has gone past this batch on a newer connection, so this connection is probably closed. The
     * batch gets an error that clients retry. If it comes again on this connection, it is written.
     */
    ATTEMPT_LATE,

    /*
     * With may_overtake: the batch does not continue the last one. It gets an error that clients retry, which
     * they do only after all earlier batches are acknowledged. Then it is written, on any connection (G-29).
     */
    ATTEMPT_EARLY,
};

/* first_out is set with ATTEMPT_REPEATED. A batch that joins changes nothing, except with ATTEMPT_WRITE. */
enum attempt_verdict last_batches_begin(struct last_batches *l, const struct batch_attempt *attempt,
                                        struct written_batch *first_out) MUST_USE;

/* One batch with ATTEMPT_WRITE is no longer in flight, whatever its result. */
void last_batches_end(struct last_batches *l);

/*
 * Adds a batch that came on this connection, or replaces the one with its sequence numbers. Without a base
 * offset, no retry is recognized.
 */
void last_batches_add(struct last_batches *l, const struct written_batch *batch, uint64_t connection);

/* Iggy does not have this batch. A later write with the same sequence numbers stays. */
void last_batches_remove(struct last_batches *l, const struct written_batch *batch);
#endif
