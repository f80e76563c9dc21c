/*
 * A deposed primary answers reads until it learns of its successor, which may already acknowledge writes.
 * Each election needs a member of each write quorum. So a read is current if, after the call has begun, the
 * primary and enough other members for such a quorum have named no higher view (G-74).
 */
#include "iggy/errors.h"
#include "iggy_client/routing/routing_impl.h"

/* Then the next member is asked. A node that lags in metadata holds the question for 3 s. */
#define PATIENCE_MS 300

static uint32_t node_bit(const struct routing *r, int32_t node) {
    return iggy_replica_bit(r->nodes[node].replica);
}

bool witnesses_suffice(const struct routing *r, const struct routing_call *c, int32_t primary) {
    /* If a write needs all members, so does an election. */
    return r->members_count == 0 || __builtin_popcount(c->replicas.ids) <= c->replicas.write_quorum ||
           __builtin_popcount(c->witnesses | node_bit(r, primary)) >= c->replicas.write_quorum;
}

static void witness_fail(struct routing *r, struct routing_call *c, int64_t now_ms) {
    c->refusers |= node_bit(r, c->node);
    c->witness_until_ms = 0;
    r->nodes[c->node].failed_witness_ms = now_ms;
}

int32_t witnesses_next(struct routing *r, struct routing_call *c, int32_t primary, int64_t now_ms) {
    if (c->witness_until_ms != 0 && now_ms >= c->witness_until_ms) /* it had no connection */
        witness_fail(r, c, now_ms);

    const uint32_t unasked = c->replicas.ids & ~(c->witnesses | c->refusers | node_bit(r, primary));
    int32_t best = ROUTING_NO_NODE, count = 0;
    for (int32_t i = 0; i < r->nodes_count; i++) {
        const struct routing_node *n = &r->nodes[i];
        if (!n->is_member || (unasked & node_bit(r, i)) == 0 || !routing_may_use(r, i) ||
            n->failed_attempt > c->attempts)
            continue;

        count++;
        if (best == ROUTING_NO_NODE || n->failed_witness_ms < r->nodes[best].failed_witness_ms)
            best = i;
    }

    if (count < 2)
        c->witness_until_ms = 0;
    else if (c->witness_until_ms == 0 || best != c->node)
        c->witness_until_ms = now_ms + PATIENCE_MS;
    return best;
}

void routing_on_confirmation(struct routing *r, struct routing_call *c, uint32_t code,
                             const struct iggy_get_partition_route_res *res, int64_t now_ms) {
    assert(c->target == ROUTING_TO_PRIMARY && c->replicas.ids != 0);
    const struct route *route = res ? routing_route(r, c->key) : nullptr;

    /* A node that lacks the topic has not voted for it. The primary gives such an error too. */
    if (!route && (code == 0 || iggy_error_retry(code) != IGGY_RETRY_NO)) {
        witness_fail(r, c, now_ms);
        return;
    }
    c->witnesses |= node_bit(r, c->node);
    c->witness_until_ms = 0;

    /* A member that lags must not lead the route back. */
    if (route &&
        (res->incarnation == route->context.incarnation ? res->view > route->view
                                                        : res->incarnation > route->context.incarnation))
        routing_on_route(r, c->key, res, now_ms);
}
