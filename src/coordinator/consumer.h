/* Groups of the consumer protocol (KIP-848), which may also have classic members. */
#ifndef COORDINATOR_CONSUMER_H
#define COORDINATOR_CONSUMER_H

#include "coordinator/group.h"
#include "coordinator/subscription.h"

#define EPOCH_LEAVE_STATIC (-2) /* also the epoch of an absent static member */

static inline uint64_t part_key(int32_t topic_index, int32_t part) {
    return (uint64_t)(uint32_t)topic_index << 32 | (uint32_t)part;
}
static inline struct consumer_topic *key_topic(const struct group *g, uint64_t key) {
    return g->topics[key >> 32];
}
static inline int32_t key_part(uint64_t key) {
    return (int32_t)(uint32_t)key;
}
bool partitions_have(const struct partitions *p, uint64_t key);
static inline struct group_parts partitions_view(const struct group *g, const struct partitions *p) {
    return (struct group_parts){g, p->keys, p->count > 0 ? p->keys + p->count : p->keys};
}

/* --- consumer_group.c ---------------------------------------------------------------------------------------------------------- */

enum group_state consumer_state(const struct group *g);
/* Begins a new group epoch, and records the reason. */
void consumer_rebalance(struct group *g, struct rebalance_reason reason);
/* Removes the member, and begins a new epoch. */
void consumer_member_remove(struct group_member *m, enum rebalance_cause cause, struct str client_reason);
/* The session ended, or partitions were not released in time: removes the member. */
void consumer_member_expire(struct group_member *m, enum rebalance_cause cause, struct str client_reason);
void consumer_revoke_due(struct deadline *d);
/* Frees the member's subscription and partitions; the member itself stays. */
void consumer_member_clear(struct group_member *m);

/*
 * The member that joins with this id: a new one, the same one again, or a static one that returns. classic: with JoinGroup.
 * Then consumer_serve takes the request over and moves the member one step towards its target. is_new: it was just added.
 */
enum group_outcome consumer_member_joining(struct group *g, const struct group_consumer_heartbeat *h,
                                           struct str id, bool classic, struct group_member **out);
enum group_outcome consumer_serve(struct group_member *m, struct group_consumer_heartbeat *h, bool is_new,
                                  struct str client_reason);

enum group_outcome consumer_check_commit(const struct group *g, struct group_check *check);
enum group_outcome consumer_check_fetch(const struct group *g, const struct group_check *check);

/* --- migration.c: groups with members of both protocols ------------------------------------------------------------------------- */

/*
 * A classic group becomes a consumer group. GROUP_ID_NOT_FOUND: impossible, and problem_out says why;
 * GROUP_NOT_AVAILABLE. After an error nothing has changed.
 */
MUST_USE enum group_outcome migrate_to_consumer(struct group *g, const char **problem_out);
/* A group with only classic members becomes a classic group. Without memory, nothing changes. */
void migrate_to_classic(struct group *g);

/* JoinGroup and SyncGroup of classic members. GROUP_OK: the call has ended. */
MUST_USE enum group_outcome consumer_join(struct group *g, struct group_join *join);
MUST_USE enum group_outcome consumer_sync(struct group_member *m, struct group_sync *sync);
/* Whether the member has to join again for its next step. Begins its time limit. */
bool consumer_must_rejoin(struct group_member *m);

/* --- consumer_topics.c --------------------------------------------------------------------------------------------------------- */

/* References to names in any order, with repetitions. False: out of memory. */
MUST_USE bool subscribed_names_make(struct group *g, const struct str *names, int32_t count,
                                    struct subscribed_names *out);
void subscribed_names_drop(struct group *g, struct subscribed_names *names); /* takes zeroed ones */
static inline bool subscribed_names_equal(const struct subscribed_names *a,
                                          const struct subscribed_names *b) {
    return a->count == b->count && (a->count == 0 || !memcmp(a->at, b->at, (size_t)a->count * sizeof *a->at));
}

/* GROUP_OK, GROUP_INVALID_REGULAR_EXPRESSION, GROUP_NOT_AVAILABLE. */
MUST_USE enum group_outcome consumer_pattern_check(const struct coordinator *c, struct str text);
/* A new pattern without subscribers, unchecked. NULL: out of memory. */
MUST_USE struct consumer_pattern *consumer_pattern_add(struct group *g, struct str text);
/* The pattern for one more member. Also GROUP_MAX_SIZE_REACHED. */
MUST_USE enum group_outcome consumer_pattern_ref(struct group *g, struct str text,
                                                 struct consumer_pattern **out);
void consumer_pattern_unref(struct group *g, struct consumer_pattern *p); /* takes NULL */

/* All names that a member subscribes to, by name or by pattern, sorted, without repetitions. Begin with {m}. */
struct member_topics {
    const struct group_member *m;
    int32_t named, matched; /* positions */
};
struct subscribed_name *member_topics_next(struct member_topics *it); /* NULL: no more */

/*
 * Looks up all patterns and names. Sets change if a topic was created, deleted, recreated or grew; its topic
 * is valid until a subscription changes. False: out of memory, to be repeated.
 */
MUST_USE bool consumer_refresh(struct group *g, struct rebalance_reason *change);
/* False: it is not known yet whether all topics exist that members subscribe to. */
bool consumer_topics_known(const struct group *g);
/* The topic with room for its partitions; new if necessary. NULL: out of memory. */
MUST_USE struct consumer_topic *consumer_topic_open(struct group *g, const struct group_topic *found);
/* Frees topics without subscribers and owners. The members' targets must not have any of their partitions. */
void consumer_topics_tidy(struct group *g);
struct consumer_topic *consumer_topic_find(const struct group *g, const struct uuid *id); /* NULL: none */
struct consumer_topic *consumer_topic_named(const struct group *g, struct str name);      /* NULL: none */

/* --- reconcile.c --------------------------------------------------------------------------------------------------------------- */

struct group_member *partition_owner(const struct group *g, uint64_t key); /* NULL: none */
void partition_own(struct group *g, uint64_t key, struct group_member *m); /* NULL: releases it */
/* Whether the member owns the partition, and got it in this epoch or earlier. False if t is NULL. */
bool consumer_owns_since(const struct group_member *m, const struct consumer_topic *t, int32_t part,
                         int32_t epoch);
/* Releases all partitions of the list, and empties it. */
void partitions_release(struct group *g, struct partitions *p);

/*
 * Moves the member one step towards its target, as far as the partitions allow that its client still owns (count -1: not said).
 * Sets changed if `assigned` changes. False: out of memory, and nothing changed.
 */
MUST_USE bool consumer_reconcile(struct group_member *m, const struct group_topic_parts *owned,
                                 int32_t owned_count, bool *changed);
/* Whether all partitions that the client owns are assigned to the member. */
bool consumer_owns_only_assigned(const struct group_member *m, const struct group_topic_parts *owned,
                                 int32_t owned_count);
/* Whether partitions of the member's target still have another owner. */
bool consumer_waits_for_others(const struct group_member *m);

/* --- assignor.c ---------------------------------------------------------------------------------------------------------------- */

struct str assignor_name(enum assignor assignor);
enum assignor assignor_named(struct str name);          /* ASSIGNOR_NONE: unknown */
enum assignor consumer_assignor(const struct group *g); /* the one that most members ask for */
/* New targets for all members. False: out of memory, and nothing changed. */
MUST_USE bool consumer_assign(struct group *g);
#endif
