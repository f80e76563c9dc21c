/*
 * Recent metadata for consumers. When the gateway reads many topics that get no messages, or only its own, one
 * listing shows that no other writer has added any (D2-46). On the loop.
 */
#ifndef BACKEND_IGGY_FETCH_LOOKUPS_H
#define BACKEND_IGGY_FETCH_LOOKUPS_H

#include "backend/iggy/metadata/listing.h"
#include "backend/iggy/metadata/topic_metadata.h"

/*
 * in   name, id, use, newer_than_ms and deadline_ms of `topic`; may_poll
 * out  op.status and topic.metadata, as in topic_lookup; must_poll. op can be cancelled
 */
struct fresh_lookup {
    struct op op;
    struct topic_lookup topic;
    bool may_poll;  /* the caller can handle must_poll */
    bool must_poll; /* another writer has added messages, and the counters do not show in which partition */

    struct listing_lookup listing; /* private, as the next one */
    bool is_canceled;
};

/*
 * True: the cached metadata are recent enough and may be used; topic.metadata is set, and `done` does not
 * follow.
 */
MUST_USE bool fresh_look_up(struct bridge_loop *l, struct fresh_lookup *lookup, op_fn *done);

/* Whether listings would serve this quiet topic now, if it got no wait at the server (D2-98). */
bool listing_replaces_wait(struct bridge_loop *l, const struct topic_metadata *m);

/* Whether this topic needs its own GetTopic again. quiet_count: the topics that listings serve (D2-96). */
bool topic_is_due(const struct topic_metadata *m, int32_t quiet_count, int64_t now_ms);
#endif
