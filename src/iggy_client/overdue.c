/*
 * Carries out routing_on_overdue and routing_on_stall. Iggy takes one write at a time from a session for a partition. So when a caller
 * abandons its write, a request without a body or a caller takes that place, and waits for the response.
 */
#include <sys/param.h>

#include "base/mem.h"
#include "iggy_client/client_impl.h"
#include "net/loop.h"

#define CHECK_MS   50   /* between two verdicts after the deadline */
#define WITNESS_MS 1000 /* the timeout of a GetPartitionRoute request */

/* A request without a caller: the place of an abandoned write, or a GetPartitionRoute to another node. */
struct own_request {
    struct iggy_request request;
    struct iggy_cluster *cluster; /* only for GetPartitionRoute, whose client may be freed before it ends */
    struct iggy_get_partition_route_req target;
    char names[]; /* of the target */
};

/* target: copied. NULL: no memory. */
static struct own_request *own_request_new(const struct iggy_get_partition_route_req *target) {
    const size_t stream_bytes = target->stream.kind == IGGY_BY_NAME ? (size_t)target->stream.name.len : 0;
    const size_t topic_bytes = target->topic.kind == IGGY_BY_NAME ? (size_t)target->topic.name.len : 0;
    struct own_request *own = mem_take_zeroed(1, sizeof *own + stream_bytes + topic_bytes);
    if (!own)
        return NULL;

    own->target = *target;
    if (stream_bytes > 0)
        own->target.stream.name.ptr = memcpy(own->names, target->stream.name.ptr, stream_bytes);
    if (topic_bytes > 0)
        own->target.topic.name.ptr = memcpy(own->names + stream_bytes, target->topic.name.ptr, topic_bytes);
    return own;
}

static void abandoned_on_done(struct op *op) {
    struct iggy_request *r = container_of(op, struct iggy_request, op);
    iggy_request_release(r);
    mem_free(container_of(r, struct own_request, request));
}

bool request_is_abandoned(const struct iggy_request *r) {
    return r->op.done == abandoned_on_done;
}

/* Zeroed for a change of metadata. */
static struct iggy_get_partition_route_req request_target(const struct iggy_request *r) {
    struct iggy_get_partition_route_req target;
    if (request_is_abandoned(r))
        return container_of(r, struct own_request, request)->target;
    return target_of(r->wanted, r->in, &target) ? target : (struct iggy_get_partition_route_req){0};
}

/* Takes the request from its connection, as if that had ended. */
static void request_lose(struct iggy_request *r) {
    iggy_session_cancel(&r->connection->session, &r->call);
    connection_wake(r->connection);
    request_on_failed(&(struct iggy_event){.kind = IGGY_EVENT_FAILED, .call = &r->call});
}

/* False: no memory. */
static bool request_abandon(struct iggy_request *r) {
    assert(link_in_list(&r->order_link) && !r->is_behind && r->action == ROUTING_SEND);
    const struct iggy_get_partition_route_req target = request_target(r);
    struct own_request *own = own_request_new(&target);
    if (!own)
        return false;

    struct iggy_request *heir = &own->request;
    op_init(&heir->op, r->op.loop, abandoned_on_done);
    if (!request_start(r->client, heir))
        return false;

    heir->deadline_ms = r->deadline_ms; /* it has passed, so nothing is sent again */
    heir->began_us = r->began_us;
    heir->sent_us = r->sent_us;
    heir->routing = r->routing;
    heir->action = ROUTING_SEND;
    heir->may_stall = r->may_stall;
    heir->connection = r->connection;
    iggy_session_hand_over(&r->call, &heir->call);
    request_set_timer(heir, heir->may_stall ? loop_now_ms(r->op.loop) + ROUTING_STALL_CHECK_MS
                                            : heir->call.sent_ms + ROUTING_ELECTION_MS);

    list_push_tail(&r->order_link, &heir->order_link); /* in front of r */
    r->is_behind = true;
    request_lose(r);
    return true;
}

