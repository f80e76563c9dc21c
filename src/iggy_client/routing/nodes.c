/*
 * Each login costs Iggy a password hash on the thread that also runs its elections. Many logins that are
 * repeated quickly keep a cluster down. So few logins are under way at once. After any trouble one login
 * probes, and the others wait for it.
 */
#include "iggy_client/routing/routing_impl.h"

#define CONNECT_PAUSE_MS_FIRST 50
#define CONNECT_PAUSE_MS_MAX   1000
#define LOGIN_PAUSE_MS_FIRST   500
#define LOGIN_PAUSE_MS_MAX     2000
#define PROBE_MS               2000 /* then a login without a response no longer holds back the next */
#define VOTE_MS                (3 * (int64_t)ROUTING_WATCH_MS)
#define ELECTION_MS            8000
#define SETTLE_MS              1500
#define URGENT_LEAD_MS         300 /* after an election, for the urgent logins of all gateways */
#define ELECTION_WATCH_MS      200
#define SPARE_PAUSE_TIMES      9 /* the duration of the last login, so spare ones take a tenth of Iggy's time */
#define SPARE_PAUSE_MS_MAX     5000
#define DOUBLINGS_MAX          16
#define ROLE_LEADER            0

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

static bool node_votes(const struct routing_node *n, int64_t now_ms) {
    return n->is_member && !n->is_down && now_ms - n->vote_ms < VOTE_MS;
}

static bool has_majority(const struct routing *r, int32_t leader, int64_t now_ms) {
    int32_t votes = 0;
    for (int32_t i = 0; i < r->nodes_count; i++)
        votes += node_votes(&r->nodes[i], now_ms) && r->nodes[i].vote == leader;
    return leader != ROUTING_NO_NODE && !r->nodes[leader].is_down && votes * 2 > r->members_count;
}

int32_t routing_on_nodes(struct routing *r, int32_t node, const struct iggy_get_cluster_metadata_res *res,
                         int64_t now_ms) {
    bool was_watched = r->is_watched && r->members_count > 0;
    int32_t leader = members_take(r, res);
    if (node_votes(&r->nodes[node], now_ms) && r->nodes[node].vote != leader)
        r->settled_ms = now_ms + SETTLE_MS;
    r->nodes[node].is_down = false;
    r->nodes[node].vote = leader;
    r->nodes[node].vote_ms = now_ms;

    if (!was_watched || has_majority(r, leader, now_ms))
        r->agreed_ms = now_ms;

    /* A node that was cut off still names the old leader. */
    if (r->members_count > 0 && (r->leader.is_stale || !has_majority(r, r->leader.primary, now_ms)))
        route_take(r, &r->leader, leader, now_ms);
    return res->nodes_count > 1 ? (int32_t)res->nodes_count - r->members_count : 0;
}

bool routing_has_quorum(const struct routing *r, int64_t now_ms) {
    return !r->is_watched || r->members_count == 0 || now_ms - r->agreed_ms < ELECTION_MS;
}

/* The leader that a node names, if that leader has gone down lately. */
static int32_t lost_leader_of(const struct routing *r, int32_t node, int64_t now_ms) {
    const int32_t leader = node_votes(&r->nodes[node], now_ms) ? r->nodes[node].vote : ROUTING_NO_NODE;
    const bool is_lost = leader != ROUTING_NO_NODE && r->nodes[leader].is_down &&
                         now_ms - r->nodes[leader].down_ms < ELECTION_MS;
    return is_lost ? leader : ROUTING_NO_NODE;
}

int64_t routing_watch_ms(const struct routing *r, int64_t now_ms) {
    for (int32_t i = 0; i < r->nodes_count; i++)
        if (lost_leader_of(r, i, now_ms) != ROUTING_NO_NODE)
            return ELECTION_WATCH_MS;
    return ROUTING_WATCH_MS;
}

int32_t routing_members_answering(const struct routing *r, int64_t now_ms) {
    int32_t count = 0;
    for (int32_t i = 0; i < r->nodes_count; i++)
        count += node_votes(&r->nodes[i], now_ms);
    return count;
}

/* ---- the choice of a node ---- */

