/*
 * Lists of all topics that Kafka clients can see. A loop reads one list at a time, which serves all its
 * callers. Consumers also take the lists of other loops (shared_listing.h). On the loop.
 */
#ifndef BACKEND_IGGY_LISTING_H
#define BACKEND_IGGY_LISTING_H

#include "backend/iggy/metadata/topic_facts.h"
#include "backend/iggy/metadata/waiters.h"
#include "base/arena.h"
#include "iggy/list_cursor.h"

struct listed_topic {
    struct str name; /* Kafka's */
    struct topic_facts facts;
};

/* Never changes. Counted. Any thread. */
struct listing {
    _Atomic int32_t refs;
    int64_t requested_ms; /* monotonic; the data is not older */
    struct arena memory;
    struct listed_topic *topics; /* owned; in name order */
    int32_t topics_count, topics_room;
};

/*
 * op.status  ST_OK: listing is a counted reference. ST_DENIED, ST_UNAVAILABLE, ST_TIMED_OUT, ST_LOGIN_REFUSED, ST_REFUSED, ST_NO_MEMORY; then it
 *            is NULL
 *
 * with_counts is for callers that compare the list with metadata of their own. Unless newer_than_ms is the
 * present, they can get the list of another loop. Its requested_ms can be after loop_now_ms, and before the
 * last listings_invalidate. An error is always that of their own loop.
 */
struct listing_lookup {
    struct waiter;
    bool with_counts; /* those of messages and bytes must be as recent, too */
    struct listing *listing;
    bool has_followed; /* out: it began to wait for the list of another loop */
};
void listing_get(struct bridge_loop *l, struct listing_lookup *lookup, op_fn *done);

/* A topic was created, deleted or changed: later callers get a list that is requested after this call. */
void listings_invalidate(struct listings *ls);

/* NULL: no topic has this name or id. */
const struct listed_topic *listing_find(const struct listing *list, struct str name);
const struct listed_topic *listing_find_id(const struct listing *list, const struct uuid *id);

void listing_unref(struct listing *list); /* takes NULL */

MUST_USE enum status listings_new(struct bridge_loop *l, struct listings **out);
void listings_free(struct listings *ls); /* takes NULL */
#endif
