/* The list of nodes, and the choice among them. */
#include "iggy_client/routing/routing_impl.h"

#define DOUBLINGS_MAX 16
#define ROLE_LEADER   0

void routing_pause_grow(struct routing *r, struct routing_pause *p, int64_t first_ms, int64_t max_ms,
                        int64_t now_ms) {
    int64_t pause_ms = first_ms << (p->count < DOUBLINGS_MAX ? p->count : DOUBLINGS_MAX);
    int64_t half_ms = (pause_ms < max_ms ? pause_ms : max_ms) / 2;
    assert(half_ms > 0);

    r->random = r->random * 6364136223846793005U + 1442695040888963407U; /* Knuth's MMIX */
    p->until_ms = now_ms + half_ms + (int64_t)(r->random >> 33) % half_ms;
    p->count += p->count < INT32_MAX;
}

/* ---- the list ---- */

static int32_t node_find(const struct routing *r, struct str host, uint16_t port) {
    for (int32_t i = 0; i < r->nodes_count; i++)
        if (r->nodes[i].address.port == port && str_equal(host, str_of(r->nodes[i].address.host)))
            return i;
    return ROUTING_NO_NODE;
}

/* Finds or adds a node. In a full table it replaces one that has left the cluster. */
static int32_t node_put(struct routing *r, struct str host, uint16_t port) {
    int32_t i = node_find(r, host, port);
    if (i != ROUTING_NO_NODE)
        return i;

    if (r->nodes_count < ROUTING_NODES_MAX)
        i = r->nodes_count++;
    else
        for (i = 0; r->nodes[i].is_seed || r->nodes[i].is_member; i++)
            assert(i + 1 < ROUTING_NODES_MAX);

    struct routing_node *n = &r->nodes[i];
    *n = (struct routing_node){.address.port = port, .epoch = n->epoch + 1, .vote_ms = INT64_MIN / 2};
    memcpy(n->address.host, host.ptr, (size_t)host.len);
    return i;
}

void routing_init(struct routing *r, const struct iggy_address *seeds, int32_t seeds_count, uint64_t random) {
    assert(seeds_count >= 1 && seeds_count <= IGGY_NODES_MAX);
    *r = (struct routing){.leader.primary = ROUTING_NO_NODE, .logins_work = true, .random = random};
    for (int32_t i = 0; i < seeds_count; i++)
        r->nodes[node_put(r, str_of(seeds[i].host), seeds[i].port)].is_seed = true;
}

/* Replaces the members, and returns the leader. A single server's address may be valid only on its machine. */
static int32_t members_take(struct routing *r, const struct iggy_get_cluster_metadata_res *res) {
    int32_t leader = ROUTING_NO_NODE;
    r->members_count = 0;
    for (int32_t i = 0; i < r->nodes_count; i++)
        r->nodes[i].is_member = false;

    for (uint32_t i = 0; res->nodes_count > 1 && i < res->nodes_count && i < IGGY_NODES_MAX; i++) {
        const struct iggy_node *listed = &res->nodes[i];
        if (listed->tcp_port == 0 || listed->ip.len < 1 || listed->ip.len > IGGY_HOST_BYTES_MAX)
            continue;

        int32_t node = node_put(r, listed->ip, listed->tcp_port);
        r->members_count += !r->nodes[node].is_member;
        r->nodes[node].is_member = true;
        r->nodes[node].replica = listed->replica_id;
        if (listed->role == ROLE_LEADER)
            leader = node;
    }
    return leader;
}

void node_up(struct routing_node *n, int64_t now_ms) {
    if (n->is_down)
        n->returned_ms = now_ms;
    n->is_down = n->is_silent = n->is_refusing = false;
}

void routing_on_ping(struct routing *r, int32_t node, int64_t now_ms) {
    node_up(&r->nodes[node], now_ms);
    r->nodes[node].vote_ms = now_ms;
}

int32_t routing_on_nodes(struct routing *r, int32_t node, const struct iggy_get_cluster_metadata_res *res,
                         int64_t now_ms) {
    if (!r->is_watched || r->members_count == 0)
        r->agreed_ms = now_ms;

    votes_take(r, node, members_take(r, res), now_ms);
    return res->nodes_count > 1 ? (int32_t)res->nodes_count - r->members_count : 0;
}

/* ---- the choice of a node ---- */

int32_t routing_member(const struct routing *r, int32_t copy) {
    for (int32_t i = 0, count = 0; i < r->nodes_count; i++)
        if (r->nodes[i].is_member && ++count == copy)
            return i;
    return ROUTING_NO_NODE;
}

/* A refused connection costs a request no time, so requests find the return of such a server themselves. */
bool routing_watches(const struct routing *r, int32_t node) {
    const struct routing_node *n = &r->nodes[node];
    const bool is_in_use = r->members_count == 0 && node == r->last_node;
    return n->is_member || (n->is_seed && !n->is_refusing && (n->is_down || is_in_use));
}

bool routing_may_use(const struct routing *r, int32_t node) {
    const struct routing_node *n = &r->nodes[node];
    if (!r->is_watched)
        return n->is_member || n->is_seed;
    return n->is_member ? !n->is_down && !n->is_outvoted : n->is_seed && !n->is_silent;
}

/* Higher is better; 0: not usable. A seed that is no member may be another name of any node. */
static int node_rank(const struct routing *r, int32_t node, uint32_t turn, uint64_t attempts,
                     uint64_t connected, int64_t now_ms) {
    const struct routing_node *n = &r->nodes[node];
    bool is_connected = (connected >> node & 1) != 0;
    if (!routing_may_use(r, node) || (!is_connected && n->is_down && n->failed_attempt > attempts))
        return 0;

    /* Without a watcher, only a request can find that a member has returned. */
    bool may_be_up = !n->is_down || (n->is_member && turn > 0);
    bool is_open = is_connected || (n->pause.until_ms <= now_ms && n->login_pause.until_ms <= now_ms);
    return 1 + is_open + (may_be_up ? 2 + 2 * n->is_member : 0);
}

int32_t routing_any_node(const struct routing *r, uint32_t turn, uint64_t attempts, uint64_t connected,
                         int64_t now_ms) {
    bool has_leader = r->members_count > 0 && r->leader.primary != ROUTING_NO_NODE;
    int32_t first = has_leader ? r->leader.primary : r->last_node;
    int32_t best[ROUTING_NODES_MAX];
    uint32_t count = 0;
    int best_rank = 1;

    for (int32_t i = 0; i < r->nodes_count; i++) {
        int32_t node = (first + i) % r->nodes_count;
        int rank = node_rank(r, node, turn, attempts, connected, now_ms);
        if (rank > best_rank) {
            best_rank = rank;
            count = 0;
        }
        if (rank == best_rank)
            best[count++] = node;
    }

    if (count == 0)
        return ROUTING_NO_NODE;
    return best[r->members_count > 0 ? turn % count : 0];
}
