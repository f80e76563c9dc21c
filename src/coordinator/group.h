/* Groups and members, and the functions that both protocols use. A group that changes its protocol keeps its struct (migration.c). */
#ifndef COORDINATOR_GROUP_H
#define COORDINATOR_GROUP_H

#include "base/sorted.h"
#include "coordinator/coordinator.h"
#include "coordinator/deadlines.h"

#define GROUP_TEXT_BYTES_MAX  32767 /* ids and the protocol type: Kafka's limit for strings */
#define GROUP_UUID_TEXT_BYTES 36
#define MEMBER_ID_BYTES_MAX   (GROUP_TEXT_BYTES_MAX + 1 + GROUP_UUID_TEXT_BYTES)

struct coordinator {
    struct coordinator_settings settings;
    struct sorted groups; /* struct group *, by id; owned */
    struct deadlines deadlines;
    int64_t now_ms;        /* the latest time of a call */
    int64_t unrestored_ms; /* when a restore has last failed; -1: never */
    int64_t bytes;         /* allocated with counted_alloc */
    int32_t members_count, unclaimed_count, waiting_count;
    struct link unclaimed; /* struct unclaimed_id, oldest first */
    struct link events;    /* the rebalance events of all groups, oldest first */
    int64_t events_bytes;
    int32_t topics_version; /* increases with coordinator_topics_changed */
    bool busy;              /* a call runs: `done` must not begin another one */
    bool stopped;
};

/* --- the classic protocol ------------------------------------------------------------------------------------------------------ */

/* A protocol (assignor) that members of a group support. */
struct protocol {
    struct str name;
    int32_t members_count; /* that support it */
    int32_t votes;         /* while a protocol is chosen */
};

/* What a member sent with JoinGroup, in the order of its preference. */
struct member_protocols {
    struct member_protocol {
        struct protocol *protocol;
        struct bytes metadata;
    } * at; /* owned, with the metadata behind it */
    int32_t count;
};

/* A member id that a client received and has not joined with yet (KIP-394). It does not count as a member. */
struct unclaimed_id {
    struct str id;
    struct group *group;
    struct link link; /* in coordinator.unclaimed */
    struct deadline expiry;
};

/* --- the consumer protocol ----------------------------------------------------------------------------------------------------- */

struct partition_holder {
    struct group_member *member; /* NULL: the partition is free */
    int32_t since_epoch;         /* the member has had the partition at least since this epoch; not stored */
};

/* A topic that members subscribe to, or still have partitions of. */
struct consumer_topic {
    struct uuid id;
    int32_t index;                   /* in group.topics */
    struct subscribed_name *name;    /* NULL: the topic was deleted, or has no subscribers */
    int32_t parts_count;             /* at the last lookup */
    int32_t owners_room;             /* length of owners; never shrinks */
    int32_t owned_count;             /* partitions with an owner */
    struct partition_holder *owners; /* of each partition, also while it is revoked; owned array */
};

/* A topic name that members subscribe to, or that matches one of their patterns. */
struct subscribed_name {
    struct str name;
    int32_t refs;
    struct consumer_topic *topic; /* NULL: does not exist */
};

/* Sorted, without repetitions. The array is owned and has a reference to each name. */
struct subscribed_names {
    struct subscribed_name **at;
    int32_t count;
};

/* A pattern that members subscribe with. */
struct consumer_pattern {
    struct str text;
    int32_t subscribers_count;
    int64_t version; /* of the matches; 0: not known yet */
    struct subscribed_names topics;
};

/* Partitions as sorted keys: the topic's index in the upper 32 bits, the partition in the lower ones. */
struct partitions {
    uint64_t *keys; /* owned */
    uint32_t count;
};

enum assignor {
    ASSIGNOR_NONE = -1, /* the server's choice */
    ASSIGNOR_UNIFORM,
    ASSIGNOR_RANGE,
};

enum consumer_step {
    STEP_STABLE,
    STEP_UNREVOKED,  /* the member has to release the partitions in `revoking` */
    STEP_UNRELEASED, /* the member waits for partitions that others have to release */
};

/* --- groups and members -------------------------------------------------------------------------------------------------------- */

struct rebalance_history {
    struct link events; /* oldest first; owned */
    int64_t total, last_minute;
    uint32_t by_age[REBALANCE_RECENT_MINUTES]; /* rebalances in last_minute, and in each minute before it */
};

