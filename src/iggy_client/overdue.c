/*
 * Carries out routing_on_overdue. Iggy takes one write at a time from a session for a partition. So when a caller
 * abandons its write, a request without a body or a caller takes that place, and waits for the response.
 */
#include <sys/param.h>

#include "base/mem.h"
#include "iggy_client/client_impl.h"
#include "net/loop.h"

#define CHECK_MS 50 /* between two verdicts after the deadline */

static void abandoned_on_done(struct op *op) {
    struct iggy_request *r = container_of(op, struct iggy_request, op);
    iggy_request_release(r);
    mem_free(r);
}

bool request_is_abandoned(const struct iggy_request *r) {
    return r->op.done == abandoned_on_done;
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
    struct iggy_request *heir = mem_take_zeroed(1, sizeof *heir);
    if (!heir)
        return false;

    op_init(&heir->op, r->op.loop, abandoned_on_done);
    if (!request_start(r->client, heir))
        return false;

    heir->deadline_ms = r->deadline_ms; /* it has passed, so nothing is sent again */
    heir->began_us = r->began_us;
    heir->sent_us = r->sent_us;
    heir->routing = r->routing;
    heir->action = ROUTING_SEND;
    heir->connection = r->connection;
    iggy_session_hand_over(&r->call, &heir->call);
    request_set_timer(heir, heir->call.sent_ms + ROUTING_ELECTION_MS);

    list_push_tail(&r->order_link, &heir->order_link); /* in front of r */
    r->is_behind = true;
    request_lose(r);
    return true;
}

static enum routing_verdict request_verdict(const struct iggy_request *r, int64_t now_ms) {
    const struct iggy_connection *k = r->connection;
    if (k->leaving)
        return ROUTING_KEEP; /* the connection is about to end it */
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
    const enum routing_verdict verdict = request_verdict(r, now_ms);

    if (verdict == ROUTING_LOSE)
        request_lose(r);
    else if (verdict == ROUTING_RESET)
        connection_give_up(r->connection);
    else if (now_ms < r->deadline_ms)
        request_set_timer(r, MIN(now_ms + ROUTING_WATCH_MS, r->deadline_ms));
    else if (verdict == ROUTING_KEEP || !request_abandon(r))
        request_set_timer(r, now_ms + CHECK_MS);
}
