/*
 * Random histories of a cluster of three: nodes stop and return, primaries and the leader move, elections take
 * seconds, followers name old routes, and responses are lost. Sessions write and read all the time. Checked:
 *
 *   - a write is executed at most once, and one that ends without doubt and without success not at all;
 *   - each request to a partition has its context, and a route never goes back to a lower view;
 *   - a request that is not patient ends soon, and does not repeat itself without a pause (G-12);
 *   - a cluster without a leader gets few logins (G-14);
 *   - after the last fault, every request succeeds.
 *
 * Then one node loses its peers, and in half of the histories the gateway too. It closes no connection. Checked:
 *
 *   - soon no request waits at that node or reads its copy, and every request succeeds (G-25);
 *   - no node with peers is outvoted, and after the partition all nodes are used again.
 */
#include "iggy/errors.h"
#include "iggy_client/routing/routing_impl.h"
#include "testing/test.h"

enum {
    NODES = 3,
    GROUPS = 5,    /* 0: the metadata; the others are partitions */
    SESSIONS = 12, /* the first NODES are the watcher's */
    HISTORIES = 150,
    TICK_MS = 10,
    FAULTS_MS = 60000,
    CALM_MS = 75000, /* from then on nothing may fail */
    SPLIT_MS = 80000,
    HEALED_MS = 120000,
    RECOVERY_MS = 15000, /* after each of these two */
    END_MS = 150000,
    SILENT_MS = 5000, /* for the watcher, a connect, and a node that misses its leader */
    LOGIN_MS = 10000,
    DEADLINE_MS = 15000,
    INCARNATION = 77,
};

struct simulated_group {
    int32_t primary, old_primary;
    uint32_t view;
    int64_t moved_ms;
    int64_t elected_ms; /* when its election ends; 0: none runs */
};

struct simulated_session {
    uint64_t connected;
    bool is_logged_in, has_call;
    struct routing_call call;
    int64_t wake_ms;
    int64_t hangs_ms;       /* since then the call has no response; 0: it does not wait for one */
    uint32_t epochs[NODES]; /* of the connections */
    int32_t executions, requests;
    struct routing_attempt attempt; /* number 0: none is under way */
};

static struct {
    uint64_t seed, random;
    int64_t now;
    struct routing routing;
    bool is_down[NODES];
    int32_t split_node;
    bool split_is_total;
    struct simulated_group before_split[GROUPS];
    struct simulated_group groups[GROUPS];
    struct simulated_session sessions[SESSIONS];
    int64_t leaderless_ms;
    int32_t refused_logins, calm_successes;
} world;

#define REQUIRE(condition) require((condition), #condition)
static void require(bool holds, const char *what) {
    if (!holds)
        fail_msg("seed %d, at %d ms: %s", (int)world.seed, (int)world.now, what);
}

static int32_t draw(int32_t below) {
    world.random = world.random * 6364136223846793005U + 1;
    return (int32_t)(world.random >> 33) % below;
}

static bool fault(int32_t one_in) {
    return world.now < FAULTS_MS && draw(one_in) == 0;
}

static bool speaks_0_12(void) {
    return world.routing.version >= IGGY_0_12_0;
}

/* ---- the cluster ---- */

static bool lacks_peers(int32_t node) {
    return node == world.split_node && world.now >= SPLIT_MS && world.now < HEALED_MS;
}

static bool is_calm(int64_t from_ms) {
    const int64_t change_ms = world.now < HEALED_MS ? SPLIT_MS : HEALED_MS;
    return from_ms >= (world.now < SPLIT_MS ? CALM_MS : change_ms + RECOVERY_MS);
}

/* Without peers, a primary stays in its view, and a follower tries one view after the other. */
static struct simulated_group group_at(uint64_t key, int32_t node) {
    struct simulated_group g = lacks_peers(node) ? world.before_split[key] : world.groups[key];
    if (lacks_peers(node) && key == 0 && g.primary != node)
        g.primary = (int32_t)(g.primary + (world.now - SPLIT_MS) / SILENT_MS) % NODES;
    return g;
}

