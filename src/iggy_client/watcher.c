/* watcher_on_timer, for each node: IGGY_LOG_IN -> node_on_login -> GetClusterMetadata or Ping -> node_on_answer */
#include "iggy_client/watcher.h"

#include "base/logging.h"
#include "base/mem.h"
#include "iggy_client/client_impl.h"
#include "net/loop.h"

#define LOGIN_MS       30000 /* then the next round begins again */
#define PROBE_PAUSE_MS 1000  /* at least, between two logins that test a refused password (D13-4) */

/*
 * A node that is silent for this long loses its connections. With 0.11 the writes on them may then be stored
 * twice, so it gets as long as the other nodes give it before they begin an election. A single server
 * gets as long, which is also the time after which other gateways take over.
 */
#define SILENT_MS      3000
#define SILENT_0_11_MS 5000

struct watched_node {
    struct iggy_watcher *watcher;
    int32_t number;
    struct iggy_client *client;
    struct iggy_request request;
    struct op closed;
    bool was_down, was_outvoted; /* as the log has said last */
};

/* A session for one login. A gateway that is not ready may get no request that would cause another. */
struct password_probe {
    struct iggy_client *client; /* NULL: no login is under way */
    struct iggy_request request;
    struct op closed;
    int64_t due_ms;
};

struct iggy_watcher {
    struct iggy_client_settings settings;
    struct watched_node *nodes[ROUTING_NODES_MAX]; /* owned */
    struct password_probe probe;
    struct op start;
    struct timer timer;
    struct op *stopped; /* the caller's; NULL: the watcher runs */
    int32_t open_count; /* sessions, and one until it stops */
};

static void node_call(struct watched_node *n, uint32_t code, int64_t within_ms, op_fn *done) {
    struct loop *loop = n->watcher->settings.loop;
    n->request = (struct iggy_request){.deadline_ms = loop_now_ms(loop) + within_ms,
                                       .routing = {.target = ROUTING_TO_NODE, .node = n->number}};
    op_init(&n->request.op, loop, done);
    iggy_client_call(n->client, &n->request, code, NULL);
}

static void node_disconnect(const struct watched_node *n) {
    if (n->client->connections[n->number])
        connection_give_up(n->client->connections[n->number]);
}

/*
 * The connection has outlasted the deadline only if the server's kernel has the request. Such a server may just
 * be slow, and without another node or gateway it is best to wait for it.
 */
static void node_on_timeout(const struct watched_node *n, int64_t now_ms) {
    struct iggy_cluster *cluster = n->watcher->settings.cluster;
    struct routing *routing = cluster_lock(cluster);
    const bool is_silent = routing->members_count > 0 || routing->has_failover || n->client->ready == 0;
    if (is_silent)
        routing_on_silence(routing, n->number, now_ms);
    cluster_unlock(cluster);

    if (is_silent)
        node_disconnect(n);
}

static void node_on_answer(struct op *op) {
    struct watched_node *n = container_of(op, struct watched_node, request.op);
    struct iggy_cluster *cluster = n->watcher->settings.cluster;
    int64_t now_ms = loop_now_ms(op->loop);
    int64_t late_ms = now_ms - n->request.deadline_ms;

    if (op->status == ST_OK && n->request.wanted == IGGY_CMD_ping) {
        routing_on_ping(cluster_lock(cluster), n->number, now_ms);
        cluster_unlock(cluster);
    } else if (op->status == ST_OK) {
        cluster_take_nodes(cluster, n->number, n->request.version, n->request.payload, now_ms);
    } else if (late_ms >= 0 && late_ms < ROUTING_WATCH_MS) { /* later: this process itself has stood still */
        node_on_timeout(n, now_ms);
    }
    iggy_request_release(&n->request);
}

static void node_on_login(struct op *op) {
    struct watched_node *n = container_of(op, struct watched_node, request.op);
    const bool is_cluster = iggy_cluster_nodes_count(n->watcher->settings.cluster) > 1;
    if (op->status == ST_OK && !n->watcher->stopped)
        node_call(n, is_cluster ? IGGY_CMD_get_cluster_metadata : IGGY_CMD_ping,
                  is_cluster && n->request.version >= IGGY_0_12_0 ? SILENT_MS : SILENT_0_11_MS,
                  node_on_answer);
}

/* NULL: no memory. */
static struct watched_node *watcher_node(struct iggy_watcher *w, int32_t number) {
    if (w->nodes[number])
        return w->nodes[number];

    struct watched_node *n = mem_take_zeroed(1, sizeof *n);
    if (!n || iggy_client_new(&w->settings, &n->client)) {
        mem_free(n);
        return NULL;
    }

    n->watcher = w;
    n->number = number;
    w->nodes[number] = n;
    w->open_count++;
    return n;
}

