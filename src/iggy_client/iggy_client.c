#include "iggy_client/iggy_client.h"

#include "base/mem.h"
#include "iggy_client/client_impl.h"
#include "net/loop.h"

#define REPLY_MS     10000 /* D13-4: a login takes 10 s at most */
#define HEARTBEAT_MS 5000

/* --- connections --- */

static struct iggy_connection *client_login(const struct iggy_client *c) {
    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++)
        if (c->connections[i] && c->connections[i]->attempt.logs_in && !c->connections[i]->was_ready)
            return c->connections[i];
    return NULL;
}

struct iggy_connection *client_connection(struct iggy_client *c, int32_t node) {
    struct iggy_cluster *cluster = c->settings.cluster;
    int64_t now_ms = loop_now_ms(c->settings.loop);
    assert(!c->closed && node >= 0 && node < ROUTING_NODES_MAX);
    if (c->connections[node] || client_refusal(c, now_ms) != REFUSAL_NONE || now_ms < c->paused_ms)
        return c->connections[node];

    uint32_t version = c->next_version ? c->next_version : iggy_cluster_version(cluster);
    version = version ? version : IGGY_NEWEST;
    struct iggy_connection *login = version >= IGGY_0_12_0 ? client_login(c) : NULL;
    if (login && now_ms - login->attempt.began_ms < ROUTING_MOVE_MS) /* later: its node may hang */
        return login;

    struct routing *routing = cluster_lock(cluster);
    if (c->history != routing->history && c->ready == 0)
        c->identity.session = 0; /* G-71 */

    struct routing_attempt attempt = {.node = node,
                                      .rank = c->settings.rank,
                                      .watches = c->settings.watches,
                                      .logs_in = version < IGGY_0_12_0 || c->identity.session == 0};
    bool may_connect = !(attempt.logs_in && c->is_kept) && routing_may_connect(routing, &attempt, now_ms);
    cluster_unlock(cluster);

    if (may_connect && connection_start(c, &attempt, version)) {
        routing_on_attempt(cluster_lock(cluster), &attempt, ROUTING_UNDECIDED, now_ms);
        cluster_unlock(cluster);
    }
    return c->connections[node];
}

void client_disconnect(struct iggy_client *c) {
    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++)
        if (c->connections[i])
            connection_drop(c->connections[i]);
}

/* --- life --- */

static void client_on_gone(struct op *op) {
    struct iggy_client *c = container_of(op, struct iggy_client, gone);
    struct op *done = c->closed;
    explicit_bzero(c->password, sizeof c->password);
    mem_free(c);
    op_complete(done, ST_OK);
}

void client_check_gone(struct iggy_client *c) {
    if (c->closed && c->connections_count == 0 && c->requests_count == 0 && !link_in_list(&c->gone.link))
        loop_post(&c->gone); /* after the ops of its requests have run */
}

/* Whether another connection of this session logs out already. */
static bool client_logs_out(const struct iggy_client *c, uint64_t session) {
    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++) {
        const struct iggy_connection *k = c->connections[i];
        if (k && k->session.phase == IGGY_LOGGING_OUT && k->session.identity.session == session)
            return true;
    }
    return false;
}

void iggy_client_close(struct iggy_client *c, struct op *done) {
    assert(!c->closed);
    op_start(done, NULL);
    c->closed = done;
    for (struct link *l = c->requests.next, *next; l != &c->requests; l = next) {
        next = l->next;
        op_cancel(&container_of(l, struct iggy_request, link)->op);
    }

    /* The leader comes first: another node has to pass a logout on to it. */
    int32_t leader = cluster_lock(c->settings.cluster)->leader.primary;
    cluster_unlock(c->settings.cluster);
    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++) {
        struct iggy_connection *k = c->connections[(ROUTING_NODES_MAX + leader + i) % ROUTING_NODES_MAX];
        if (k && connection_is_ready(k) && !client_logs_out(c, k->session.identity.session))
            connection_log_out(k);
        else if (k)
            connection_drop(k);
    }
    client_check_gone(c);
}

void iggy_client_hand_over(struct iggy_client *c) {
    struct iggy_cluster *cluster = c->settings.cluster;
    assert(c->is_own_user && !c->closed);
    if (c->identity.session == 0 || iggy_cluster_version(cluster) < IGGY_0_12_0)
        return;

    (void)cluster_lock(cluster);
    cluster->handed =
        (struct handed_session){.identity = c->identity, .numbers = c->numbers, .history = c->history};
    cluster_unlock(cluster);
    client_disconnect(c);
}

static void client_take_over(struct iggy_client *c) {
    struct iggy_cluster *cluster = c->settings.cluster;
    (void)cluster_lock(cluster);
    c->identity = cluster->handed.identity;
    c->numbers = cluster->handed.numbers;
    c->history = cluster->handed.history;
    cluster->handed = (struct handed_session){0};
    cluster_unlock(cluster);
}

enum status iggy_client_new(const struct iggy_client_settings *settings, struct iggy_client **out) {
    assert((settings->rank == LOGIN_SPARE) == (settings->shared != NULL));
    struct iggy_client *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return ST_NO_MEMORY;

    c->settings = *settings;
    c->is_own_user = settings->rank != LOGIN_CHECK;
    c->config = (struct iggy_session_config){
        .username = str_of(settings->username),
        .password = str_of(settings->password),
        .sdk_name = STR("iggy-gateway-kafka"),
        .sdk_version = STR(KGW_VERSION),
        .in_flight_max = settings->in_flight_max,
        .reply_ms = REPLY_MS,
        .heartbeat_ms = HEARTBEAT_MS,
    };
    list_init(&c->requests);
    for (int i = 0; i < CLIENT_WRITE_BUCKETS; i++)
        list_init(&c->writes[i]);
    op_init(&c->gone, settings->loop, client_on_gone);
    if (settings->watches)
        client_take_over(c);
    *out = c;
    return ST_OK;
}