static bool group_works(const struct simulated_group *g) {
    return !lacks_peers(g->primary) && !world.is_down[g->primary] &&
           world.is_down[0] + world.is_down[1] + world.is_down[2] < 2;
}

static void group_tick(struct simulated_group *g) {
    if (!group_works(g) && g->elected_ms == 0)
        g->elected_ms = world.now + 500 + draw(6000);
    if (g->elected_ms ? world.now < g->elected_ms : !fault(1000))
        return;

    *g = (struct simulated_group){(g->primary + 1) % NODES, g->primary, g->view + 1, world.now, 0};
}

static void cluster_tick(void) {
    if (world.now == SPLIT_MS)
        memcpy(world.before_split, world.groups, sizeof world.groups);

    for (int32_t n = 0; n < NODES; n++) {
        world.is_down[n] = world.is_down[n] ? world.now < FAULTS_MS && !fault(800) : fault(3000);
        for (int32_t i = 0; world.is_down[n] && i < SESSIONS; i++) {
            if (world.sessions[i].connected >> n & 1)
                routing_on_disconnect(&world.routing, n);
            world.sessions[i].connected &= ~(UINT64_C(1) << n);
        }
    }

    for (int32_t i = 0; i < GROUPS; i++)
        group_tick(&world.groups[i]);
    if (group_works(&world.groups[0])) {
        world.leaderless_ms = world.now;
        world.refused_logins = 0;
    }
}

static bool is_late(const struct simulated_group *g, int32_t node) {
    return g->view > 0 && node != g->primary && world.now - g->moved_ms < 700;
}

static void answer_nodes(int32_t node) {
    const struct simulated_group seen = group_at(0, node), *g = &seen;
    struct iggy_node nodes[NODES];
    for (int32_t n = 0; n < NODES; n++)
        nodes[n] = (struct iggy_node){.replica_id = (uint8_t)(NODES - n),
                                      .ip = STR("h"),
                                      .tcp_port = (uint16_t)(n + 1),
                                      .role = n != (is_late(g, node) ? g->old_primary : g->primary)};

    const struct iggy_get_cluster_metadata_res res = {.nodes = nodes, .nodes_count = NODES};
    REQUIRE(routing_on_nodes(&world.routing, node, &res, world.now) == 0);
    REQUIRE(!world.routing.nodes[node].is_outvoted || world.now < CALM_MS || node == world.split_node);
}

static void answer_route(const struct routing_call *c) {
    const struct simulated_group seen = group_at(c->key, c->node), *g = &seen;
    bool late = is_late(g, c->node);
    const struct iggy_get_partition_route_res res = {
        .incarnation = INCARNATION,
        .view = g->view - late,
        .primary_replica = (uint8_t)(NODES - (late ? g->old_primary : g->primary))};

    uint32_t before = routing_route(&world.routing, c->key)->view;
    routing_on_route(&world.routing, c->key, &res, world.now);
    REQUIRE(speaks_0_12() && routing_route(&world.routing, c->key)->view >= before);
}

static uint32_t execute(struct simulated_session *s) {
    const struct routing_call *c = &s->call;
    const struct simulated_group *g = &world.groups[c->key];
    if (!c->writes && (c->key == 0 || !speaks_0_12()))
        return 0;
    if (c->node != g->primary && speaks_0_12())
        return IGGY_ERR_NOT_PRIMARY;
    if (c->node != g->primary || !group_works(g) || fault(50))
        return IGGY_ERR_TRANSIENT_NOT_ACCEPTED;

    bool is_recognized = c->in_doubt && s->executions > 0 && (speaks_0_12() || c->key == 0);
    s->executions += c->writes && !is_recognized;
    return fault(50) ? IGGY_ERR_TRANSIENT_NOT_COMMITTED : 0;
}

/* ---- the sessions ---- */

static bool is_outdated(const struct simulated_session *s, int32_t node) {
    return s >= world.sessions + NODES && s->epochs[node] != world.routing.nodes[node].epoch;
}

static void disconnect(struct simulated_session *s, int32_t node) {
    s->connected &= ~(UINT64_C(1) << node);
    routing_on_disconnect(&world.routing, node);
}

