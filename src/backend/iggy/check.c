/*
 * Whether the Iggy server answers: a ping, and for a cluster also its quorum. With CLUSTER=on also the lease.
 * An internal topic that Iggy has refused as moved is polled by each check, because a gateway that is not
 * ready may get no request that would show the topic's return.
 */
#include <stdio.h>

#include "backend/iggy/check.h"
#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/cluster/log_topic.h"
#include "backend/iggy/core/iggy_impl.h"
#include "backend/iggy/metadata/meta_topic.h"
#include "backend/iggy/metadata/replica_watch.h"
#include "backend/iggy/settings/settings_log.h"
#include "base/mem.h"
#include "iggy_client/moved.h"
#include "iggy_client/password.h"

/* Those that a running gateway uses. The cluster id is read only at the start. */
enum internal_topic { INTERNAL_SETTINGS, INTERNAL_LOG, INTERNAL_OFFSETS, INTERNAL_COUNT };

struct server_check {
    struct backend_check *call;
    struct bridge_loop *loop;
    struct iggy_request request;

    enum internal_topic topic; /* that is checked now */
    struct iggy_get_partition_route_req partition;
    struct iggy_poll_messages_req poll;
    char meta_stream[META_STREAM_BYTES];
};

static void check_end(struct server_check *k) {
    struct backend_check *call = k->call;
    iggy_request_release(&k->request);
    mem_free(k);
    op_complete(&call->op, ST_OK);
}

/* ---- moved internal topics ---- */

/* Sets k->partition to the only partition of k->topic. False: this gateway does not need the topic. */
static bool check_locate_topic(struct server_check *k) {
    const struct bridge *b = k->loop->bridge;
    struct iggy_place place = {str_of(k->meta_stream), STR(SETTINGS_TOPIC)};
    assert(k->topic < INTERNAL_COUNT);

    if (k->topic == INTERNAL_LOG)
        place.topic = STR(LOG_TOPIC);
    if (k->topic == INTERNAL_OFFSETS)
        topic_map_find(b->settings.topic_map, STR(OFFSETS_TOPIC), &place);

    k->partition =
        (struct iggy_get_partition_route_req){iggy_by_name(place.stream), iggy_by_name(place.topic), 0};
    return k->topic != INTERNAL_LOG || b->log;
}

static void check_on_poll(struct op *op);

/* Polls the first topic from k->topic on that may have moved, or ends the check. */
static void check_next_topic(struct server_check *k) {
    struct iggy_cluster *cluster = k->loop->bridge->settings.cluster;
    while (k->topic < INTERNAL_COUNT && !(check_locate_topic(k) && moved_is_marked(cluster, &k->partition)))
        k->topic++;
    if (k->topic == INTERNAL_COUNT || k->loop->stopping) {
        check_end(k);
        return;
    }

    k->poll = (struct iggy_poll_messages_req){
        .consumer = {.kind = IGGY_CONSUMER, .id = iggy_by_name(STR("iggy-gateway-kafka"))},
        .stream = k->partition.stream,
        .topic = k->partition.topic,
        .partition = {.present = true},
        .strategy = {.kind = IGGY_FROM_FIRST},
        .count = 1,
    };
    bridge_control_call(k->loop, &k->request, k->call->deadline_ms, IGGY_CMD_poll_messages, &k->poll,
                        check_on_poll);
}

static void check_on_poll(struct op *op) {
    struct server_check *k = container_of(op, struct server_check, request.op);
    struct backend_check *call = k->call;

    /* Without an answer, or with a refusal that may pass, the topic still counts as moved. */
    if (bridge_status(&k->request, IGGY_CALL_READ) != ST_UNAVAILABLE && !op->status) {
        moved_unmark(k->loop->bridge->settings.cluster, &k->partition);
        k->topic++;
        check_next_topic(k);
        return;
    }

    const struct str stream = k->partition.stream.name, topic = k->partition.topic.name;
    call->summary = "Iggy has moved an internal topic to other nodes, and the gateway cannot follow it";
    snprintf(call->problem, sizeof call->problem, "%s: %.*s/%.*s", call->summary, stream.len, stream.ptr,
             topic.len, topic.ptr);
    check_end(k);
}

