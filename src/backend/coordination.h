/*
 * What a backend does for the group coordinator: it stores the members of groups and, with CLUSTER=on, knows
 * the other gateways and which of them coordinates a group. The embedded log and the bridge with CLUSTER=on
 * have a struct coordination (backend.h); other backends keep no members and coordinate all groups.
 */
#ifndef BACKEND_COORDINATION_H
#define BACKEND_COORDINATION_H

#include "base/base.h"
#include "net/op.h"

/* ---- members of groups ---- */

enum group_place {
    PLACE_HERE,
    PLACE_LOADING,   /* Kafka's 14: this server loads the group, or cannot prove that it still owns it */
    PLACE_ELSEWHERE, /* Kafka's 16 */
};

/*
 * Store the members of groups, in the order of the calls. The state is the coordinator's export, which the
 * backend does not look into. Parts are borrowed until done. op.status is ST_OK; the status of a part:
 *
 *   ST_OK               the state survives a crash
 *   ST_NOT_COORDINATOR  another gateway owns the group
 *   ST_TOO_BIG          the backend never stores a state of this size
 *   others              as in backend.h; the state may or may not be stored
 *
 * One call runs at a time. Without CLUSTER=on, no group is restored after a failed call until a later one has
 * succeeded; that call has all groups that have changed meanwhile.
 */
struct coordination_save_part {
    struct str group;
    struct bytes state; /* length 0: forget the members; committed offsets stay */
    enum status status;
    bool has_members; /* in the state. Otherwise the age of the group's offsets begins again (D11-67) */
};
struct coordination_save {
    struct op op;
    struct coordination_save_part *parts;
    int32_t parts_count;
    int64_t deadline_ms; /* monotonic */
};

/* How the backend calls the coordinator: on the coordinator's loop, and never inside `save` or a commit. */
struct coordination_events {
    /* A stored group, inside `attach` or while its place is PLACE_LOADING. The arguments are borrowed. */
    void (*restore)(struct coordination_events *events, struct str group, struct bytes state);

    /*
     * The place of some groups has changed. The coordinator drops those at PLACE_ELSEWHERE. A group that is
     * lost and won again passes through this call with PLACE_ELSEWHERE before it is restored.
     */
    void (*moved)(struct coordination_events *events);
};

/* ---- gateways ---- */

struct gateway_listener {
    struct str name, host; /* as advertised to clients */
    int32_t port;
};

struct gateway {
    int32_t node_id;
    const struct gateway_listener *listeners;
    int32_t listeners_count;
    struct str rack; /* empty: none */
};

struct gateways {
    /* The gateways that lead partitions, by node id: at least one, perhaps not this one. */
    const struct gateway *all;
    int32_t count;

    /*
     * Their leader epoch (D4-11). Even: all gateways show the same list with it. Odd: this gateway is cut off,
     * and has given up its partitions.
     */
    int32_t epoch;

    /*
     * A gateway that is cut off cannot know which of the others still serve. So it moves each leader and
     * coordinator on by this many places, which grows with time. 0 otherwise.
     */
    int32_t rotation;
    bool is_cut_off;
    int32_t standby_count; /* other gateways that run but lead nothing; they follow in `all` */
};

/* ---- calls ---- */

struct coordination {
    /* Once, on the coordinator's loop. Restores groups, at once or later. events: borrowed until the stop. */
    void (*attach)(struct coordination *c, struct coordination_events *events);

    /* On the coordinator's loop. */
    void (*save)(struct coordination *c, struct coordination_save *call);

    /* Any thread; takes no lock. now_ms: monotonic. */
    enum group_place (*place)(struct coordination *c, struct str group, int64_t now_ms);

    /* The others are NULL without CLUSTER=on. On any loop. */

    /* Valid until the caller returns to its loop. */
    struct gateways (*gateways)(struct coordination *c);

    /* Whether `gateways` is too new for other gateways, or is likely to lose one within two seconds (D4-12). */
    bool (*is_changing)(struct coordination *c);

    /* Makes the epoch of `gateways` rise to at least this number soon. */
    void (*raise_epoch)(struct coordination *c, int32_t epoch_min);

    /* The node id of the live gateway that coordinates the group; -1: no gateway does at present. */
    int32_t (*owner)(struct coordination *c, struct str group);

    /* Whether the group is likely to get another owner within seconds: it has none, or a silent one. */
    bool (*is_moving)(struct coordination *c, struct str group);
};

/* Whether CLUSTER is on. Takes NULL. */
static inline bool coordination_is_cluster(const struct coordination *c) {
    return c && c->gateways;
}
#endif
