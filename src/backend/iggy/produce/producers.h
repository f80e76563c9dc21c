/*
 * The sessions that send records (G-1). A producer id has lanes of its own, and a spare session, so that
 * producers of the same partition do not wait for each other's commits. Producers without an id share lanes and
 * a session, as do those over the limit. lanes.h has the way of a batch. Everything runs on the loop.
 */
#ifndef BACKEND_IGGY_PRODUCERS_H
#define BACKEND_IGGY_PRODUCERS_H

#include "backend/iggy/core/iggy_impl.h"
#include "backend/iggy/produce/record_gaps.h"
#include "backend/sequence_gaps.h"

#define PRODUCER_UNUSED_MS ((int64_t)30000) /* then another producer may take its place (G-2) */
#define PRODUCER_NONE      (-1)             /* the id of producers without one */
#define PRODUCER_BUCKETS   64
#define LANE_BUCKETS       1024
#define LOOKUP_BUCKETS     1021 /* a prime: the loops get new connections in turn */

/* One session, and what goes through it. */
struct producer {
    struct bridge_loop *loop;
    struct iggy_writer *writer; /* NULL: closed */
    int64_t id;                 /* PRODUCER_NONE: shared */
    struct link id_link;        /* in producers->ids */
    struct link use_link;       /* in producers->used, or closing */
    int64_t used_ms;
    struct link calls; /* producer_call */
    int32_t lanes_count;
};

/* Of a loop. */
struct producers {
    struct bridge_loop *loop;
    struct link ids[PRODUCER_BUCKETS]; /* producer.id_link */
    struct link used;                  /* producer.use_link, least recently used first */
    struct link closing;               /* producer.use_link */
    int32_t count, count_max;
    struct producer shared;
    struct iggy_writer *searcher;    /* producers_searcher; closed with shared. NULL: none yet */
    int64_t searched_ms;             /* when it last got a page */
    struct link lanes[LANE_BUCKETS]; /* lane.link */

    /* producer_call.lookup_link, by the connection's number, and in the order of the calls. */
    struct link lookups[LOOKUP_BUCKETS];

    struct sequence_gaps sequence_gaps;
    struct record_gaps record_gaps;
    struct timer sweep;
    int64_t round_trip_us_min; /* for tests: lanes take Iggy to be at least so far away */
};

/* The session for a producer id. It stays open while it has calls. NULL: no memory, or the loop is stopping. */
struct producer *producer_take(struct bridge_loop *l, int64_t id);

/*
 * The session for the polls of tail_read.c, which carries no write (G-65). Borrowed until the loop's next event.
 * NULL: no memory, or the loop has no session for writes.
 */
struct iggy_writer *producers_searcher(struct producers *ps);

MUST_USE enum status producers_new(struct bridge_loop *l, struct producers **out);
void producers_stop(struct producers *ps); /* closes all sessions, which ends all sends */
void producers_free(struct producers *ps); /* takes NULL */
#endif
