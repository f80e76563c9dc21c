/* The sizes of all topics, and the state and the lag of all consumer groups, for pages that show them. */
#ifndef KAFKA_SNAPSHOT_H
#define KAFKA_SNAPSHOT_H

#include "backend/backend.h"
#include "kafka/groups/groups.h"

struct kafka;

struct snapshot_assigned {
    struct snapshot_assigned *next;
    struct str topic;
    int32_t partition;
};

struct snapshot_group {
    struct snapshot_group *next;
    struct str name;
    enum group_state state;
    enum group_type type;
    int64_t members_count, rebalances;
    int64_t recent_rebalances; /* as rebalance_counts.recent */
    int64_t idle_ms;           /* since its last member or commit; -1: it has members; INT64_MAX: unknown */
    struct snapshot_assigned *uncommitted; /* a list of assigned partitions without a committed offset */
};

/* Everything is in `memory`. A part that could not be read in time has its own status. */
struct snapshot {
    struct arena memory;
    struct backend_usage usage;
    struct backend_groups stored; /* the groups with committed offsets; with ST_OK, offsets is set for each */
    struct snapshot_group *groups; /* a list of those, and of all that the coordinator has */
    bool has_groups;               /* the coordinator has answered */

    /* Only from snapshot_take: the same groups by idle_ms, then by name. */
    struct snapshot_group **ranked;
    int32_t ranked_count;
};

/* Blocks for about 7 s at most, so it must not run on a loop. The loops must run. */
void snapshot_take(struct kafka *k, struct snapshot *out);

/*
 * Cheaper parts of a snapshot: the sums of all topics; or the groups, with the usage of only the topics that
 * they have offsets or assignments in. Only there, groups have `uncommitted`. Statuses as in backend.h.
 * Groups may take 2 s longer, and the offsets of some may be unread even with ST_OK.
 * Release `out` after a failure, too.
 */
MUST_USE enum status snapshot_take_topics(struct kafka *k, struct snapshot *out);
MUST_USE enum status snapshot_take_groups(struct kafka *k, struct snapshot *out);

void snapshot_release(struct snapshot *s);

/* Where committed offsets stand in their partitions. */
struct lag {
    int64_t records;      /* from the offsets on, that are still stored */
    int64_t lost;         /* from the offsets on, that have been deleted */
    int64_t beyond_count; /* offsets beyond the end, which add no records */
};

/* All zero if the partition does not exist any more. */
struct lag snapshot_lag(const struct snapshot *s, const struct backend_committed_part *part);
void lag_add(struct lag *sum, struct lag more); /* saturates */

/* Whether s shows that a partition has no records. Only then its lag is known without a committed offset. */
bool snapshot_is_empty(const struct snapshot *s, struct str topic, int32_t partition);

/* Borrowed from s. Without offsets it has no parts; with a status they are unknown. */
const struct backend_committed *snapshot_offsets(const struct snapshot *s, struct str group);

/* Calls `visit` for each partition of a member. Only in the callback of the call g. */
typedef void assigned_fn(void *user, struct str topic, int32_t partition);
void member_visit_assigned(const struct group_describe *g, struct group_member_view *member,
                           assigned_fn *visit, void *user);
#endif
