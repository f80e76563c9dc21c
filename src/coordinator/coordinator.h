/*
 * The coordinator of all Kafka consumer groups: members and assignments of classic groups (JoinGroup, SyncGroup) and of groups of the
 * consumer protocol (KIP-848).
 *
 * A state machine without I/O, threads or a clock. Time is monotonic milliseconds and an argument; an earlier time than the last one counts
 * as the last one. Calls must not overlap; kafka/groups/groups.c holds a lock for that.
 *
 * Each request is a struct that the caller embeds, zeroes and fills in up to the empty line; the fields behind that line are the response.
 * call.done runs exactly once, usually before the function returns. JoinGroup and SyncGroup may wait; then `done` runs in a later call or in
 * coordinator_tick. Pointers in the request must be valid until the function returns, those in the response are valid until `done` returns.
 * `done` owns the struct again, and must not call the coordinator.
 */
#ifndef COORDINATOR_COORDINATOR_H
#define COORDINATOR_COORDINATOR_H

#include "base/arena.h"
#include "base/list.h"
#include "coordinator/rebalance.h"

struct coordinator;
struct group;
struct group_member;

/* The result of a call, with the names and numbers of Kafka's error codes. kafka/errors.c translates it. */
enum group_outcome {
    GROUP_OK,                      /* 0 */
    GROUP_LOADING,                 /* 14: the group is being loaded, or its owner is in doubt */
    GROUP_NOT_AVAILABLE,           /* 15: a limit of the whole server, or out of memory; the client retries */
    GROUP_NOT_COORDINATOR,         /* 16: the server is stopping, or another gateway owns the group */
    GROUP_ILLEGAL_GENERATION,      /* 22 */
    GROUP_INCONSISTENT_PROTOCOL,   /* 23 */
    GROUP_INVALID_ID,              /* 24 */
    GROUP_UNKNOWN_MEMBER,          /* 25 */
    GROUP_INVALID_SESSION_TIMEOUT, /* 26 */
    GROUP_REBALANCE_IN_PROGRESS,   /* 27 */
    GROUP_UNSUPPORTED_VERSION,     /* 35: a member of a consumer group commits with a version below 9 */
    GROUP_INVALID_REQUEST,         /* 42 */
    GROUP_NON_EMPTY,               /* 68 */
    GROUP_ID_NOT_FOUND,            /* 69 */
    GROUP_MEMBER_ID_REQUIRED,      /* 79 */
    GROUP_MAX_SIZE_REACHED,        /* 81 */
    GROUP_FENCED_INSTANCE,         /* 82 */
    GROUP_FENCED_EPOCH,            /* 110 */
    GROUP_UNRELEASED_INSTANCE,     /* 111 */
    GROUP_UNSUPPORTED_ASSIGNOR,    /* 112 */
    GROUP_STALE_EPOCH,             /* 113 */
    GROUP_INVALID_REGULAR_EXPRESSION, /* 128 */
    GROUP_CANCELED,                   /* by coordinator_cancel; no client waits for the response */
};

enum group_type {
    GROUP_CLASSIC,
    GROUP_CONSUMER,
};

enum group_state {
    GROUP_STATE_DEAD, /* does not exist */
    GROUP_STATE_EMPTY,
    GROUP_STATE_PREPARING_REBALANCE,  /* classic: JoinGroup requests are collected */
    GROUP_STATE_COMPLETING_REBALANCE, /* classic: waits for the leader's assignments */
    GROUP_STATE_STABLE,
    GROUP_STATE_ASSIGNING,   /* consumer: the next heartbeat computes a new target */
    GROUP_STATE_RECONCILING, /* consumer: members move to the target */
};

/* As Kafka writes them: "PreparingRebalance", "classic". Any thread. */
const char *group_state_text(enum group_state state);
const char *group_type_text(enum group_type type);

/* A topic, as topic_find returns it. */
struct group_topic {
    struct uuid id;
    int32_t parts_count; /* -1, if topic_find returns false: not known yet */
};

/* The state of a pattern that members subscribe with. */
enum group_pattern {
    GROUP_PATTERN_INVALID,
    GROUP_PATTERN_NOT_AVAILABLE, /* too many patterns, or out of memory */
    GROUP_PATTERN_NOT_KNOWN_YET, /* valid; coordinator_topics_changed is called when its topics are known */
    GROUP_PATTERN_KNOWN,
};

