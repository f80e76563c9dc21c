/* Each session is made when it is first used. */
#include "iggy_client/router.h"

#include "base/mem.h"
#include "iggy/errors.h"
#include "iggy_client/client_impl.h"
#include "iggy_client/watcher.h"
#include "net/loop.h"

#define CALLS_FLIGHT_MAX 128 /* requests in flight on one connection; a server queues 256 */
#define READS_FLIGHT_MAX 64  /* the same for reads; 0.12 allows this many deferred requests */
#define WAITS_MAX        60  /* of one session; the server still counts those that were just cancelled */
#define POLLERS_MAX      4   /* sessions for reads that the server answers at once (G-10) */
#define WAITERS_MAX      12  /* sessions for reads that wait for messages */
#define DELETERS_MAX     8   /* sessions for deletions, which stay pending for a while (G-19) */

enum {
    SESSION_CONTROL, /* lookups and changes of topics */
    SESSION_HEALTH,  /* pings */
    SESSION_SENDS,
    SESSION_OFFSET_CHANGES, /* D12-21 */
    SESSION_OFFSET_READS,
    SESSION_DELETERS,
    SESSION_POLLERS = SESSION_DELETERS + DELETERS_MAX,
    SESSION_WAITERS = SESSION_POLLERS + POLLERS_MAX,
    SESSIONS_COUNT = SESSION_WAITERS + WAITERS_MAX
};

/* The router's own sessions have this form, too. */
struct iggy_writer {
    struct iggy_router *router;
    struct iggy_client *client;
    struct op closed;
};

struct iggy_router {
    struct iggy_router_settings settings;
    struct iggy_writer *sessions[SESSIONS_COUNT];
    struct iggy_watcher *watcher; /* owned, or NULL */
    struct op watcher_stopped;
    struct op *stopped; /* the caller's; NULL: the router runs */
    int32_t open_count; /* sessions and the watcher, and one until it stops */
};

/* ---- sessions ---- */

static struct iggy_client_settings client_settings(const struct iggy_router *router, bool reads_records) {
    const struct iggy_router_settings *s = &router->settings;
    return (struct iggy_client_settings){.loop = s->loop,
                                         .cluster = s->cluster,
                                         .username = s->username,
                                         .password = s->password,
                                         .in_flight_max = reads_records ? READS_FLIGHT_MAX : CALLS_FLIGHT_MAX,
                                         .budget = reads_records ? s->records : s->answers,
                                         .metrics = s->metrics};
}

static struct iggy_writer *session_new(struct iggy_router *router, struct iggy_client_settings settings) {
    struct iggy_writer *w = router->stopped ? NULL : mem_take_zeroed(1, sizeof *w);
    if (!w || iggy_client_new(&settings, &w->client)) {
        mem_free(w);
        return NULL;
    }

    w->router = router;
    router->open_count++;
    return w;
}

struct iggy_writer *iggy_writer_new(struct iggy_router *router) {
    return session_new(router, client_settings(router, false));
}

struct iggy_writer *iggy_writer_new_urgent(struct iggy_router *router) {
    struct iggy_client_settings settings = client_settings(router, false);
    settings.rank = LOGIN_URGENT;
    return session_new(router, settings);
}

struct iggy_writer *iggy_writer_new_limited(struct iggy_router *router, int32_t in_flight_max,
                                            int32_t bulk_flight_max) {
    struct iggy_client_settings settings = client_settings(router, false);
    assert(0 < bulk_flight_max && bulk_flight_max < in_flight_max && in_flight_max <= READS_FLIGHT_MAX);

    settings.in_flight_max = in_flight_max;
    settings.bulk_flight_max = bulk_flight_max;
    return session_new(router, settings);
}

struct iggy_writer *iggy_writer_new_spare(struct iggy_writer *shared) {
    struct iggy_client_settings settings = client_settings(shared->router, false);
    settings.rank = LOGIN_SPARE;
    settings.shared = shared->client;
    return session_new(shared->router, settings);
}

bool iggy_writer_has_idle_session(const struct iggy_writer *w) {
    return w->client->identity.session != 0 && w->client->requests_count == 0;
}

static void router_closed_one(struct iggy_router *router) {
    assert(router->open_count > 0);
    if (--router->open_count == 0)
        op_complete(router->stopped, ST_OK);
}

