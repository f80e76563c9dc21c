/*
 * Groups of a read that outlive the Kafka client's Fetch, so that its next Fetch finds them again:
 *
 *   - a FetchMessages that waits at the server. As long as it has no answer, the server need not be asked
 *   - the requests to a slow node, and their answers
 *
 * Everything runs on the loop.
 */
#ifndef BACKEND_IGGY_LONG_WAITS_H
#define BACKEND_IGGY_LONG_WAITS_H

#include "backend/iggy/fetch/reads.h"

/* How long such a request waits at the server. The default limit of servers is 30 s. */
#define LONG_WAIT_MS ((int64_t)25000)

#define KEPT_READS_MAX 1024 /* groups of one loop between two Fetches */

/* Takes a group, which is in no list, from a read that ends. Another Fetch may find it for two seconds. */
void long_wait_leave(struct read_topic *t);

/* If a group has exactly the partitions and offsets of t, it replaces t, which is freed. Returns it, or t. */
struct read_topic *long_wait_resume(struct read_topic *t) MUST_USE;

/* read_topic_done for a group without a read. */
void long_wait_on_done(struct read_topic *t);

/* Ends all groups without a read. */
void long_waits_stop(struct bridge_loop *l);
#endif
