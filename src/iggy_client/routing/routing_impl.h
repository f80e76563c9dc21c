/* What the files of this folder share. */
#ifndef IGGY_CLIENT_ROUTING_ROUTING_IMPL_H
#define IGGY_CLIENT_ROUTING_ROUTING_IMPL_H

#include "iggy_client/routing/routing.h"

#define VOTE_MS (3 * (int64_t)ROUTING_WATCH_MS) /* a node's answer to the watcher counts for this long */

/* ---- nodes.c ---- */

/* Starts the next pause: between half and all of first_ms, doubled for each earlier one, up to max_ms. */
void routing_pause_grow(struct routing *r, struct routing_pause *p, int64_t first_ms, int64_t max_ms,
                        int64_t now_ms);

/* Whether a request may try to reach the node. */
bool routing_may_use(const struct routing *r, int32_t node);

/* The node answers. */
void node_up(struct routing_node *n, int64_t now_ms);

/*
 * A node for a request that any node can answer. Turn 0 prefers the leader, and each further turn gives the
 * next of the best nodes. ROUTING_NO_NODE: each has failed in an attempt with a number above `attempts`.
 */
int32_t routing_any_node(const struct routing *r, uint32_t turn, uint64_t attempts, uint64_t connected,
                         int64_t now_ms);

/* ---- votes.c ---- */

/* The node has named this leader, or ROUTING_NO_NODE. */
void votes_take(struct routing *r, int32_t node, int32_t leader, int64_t now_ms);

/* The leader that `node` reports, if it went down within ROUTING_ELECTION_MS; else ROUTING_NO_NODE. */
int32_t votes_lost_leader(const struct routing *r, int32_t node, int64_t now_ms);

/* ---- logins.c ---- */

/* Whether a new connection to the node would probably wait or fail. */
bool routing_is_closed(const struct routing *r, int32_t node, int64_t now_ms);

/* ---- restarts.c ---- */

/* A connection to the node was lost or has failed, so the node may restart. */
void routing_note_loss(struct routing *r, int32_t node);

/* The call's partition has admitted its last try, a write or a probe. */
void routing_on_write_taken(struct routing *r, const struct routing_call *c, int64_t now_ms);

/* ---- witnesses.c ---- */

/* Whether a read of this call at the primary is known to be current. True if the call names no replicas. */
bool witnesses_suffice(const struct routing *r, const struct routing_call *c, int32_t primary);

/* The member to ask for the route; those that have failed come last. ROUTING_NO_NODE: none is left. */
int32_t witnesses_next(struct routing *r, struct routing_call *c, int32_t primary, int64_t now_ms);

/* ---- routes.c ---- */

/* Adds a route that is missing. It is valid until the next call. NULL: no memory. */
struct route *routing_route(struct routing *r, uint64_t key);

/* Whether the route names a primary that answers. */
bool route_is_good(const struct routing *r, const struct route *route);

/* The route did not lead to a primary. It becomes stale, and the next try may have to wait. */
void route_fail(struct routing *r, struct route *route, int64_t now_ms);

/* Whether the route has failed for so long that requests no longer wait for it. */
bool route_is_given_up(const struct routing *r, const struct route *route, int64_t now_ms);

/* A node has named this primary, or ROUTING_NO_NODE. */
void route_take(struct routing *r, struct route *route, int32_t primary, int64_t now_ms);
#endif
