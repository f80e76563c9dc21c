/*
 * What a restart of Iggy makes untrue. Iggy 0.10 answers reads with old values while a partition replays its
 * write-ahead log, but takes no write until the end (G-70). A server that returns from a backup counts its
 * operations from there again, and refuses each request that names a later one (G-71).
 */
#include <sys/param.h>

#include "iggy_client/routing/routing_impl.h"

void routing_note_loss(struct routing *r, int32_t node) {
    assert(node >= 0 && node < r->nodes_count);
    r->nodes[node].loss = ++r->losses;
}

void routing_on_close(struct routing *r, int32_t node, int64_t now_ms) {
    r->nodes[node].has_closed = true;
    r->nodes[node].restart_ms = now_ms;
}

uint32_t routing_restarted(const struct routing *r, int64_t since_ms) {
    uint32_t ids = 0;
    for (const struct routing_node *n = r->nodes; r->version >= IGGY_0_12_0 && n < r->nodes + r->nodes_count;
         n++)
        if (n->is_member && n->restart_ms != 0 && n->restart_ms > since_ms)
            ids |= iggy_replica_bit(n->replica);
    return ids;
}

/* The addresses of a single server may be names of one process. */
static bool route_has_replayed(const struct routing *r, const struct route *route, int32_t node) {
    if (!route || !route->replay.has_ended)
        return false;
    if (r->members_count == 0)
        return route->replay.losses == r->losses;
    return route->replay.node == node && route->replay.losses >= r->nodes[node].loss;
}

bool routing_has_replayed(const struct routing *r, uint64_t key, int32_t node) {
    return r->version < IGGY_0_12_0 ||
           route_has_replayed(r, cache_find(&r->routes, (struct cache_key){.low = key}), node);
}

int64_t routing_replayed_ms(const struct routing *r, uint64_t key) {
    if (r->version < IGGY_0_12_0)
        return 0;

    const struct route *route = cache_find(&r->routes, (struct cache_key){.low = key});
    return route && route_has_replayed(r, route, route->replay.node) ? route->replay.ended_ms : INT64_MAX;
}

void routing_on_write_taken(struct routing *r, const struct routing_call *c, int64_t now_ms) {
    assert(c->target == ROUTING_TO_PRIMARY && c->losses <= r->losses);
    struct route *route = r->version >= IGGY_0_12_0 ? routing_route(r, c->key) : nullptr;

    if (route && !route_has_replayed(r, route, c->node))
        route->replay = (struct route_replay){
            .has_ended = true, .node = c->node, .losses = c->losses, .ended_ms = now_ms};
}

bool routing_on_login(struct routing *r, const struct routing_attempt *a, uint64_t commit) {
    assert(a->logs_in);

    /* A login follows all operations that were known at its beginning. */
    const bool has_gone_back = commit < a->commit && a->history == r->history;
    if (has_gone_back) {
        r->history++;
        r->group_deletion = 0;
        cache_release(&r->routes);
    }

    if (has_gone_back || commit > r->commit)
        r->commit = commit;
    return has_gone_back;
}

void routing_on_change(struct routing *r, uint64_t commit, bool deletes_group) {
    r->commit = MAX(r->commit, commit);
    if (deletes_group && r->members_count > 0)
        r->group_deletion = MAX(r->group_deletion, commit);
}