/* The topics that match a pattern. */
struct group_matches {
    /* In: the version of the last result, 0: none. Out: if the version is another one, names and count are set. */
    int64_t version;
    const struct str *names; /* without repetitions; valid until the next callback */
    int32_t count;
};

/* The session timeout of members of a consumer group, and the interval of their heartbeats. */
struct group_times {
    int32_t session_ms, heartbeat_ms;
};

/* The settings that can refuse a call. */
enum group_limit {
    LIMIT_SESSION_MIN,
    LIMIT_SESSION_MAX,
    LIMIT_GROUPS,
    LIMIT_GROUP_SIZE,
    LIMIT_MEMBERS,
    LIMIT_BLOB,
    LIMIT_ROSTER,
    LIMIT_MEMORY,
    LIMIT_UPGRADE,
};

/* Limits and callbacks. coordinator_settings_default sets the limits (D11-80). Callbacks must not block; NULL is allowed except for `random`. */
struct coordinator_settings {
    int32_t session_min_ms, session_max_ms; /* of classic members */
    int32_t rebalance_max_ms;               /* longer rebalance timeouts are cut to this */
    int32_t initial_delay_ms;               /* how long the first rebalance waits for more members */
    int32_t empty_keep_ms;                  /* after this time, an Empty group without offsets is removed */
    int32_t groups_max, members_per_group_max;
    int32_t members_max;      /* also the limit of unclaimed member ids */
    int32_t protocols_max;    /* in one JoinGroup */
    int32_t blob_bytes_max;   /* one assignment, metadata of a protocol, or topic names of a heartbeat */
    int32_t roster_bytes_max; /* protocols or subscriptions of all members of a group */
    int64_t bytes_max;        /* memory of all groups */
    bool can_upgrade;         /* classic groups with members may become consumer groups */
    bool can_downgrade;       /* and consumer groups classic ones */
    bool omits_empty;         /* coordinator_export treats a group without members as unknown */
    int32_t consumer_session_ms, consumer_heartbeat_ms; /* consumer groups, unless times_find changes them */
    int32_t consumer_refresh_ms; /* consumer groups look up their topics again after this time */

    /* 16 unpredictable bytes, for member ids. */
    void (*random)(void *ctx, uint8_t out[16]);
    /* The topic of that name; false: it does not exist, or is not known yet. */
    bool (*topic_find)(void *ctx, struct str name, struct group_topic *out);
    /* Whether a group has committed offsets. NULL: groups have offsets if a member has committed since the start. */
    bool (*has_offsets)(void *ctx, struct str group);
    /* The topics that match a pattern (not empty). out NULL: only checks the pattern. NULL: all patterns are invalid. */
    enum group_pattern (*pattern_find)(void *ctx, struct str pattern, struct group_matches *out);
    /* Replaces the server's times by those that are configured for the group. Runs with each heartbeat and commit. */
    void (*times_find)(void *ctx, struct str group, struct group_times *times);
    /*
     * Whether this server coordinates the group: GROUP_OK, or else GROUP_LOADING or GROUP_NOT_COORDINATOR, with
     * which the group's calls end. No member of such a group expires (D11-103).
     */
    enum group_outcome (*place)(void *ctx, struct str group, int64_t now_ms);
    /* The group has changed or was removed, and must be exported again after this call of the coordinator. */
    void (*changed)(void *ctx, struct str group);
    /* A call is refused because of this setting. May be NULL. */
    void (*refused)(void *ctx, enum group_limit limit);
    /* A member's rebalance timeout is above rebalance_max_ms. May be NULL. */
    void (*reduced)(void *ctx, struct str group, int32_t asked_ms, int32_t used_ms);
    /* The group rebalances because of this event, which is valid during the call. */
    void (*rebalanced)(void *ctx, struct str group, const struct rebalance_event *event);
    void *ctx; /* for all callbacks; borrowed */
};

void coordinator_settings_default(struct coordinator_settings *out);