/* Ends the attempt, unless it hangs. */
static void attempt_end(struct simulated_session *s) {
    enum routing_result result = ROUTING_CONNECTED;
    s->epochs[s->attempt.node] = s->attempt.epoch;
    if (is_outdated(s, s->attempt.node)) {
        result = ROUTING_UNDECIDED;
    } else if (lacks_peers(s->attempt.node) && (world.split_is_total || s->attempt.logs_in)) {
        if (world.now - s->attempt.began_ms < (world.split_is_total ? SILENT_MS : LOGIN_MS))
            return;
        result = world.split_is_total ? ROUTING_TIMED_OUT : ROUTING_UNANSWERED;
    } else if (world.is_down[s->attempt.node]) {
        result = ROUTING_UNREACHABLE;
    } else if (s->attempt.logs_in && !group_works(&world.groups[0])) {
        result = ROUTING_BUSY;
        REQUIRE(++world.refused_logins <= SESSIONS + (world.now - world.leaderless_ms) / 1000);
    } else {
        s->connected |= UINT64_C(1) << s->attempt.node;
        s->is_logged_in = true;
    }

    routing_on_attempt(&world.routing, &s->attempt, result, world.now);
    s->attempt.number = 0;
}

static void call_begin(struct simulated_session *s, int32_t number) {
    struct routing_call *c = &s->call;
    *c = (struct routing_call){.target = ROUTING_TO_NODE, .node = number};
    if (number >= NODES) {
        *c = (struct routing_call){.key = (uint64_t)draw(GROUPS), .target = ROUTING_TO_PRIMARY};
        c->writes = draw(2);
        c->has_context = draw(2);
        c->is_patient = draw(8) == 0;
        if (c->key == 0)
            c->target = c->writes || draw(2) ? ROUTING_TO_LEADER : ROUTING_TO_ANY;
    }
    if (fault(30)) { /* a new producer */
        s->connected = 0;
        s->is_logged_in = false;
    }

    routing_begin(&world.routing, c, world.now);
    s->has_call = true;
    s->executions = s->requests = 0;
}

static void call_end(struct simulated_session *s, bool succeeded) {
    const struct routing_call *c = &s->call;
    REQUIRE(s->executions <= 1);
    REQUIRE(succeeded ? !c->in_doubt : c->in_doubt || s->executions == 0);
    REQUIRE(succeeded || !is_calm(c->began_ms) || (c->target == ROUTING_TO_NODE && lacks_peers(c->node)));

    world.calm_successes += c->began_ms >= CALM_MS && world.now < SPLIT_MS;
    s->has_call = false;
    s->wake_ms =
        world.now + (c->target == ROUTING_TO_NODE ? routing_watch_ms(&world.routing, world.now) : draw(300));
}

static void call_send(struct simulated_session *s, const struct routing_step *step) {
    struct routing_call *c = &s->call;
    REQUIRE(c->key == 0 || c->has_context || !speaks_0_12() || step->context.incarnation == INCARNATION);
    if (c->target == ROUTING_TO_NODE)
        answer_nodes(c->node);

    uint32_t code = execute(s);
    if (fault(60)) {
        disconnect(s, c->node);
        if (!routing_on_loss(&world.routing, c, world.now))
            call_end(s, false);
    } else if (!routing_on_answer(&world.routing, c, code, code == 0, world.now)) {
        call_end(s, code == 0);
    }
}

static bool call_hangs(const struct routing_call *c, enum routing_action action) {
    return lacks_peers(c->node) && (world.split_is_total || (action == ROUTING_SEND && c->writes &&
                                                             group_at(c->key, c->node).primary == c->node));
}

