/*
 * This gateway's part in one slot. Every step can return to IDLE.
 *
 *   IDLE -> FINDING -> LOADING -> CLAIMING -> OWNING -> LEAVING
 *              |         ^ |
 *              +---> SEARCHING
 */
#ifndef CLUSTER_HOLDER_H
#define CLUSTER_HOLDER_H

#include "cluster/presence.h"
#include "cluster/writes.h"

enum holder_step {
    HOLDER_IDLE,
    HOLDER_FINDING,   /* reads the last records, which name a start */
    HOLDER_SEARCHING, /* reads all records up to an own one, because the last ones name no valid start */
    HOLDER_LOADING,
    HOLDER_CLAIMING,
    HOLDER_OWNING,
    HOLDER_LEAVING,
};

struct slot_holder {
    struct log_reader reader;
    struct cluster_presence *presence;
    int32_t slot;
    enum holder_step step;
    int64_t step_ms; /* when the step began, or last made progress */

    struct slot_fold fold;
    struct fold_search search;
    struct fold_start start;
    int64_t tail_offset; /* the load reads up to here */
    bool has_searched;
    uint64_t round; /* of the list; must end before the claim */

    /* An attempt is a record and its empty repetitions, until one record follows the head. */
    uint64_t attempt;  /* serial of the first record; 0: no attempt is open */
    int64_t repeat_ms; /* when a repetition is due */
    bool is_read_due;  /* a read comes before the next append */

    struct slot_writes writes;
    uint64_t tenure;
    uint64_t doubted; /* records up to this serial do not prove ownership */
    bool is_proven, is_flushed, is_unreadable;
    int64_t release_ms, refused_until_ms;
};

void holder_init(struct slot_holder *h, struct cluster_presence *presence, int32_t slot);
void holder_release(struct slot_holder *h); /* as cluster_free */

/* Load and claim an idle slot. */
void holder_take(struct slot_holder *h);

/* Give the slot up: after a flush, or at once. */
void holder_leave(struct slot_holder *h);
void holder_drop(struct slot_holder *h);

/* Suspend the lease until a new record of this gateway has counted. */
void holder_doubt(struct slot_holder *h);

/* As in struct cluster_slot. */
int64_t holder_lease_until_ms(const struct slot_holder *h);

/* Runs the timers, and gives up a claim that the list forbids. Comes before each holder_next. */
void holder_tick(struct slot_holder *h);

/* As cluster_next. */
bool holder_next(struct slot_holder *h, struct cluster_request *out);
#endif
