/*
 * FetchMessages requests that wait at the server for new messages of a topic, longer than the Kafka client's Fetch that started them (from
 * 0.12.1 on). The client's next Fetch finds the request again. As long as it has no answer, there are no new messages, and the server need
 * not be asked. Everything runs on the loop.
 */
#ifndef BACKEND_IGGY_LONG_WAITS_H
#define BACKEND_IGGY_LONG_WAITS_H

#include "backend/iggy/fetch/reads.h"

/* How long such a request waits at the server. The default limit of servers is 30 s. */
#define LONG_WAIT_MS ((int64_t)25000)

/* Sets t->wait to a request that waits for exactly the parts and offsets of t, if there is one. */
void long_wait_find(struct read_topic *t);

/* Starts one with t->fetch, and sets t->wait. Without memory, or if too many requests are in flight, t->wait stays NULL. */
void long_wait_begin(struct read_topic *t);

bool long_wait_is_answered(const struct read_topic *t);

/* Moves the answer to t->request, and frees t->wait. Returns how many milliseconds the answer took. */
int64_t long_wait_take(struct read_topic *t);

/* Call this before t is freed. Another Fetch may find the request for two seconds. */
void long_wait_leave(struct read_topic *t);
#endif