static void writer_on_closed(struct op *op) {
    struct iggy_writer *w = container_of(op, struct iggy_writer, closed);
    router_closed_one(w->router);
    mem_free(w);
}

void iggy_writer_close(struct iggy_writer *w) {
    if (!w)
        return;
    op_init(&w->closed, w->router->settings.loop, writer_on_closed);
    iggy_client_close(w->client, &w->closed);
}

/* ---- the session of a request ---- */

static int poller_of(struct iggy_identifier stream, struct iggy_identifier topic) {
    const struct iggy_get_partition_route_req first = {stream, topic, 0};
    return SESSION_POLLERS + (int)(target_key(&first) % POLLERS_MAX);
}

static bool waiter_has_room(const struct iggy_writer *w) {
    return !w || w->client->requests_count < WAITS_MAX;
}

/* The first one with room, or the last one. */
static int waiter_of(const struct iggy_router *router) {
    int number = SESSION_WAITERS;
    while (number + 1 < SESSIONS_COUNT && !waiter_has_room(router->sessions[number]))
        number++;
    return number;
}

int32_t iggy_router_deletions_max(const struct iggy_router *router) {
    return iggy_cluster_version(router->settings.cluster) >= IGGY_0_12_0 ? DELETERS_MAX : 1;
}

/* The first one with the fewest requests. Later requests of the session `usual` see the deletion. */
static int deleter_of(const struct iggy_router *router, struct iggy_request *r, int usual) {
    int best = usual;
    int32_t best_count = INT32_MAX;
    if (iggy_router_deletions_max(router) == 1)
        return usual;

    for (int number = SESSION_DELETERS; number < SESSION_DELETERS + DELETERS_MAX; number++) {
        const struct iggy_writer *w = router->sessions[number];
        const int32_t count = w ? w->client->requests_count : 0;
        if (count < best_count) {
            best = number;
            best_count = count;
        }
    }

    r->informed = router->sessions[usual] ? router->sessions[usual]->client : NULL;
    return best;
}

static int session_of(const struct iggy_router *router, struct iggy_request *r, uint32_t code,
                      const void *in) {
    const struct iggy_poll_messages_req *poll = in;
    const struct iggy_fetch_messages_req *fetch = in;

    switch (code) {
    case IGGY_CMD_ping:
        return SESSION_HEALTH;
    case IGGY_CMD_send_messages:
        return r->for_offsets ? SESSION_OFFSET_CHANGES : SESSION_SENDS;
    case IGGY_CMD_poll_messages:
    case IGGY_CMD_poll_messages_deferred:
        return r->for_offsets ? SESSION_OFFSET_READS : poller_of(poll->stream, poll->topic);
    case IGGY_CMD_fetch_messages:
        return fetch->wait_us > 0 ? waiter_of(router) : poller_of(fetch->stream, fetch->topic);
    case IGGY_CMD_store_consumer_offset:
    case IGGY_CMD_delete_consumer_offset:
    case IGGY_CMD_create_group: /* a primary sees the earlier changes of the same session */
        return SESSION_OFFSET_CHANGES;
    case IGGY_CMD_delete_group:
        return deleter_of(router, r, SESSION_OFFSET_CHANGES);
    case IGGY_CMD_delete_topic:
        return deleter_of(router, r, SESSION_CONTROL);
    case IGGY_CMD_get_consumer_offset:
    case IGGY_CMD_get_group:
    case IGGY_CMD_get_groups:
        return SESSION_OFFSET_READS;
    default:
        return SESSION_CONTROL;
    }
}

/* The session that the caller has chosen, or NULL. A router that has stopped may have freed it. */
static const struct iggy_writer *writer_of(const struct iggy_router *router, const struct iggy_request *r) {
    if (!r->writer || !r->substitute || router->stopped)
        return r->writer;

    const int32_t node = routing_member(cluster_lock(router->settings.cluster), r->copy);
    cluster_unlock(router->settings.cluster);
    return node == ROUTING_NO_NODE || r->writer->client->ready >> node & 1 ? r->writer : r->substitute;
}