static void call_wait(struct simulated_session *s) {
    struct routing_call *c = &s->call;
    const bool watches = c->target == ROUTING_TO_NODE;
    const struct routing_wait wait = {.sent_ms = s->hangs_ms,
                                      .deadline_ms = watches ? s->hangs_ms + SILENT_MS : INT64_MAX,
                                      .heard_ms = world.split_is_total ? 0 : world.now,
                                      .is_delivered = !world.split_is_total};
    REQUIRE(!is_calm(world.now));

    const enum routing_verdict verdict =
        is_outdated(s, c->node) ? ROUTING_RESET : routing_on_overdue(&world.routing, c, &wait, world.now);
    if (verdict == ROUTING_KEEP)
        return;

    if (watches)
        routing_on_silence(&world.routing, c->node, world.now);
    if (verdict == ROUTING_RESET)
        disconnect(s, c->node);
    s->hangs_ms = 0;
    if (!routing_on_loss(&world.routing, c, world.now))
        call_end(s, false);
}

static void call_step(struct simulated_session *s) {
    struct routing_call *c = &s->call;
    int64_t age_ms = world.now - c->began_ms;
    REQUIRE(c->is_patient || age_ms < ROUTING_MOVE_MS + 1500 ||
            (world.now > SPLIT_MS && !is_calm(c->began_ms)));
    REQUIRE(s->requests < 40 + age_ms / 100);

    const struct routing_step step = routing_next(&world.routing, c, s->connected, world.now);
    if (step.action == ROUTING_FAIL || age_ms >= DEADLINE_MS) {
        call_end(s, false);
    } else if (step.action == ROUTING_WAIT) {
        REQUIRE(step.until_ms > world.now);
        s->wake_ms = step.until_ms;
    } else if (!(s->connected >> c->node & 1)) {
        s->attempt = (struct routing_attempt){.node = c->node,
                                              .logs_in = !s->is_logged_in || !speaks_0_12(),
                                              .watches = c->target == ROUTING_TO_NODE};
        if (routing_may_connect(&world.routing, &s->attempt, world.now))
            s->wake_ms = world.now + draw(60);
    } else if (is_outdated(s, c->node)) {
        disconnect(s, c->node);
    } else if (call_hangs(c, step.action)) {
        s->hangs_ms = world.now;
    } else {
        REQUIRE(!lacks_peers(c->node) || c->target == ROUTING_TO_NODE || !is_calm(world.now));
        s->requests++;
        if (step.action == ROUTING_SEND)
            call_send(s, &step);
        else if (step.action == ROUTING_ASK_NODES)
            answer_nodes(c->node);
        else
            answer_route(c);
    }
}

static void history_run(uint64_t seed, uint32_t version) {
    memset(&world, 0, sizeof world);
    world.seed = world.random = seed;
    for (int32_t i = 0; i < GROUPS; i++)
        world.groups[i].primary = i % NODES;
    routing_init(&world.routing, &(struct iggy_address){"h", 1}, 1, seed);
    world.routing.version = version;
    answer_nodes(0);
    world.routing.is_watched = seed % 4 != 0; /* the start has no watcher */

    world.split_node = draw(NODES);
    world.split_is_total = draw(2);
    const int64_t end_ms = world.routing.is_watched ? END_MS : SPLIT_MS;

    for (world.now = TICK_MS; world.now < end_ms; world.now += TICK_MS) {
        cluster_tick();
        for (int32_t i = world.routing.is_watched ? 0 : NODES; i < SESSIONS; i++) {
            struct simulated_session *s = &world.sessions[i];
            if (world.now < s->wake_ms)
                continue;
            if (s->attempt.number)
                attempt_end(s);
            if (!s->has_call)
                call_begin(s, i);
            if (s->hangs_ms)
                call_wait(s);
            else if (!s->attempt.number)
                call_step(s);
        }
    }

    REQUIRE(world.calm_successes > 200 && routing_has_quorum(&world.routing, world.now));
    REQUIRE(!world.routing.is_watched || routing_reach(&world.routing, world.now).nodes_min == NODES);
    routing_release(&world.routing);
}

TEST_COSTLY(random_histories_of_a_cluster_of_0_12) {
    for (uint64_t seed = 1; seed <= test_count(HISTORIES / 5, HISTORIES); seed++)
        history_run(seed, IGGY_NEWEST);
}

TEST_COSTLY(random_histories_of_a_cluster_of_0_11) {
    for (uint64_t seed = 1; seed <= test_count(HISTORIES / 5, HISTORIES); seed++)
        history_run(seed, IGGY_0_11);
}
