/* Whether the Iggy server answers: a ping, and for a cluster also its quorum. With CLUSTER=on also the lease. */
#include <stdio.h>

#include "backend/iggy/check.h"
#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/core/iggy_impl.h"
#include "base/mem.h"
#include "iggy_client/password.h"

struct server_check {
    struct backend_check *call;
    struct bridge_loop *loop;
    struct iggy_request request;
};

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
    iggy_request_release(&k->request);
    mem_free(k);
    op_complete(&call->op, ST_OK);
}

void iggy_check_op(struct backend *b, struct backend_check *call) {
    struct bridge_loop *l = bridge_here(bridge_of(b));
    struct server_check *k = l->stopping ? NULL : mem_take_zeroed(1, sizeof *k);
    op_start(&call->op, NULL);
    call->summary = NULL;
    call->has_reached_iggy = false;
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