static void witness_on_answer(struct op *op) {
    struct own_request *own = container_of(op, struct own_request, request.op);
    struct iggy_get_partition_route_res res;
    struct arena none = {0};
    if (!op->status && own->request.code == 0 && !iggy_request_decode(&own->request, &none, &res)) {
        routing_on_witness(cluster_lock(own->cluster), target_key(&own->target), &res, loop_now_ms(op->loop));
        cluster_unlock(own->cluster);
    }

    iggy_request_release(&own->request);
    mem_free(own);
}

/* Without memory, the next check asks. */
static void witness_ask(const struct iggy_request *r, int32_t node) {
    const struct iggy_get_partition_route_req target = request_target(r);
    struct iggy_client *client = r->client->settings.shared ? r->client->settings.shared : r->client;
    struct own_request *own = own_request_new(&target);
    if (!own)
        return;

    own->cluster = client->settings.cluster;
    own->request = (struct iggy_request){.deadline_ms = loop_now_ms(r->op.loop) + WITNESS_MS,
                                         .routing = {.target = ROUTING_TO_NODE, .node = node}};
    op_init(&own->request.op, r->op.loop, witness_on_answer);
    iggy_client_call(client, &own->request, IGGY_CMD_get_partition_route, &own->target);
}

/* Returns whether the request must leave its connection for another primary. May advance its deadline to now. */
static bool request_check_stall(struct iggy_request *r, int64_t now_ms) {
    const struct iggy_connection *k = r->connection;
    if (!r->may_stall || k->leaving || !iggy_request_is_unanswered(r) ||
        !(request_is_abandoned(r) || conn_has_delivered(k->conn, &r->write)))
        return false;

    struct iggy_cluster *cluster = r->client->settings.cluster;
    const struct routing_stall stall =
        routing_on_stall(cluster_lock(cluster), &r->routing, r->call.sent_ms, now_ms);
    cluster_unlock(cluster);

    if (stall.witness != ROUTING_NO_NODE)
        witness_ask(r, stall.witness);
    if (stall.ends_wait)
        r->deadline_ms = MIN(r->deadline_ms, now_ms);
    return stall.has_moved;
}

static enum routing_verdict request_verdict(const struct iggy_request *r, int64_t now_ms) {
    const struct iggy_connection *k = r->connection;
    if (k->leaving)
        return ROUTING_KEEP; /* the connection is about to end it */
    if (r->routing.witness_until_ms != 0 && now_ms >= r->routing.witness_until_ms)
        return ROUTING_LOSE;
    if (r->call.state != IGGY_CALL_SENT)
        return now_ms < r->deadline_ms ? ROUTING_KEEP : ROUTING_LOSE;

    struct routing_call call = r->routing;
    call.writes &= r->action == ROUTING_SEND;
    const bool is_delivered = request_is_abandoned(r) || conn_has_delivered(k->conn, &r->write);
    const int64_t heard_ms = k->session.has_heard ? now_ms : k->session.heard_ms;
    const struct routing_wait wait = {.sent_ms = r->call.sent_ms,
                                      .deadline_ms = r->deadline_ms,
                                      .heard_ms = is_delivered ? heard_ms : MAX(heard_ms, k->progress_ms),
                                      .is_delivered = is_delivered};

    struct iggy_cluster *cluster = r->client->settings.cluster;
    const enum routing_verdict verdict = routing_on_overdue(cluster_lock(cluster), &call, &wait, now_ms);
    cluster_unlock(cluster);
    return verdict;
}

void request_on_overdue(struct iggy_request *r) {
    const int64_t now_ms = loop_now_ms(r->op.loop);
    const enum routing_verdict verdict =
        request_check_stall(r, now_ms) ? ROUTING_LOSE : request_verdict(r, now_ms);
    const int64_t check_ms = r->may_stall ? ROUTING_STALL_CHECK_MS : ROUTING_WATCH_MS;

    if (verdict == ROUTING_LOSE)
        request_lose(r);
    else if (verdict == ROUTING_RESET)
        connection_give_up(r->connection);
    else if (now_ms < r->deadline_ms)
        request_set_timer(r, MIN(now_ms + check_ms, r->deadline_ms));
    else if (request_is_abandoned(r))
        request_set_timer(r, now_ms + check_ms);
    else if (verdict == ROUTING_KEEP || !request_abandon(r))
        request_set_timer(r, now_ms + CHECK_MS);
}
