/*
 * A cache of the topics to which consumer groups subscribe. The coordinator must not wait for a backend, so it reads this cache (D11-97).
 *
 *   heartbeat with topic names: backend_topics -> [coordinator's loop] group_topics_put -> the coordinator calls group_topics_find
 *   any heartbeat: [coordinator's loop] group_topics_refresh: backend_topics for new and old names -> group_topics_put
 *
 * Unless it says otherwise, a function must be called on the coordinator's loop.
 */
#ifndef KAFKA_GROUP_TOPICS_H
#define KAFKA_GROUP_TOPICS_H

#include "backend/backend.h"
#include "kafka/groups/groups.h"

#define GROUP_TOPICS_MAX      131072 /* names; if there are more, those without a topic are removed first */
#define GROUP_TOPICS_KNOWN_MS 30000  /* after this time a topic is looked up again */
#define GROUP_TOPICS_MISSING_MS \
    5000 /* the same for a name without a topic; consumers send heartbeats as often */
#define GROUP_TOPICS_REFRESH_MS 500 /* between two lookups */
#define GROUP_TOPICS_UNUSED_MS \
    180000 /* a name that no group uses is removed; three times consumer_refresh_ms */
#define GROUP_TOPICS_LOOKUP_MAX 1000 /* names in one lookup */
#define GROUP_TOPICS_LIST_MS    2000 /* with CLUSTER=on: between two lists that show changed topics */
#define GROUP_TOPICS_WAIT_MS    3000 /* time the backend has for a lookup */

struct access;
struct group_patterns;
struct group_topics;

/* All borrowed. */
struct group_topics_settings {
    struct backend *backend;
    struct loop *loop;            /* the coordinator's */
    struct groups *const *groups; /* set before the loops start */
    struct access *const *access; /* for patterns of users */
};

/* Before the loops start. ST_NO_MEMORY. */
MUST_USE enum status group_topics_new(const struct group_topics_settings *settings,
                                      struct group_topics **out);
void group_topics_free(struct group_topics *t); /* after the loops have stopped; takes NULL */

/* coordinator_settings.topic_find. The next group_topics_refresh looks up a new name. */
bool group_topics_find(struct group_topics *t, struct str name, struct group_topic *out);

/*
 * Adds the answer of a backend to a lookup by name, and tells c if a topic that groups have seen has changed. Parts with other errors than "not found"
 * change nothing. Call this before the coordinator handles a heartbeat, also without parts: it sets the time for group_topics_find.
 */
void group_topics_put(struct group_topics *t, struct coordinator *c, const struct backend_topics_part *parts,
                      int32_t count, int64_t now_ms);

/* Looks up new and old names, one lookup at a time. Call this with each heartbeat. */
void group_topics_refresh(struct group_topics *t, int64_t now_ms);

/* Call this after topics were created, deleted or grown: the next refresh looks up all names. Any thread; takes NULL. */
void group_topics_invalidate(struct group_topics *t);
int32_t group_topics_changes(const struct group_topics *t); /* how often that was called */

/* No more lookups: the server stops. Any thread. */
void group_topics_stop(struct group_topics *t);
bool group_topics_is_stopped(const struct group_topics *t);

/* The patterns over these topics (kafka/groups/patterns.h), which are refreshed together with them. */
struct group_patterns *group_topics_patterns(struct group_topics *t);

/* Number of different topics and of partitions in an assignment. */
void group_parts_count(struct group_parts parts, int32_t *topics_out, int32_t *parts_out);
#endif
