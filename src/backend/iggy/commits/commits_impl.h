/* What the files of this folder share. Everything runs on the log's loop. */
#ifndef BACKEND_IGGY_COMMITS_IMPL_H
#define BACKEND_IGGY_COMMITS_IMPL_H

#include "backend/iggy/commits/commits.h"
#include "backend/iggy/commits/edit.h"
#include "base/sorted.h"

#define GONE_TOPICS 256

enum commits_state {
    COMMITS_ELSEWHERE,
    COMMITS_IMPORTING, /* calls wait, and the mirror is not written */
    COMMITS_READY,
    COMMITS_FLUSHING,   /* the log waits for the mirror */
    COMMITS_UNREADABLE, /* an entry has an unknown format; nothing is read or written */
};

struct commits_slot {
    int32_t index;
    enum commits_state state;
    uint64_t tenure; /* 0 with COMMITS_ELSEWHERE */

    /* calls.c: calls that have not had their turn, in order; and those whose write has begun */
    struct link waiting, writing;

    /* mirror.c: groups whose mirror is behind, by name; and those of them that wait, by time */
    struct sorted behind;
    struct link due;
    size_t parked_count; /* groups that are behind, and are not retried by time */
};

struct commits {
    struct cluster_log_hooks hooks;
    struct cluster_log *log;
    struct bridge_loop *loop;
    struct commits_slot slots[CLUSTER_SLOTS];

    struct timer tick;
    int64_t upkeep_ms; /* when the next slot has its upkeep */
    int32_t upkeep_slot;
    struct listing_lookup upkeep_topics;

    struct link lists; /* calls.c: lists of groups that wait for an import */
    int64_t added_ms;  /* when a partition last got the first offset of a group */

    bool is_importing; /* import.c */
    int64_t import_after_ms;

    int32_t rounds_count, allowance, next_slot; /* mirror.c; allowance: offsets in this tick */
    int32_t extra_rounds;                       /* that may run beyond MIRROR_ROUNDS_MIN */
    struct uuid gone_topics[GONE_TOPICS];       /* recently not found; by the last byte of the id */
    _Atomic int64_t behind_count;               /* groups, of all slots; read by other threads */
};

static inline struct commits_slot *commits_slot_of(struct commits *c, struct str group) {
    return &c->slots[cluster_slot_of(group)];
}

/* ---- commits.c ---- */

#define COMMITS_TICK_MS 100

/* The slot needs no import, or no longer. */
void commits_slot_open(struct commits *c, struct commits_slot *s);

/* ---- calls.c ---- */

/* Continues or ends the calls that wait: after the state of a slot has changed, and at each tick. */
void commits_run_calls(struct commits *c);

/* ---- import.c ---- */

/* Whether all gateways were down since the slot was last compared with the mirror. */
bool import_is_needed(const struct commits *c, const struct commits_slot *s);

/* Begins to import the slots with COMMITS_IMPORTING, unless an import runs or has just failed. */
void import_run(struct commits *c);

/* ---- mirror.c ---- */

/* Offsets of the group may have changed. Without memory, the next mirror_scan finds them. */
void mirror_touch(struct commits *c, struct str group);

/* Finds all offsets of the slot that the mirror may lack. */
void mirror_scan(struct commits *c, struct commits_slot *s);

/* Begins the writes that are due, and ends complete flushes. mirror_tick also renews the allowance. */
void mirror_run(struct commits *c);
void mirror_tick(struct commits *c);

/* The tenure has ended. Writes that have begun end on their own. */
void mirror_drop(struct commits *c, struct commits_slot *s);
#endif
