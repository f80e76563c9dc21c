/*
 * What a gateway knows about an idempotent producer and its partition, and what that means for the next batch
 * (G-22). docs/internals/RETRIES.md has the rule and its reasons. No I/O and no clock; times are monotonic.
 * One thread at a time.
 */
#ifndef BACKEND_IGGY_LAST_BATCHES_H
#define BACKEND_IGGY_LAST_BATCHES_H

#include "base/range_set.h"

#define LAST_BATCHES_MAX 5       /* Kafka's limit of max.in.flight.requests.per.connection with idempotence */
#define REACH_MS         10000   /* a search ends so long before its batch's greatest timestamp (G-66) */
#define FUTURE_MS_MAX    1000    /* REACH_MS does not apply to a timestamp over this far in the future */
#define NEW_END_US       1000000 /* maximum age of the known end for a new producer (G-41) */

/* An alias is used without a search only so long after its last batch, which is then within every reach. */
#define ALIAS_IDLE_US ((int64_t)REACH_MS * 1000 / 2)

/* A batch that the gateway has written or read. Iggy may have lost it since. */
struct logged_batch {
    int64_t last_offset;
    int32_t last_sequence, count;
    int32_t alias;        /* aliases.h */
    uint64_t content;     /* a hash of its payloads and headers; from a read, as the next three */
    int64_t time_ms;      /* of its last message */
    int64_t read_us;      /* when the last read that has shown it began */
    int32_t nodes_count;  /* that have shown it in that read */
    int64_t confirmed_us; /* the last read_us with a majority of the nodes; 1: only written; 0: neither */
};

/* Of one producer, epoch and user in one partition. Zeroed is empty. */
struct last_batches {
    struct logged_batch all[LAST_BATCHES_MAX + 1]; /* by offset */
    int32_t count;
    int64_t sought_offset, sought_us; /* the last_offset and the start of the last ATTEMPT_READ_BATCH */
    int64_t from_offset;              /* the end before this gateway sent the first batch; otherwise 0 */
    int64_t searched_until;           /* the end of the last search for a refused batch; 0: none */
    int32_t searched_sequence;        /* its result serves the batches that end with this one or later */
    uint64_t searched_wall_us;        /* its reach */
    struct number_range unsearched;   /* the offsets that it has left at its pause; empty: it is complete */
    int64_t paused_us;                /* when it has paused */

    uint64_t connection; /* of the last batch that this gateway has sent, as the next five */
    int64_t term;        /* 0: it has sent none. With protocol 0.12, only a confirmed batch counts */
    int64_t sent_us;     /* with protocol 0.12; not later than its write */
    int32_t next_sequence;
    int32_t alias;
    bool is_unsure; /* it has failed, or is not the last in the log */

    bool is_fenced;        /* the producer has begun its next epoch */
    const void *writer;    /* has a write in flight; only compared. NULL: none */
    int32_t writing_count; /* batches in that write */

    bool is_refused; /* the last attempt, which had the next two */
    uint64_t refused_connection;
    int32_t refused_sequence;
};

/* Of one partition. Zeroed is empty. */
struct partition_tail {
    struct range_set known;     /* the offsets that the gateway has written or read */
    int64_t end, end_us, term;  /* the result, the start and the term of the last ATTEMPT_READ_END */
    int64_t alone_us;           /* from that end until this time, only this gateway has written */
    int64_t first_batches_from; /* no first batch is searched below this offset (G-41) */
    int64_t old_until;          /* the messages below this offset were appended until old_wall_us (G-66) */
    uint64_t old_wall_us;
};

/* A batch that is about to be written. */
struct batch_attempt {
    int32_t sequence, count;
    uint64_t connection;
    const void *writer; /* has one write in flight at a time; not NULL */
    int64_t term;       /* above 0 */
    int64_t arrived_us, now_us;
    int64_t known_end;      /* with sequence 0: the partition has at least this end; otherwise 0 */
    bool is_issued_here;    /* with sequence 0: no other process can have written for the producer */
    bool is_first_epoch;    /* of the producer */
    bool is_cluster;        /* a former leader may still be writing */
    bool is_cut_off;        /* other gateways can write for the producer within this term */
    bool is_crowded;        /* the gateway may have removed the producer for lack of room */
    bool begins_retry;      /* sequence_gaps_begins_retry */
    bool is_different;      /* from the batch that ATTEMPT_REPEATED has named */
    uint64_t reach_wall_us; /* by Iggy's clock, no first attempt is older; 0: unknown */
    int64_t refused_us;     /* when Iggy has last refused its stamp; 0: it has not */
    bool is_known; /* Iggy has refused the sequence of one of its stamps, so it holds that producer */
    int32_t alias; /* with which it was sent last, or is sent next; aliases.h */

