/* Groups of the classic protocol. */
#ifndef COORDINATOR_CLASSIC_H
#define COORDINATOR_CLASSIC_H

#include "coordinator/group.h"

/* --- classic.c: the state machine ---------------------------------------------------------------------------------------------- */

/*
 * Records the reason, and begins a rebalance unless one is running: waiting SyncGroup calls end, and all
 * members have to join again. classic_continue has to follow.
 */
void classic_rebalance(struct group *g, struct rebalance_reason reason);
/* Ends a rebalance if all members have joined. No effect in other states. */
void classic_continue(struct group *g);
/* The JoinGroup call waits for the next generation; begins a rebalance, unless one is running. */
void classic_join_wait(struct group_member *m, struct group_join *join, enum rebalance_cause cause);
/* Extends the first rebalance, since a new member has joined (D11-11). */
void classic_extend(struct group *g);
/* The leader's assignments are set: waiting SyncGroup calls get theirs. */
void classic_stable(struct group *g);
void classic_window_restart(struct group *g); /* the members get their largest rebalance timeout */
void classic_window_due(struct group *g);
/* Removes the member, and the others rebalance. */
void classic_member_leave(struct group_member *m, enum rebalance_cause cause, struct str client_reason);

/* The response for the current generation, without the call's end. */
void classic_join_fill(struct group_member *m, struct group_join *join);
void classic_sync_answer(const struct group_member *m, struct group_sync *sync);

/* --- classic_join.c ------------------------------------------------------------------------------------------------------------ */

/* A new member id for this request into out, which has MEMBER_ID_BYTES_MAX bytes. */
struct str classic_id_make(struct coordinator *c, const struct group_join *join, char *out);
void unclaimed_free(struct unclaimed_id *u);
/* Frees the id; a rebalance no longer waits for it. */
void unclaimed_expire(struct unclaimed_id *u);
#endif
