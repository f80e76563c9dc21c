/* What the files of this folder share. Everything runs on the log's loop. */
#ifndef BACKEND_IGGY_COMMITS_IMPL_H
#define BACKEND_IGGY_COMMITS_IMPL_H

#include "backend/iggy/commits/commits.h"
#include "backend/iggy/commits/edit.h"
#include "backend/iggy/core/limit_use.h"
#include "base/sorted.h"

#define GONE_TOPICS 256

enum commits_state {
    COMMITS_ELSEWHERE,
    COMMITS_IMPORTING, /* calls wait, and the mirror is not written */
    COMMITS_READY,
    COMMITS_FLUSHING,   /* the log waits for the mirror */
    COMMITS_UNREADABLE, /* an entry has an unknown format; nothing is read or written */
};

struct commits_room {
    int64_t free_bytes;     /* at least this much is free; may be negative */
    int64_t promised_bytes; /* to commits that are being written */
    bool is_measured;       /* nothing was written since free_bytes was measured */

    struct limit_use use;
    int64_t gauged_bytes; /* slot_table_bytes when `use` was set; -1: set it again */
};

struct commits_slot {
    int32_t index;
    enum commits_state state;
    uint64_t tenure; /* 0 with COMMITS_ELSEWHERE */

    /* calls.c: calls that have not had their turn, in order; and those whose write has begun */
    struct link waiting, writing;
    struct commits_room room;
    int64_t confirmed_ms; /* when the last call began whose write was confirmed */
    int64_t failed_ms;    /* when the write of a call last failed; it may still count */

    /* commits.c: writes of ENTRY_EMPTIED that are in flight, and when the last one failed (0: never) */
    int32_t emptying_count;
    int64_t emptying_failed_wall_ms;

    /* held.c, import.c */
    struct sorted held;       /* groups with held offsets, by name; owned */
    bool lacks_era;           /* it is open, and its import is not complete */
    int32_t overriding_count; /* commits of held offsets that are being written */

    /* sweep.c */
    struct sorted topics;   /* that have offsets here, by id; owned */
    bool needs_survey;      /* the next sweep visits all entries */
    bool lacks_room;        /* a commit waits for the next sweep */
    uint64_t cleared_sweep; /* the number of the last sweep that has freed all it could */

    /* mirror.c: groups whose mirror is behind, by name; and those of them that wait, by time */
    struct sorted behind;
    struct link due;
    size_t parked_count; /* groups that are behind, and are not retried by time */
};

/* The imports of closed slots, or those of held offsets. Neither kind waits for the other. */
struct import_lane {
    bool is_running;
    int64_t after_ms;
};

struct commits {
    struct cluster_log_hooks hooks;
    struct cluster_log *log;
    struct bridge_loop *loop;
    struct commits_slot slots[CLUSTER_SLOTS];

    struct timer tick;
    int64_t upkeep_ms; /* when the next slot has its upkeep */
    int32_t upkeep_slot, gauged_slot;

    bool is_sweeping;      /* sweep.c */
    uint64_t sweeps_count; /* that have begun; the number of the last one */

    struct link lists; /* calls.c: lists of groups that wait for an import */
    int64_t added_ms;  /* when a partition last got the first offset of a group */

    struct import_lane first_imports, later_imports; /* import.c */

    int32_t rounds_count, allowance, next_slot; /* mirror.c; allowance: offsets in this tick */
    int32_t extra_rounds;                       /* that may run beyond MIRROR_ROUNDS_MIN */
    struct uuid gone_topics[GONE_TOPICS];       /* recently not found; by the last byte of the id */
    _Atomic int64_t behind_count;               /* groups, of all slots; read by other threads */
};

static inline struct commits_slot *commits_slot_of(struct commits *c, struct str group) {
    return &c->slots[cluster_slot_of(group)];
}

/* ---- commits.c ---- */

#define COMMITS_TICK_MS   100
#define COMMITS_UPKEEP_MS ((int64_t)60000) /* for all slots, one after the other */

/* The slot needs no import, or no longer. */
void commits_slot_open(struct commits *c, struct commits_slot *s);

/* ---- calls.c ---- */

/* Continues or ends the calls that wait: after the state of a slot has changed, and at each tick. */
void commits_run_calls(struct commits *c);

/* ---- room.c ---- */

/* The bytes that setting this offset adds; at least 0. */
int64_t room_needed(const struct commits *c, struct str group, const struct commit_entry *e);

/* Whether the offsets of the slot may grow by this many bytes. Always true for 0. */
bool room_has(const struct commits *c, struct commits_slot *s, int64_t bytes);

/* A write takes bytes that room_has has allowed. Each write ends with room_written, also if it took none. */
void room_promise(struct commits_room *room, int64_t bytes);
void room_written(struct commits_room *room, int64_t promised_bytes);

/* Entries were added without a promise. */
void room_invalidate(struct commits_room *room);

/* An offset was refused after room_has. */
void room_refuse(struct commits_room *room);

/* Measures the offsets and the members of a slot for /metrics, if its size has changed. */
void room_gauge(const struct commits *c, struct commits_slot *s);

/* ---- sweep.c ---- */

/* The topic exists now, and gets an offset in the slot. Without memory, the next survey finds the topic. */
void sweep_note_topic(struct commits_slot *s, const struct uuid *id, struct str name);

/* Begins a sweep of all slots, unless one runs. It never calls commits_run_calls inside this call. */
void sweep_run(struct commits *c);

/* The tenure has ended. */
void sweep_drop(struct commits_slot *s);

/* ---- import.c ---- */

/* Whether all gateways were down since the slot was last compared with the mirror. */
bool import_is_needed(const struct commits *c, const struct commits_slot *s);

/* Begins to import the slots with COMMITS_IMPORTING, and held offsets, unless that runs or has just failed. */
void import_run(struct commits *c);

/* ---- held.c. The kind of a key is ignored ---- */

/* A set of offsets of one group: all with is_whole, else none. Copies the name. NULL: no memory. */
MUST_USE struct held_group *held_group_new(struct str name, bool is_whole);
void held_group_free(struct held_group *g); /* takes NULL */

/* Adds an offset to the set, or removes it. ST_NO_MEMORY: the set is unchanged. */
MUST_USE enum status held_group_set(struct held_group *g, struct entry_key key, bool is_held);

/* Before the slot opens, once for each group: holds these offsets. Takes g, also with ST_NO_MEMORY. */
MUST_USE enum status held_add(struct commits_slot *s, struct held_group *g);

/* Releases the offsets of the group that are not in g, which is not whole. Takes g. False: none. */
bool held_narrow(struct commits_slot *s, struct held_group *g);

/* Without memory, the offset stays held until an import has read it. */
void held_release(struct commits_slot *s, struct str group, struct entry_key key);
void held_drop(struct commits_slot *s); /* releases all */

bool held_has(const struct commits_slot *s, struct str group, struct entry_key key);
bool held_has_group(const struct commits_slot *s, struct str group); /* any of its offsets */

/* Of a group in s->held; borrowed until that changes. */
struct str held_name(const struct commits_slot *s, size_t index);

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