void iggy_router_call(struct iggy_router *router, struct iggy_request *r, uint32_t code, const void *in) {
    const struct iggy_writer *w = writer_of(router, r);
    if (!w) {
        int number = session_of(router, r, code, in);
        if (!router->sessions[number])
            router->sessions[number] =
                session_new(router, client_settings(router, number >= SESSION_POLLERS));
        w = router->sessions[number];
    }

    if (w && !router->stopped) {
        iggy_client_call(w->client, r, code, in);
        return;
    }
    op_start(&r->op, NULL);
    op_complete(&r->op, ST_UNAVAILABLE);
}

/* ---- reads ---- */

int32_t iggy_router_primary(struct iggy_router *router,
                            const struct iggy_get_partition_route_req *partition) {
    uint64_t key = target_key(partition);
    struct routing *routing = cluster_lock(router->settings.cluster);
    int32_t node = routing_primary(routing, key);
    if (node != ROUTING_NO_NODE && !routing_has_replayed(routing, key, node))
        node = ROUTING_NO_NODE;
    cluster_unlock(router->settings.cluster);
    return node;
}

bool iggy_router_has_primary(struct iggy_router *router,
                             const struct iggy_get_partition_route_req *partition) {
    const uint64_t key = target_key(partition);
    const int32_t node = routing_primary(cluster_lock(router->settings.cluster), key);
    cluster_unlock(router->settings.cluster);
    return node != ROUTING_NO_NODE;
}

int64_t iggy_router_replayed_ms(struct iggy_router *router,
                                const struct iggy_get_partition_route_req *partition) {
    const uint64_t key = target_key(partition);
    const int64_t replayed_ms = routing_replayed_ms(cluster_lock(router->settings.cluster), key);
    cluster_unlock(router->settings.cluster);
    return replayed_ms;
}

bool iggy_router_refused(struct iggy_router *router, const struct iggy_request *r,
                         const struct iggy_get_partition_route_req *partition, uint32_t code) {
    if (code != IGGY_ERR_NOT_PRIMARY && code != IGGY_ERR_TRANSIENT_NOT_ACCEPTED)
        return false;

    uint64_t key = target_key(partition);
    struct routing *routing = cluster_lock(router->settings.cluster);
    bool is_member = routing->nodes[r->routing.node].is_member;
    routing_on_refusal(routing, key, r->routing.node, loop_now_ms(router->settings.loop));
    cluster_unlock(router->settings.cluster);
    return is_member;
}

void iggy_router_late_copy(struct iggy_router *router, const struct iggy_request *r, int64_t end) {
    routing_on_late_copy(cluster_lock(router->settings.cluster), r->routing.key, end,
                         loop_now_ms(router->settings.loop));
    cluster_unlock(router->settings.cluster);
}

bool iggy_router_may_wait(const struct iggy_router *router) {
    return !router->stopped && waiter_has_room(router->sessions[waiter_of(router)]);
}

int32_t iggy_router_reads_count(const struct iggy_router *router, struct str stream, struct str topic) {
    const struct iggy_writer *w = router->sessions[poller_of(iggy_by_name(stream), iggy_by_name(topic))];
    return w && w->client->ready != 0 ? w->client->requests_count : INT32_MAX;
}

/* ---- life ---- */

enum status iggy_router_new(const struct iggy_router_settings *settings, struct iggy_router **out) {
    struct iggy_router *router = mem_take_zeroed(1, sizeof *router);
    if (!router)
        return ST_NO_MEMORY;

    router->settings = *settings;
    router->open_count = 1;
    *out = router;
    return ST_OK;
}

enum status iggy_router_watch(struct iggy_router *router) {
    const struct iggy_client_settings settings = client_settings(router, false);
    assert(!router->watcher);
    return iggy_watcher_new(&settings, &router->watcher);
}

static void router_on_watcher_stopped(struct op *op) {
    router_closed_one(container_of(op, struct iggy_router, watcher_stopped));
}

void iggy_router_stop(struct iggy_router *router, struct op *done) {
    op_start(done, NULL);
    router->stopped = done;
    for (int i = 0; i < SESSIONS_COUNT; i++) {
        iggy_writer_close(router->sessions[i]);
        router->sessions[i] = NULL;
    }

    if (router->watcher) {
        router->open_count++;
        op_init(&router->watcher_stopped, router->settings.loop, router_on_watcher_stopped);
        iggy_watcher_stop(router->watcher, &router->watcher_stopped);
    }
    router_closed_one(router);
}

void iggy_router_free(struct iggy_router *router) {
    if (router)
        iggy_watcher_free(router->watcher);
    mem_free(router);
}