/* An empty coordinator. It copies the settings. ST_NO_MEMORY; ST_INVALID: no random, or a limit is 0 or less. */
MUST_USE enum status coordinator_new(const struct coordinator_settings *settings, struct coordinator **out);

/* Waiting calls end with GROUP_NOT_COORDINATOR. Takes NULL. */
void coordinator_free(struct coordinator *c);

/* Drops all groups, which is no change to be saved. Waiting and later calls end with GROUP_NOT_COORDINATOR. */
void coordinator_shutdown(struct coordinator *c, int64_t now_ms);

/* Handles all deadlines that are due. Returns when it must be called next; INT64_MAX: never. */
int64_t coordinator_tick(struct coordinator *c, int64_t now_ms);

/* When coordinator_tick must be called next, to set the timer again after a call. May be earlier than necessary, never later. */
int64_t coordinator_due_ms(const struct coordinator *c);

/* The group as versioned bytes in the arena; length 0: no such group. Not after the shutdown. ST_NO_MEMORY. */
MUST_USE enum status coordinator_export(const struct coordinator *c, struct str group, struct arena *arena,
                                        struct bytes *out);

/* False also for an unknown group. */
bool coordinator_has_members(const struct coordinator *c, struct str group);

/*
 * Creates or replaces a group from an export. Its members get a whole session. The limits on the numbers of
 * groups and members do not apply. ST_CORRUPT; ST_UNSUPPORTED: a newer version; ST_NO_MEMORY, also at bytes_max.
 */
MUST_USE enum status coordinator_restore(struct coordinator *c, struct str group, struct bytes state,
                                         int64_t now_ms);

/* The results of `place` have changed. Drops the groups of other servers, and ends their waiting calls. */
void coordinator_moved(struct coordinator *c, int64_t now_ms);

/* Whether the group has a member, or has given out an id with which one is about to join. */
bool coordinator_serves(const struct coordinator *c, struct str group);

/* Another server has taken the group. Drops it, and ends its waiting calls with GROUP_NOT_COORDINATOR. */
void coordinator_drop(struct coordinator *c, struct str group, int64_t now_ms);

/* The first field of each call. */
struct group_call {
    void (*done)(struct group_call *call); /* set by the caller; container_of leads to its own struct */
    enum group_outcome outcome;            /* valid in done */
    struct str
        save_first; /* valid in done: the group to be saved before the response leaves; length 0: none */
    struct group_member *member; /* private: the member whose call waits */
    struct link link;            /* private: in member->waiting */
};

/*
 * Ends a waiting call with GROUP_CANCELED, because its client has disconnected. No effect on other calls. A new member that is not static and
 * whose client never received the member id is removed. For other members the session timeout begins now (D11-17).
 */
void coordinator_cancel(struct coordinator *c, struct group_call *call, int64_t now_ms);

/* Partitions of a consumer group's member, sorted by topic. Zeroed: none. */
struct group_parts {
    const struct group *group; /* private, as the next ones */
    const uint64_t *at, *end;
};

struct group_part {
    struct uuid topic_id;
    struct str topic; /* its name at the last lookup; empty: not known any more */
    int32_t part;
};

/* The next partition; false: there are no more. */
bool group_parts_next(struct group_parts *parts, struct group_part *out);

/* A member, for responses. Strings that don't apply have length -1, bytes length 0. */
struct group_member_view {
    struct str id, instance, client_id, client_host, rack;
    struct bytes metadata;               /* classic: for the chosen protocol */
    struct bytes assignment;             /* classic */
    int32_t epoch;                       /* consumer, as the next ones */
    int32_t topics_count;                /* topics that it subscribed to by name: group_member_topic */
    bool is_classic;                     /* uses the classic protocol */
    struct str pattern;                  /* that it subscribed with; length 0: none */
    struct group_parts assigned, target; /* current and future partitions */
    const struct group_member *member;   /* private */
};

/* The nth (0..topics_count-1) topic that a member of a consumer group subscribed to by name. */
struct str group_member_topic(const struct group_member_view *view, int32_t nth);

/* All topics that a member of a consumer group subscribed to, by name or by pattern, sorted. Begin with {view}. */
struct group_member_topics {
    const struct group_member_view *view;
    int32_t named, matched; /* private */
};

