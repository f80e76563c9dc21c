/*
 * Which loop serves a producer or a consumer (B-67).
 *
 * The listener cannot distinguish busy connections from idle ones, such as a client's bootstrap connection.
 * So the first Produce or Fetch request chooses the loop. The choice is final, because from then on the Iggy
 * backend keeps the connection's write order and read positions on that loop.
 */
#ifndef KAFKA_PLACEMENT_H
#define KAFKA_PLACEMENT_H

#include "kafka/server.h"

/* Of one connection. Zeroed: it has not produced or fetched yet. */
struct placement {
    struct kafka_loop *loop; /* that counts the connection */
    bool is_consumer;
};

/* The loop of this thread, which must be one of settings.loops. */
struct kafka_loop *placement_current(const struct kafka *k);

/* Sets p if f is a Produce or Fetch request. True: p->loop is not the current loop. */
MUST_USE bool placement_choose(struct placement *p, const struct kafka *k, const struct frame *f,
                               bool would_wait /* for earlier requests, before a move */);

/* The connection no longer counts for its loop. Any thread. */
void placement_release(struct placement *p);
#endif
