/*
 * A primary that has lost its peers takes writes and does not answer them. With protocol 0.12 the votes need not
 * show that node, and only the others know its successor. So a write without a response makes the gateway ask
 * them for the route. Until they have elected, its caller is not kept waiting, because the responses for other
 * partitions wait behind it in the Kafka connection (G-73).
 */
#include "iggy_client/routing/routing_impl.h"

#define END_MS  3000 /* as long as a silent node keeps its writes */
#define MARK_MS 2000 /* a stall counts for this long after its last check */

bool routing_may_stall(const struct routing *r, const struct routing_call *c, enum routing_action action) {
    const bool writes = action == ROUTING_PROBE || (action == ROUTING_SEND && c->writes);
    return writes && c->target == ROUTING_TO_PRIMARY && r->version >= IGGY_0_12_0 &&
           r->nodes[c->node].is_member;
}

static bool call_may_end_early(const struct routing_call *c) {
    return c->writes && !c->is_patient && !c->is_urgent;
}

/* If all nodes are slow, an early end helps no other partition, and its repetition adds load. */
static bool node_stalls_alone(const struct routing *r, int32_t node, int64_t since_ms, int64_t now_ms) {
    bool has_other = false;
    for (int32_t i = 0; i < r->nodes_count; i++) {
        const struct routing_node *n = &r->nodes[i];
        if (i != node && now_ms < n->stalled_until_ms)
            return false;
        has_other |= i != node && n->written_ms >= since_ms;
    }

    /* A response that had left the node before the cut can arrive after the write was sent. */
    return has_other && r->nodes[node].written_ms < since_ms + ROUTING_STALL_CHECK_MS;
}

/* The usable members take turns. ROUTING_NO_NODE: there is no other one. */
static int32_t route_next_witness(const struct routing *r, struct route *route, int32_t stalled) {
    for (int32_t i = 1; i <= r->nodes_count; i++) {
        const int32_t node = (route->witness + i) % r->nodes_count;
        if (node != stalled && r->nodes[node].is_member && routing_may_use(r, node))
            return route->witness = node;
    }
    return ROUTING_NO_NODE;
}

struct routing_stall routing_on_stall(struct routing *r, const struct routing_call *c, int64_t sent_ms,
                                      int64_t now_ms) {
    assert(c->target == ROUTING_TO_PRIMARY);
    struct routing_stall stall = {.witness = ROUTING_NO_NODE};
    struct route *route = now_ms - sent_ms >= ROUTING_STALL_MS ? routing_route(r, c->key) : nullptr;
    if (!route)
        return stall;

    r->nodes[c->node].stalled_until_ms = now_ms + MARK_MS;
    stall.has_moved = route_is_good(r, route) && route->primary != c->node;
    if (stall.has_moved)
        return stall;

    /* After this process has stood still, the response may only be unread. */
    const int64_t unasked_ms = now_ms - route->asked_ms;
    const bool has_lasted = now_ms - sent_ms >= END_MS && route->primary == c->node;
    if (unasked_ms >= ROUTING_STALL_CHECK_MS) {
        if (has_lasted && unasked_ms < ROUTING_WATCH_MS && node_stalls_alone(r, c->node, sent_ms, now_ms))
            route->stalled_until_ms = now_ms + MARK_MS;

        route->asked_ms = now_ms;
        stall.witness = route_next_witness(r, route, c->node);
    }

    stall.ends_wait = has_lasted && now_ms < route->stalled_until_ms && call_may_end_early(c);
    return stall;
}

void routing_on_witness(struct routing *r, uint64_t key, const struct iggy_get_partition_route_res *res,
                        int64_t now_ms) {
    const struct route *route = routing_route(r, key);
    if (route && res->incarnation == route->context.incarnation && res->view > route->view)
        routing_on_route(r, key, res, now_ms);
}

bool routing_meets_stall(const struct routing *r, const struct routing_call *c, int64_t now_ms) {
    if (c->target != ROUTING_TO_PRIMARY || c->in_doubt || !call_may_end_early(c) || r->members_count == 0)
        return false;

    const struct route *route = cache_find(&r->routes, (struct cache_key){.low = c->key});
    return route && now_ms < route->stalled_until_ms;
}