/* ---- the server ---- */

/* Appends the members of a cluster that this gateway cannot use. */
static void name_nodes(struct iggy_cluster *cluster, char problem[BACKEND_PROBLEM_BYTES]) {
    struct iggy_node_view nodes[IGGY_NODES_MAX];
    const int32_t count = iggy_cluster_nodes_count(cluster) > 1 ? iggy_cluster_nodes(cluster, nodes) : 0;

    for (const struct iggy_node_view *n = nodes; n < nodes + count; n++) {
        const size_t len = strlen(problem);
        if (strcmp(n->state, "up") != 0)
            snprintf(problem + len, BACKEND_PROBLEM_BYTES - len, "; %s %s", n->address,
                     strcmp(n->state, "down") == 0 ? "is not reachable" : "has lost its peers");
    }
}

static void check_on_pong(struct op *op) {
    struct server_check *k = container_of(op, struct server_check, request.op);
    struct backend_check *call = k->call;
    struct iggy_cluster *cluster = k->loop->bridge->settings.cluster;
    char why[IGGY_FAILURE_BYTES] = "no answer";
    if (op->status != ST_TIMED_OUT)
        iggy_cluster_failure(cluster, why);

    const bool has_quorum = iggy_cluster_has_quorum(cluster, call->problem, sizeof call->problem);
    call->has_reached_iggy = has_quorum && !op->status;
    if (iggy_password_is_refused(cluster)) { /* the ping's own session may be older than the refusal */
        call->summary = "Iggy has refused the gateway's user name or password";
        snprintf(call->problem, sizeof call->problem, "%s", call->summary);
    } else if (!has_quorum) {
        call->summary = "the Iggy cluster has no quorum that this gateway can reach";
    } else if (op->status) {
        const char *fallback = op->status == ST_UNAVAILABLE ? "no answer" : status_text(op->status);
        call->summary = "the Iggy server is not reachable";
        snprintf(call->problem, sizeof call->problem, "the Iggy server at %s is not reachable: %s",
                 iggy_cluster_addresses(cluster), why[0] ? why : fallback);
    } else if (k->loop->bridge->log && !cluster_log_has_lease(k->loop->bridge->log)) {
        call->summary = "no contact with the cluster log";
        snprintf(call->problem, sizeof call->problem, "%s", call->summary);
    } else if (k->loop->bridge->log && cluster_log_is_standby(k->loop->bridge->log)) {
        call->summary = "other gateways reach more nodes of Iggy, and serve all clients";
        snprintf(call->problem, sizeof call->problem, "%s", call->summary);
    }

    if (call->summary)
        name_nodes(cluster, call->problem);

    meta_stream_name(k->loop->bridge, k->meta_stream);
    if (call->has_reached_iggy && !iggy_password_is_refused(cluster))
        check_next_topic(k);
    else
        check_end(k);
}

void iggy_check_op(struct backend *b, struct backend_check *call) {
    struct bridge_loop *l = bridge_here(bridge_of(b));
    struct server_check *k = l->stopping ? NULL : mem_take_zeroed(1, sizeof *k);
    op_start(&call->op, NULL);
    call->summary = NULL;
    call->has_reached_iggy = false;
    call->health = replica_watch_sums(l->bridge->replica_watch);
    call->problem[0] = '\0';
    if (!k) {
        call->summary = l->stopping ? "the server is shutting down" : status_text(ST_NO_MEMORY);
        snprintf(call->problem, sizeof call->problem, "%s", call->summary);
        op_complete(&call->op, ST_OK);
        return;
    }
    *k = (struct server_check){.call = call, .loop = l, .request.deadline_ms = call->deadline_ms};
    bridge_call(l, &k->request, IGGY_CMD_ping, NULL, check_on_pong);
}
