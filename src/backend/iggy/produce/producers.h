/*
 * The connections that send records (G-1). Each producer id has a connection of its own, so that its batches reach a partition in order.
 * Producers without an id share one, as do those for whom no connection is left. A connection has many sends in flight.
 *
 *   producer_part: waiting -> producer_send: preparing (version, topic metadata, memory) -> converting -> ready -> sent -> answered
 *
 * Sends leave in the order of the calls, whichever conversion ends first. Everything runs on the loop, except conversions of 64 KiB and more.
 */
#ifndef BACKEND_IGGY_PRODUCERS_H
#define BACKEND_IGGY_PRODUCERS_H

#include "backend/iggy/produce/sequence_gaps.h"
#include "backend/iggy/topics/topic_metadata.h"
#include "iggy/batch.h"

/* Sends in flight on the shared connections of all loops. An Iggy server of 0.11 queues this many for a partition, and does not answer more. */
#define SENDS_MAX          32
#define SENDS_MIN          4                /* on one connection, however many loops there are */
#define PRODUCER_UNUSED_MS ((int64_t)30000) /* then another producer may take its place (G-2) */
#define PRODUCER_NONE      (-1)             /* the id of producers without one */
#define PRODUCER_BUCKETS   64

/* One connection, and what goes through it. */
struct producer {
    struct bridge_loop *loop;
    struct iggy_writer *client; /* NULL: closed */
    int64_t id;                 /* PRODUCER_NONE: shared */
    struct link id_link;        /* in producers->ids */
    struct link use_link;       /* in producers->used, or closing */
    int64_t used_ms;
    struct link calls;   /* producer_call */
    struct link waiting; /* producer_part */
    struct link sends;   /* producer_send, in the order in which they leave */
    int32_t sends_count, sent_count, rerouted_count;
    struct producer_send *preparing; /* the last of sends, or NULL */
    bool draining;                   /* nothing more is sent until everything in flight is answered */
    bool running;                    /* producer_run is on the stack */
};

/* Of a loop. */
struct producers {
    struct bridge_loop *loop;
    struct link ids[PRODUCER_BUCKETS]; /* producer.id_link */
    struct link used;                  /* producer.use_link, least recently used first */
    struct link closing;               /* producer.use_link */
    int32_t count, count_max;
    int32_t sends_max; /* of one connection */
    struct producer shared;
    struct sequence_gaps gaps;
    struct timer sweep;
    struct link free_sends; /* producer_send: they keep the memory of their builder */
    int32_t free_sends_count;
};

/* One part of an append. */
struct producer_part {
    struct link link; /* in producer->waiting, until it is sent */
    struct producer_call *call;
    struct backend_append_part *part;
};

/* One backend_append, in the arena of the request. */
struct producer_call {
    struct backend_append *append;
    struct producer *producer;
    int64_t producer_id;
    struct link link; /* in producer->calls */
    struct timer deadline;
    int64_t used_bytes, used_slots; /* D1-41 */
    int32_t left;                   /* parts without a result, and one more while they are started */
    bool converting;                /* one part at a time (D1-47) */
    bool over_budget;               /* this part and all after it are refused (D1-41) */
    struct producer_part parts[];
};

enum send_phase {
    SEND_PREPARING,
    SEND_CONVERTING,
    SEND_READY,
    SEND_SENT,
    SEND_EARLY, /* stored, while an earlier one for the partition has no answer */
    SEND_REROUTED,
};

/* One batch in flight. */
struct producer_send {
    struct link link; /* in producer->sends, or producers->free_sends */
    struct producer *producer;
    struct producer_part *part;
    enum send_phase phase;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference */
    struct budget_wait memory;
    struct budget *budget;
    int64_t reserved; /* from budget */
    bool pooled, with_producer, rerouted;
    struct work work;
    struct op converted;
    enum status status; /* of the conversion */
    struct iggy_batch_builder builder;
    struct bytes batch; /* in builder */
    struct iggy_send_messages_req body;
    struct iggy_request request;
};

/* ---- producers.c ---- */

/* The connection for a producer id. It stays open while it has calls. NULL: no memory, or the loop is stopping. */
struct producer *producer_take(struct bridge_loop *l, int64_t id);

enum status producers_new(struct bridge_loop *l, struct producers **out) MUST_USE;
void producers_stop(struct producers *ps); /* closes all connections, which ends all sends */
void producers_free(struct producers *ps); /* takes NULL */

/* An empty send; NULL: no memory. */
struct producer_send *producers_take_send(struct producers *ps) MUST_USE;
void producers_return_send(struct producers *ps, struct producer_send *s);

/* ---- send.c ---- */

void send_start(struct producer_send *s);   /* s->producer and s->part are set */
void send_on_late(struct producer_send *s); /* the deadline has passed while it was prepared */
void producer_flush(struct producer *p);    /* sends what is ready */

/* ---- append.c ---- */

/* Prepares the next waiting parts, as far as the limits allow. */
void producer_run(struct producer *p);
void producer_part_end(struct producer_part *part, enum status st);
#endif