static void node_log(struct watched_node *n, const struct routing_node *node) {
    const struct log_field host = LTEXT("host", node->address.host), port = LINT("port", node->address.port);
    const struct log_field reason =
        LTEXT("reason", n->client->failure[0] ? n->client->failure : "no connection");

    if (node->is_down && !n->was_down && node->is_member)
        log_line(LOG_WARN, "iggy", "a node of the Iggy cluster is down", host, port, reason);
    else if (node->is_down && !n->was_down)
        log_line(LOG_WARN, "iggy", "no connection", host, port, reason);
    else if (!node->is_down && n->was_down && node->is_member)
        log_line(LOG_INFO, "iggy", "a node of the Iggy cluster answers again", host, port);

    if (node->is_outvoted && !n->was_outvoted)
        log_line(LOG_WARN, "iggy",
                 "a node of the Iggy cluster names another leader than the majority, and is not used", host,
                 port);
    else if (!node->is_outvoted && n->was_outvoted)
        log_line(LOG_INFO, "iggy", "a node of the Iggy cluster follows the leader again", host, port);

    n->was_down = node->is_down;
    n->was_outvoted = node->is_outvoted;
}

static void watcher_check(struct iggy_watcher *w, int32_t number) {
    const struct routing *routing = cluster_lock(w->settings.cluster);
    const struct routing_node node = routing->nodes[number];
    const bool is_watched = routing_watches(routing, number);
    cluster_unlock(w->settings.cluster);

    if (!is_watched && w->nodes[number])
        node_disconnect(w->nodes[number]);
    struct watched_node *n = is_watched ? watcher_node(w, number) : NULL;
    if (!n)
        return;

    node_log(n, &node);
    if (!n->request.op.pending)
        node_call(n, IGGY_LOG_IN, LOGIN_MS, node_on_login);
}

static void watcher_closed_one(struct iggy_watcher *w) {
    if (--w->open_count == 0)
        op_complete(w->stopped, ST_OK);
}

static void probe_on_closed(struct op *op) {
    struct iggy_watcher *w = container_of(op, struct iggy_watcher, probe.closed);
    w->probe.client = NULL;
    w->probe.due_ms = loop_now_ms(op->loop) + PROBE_PAUSE_MS;
    watcher_closed_one(w);
}

static void probe_on_login(struct op *op) {
    struct password_probe *p = container_of(op, struct password_probe, request.op);
    op_init(&p->closed, op->loop, probe_on_closed);
    iggy_request_release(&p->request);
    iggy_client_close(p->client, &p->closed);
}

static void watcher_probe_password(struct iggy_watcher *w) {
    struct password_probe *p = &w->probe;
    const int64_t now_ms = loop_now_ms(w->settings.loop);
    if (p->client || now_ms < p->due_ms || !iggy_password_is_refused(w->settings.cluster))
        return;

    /* With this rank, a server that has blocked the password does not count as down. */
    struct iggy_client_settings settings = w->settings;
    settings.rank = LOGIN_CHECK;
    settings.watches = false;
    if (iggy_client_new(&settings, &p->client))
        return;

    p->client->is_own_user = true;
    w->open_count++;
    p->request = (struct iggy_request){.deadline_ms = now_ms + LOGIN_MS};
    op_init(&p->request.op, settings.loop, probe_on_login);
    iggy_client_call(p->client, &p->request, IGGY_LOG_IN, NULL);
}

static void watcher_on_timer(struct timer *t) {
    struct iggy_watcher *w = container_of(t, struct iggy_watcher, timer);
    struct loop *loop = w->settings.loop;

    struct routing *routing = cluster_lock(w->settings.cluster);
    int64_t due_ms = loop_now_ms(loop) + routing_watch_ms(routing, loop_now_ms(loop));
    enum status st = timer_set(loop_timers(loop), t, watcher_on_timer, due_ms);
    int32_t count = routing->nodes_count;
    if (!routing->is_watched)
        routing->agreed_ms = loop_now_ms(loop);
    routing->is_watched = st == ST_OK;
    cluster_unlock(w->settings.cluster);

    for (int32_t i = 0; i < count; i++)
        watcher_check(w, i);
    watcher_probe_password(w);
}

static void watcher_on_start(struct op *op) {
    struct iggy_watcher *w = container_of(op, struct iggy_watcher, start);
    if (!w->stopped)
        watcher_on_timer(&w->timer);
}

enum status iggy_watcher_new(const struct iggy_client_settings *settings, struct iggy_watcher **out) {
    struct iggy_watcher *w = mem_take_zeroed(1, sizeof *w);
    if (!w)
        return ST_NO_MEMORY;

    w->settings = *settings;
    w->settings.quiet = w->settings.watches = true;
    w->open_count = 1;
    op_init(&w->start, settings->loop, watcher_on_start);
    loop_post(&w->start);
    *out = w;
    return ST_OK;
}

static void node_on_closed(struct op *op) {
    watcher_closed_one(container_of(op, struct watched_node, closed)->watcher);
}

void iggy_watcher_stop(struct iggy_watcher *w, struct op *done) {
    op_start(done, NULL);
    w->stopped = done;
    timer_clear(loop_timers(w->settings.loop), &w->timer);
    if (w->probe.client)
        op_cancel(&w->probe.request.op);

    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++) {
        struct watched_node *n = w->nodes[i];
        if (!n)
            continue;
        op_init(&n->closed, w->settings.loop, node_on_closed);
        iggy_client_close(n->client, &n->closed);
    }
    watcher_closed_one(w);
}

void iggy_watcher_free(struct iggy_watcher *w) {
    for (int32_t i = 0; w && i < ROUTING_NODES_MAX; i++)
        mem_free(w->nodes[i]);
    mem_free(w);
}