/* The next topic; false: there are no more. */
bool group_member_topics_next(struct group_member_topics *topics, struct str *out);
/* False: the topics of the member's pattern are not known yet. */
bool group_member_topics_known(const struct group_member_view *view);
/* The number of topics that match the pattern, which the member must have; -1: not known yet. */
int32_t group_member_matches_count(const struct group_member_view *view);

/* Members, sorted by id. Zeroed: none. */
struct group_members {
    const struct group *group; /* private */
    size_t at;                 /* private */
    int32_t count;             /* all of them */
    bool hide_metadata;        /* private */
};

/* The next member; false: there are no more. */
bool group_members_next(struct group_members *members, struct group_member_view *out);

/* Whether a member of a consumer group subscribed to the topic, by name or by a pattern. */
bool group_members_read(const struct group_members *members, struct str topic);

/* JoinGroup. D11-20 to D11-30. */
struct group_protocol {
    struct str name;
    struct bytes metadata;
};

struct group_join {
    struct group_call call;
    struct str group, member;   /* member empty: a new one */
    struct str instance;        /* length -1: not static */
    struct str client_id, host; /* for operators, cut at 255 bytes */
    struct str reason;          /* the same; may be empty or null */
    int32_t session_ms;
    int32_t rebalance_ms; /* 0 or less (v0 has none): as session_ms */
    struct str protocol_type;
    const struct group_protocol *protocols;
    int32_t protocols_count;
    bool id_first; /* v4 and later: a new member that is not static gets an id to join with (KIP-394) */
    bool can_skip_assignment; /* v9 and later (KIP-814) */

    struct str member_id;                  /* also after an error: the new id, or that of the request */
    struct str leader;                     /* empty after an error */
    struct str protocol_name, chosen_type; /* length -1 after an error */
    int32_t generation;                    /* -1 after an error */
    bool skip_assignment;
    struct group_members members; /* only for the leader */
};
void coordinator_join(struct coordinator *c, struct group_join *join, int64_t now_ms);

/* SyncGroup. D11-40. */
struct group_assignment {
    struct str member;
    struct bytes blob;
};

struct group_sync {
    struct group_call call;
    struct str group, member, instance;
    int32_t generation;
    bool names_protocol; /* v5 and later: the next two must be those of the group */
    struct str protocol_type, protocol_name;
    const struct group_assignment
        *assignments; /* from the leader; of several for one member, the last one counts */
    int32_t assignments_count;

    struct str chosen_type, chosen_name; /* length -1 after an error */
    struct bytes assignment;             /* length 0 after an error */
};
void coordinator_sync(struct coordinator *c, struct group_sync *sync, int64_t now_ms);

/* Heartbeat. D11-50. Does not allocate. */
struct group_heartbeat {
    struct group_call call;
    struct str group, member, instance;
    int32_t generation;

    int32_t session_ms; /* the member's session timeout; 0 after errors except GROUP_REBALANCE_IN_PROGRESS */
};
void coordinator_heartbeat(struct coordinator *c, struct group_heartbeat *heartbeat, int64_t now_ms);

/* One member of a LeaveGroup request. D11-51, D11-52. */
struct group_leave {
    struct group_call call;
    struct str group, member, instance;
    struct str client_id, reason; /* of the sender, for operators; may be empty or null */
};
void coordinator_leave(struct coordinator *c, struct group_leave *leave, int64_t now_ms);

struct group_commit_part {
    struct str topic; /* len -1: topic_id names the topic */
    struct uuid topic_id;
    int32_t part;
};

/* Whether an OffsetCommit or OffsetFetch request is allowed. D11-65, D11-95. A commit extends the member's session. */
struct group_check {
    struct group_call call;
    struct str group, member, instance;
    int32_t generation; /* or member epoch */
    bool fetch;         /* OffsetFetch: checks only members of consumer groups; member may have length -1 */
    bool knows_epochs;  /* v9 and later of both */

    /* The partitions of a commit. part_at may be called only during the call. */
    int32_t parts_count;
    struct group_commit_part (*part_at)(const struct group_check *check, int32_t index);

    int32_t session_ms; /* as in group_heartbeat; 0 with GROUP_OK: allowed without being a member */
};
void coordinator_check(struct coordinator *c, struct group_check *check, int64_t now_ms);

