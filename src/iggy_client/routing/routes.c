/* The table of routes. A route is good, or stale until a node names a primary that answers. */
#include "iggy_client/routing/routing_impl.h"

#define PAUSE_MS_FIRST 10
#define PAUSE_MS_MAX   500
#define CALM_MS        2000 /* without a failure; the next one begins a new row */
#define LATE_MS        1000 /* a follower that works has a committed message sooner */

#define HEARTBEAT_TIMEOUT_MS 5000 /* Iggy's default; then the other members begin an election */

/* A view that no node has named for this long is of a cluster that was set up again. */
#define VIEW_MS 30000

void routing_release(struct routing *r) {
    cache_release(&r->routes);
}

struct route *routing_route(struct routing *r, uint64_t key) {
    const struct cache_key wide = {.low = key};
    struct route *route = cache_find(&r->routes, wide);
    if (route)
        return route;

    route = cache_take(&r->routes, wide, sizeof *route, ROUTING_ROUTES_MAX);
    if (route)
        route->primary = ROUTING_NO_NODE;
    return route;
}

bool route_is_good(const struct routing *r, const struct route *route) {
    if (route->is_stale || route->primary == ROUTING_NO_NODE)
        return false;

    const struct routing_node *n = &r->nodes[route->primary];
    if (!n->is_member || n->epoch != route->epoch)
        return false;

    /* Each partition has its own election. One whose replicas keep an outvoted primary still works there. */
    const bool is_kept =
        n->is_outvoted && !n->is_down && route->named_ms > n->dissent_ms + ROUTING_ELECTION_MS;
    return routing_may_use(r, route->primary) || is_kept;
}

static bool route_is_failing(const struct route *route, int64_t now_ms) {
    return route->failures > 0 && now_ms - route->failed_ms < CALM_MS;
}

/* franz-go retries every 5 s. A refusal in the last moments of the election would double its pause. */
static bool route_is_electing(const struct routing *r, const struct route *route, int64_t now_ms) {
    if (r->version < IGGY_0_12_0 || route->primary == ROUTING_NO_NODE || !r->nodes[route->primary].is_down)
        return false;

    const int64_t down_ms = now_ms - r->nodes[route->primary].down_ms;
    return down_ms >= HEARTBEAT_TIMEOUT_MS && down_ms < ROUTING_ELECTION_MS;
}

bool route_is_given_up(const struct routing *r, const struct route *route, int64_t now_ms) {
    return route_is_failing(route, now_ms) && now_ms >= route->give_up_ms &&
           !route_is_electing(r, route, now_ms);
}

void route_fail(struct routing *r, struct route *route, int64_t now_ms) {
    route->is_stale = true;
    if (now_ms < route->pause.until_ms)
        return; /* another request has met the same failure */

    if (!route_is_failing(route, now_ms)) {
        route->failures = 0;
        route->pause.count = 0;
        route->give_up_ms = now_ms + ROUTING_MOVE_MS;
    }
    route->failures += route->failures < INT32_MAX;
    route->failed_ms = now_ms;
    route->turn++;

    if (route->primary != ROUTING_NO_NODE && r->nodes[route->primary].is_down) {
        int64_t give_up_ms = r->nodes[route->primary].down_ms + ROUTING_DOWN_MS;
        route->give_up_ms = give_up_ms < route->give_up_ms ? give_up_ms : route->give_up_ms;
    }

    /* Each node is tried once without a pause. */
    if (route->failures > r->members_count)
        routing_pause_grow(r, &route->pause, PAUSE_MS_FIRST, PAUSE_MS_MAX, now_ms);
}

void route_take(struct routing *r, struct route *route, int32_t primary, int64_t now_ms) {
    if (primary != route->primary)
        route->stalled_until_ms = 0;
    route->primary = primary;
    route->epoch = primary == ROUTING_NO_NODE ? 0 : r->nodes[primary].epoch;
    route->named_ms = now_ms;
    route->is_stale = false;
    if (r->members_count > 0 && !route_is_good(r, route))
        route_fail(r, route, now_ms);
}

static int32_t node_of_replica(const struct routing *r, uint8_t replica) {
    for (int32_t i = 0; i < r->nodes_count; i++)
        if (r->nodes[i].is_member && r->nodes[i].replica == replica)
            return i;
    return ROUTING_NO_NODE;
}

void routing_on_route(struct routing *r, uint64_t key, const struct iggy_get_partition_route_res *res,
                      int64_t now_ms) {
    struct route *route = routing_route(r, key);
    if (!route)
        return;

    bool is_same = res->incarnation == route->context.incarnation;
    bool is_older = is_same && res->view < route->view;
    if (is_older && route->doubted_ms == 0)
        route->doubted_ms = now_ms;
    if (res->incarnation == 0 || (is_older && now_ms - route->doubted_ms < VIEW_MS)) {
        if (!route_is_good(r, route))
            route_fail(r, route, now_ms);
        return;
    }

    /* While a follower lags, the nodes can name two incarnations in turn. That must not end the backoff. */
    const int32_t primary = node_of_replica(r, res->primary_replica);
    const bool is_up = primary != ROUTING_NO_NODE && !r->nodes[primary].is_down;
    if (is_same ? res->view > route->view : is_up)
        route->failures = 0;
    route->view = res->view;
    route->doubted_ms = 0;

    /* A primary refuses a newer change of metadata than it knows, so the first number stays. */
    if (!is_same || res->metadata_op < route->context.metadata_op)
        route->context =
            (struct iggy_partition_context){.incarnation = res->incarnation, .metadata_op = res->metadata_op};
    route_take(r, route, primary, now_ms);
}

void routing_on_refusal(struct routing *r, uint64_t key, int32_t node, int64_t now_ms) {
    struct route *route = r->members_count > 0 ? routing_route(r, key) : NULL;
    if (route && route->primary == node)
        route_fail(r, route, now_ms);
}

void routing_on_late_copy(struct routing *r, uint64_t key, int64_t end, int64_t now_ms) {
    struct route *route = r->members_count > 0 ? routing_route(r, key) : NULL;
    if (!route)
        return;

    if (route->late_ms == 0 || route->late_end != end) {
        route->late_end = end;
        route->late_ms = now_ms;
    } else if (now_ms - route->late_ms >= LATE_MS) {
        route->read_turn = route_is_good(r, route) ? 0 : route->read_turn + 1;
        route->is_stale = true;
        route->late_ms = 0;
    }
}

int32_t routing_primary(struct routing *r, uint64_t key) {
    if (r->members_count == 0)
        return 0;

    const struct route *route = routing_route(r, key);
    return route && route_is_good(r, route) ? route->primary : ROUTING_NO_NODE;
}