struct group {
    struct str id;
    struct coordinator *c;
    enum group_type type;
    int32_t epoch;           /* classic: the generation */
    struct sorted members;   /* struct group_member *, by id; owned */
    struct sorted instances; /* &member->names.instance of the static members */
    struct sorted protocols; /* struct protocol *, by name: those of classic members; owned */
    struct deadline window;  /* of the current state; in Empty groups until their removal */
    int64_t empty_since_ms;  /* valid without members; -1: restored without any */
    int64_t roster_bytes;    /* sent_bytes of all members, and the patterns */
    bool committed;          /* a member has committed offsets */
    bool is_paused;          /* its place was not GROUP_OK at the last check */
    bool is_stored;          /* restored, or reported as changed: its removal is a change, too */
    bool is_silent;          /* while it is restored or dropped, changes are not reported */
    struct rebalance_history history;

    /* classic groups */
    enum group_state state;
    bool initial;                /* a rebalance that began in an Empty group waits for more members */
    int64_t rebalance_ms;        /* when the rebalance began */
    struct str protocol_type;    /* owned; length 0: none yet */
    struct protocol *chosen;     /* NULL: none */
    struct group_member *leader; /* NULL: none */
    struct sorted unclaimed;     /* struct unclaimed_id *, by id; owned */

    /* consumer groups */
    int32_t target_epoch;             /* of the members' targets */
    struct sorted names;              /* struct subscribed_name *, by name; owned */
    struct sorted patterns;           /* struct consumer_pattern *, by text; owned */
    struct consumer_topic **topics;   /* owned; entries may be NULL */
    int32_t topics_room, topics_full; /* entries of topics; none before topics_full is NULL */
    struct sorted topics_by_id;
    int64_t refresh_ms;     /* when topics are looked up again */
    int32_t topics_version; /* that of the coordinator at the last lookup */
};

/* Texts of length -1 don't apply. */
struct member_names {
    struct str id, instance, client_id, host, rack;
};

struct group_member {
    struct member_names names; /* in one block that begins with the id; owned */
    struct group *group;
    struct deadline session;
    int32_t session_ms, rebalance_ms;
    int64_t sent_bytes;                /* of its last JoinGroup, or the topics of its last heartbeat */
    struct member_protocols protocols; /* empty: the member uses the consumer protocol */

    /* in classic groups */
    struct link waiting; /* its calls: JoinGroup in PreparingRebalance, SyncGroup in CompletingRebalance */
    bool id_unsent;      /* no response with its id was sent yet */
    bool unsynced;       /* no SyncGroup in this generation yet */
    struct bytes assignment; /* owned */

    /* in consumer groups */
    int32_t epoch; /* after a migration to a classic group, valid until the next generation; 0: none */
    int32_t previous_epoch;
    enum consumer_step step;
    enum assignor assignor;
    struct deadline revoke; /* for STEP_UNREVOKED. Classic members: for their next JoinGroup or SyncGroup */
    struct subscribed_names topics;   /* that it subscribes to by name */
    struct consumer_pattern *pattern; /* one of the group's; NULL: none */
    struct partitions assigned, revoking, target;
};

static inline struct group_member *member_at(const struct group *g, size_t at) {
    return g->members.rows[at];
}
static inline bool member_is_classic(const struct group_member *m) {
    return m->protocols.count > 0;
}

/* --- coordinator.c ------------------------------------------------------------------------------------------------------------- */

/* Returns is_exceeded, and then reports the limit to coordinator_settings.refused. */
bool limit_refuses(const struct coordinator_settings *s, enum group_limit limit, bool is_exceeded);

/* A member's rebalance timeout, at most rebalance_max_ms. Reports a reduction. */
int32_t rebalance_ms_allowed(const struct group *g, int32_t asked_ms);

/* Zeroed memory that counts towards bytes_max. NULL: over the limit, or out of memory. counted_free takes NULL. */
MUST_USE void *counted_alloc(struct coordinator *c, size_t size);
MUST_USE void *counted_copy(struct coordinator *c, const void *from, int32_t len);
void counted_free(struct coordinator *c, const void *ptr);

/* Tables of structs that begin with their name, a struct str. named_new allocates such a struct with a copy of the name behind it. */
MUST_USE void *named_new(struct coordinator *c, size_t size, struct str name);
void *named_find(const struct sorted *table, struct str name); /* NULL: none */
void named_put(struct sorted *table, void *row);               /* after sorted_reserve */
void named_take(struct sorted *table, const void *row);

/* Begins a call and handles deadlines. False: the call has ended, because of a stop or the group's place. */
MUST_USE bool group_call_begin(struct coordinator *c, struct group_call *call, struct str group,
                               int64_t now_ms);
/* The last step after group_call_begin: handles deadlines that the call made due. */
void group_call_return(struct coordinator *c);
/* Runs done, whether the call waited or not. */
void group_call_end(struct coordinator *c, struct group_call *call, enum group_outcome outcome);
/* group_call_end and group_call_return. */
void group_call_finish(struct coordinator *c, struct group_call *call, enum group_outcome outcome);
/* The call waits until member_calls_end, or group_call_end. */
void group_call_wait(struct group_member *m, struct group_call *call);