/* ConsumerGroupHeartbeat (KIP-848). D11-90 to D11-95. */
struct group_topic_parts {
    struct uuid topic_id;
    const int32_t *parts;
    int32_t parts_count;
};

struct group_consumer_heartbeat {
    struct group_call call;
    struct str group, member, instance, rack, client_id, host;
    int32_t epoch;        /* 0: joins; -1: leaves; -2: a static member leaves for a while */
    int32_t rebalance_ms; /* -1: unchanged */
    const struct str *topics;
    int32_t topics_count; /* -1: unchanged */
    struct str regex;     /* length -1: unchanged; 0: no pattern */
    struct str assignor;  /* length -1: unchanged, or the server's choice */
    const struct group_topic_parts *owned;
    int32_t owned_count; /* -1: unchanged */

    struct str member_id; /* after an error: that of the request */
    int32_t member_epoch; /* 0 after an error */
    int32_t heartbeat_ms; /* 0 after an error, and when the member leaves */
    bool has_assignment;
    struct group_parts assignment;
    const char *upgrade_problem; /* with GROUP_ID_NOT_FOUND: why the group stays classic; a static text */
};
void coordinator_consumer_heartbeat(struct coordinator *c, struct group_consumer_heartbeat *heartbeat,
                                    int64_t now_ms);

/* Topics were created, deleted or got more partitions. Consumer groups look up their topics with their next heartbeat. */
void coordinator_topics_changed(struct coordinator *c);

/*
 * DescribeGroups, ConsumerGroupDescribe. D11-60. GROUP_ID_NOT_FOUND: the group does not exist, or has the other type (other_type).
 * Metadata and assignments are only shown of Stable groups, unless all_metadata is set.
 */
struct group_describe {
    struct group_call call;
    struct str group;
    enum group_type type;
    bool has_offsets; /* the backend has some: an unknown group is an Empty classic one */
    bool all_metadata;

    bool other_type;
    enum group_state state;
    struct str protocol_type; /* classic; "" if only offsets are known */
    struct str protocol;      /* classic: the chosen one; consumer: the assignor */
    int32_t generation;       /* or group epoch */
    int32_t target_epoch;     /* consumer */
    /* Since when the group is Empty (monotonic); -1: not Empty, or only the backend has that time. D11-67 */
    int64_t empty_since_ms;
    struct group_members members;
    struct rebalance_counts rebalances;
};
void coordinator_describe(struct coordinator *c, struct group_describe *describe, int64_t now_ms);

/* Inside done: the last events of the group, newest first, with borrowed texts. Returns their number. */
int32_t group_rebalance_events(const struct group_describe *describe,
                               struct rebalance_event out[REBALANCE_EVENTS_MAX]);

/* ListGroups. D11-61. Inside done, group_list_next returns all groups except those of other servers, sorted by id. */
struct group_list {
    struct group_call call;
    const struct str *with_offsets; /* groups with committed offsets, sorted by bytes, without repetitions */
    int32_t with_offsets_count;

    const struct coordinator *coordinator; /* private, as the next two */
    size_t at;
    int32_t offsets_at;
};
struct group_listed {
    struct str group;
    struct str protocol_type;
    enum group_state state;
    enum group_type type;
    int32_t members_count;
    int32_t generation; /* or epoch: each rebalance adds 1 */
    struct rebalance_counts rebalances;
};
void coordinator_list(struct coordinator *c, struct group_list *list, int64_t now_ms);
bool group_list_next(struct group_list *list, struct group_listed *out);

/* DeleteGroups. D11-62. GROUP_NON_EMPTY, GROUP_ID_NOT_FOUND. The caller deletes the offsets. */
struct group_delete {
    struct group_call call;
    struct str group;
    bool has_offsets;
};
void coordinator_delete(struct coordinator *c, struct group_delete *del, int64_t now_ms);

/* For metrics and tests. */
struct coordinator_counts {
    int64_t bytes;                    /* memory of groups and members */
    int32_t groups, members, pending; /* pending: member ids that clients have not joined with yet */
    int32_t waiting;                  /* calls */
};
void coordinator_count(const struct coordinator *c, struct coordinator_counts *out);
#endif