    struct number_range wanted;   /* out: the offsets for ATTEMPT_READ_TAIL and ATTEMPT_READ_BATCH */
    uint64_t wanted_wall_us;      /* out, from last_batches_explain: the reach of that ATTEMPT_READ_TAIL */
    bool resumes;                 /* out, the same: `wanted` is the rest of a search that has paused */
    bool is_first;                /* out: the batch counts as a first one, and is searched in one page */
    struct logged_batch repeated; /* out, with ATTEMPT_REPEATED */
    int64_t end;                  /* private, at first 0: later messages do not prolong the reads */
};

/* After the wait or the read of the last four, ask again. */
enum attempt_verdict {
    ATTEMPT_WRITE,
    ATTEMPT_REPEATED, /* Iggy has a batch with these sequence numbers; compare the content */
    ATTEMPT_REFUSED,  /* with an error that clients retry (G-29) */
    ATTEMPT_OUT_OF_ORDER,
    ATTEMPT_WAIT, /* for the write in flight, which may hold the same batch */
    ATTEMPT_READ_END,
    ATTEMPT_READ_TAIL,
    ATTEMPT_READ_BATCH,
};

/* After INT32_MAX comes 0. */
static inline int32_t sequence_plus(int32_t sequence, int64_t count) {
    return (int32_t)((sequence + count) & INT32_MAX);
}

/* Sequence numbers wrap, so they are compared by the shorter distance. */
#define SEQUENCES_HALF (INT32_C(1) << 30)

static inline bool sequence_is_after(int32_t sequence, int32_t other) {
    return sequence_plus(other, -(int64_t)sequence) >= SEQUENCES_HALF;
}

/* batch_attempt.reach_wall_us for a batch with this greatest timestamp. */
uint64_t reach_of(int64_t timestamp_ms, int64_t wall_ms);

MUST_USE enum attempt_verdict last_batches_judge(const struct last_batches *l, const struct partition_tail *t,
                                                 struct batch_attempt *a);

/*
 * The same for a write without a result (G-28), whose last message is the only batch that l can get. It is at
 * from_offset or later, unless the log has shrunk. ATTEMPT_WRITE: Iggy does not have it.
 */
MUST_USE enum attempt_verdict last_batches_look_up(const struct last_batches *l,
                                                   const struct partition_tail *t, struct batch_attempt *a,
                                                   int64_t from_offset);

/*
 * The same for a batch with refused_us (G-50, G-64). Never ATTEMPT_WAIT. Its ATTEMPT_READ_TAIL also reads the
 * offsets that are known, and ends with last_batches_searched. ATTEMPT_WRITE: with another alias.
 */
MUST_USE enum attempt_verdict last_batches_explain(struct last_batches *l, const struct partition_tail *t,
                                                   struct batch_attempt *a);

/* Iggy has refused the batch's stamp. is_known: for its sequence, and not as that of an unknown producer. */
void attempt_refuse(struct batch_attempt *a, bool is_known, int64_t now_us);

/* Protocol 0.12: the alias with which a batch is sent first. */
int32_t last_batches_alias(const struct last_batches *l, const struct batch_attempt *a);

/* Protocol 0.12: Iggy has confirmed the batch. base_offset -1: unknown. */
void last_batches_stamped(struct last_batches *l, const struct batch_attempt *a, int64_t base_offset);

/* One ATTEMPT_READ_TAIL of last_batches_explain. */
struct refused_search {
    struct number_range offsets; /* that it has covered */
    struct number_range rest;    /* the lower offsets that it has left at a pause; empty: none */
    int32_t last_sequence;       /* of the batch that was sought */
    uint64_t reach_wall_us;
    int64_t ended_us;
    bool has_resumed; /* batch_attempt.resumes */
};

/* Replaces the batches in the covered offsets, which Iggy may have lost, by those that the search has found. */
void last_batches_searched(struct last_batches *l, const struct last_batches *found,
                           const struct refused_search *search);

/* Protocol 0.11: the caller follows this verdict. After ATTEMPT_WRITE, it calls last_batches_end. */
void last_batches_begin(struct last_batches *l, const struct batch_attempt *a, enum attempt_verdict verdict);

/* The batch is no longer in flight. base_offset -1: unknown, or not stored. */
void last_batches_end(struct last_batches *l, struct partition_tail *t, const struct batch_attempt *a,
                      bool is_stored, int64_t base_offset);

/* Adds a batch from a page, in any order. Returns whether `majority` nodes have now shown it in this read. */
bool last_batches_add(struct last_batches *l, const struct logged_batch *batch, int32_t majority);

/* Call this with each stored batch, also without a producer. */
void partition_tail_written(struct partition_tail *t, struct number_range offsets, int64_t sent_us);
#endif