struct group *group_find(const struct coordinator *c, struct str id); /* NULL: none */
/* A new group; an Empty one with the same id is removed (D11-96). At groups_max or half of bytes_max, it takes the place of other Empty groups (D11-21, D11-80). */
MUST_USE enum group_outcome group_create(struct coordinator *c, struct str id, enum group_type type,
                                         struct group **out);
/* An Empty classic group with an unused id, regardless of groups_max. NULL: out of memory. */
MUST_USE struct group *group_add(struct coordinator *c, struct str id);
/* Removes the group with its members; waiting calls end with outcome. */
void group_remove(struct group *g, enum group_outcome outcome);
void group_emptied(struct group *g); /* the last member was removed */
void group_drop(struct group *g);    /* as group_remove, but the stored state stays */
void group_changed(struct group *g); /* calls coordinator_settings.changed */

/* --- rebalance.c --------------------------------------------------------------------------------------- */

/* The reason borrows the member's texts. */
struct rebalance_reason member_reason(const struct group_member *m, enum rebalance_cause cause,
                                      struct str client_reason);
/* Keeps and reports an event. It counts as a new rebalance, except in the state PreparingRebalance. */
void group_record(struct group *g, struct rebalance_reason reason);
struct rebalance_counts group_rebalance_counts(const struct group *g);
void rebalance_history_move(struct rebalance_history *from,
                            struct rebalance_history *to /* without events */);
void rebalance_history_release(struct rebalance_history *h, struct coordinator *c);

/* --- place.c ------------------------------------------------------------------------------------------- */

/* As coordinator_settings.place. group_place_check also pauses or resumes the group's deadlines. */
enum group_outcome coordinator_place(const struct coordinator *c, struct str group);
enum group_outcome group_place_check(struct group *g);
/* The first step of a deadline that is due. True: the group is or was paused, and the deadline is set again. */
bool group_postpones(struct group *g, struct deadline *due);
/* Each member gets its whole session and rebalance timeout. */
void group_deadlines_restart(struct group *g);

/* --- member.c ------------------------------------------------------------------------------------------------------------------ */

/* A new member; NULL: out of memory. */
MUST_USE struct group_member *member_add(struct group *g, const struct member_names *names);
/* Frees the member; its waiting calls end with outcome. The state of the group does not change. */
void member_remove(struct group_member *m, enum group_outcome outcome);
/* A static member gets the id and texts of a new client. old_texts: to be freed by the caller, when nothing refers to the old id any more. */
MUST_USE bool member_rename(struct group_member *m, const struct member_names *names, const void **old_texts);
void member_calls_end(struct group_member *m, enum group_outcome outcome);

struct group_member *member_find(const struct group *g, struct str id);              /* NULL: none */
struct group_member *member_of_instance(const struct group *g, struct str instance); /* NULL: none */
/* Whether the member exists and has the instance id, if one is given. GROUP_OK, GROUP_UNKNOWN_MEMBER, GROUP_FENCED_INSTANCE. */
MUST_USE enum group_outcome member_validate(const struct group *g, struct str id, struct str instance);

/* "<prefix>-<uuid>" into out, which has room for the prefix and 37 bytes. */
struct str member_id_make(struct coordinator *c, struct str prefix, char *out);
/* A client id, cut to 255 bytes, between two characters. */
struct str text_cut(struct str s);
void session_restart(struct group_member *m);
/* May the group have one more member? GROUP_OK, GROUP_MAX_SIZE_REACHED, GROUP_NOT_AVAILABLE. */
MUST_USE enum group_outcome group_has_room(const struct group *g);
/* Whether the group stays within roster_bytes_max if the member (NULL: a new one) sends this many bytes. */
bool roster_fits(const struct group *g, const struct group_member *m, int64_t bytes);
void member_sent_set(struct group_member *m, int64_t bytes);

/* --- protocols.c --------------------------------------------------------------------------------------------------------------- */

/* Replaces the member's protocols by those of the request, without repetitions. False: out of memory, and nothing changed. */
MUST_USE bool protocols_set(struct group_member *m, const struct group_join *join);
void protocols_drop(struct group *g, struct member_protocols *p); /* takes zeroed ones */
/* The type of a group is that of its first member. False: out of memory. */
MUST_USE bool protocol_type_set(struct group *g, struct str type);
/* Whether the member (NULL: a new one) can join: all other classic members support one of its protocols. D11-22 */
bool protocols_fit(const struct group *g, const struct group_member *m, const struct group_join *join);
bool protocols_equal(const struct group_member *m, const struct group_join *join);
struct protocol *protocols_choose(const struct group *g); /* D11-14; the group has members */
void chosen_set(struct group *g, struct protocol *p);     /* NULL: none */
struct bytes chosen_metadata(const struct group_member *m);
#endif