bool routing_may_use(const struct routing *r, int32_t node) {
    const struct routing_node *n = &r->nodes[node];
    return n->is_member ? !n->is_down || !r->is_watched : n->is_seed;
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
    bool is_open = is_connected || n->pause.until_ms <= now_ms;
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

/* ---- connections ---- */

/*
 * A new leader of Iggy 0.9 takes a login before its followers are ready. They drop it, and the metadata never
 * change again. So logins wait for the end of an election, except those at the old leader.
 */
static bool login_meets_election(const struct routing *r, int32_t node, bool is_urgent, int64_t now_ms) {
    if (r->version >= IGGY_0_12_0 || !r->is_watched)
        return false;

    for (int32_t i = 0; i < r->nodes_count; i++) {
        int32_t leader = lost_leader_of(r, i, now_ms);
        if (leader != ROUTING_NO_NODE && leader != node)
            return true;
    }
    return r->settled_ms > 0 && now_ms < r->settled_ms + (is_urgent ? 0 : URGENT_LEAD_MS);
}

bool routing_is_closed(const struct routing *r, int32_t node, int64_t now_ms) {
    return r->nodes[node].pause.count > 0 || r->login_pause.count > 0 ||
           login_meets_election(r, node, true, now_ms);
}

/* The entry for another login of this rank. NULL: it must wait. */
static struct routing_login *login_room(struct routing *r, enum login_rank rank, int64_t now_ms) {
    static const int32_t counts_max[] = {
        [LOGIN_URGENT] = ROUTING_LOGINS_MAX, [LOGIN_USUAL] = 3, [LOGIN_CHECK] = 2, [LOGIN_SPARE] = 1};
    struct routing_login *room = NULL;
    int32_t count = 0;

    for (struct routing_login *l = r->logins; l < r->logins + ROUTING_LOGINS_MAX; l++) {
        if (now_ms < l->until_ms)
            count++;
        else
            room = l;
    }
    return count < counts_max[rank] && (rank != LOGIN_SPARE || now_ms >= r->spare_ms) ? room : NULL;
}

static void login_end(struct routing *r, const struct routing_attempt *a, int64_t now_ms) {
    for (struct routing_login *l = r->logins; l < r->logins + ROUTING_LOGINS_MAX; l++)
        if (l->attempt == a->number)
            l->until_ms = 0;

    const int64_t pause_ms = SPARE_PAUSE_TIMES * (now_ms - a->began_ms);
    r->spare_ms = now_ms + (pause_ms < SPARE_PAUSE_MS_MAX ? pause_ms : SPARE_PAUSE_MS_MAX);
}

bool routing_may_connect(struct routing *r, struct routing_attempt *a, int64_t now_ms) {
    struct routing_node *n = &r->nodes[a->node];
    bool probes = a->logs_in && !r->logins_work;
    if (now_ms < n->pause.until_ms)
        return false;
    if (probes &&
        ((now_ms < r->probe_until_ms && a->rank != LOGIN_URGENT) || now_ms < r->login_pause.until_ms))
        return false;
    if (a->logs_in && login_meets_election(r, a->node, a->rank == LOGIN_URGENT, now_ms)) {
        r->logins_work = false;
        return false;
    }

    struct routing_login *login = a->logs_in ? login_room(r, a->rank, now_ms) : NULL;
    if (a->logs_in && !login)
        return false;

    a->number = ++r->attempts;
    a->epoch = n->epoch;
    a->began_ms = now_ms;
    if (n->pause.count > 0)
        n->pause.until_ms = now_ms + PROBE_MS;
    if (login)
        *login = (struct routing_login){a->number, now_ms + PROBE_MS};
    if (probes) {
        r->probe = a->number;
        r->probe_until_ms = now_ms + PROBE_MS;
    }
    return true;
}

static void node_down(struct routing *r, struct routing_node *n, int64_t now_ms) {
    if (!n->is_down) {
        n->is_down = true;
        n->down_ms = now_ms;
        r->logins_work = false;
    }
    routing_pause_grow(r, &n->pause, CONNECT_PAUSE_MS_FIRST, CONNECT_PAUSE_MS_MAX, now_ms);
}

static void node_busy(struct routing *r, struct routing_node *n, bool logs_in, int64_t now_ms) {
    routing_pause_grow(r, &n->pause, CONNECT_PAUSE_MS_FIRST, CONNECT_PAUSE_MS_MAX, now_ms);
    if (!logs_in)
        return;

    r->logins_work = false;
    routing_pause_grow(r, &r->login_pause, LOGIN_PAUSE_MS_FIRST, LOGIN_PAUSE_MS_MAX, now_ms);

    /* This node waits longer, so that the next login goes to another one. */
    n->pause.until_ms = r->login_pause.until_ms + LOGIN_PAUSE_MS_FIRST / 2;
}

void routing_on_attempt(struct routing *r, const struct routing_attempt *a, enum routing_result result,
                        int64_t now_ms) {
    struct routing_node *n = &r->nodes[a->node];
    if (r->probe == a->number)
        r->probe_until_ms = 0;
    if (a->logs_in)
        login_end(r, a, now_ms);

    /* The node has answered the watcher in the meantime, so only the login hangs. */
    if (result == ROUTING_UNREACHABLE && node_votes(n, now_ms) && n->vote_ms - a->began_ms > ROUTING_WATCH_MS)
        result = ROUTING_BUSY;

    switch (result) {
    case ROUTING_CONNECTED:
        n->is_down = false;
        n->pause = (struct routing_pause){0};
        r->last_node = a->node;
        if (a->logs_in) {
            r->logins_work = true;
            r->login_pause = (struct routing_pause){0};
        }
        break;
    case ROUTING_UNREACHABLE:
        n->failed_attempt = a->number;
        node_down(r, n, now_ms);
        break;
    case ROUTING_BUSY:
        n->failed_attempt = a->number;
        node_busy(r, n, a->logs_in, now_ms);
        break;
    case ROUTING_UNDECIDED:
        n->pause.until_ms = 0;
        break;
    }
}

void routing_on_disconnect(struct routing *r) {
    r->logins_work = false;
}

void routing_on_silence(struct routing *r, int32_t node, int64_t now_ms) {
    r->nodes[node].epoch++;
    node_down(r, &r->nodes[node], now_ms);
}
