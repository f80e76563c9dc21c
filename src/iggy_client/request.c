/*
 *   [a write waits for earlier ones] -> request_continue -> [pause, or connection] -> request_send
 *                                             ^-- request_on_answer, request_on_failed <--+--> over -> done
 *
 * A request that needs a route or a probe sends that itself, in place of its own command. It is over when its
 * outcome is known. No step follows before its frame was written, because the frame borrows its memory.
 */
#include "base/clock.h"
#include "base/logging.h"
#include "iggy/codec.h"
#include "iggy/errors.h"
#include "iggy_client/client_impl.h"
#include "iggy_client/moved.h"
#include "net/loop.h"

#define CONFIRMATION_BYTES_MAX 512
#define BODY_BYTES_MAX         ((size_t)IGGY_FRAME_BYTES_MAX - IGGY_HEADER_BYTES)
#define POLL_MS_MAX            100 /* between two questions whether a connection may be begun */

/* A probe deletes the offset of this consumer, which never has one. */
#define PROBE_CONSUMER "iggy-gateway-kafka-probe"

static void request_on_timer(struct timer *t);

static int64_t now_of(const struct iggy_request *r) {
    return loop_now_ms(r->op.loop);
}

static struct iggy_cluster *cluster_of(const struct iggy_request *r) {
    return r->client->settings.cluster;
}

void request_set_timer(struct iggy_request *r, int64_t due_ms) {
    enum status st = timer_set(loop_timers(r->op.loop), &r->timer, request_on_timer, due_ms);
    assert(!st); /* only a timer that is not set needs memory */
    (void)st;
}

static void request_wait(struct iggy_request *r, int64_t until_ms) {
    if (r->routing.witness_until_ms != 0 && r->routing.witness_until_ms < until_ms)
        until_ms = r->routing.witness_until_ms;
    request_set_timer(r, until_ms < r->deadline_ms ? until_ms : r->deadline_ms);
}

/* --- the order of writes --- */

static struct link *writes_of(struct iggy_client *c, const struct iggy_request *r) {
    return &c->writes[r->routing.key % CLIENT_WRITE_BUCKETS];
}

/* The oldest write of the session c to the same partition, or to the metadata; NULL: none. */
static struct iggy_request *first_write(struct iggy_client *c, const struct iggy_request *r) {
    const struct link *writes = writes_of(c, r);
    for (struct link *l = writes->next; l != writes; l = l->next) {
        struct iggy_request *other = container_of(l, struct iggy_request, order_link);
        if (other->routing.key == r->routing.key)
            return other;
    }
    return NULL;
}

static void order_enter(struct iggy_request *r) {
    if (!r->routing.writes)
        return;
    r->is_behind = first_write(r->client, r) != NULL;
    list_push_tail(writes_of(r->client, r), &r->order_link);
}

/* The next write begins from its timer, so that a long row of failures does not grow the stack. */
static void order_leave(struct iggy_request *r) {
    if (!link_in_list(&r->order_link))
        return;
    list_remove(&r->order_link);

    struct iggy_request *next = r->is_behind ? NULL : first_write(r->client, r);
    if (next) {
        assert(next->is_behind && !next->over);
        next->is_behind = false;
        request_wait(next, now_of(r));
    }
}

/* --- the end --- */

static void request_finish(struct iggy_request *r) {
    struct iggy_client *c = r->client;
    list_remove(&r->link);
    wbuf_release(&r->call.body);
    c->requests_count--;
    op_complete(&r->op, r->outcome);
    client_check_gone(c);
}

static void request_end(struct iggy_request *r, enum status st) {
    assert(!r->over && !r->connection);
    r->over = true;
    r->outcome = st;
    r->may_have_landed |= r->routing.in_doubt;
    if (st)
        r->code = 0;

    /* A proxy may still hold this write. It must not take effect after the next one (G-72). */
    if (r->routing.writes && r->may_have_landed && (st || r->code != 0) && r->version >= IGGY_0_12_0)
        r->client->numbers.last_request += IGGY_REQUEST_WINDOW;

    timer_clear(loop_timers(r->op.loop), &r->timer);
    list_remove(&r->waiting_link);
    order_leave(r);
    if (!r->write.op.pending)
        request_finish(r);
}

/* Ends a request whose present try was not executed. An earlier one may have been. */
static void request_fail(struct iggy_request *r, enum status st) {
    request_end(r, r->routing.in_doubt ? ST_TIMED_OUT : st);
}

static void log_given_up(const struct iggy_request *r) {
    struct iggy_get_partition_route_req target;
    const struct iggy_address node = cluster_address(cluster_of(r), r->routing.node);
    if (r->client->settings.quiet || r->copy > 0) /* the caller asks other copies, too */
        return;

    if (r->code != 0 && r->action == ROUTING_PROBE && target_of(r->wanted, r->in, &target))
        log_line_limited(LOG_WARN, "iggy",
                         "a partition is not read before it takes writes; Iggy may still load it",
                         LSTR("stream", target.stream.name), LSTR("topic", target.topic.name),
                         LINT("partition", target.partition_id), LTEXT("error", iggy_error_name(r->code)));
    else if (r->code != 0)
        log_line_limited(LOG_WARN, "iggy", "Iggy keeps refusing a request", LTEXT("host", node.host),
                         LINT("port", node.port), LTEXT("command", r->call.command->name),
                         LTEXT("error", iggy_error_name(r->code)));
    if (iggy_cluster_nodes_count(cluster_of(r)) > 1 && target_of(r->wanted, r->in, &target))
        log_line_limited(LOG_WARN, "iggy", "a partition has no primary that answers",
                         LSTR("stream", target.stream.name), LSTR("topic", target.topic.name),
                         LINT("partition", target.partition_id));
}

/* Ends with the last refusal, or with st if there was none. */
static void request_give_up(struct iggy_request *r, enum status st) {
    log_given_up(r);
    request_fail(r, r->code != 0 ? ST_OK : st);
}

static void request_on_cancel(struct op *op) {
    struct iggy_request *r = container_of(op, struct iggy_request, op);
    if (r->over)
        return;

    if (r->connection) {
        r->may_have_landed = r->action == ROUTING_SEND && r->call.was_sent;
        iggy_session_cancel(&r->connection->session, &r->call);
        connection_wake(r->connection);
        r->connection = NULL;
    }
    request_end(r, ST_CANCELED);
}

/* --- a step --- */

static enum status request_encode_body(struct iggy_request *r, const void *in) {
    wbuf_init(&r->call.body, BODY_BYTES_MAX);
    enum status st = in ? iggy_encode(r->call.command->request(), r->version, in, &r->call.body) : ST_OK;
    for (int32_t i = 0; !st && in == r->in && i < r->tail_count; i++)
        st = wbuf_borrow(&r->call.body, r->tail[i].ptr, (size_t)r->tail[i].len);
    return st;
}

static bool request_asks_route(const struct iggy_request *r) {
    return r->action == ROUTING_ASK_ROUTE || r->action == ROUTING_CONFIRM;
}

static enum status request_encode(struct iggy_request *r) {
    struct iggy_get_partition_route_req target;
    struct iggy_delete_consumer_offset_req probe;
    uint32_t code = r->wanted;
    const void *in = r->in;
    if (r->action == ROUTING_ASK_NODES) {
        code = IGGY_CMD_get_cluster_metadata;
        in = NULL;
    } else if (request_asks_route(r) && target_of(code, in, &target)) {
        code = IGGY_CMD_get_partition_route;
        in = &target;
    } else if (r->action == ROUTING_PROBE && target_of(code, in, &target)) {
        probe = (struct iggy_delete_consumer_offset_req){
            .consumer = {.kind = IGGY_CONSUMER, .id = iggy_by_name(STR(PROBE_CONSUMER))},
            .stream = target.stream,
            .topic = target.topic,
            .partition = {.present = true, .id = target.partition_id},
            .ack = IGGY_ACK_QUORUM};
        code = IGGY_CMD_delete_consumer_offset;
        in = &probe;
    }

    const struct iggy_command *command = iggy_command_by_code(code, r->version);
    if (!command)
        return ST_UNSUPPORTED;
    if (r->action == ROUTING_SEND || !r->command)
        r->command = command;

    wbuf_release(&r->call.body);
    r->call = (struct iggy_call){.command = command, .context = r->context, .is_bulk = r->is_bulk};
    return request_encode_body(r, in);
}

bool request_on_upcoming(struct iggy_call *call) {
    struct iggy_request *r = container_of(call, struct iggy_request, call);
    if (!r->revise || r->action != ROUTING_SEND || r->routing.in_doubt)
        return true;

    assert(!r->write.op.pending);
    const enum iggy_revision revision = r->revise(r);
    if (revision == IGGY_UNCHANGED)
        return true;

    wbuf_release(&call->body);
    const enum status st = revision == IGGY_WITHDRAWN ? ST_CANCELED : request_encode_body(r, r->in);
    if (st) {
        iggy_session_cancel(&r->connection->session, call);
        r->connection = NULL;
        request_end(r, st);
    }
    return !st;
}

static void request_send(struct iggy_request *r, struct iggy_connection *k, const struct routing_step *step) {
    const struct iggy_identity *identity = &k->session.identity;
    bool repeats = step->action == ROUTING_SEND && r->routing.in_doubt;
    bool is_other_session = repeats && memcmp(&r->sent_by, &identity->client, sizeof r->sent_by) != 0;
    bool is_other_version = r->in && r->version != 0 && r->version != k->session.version;
    if (is_other_session || is_other_version) { /* a body is built for one version */
        request_fail(r, ST_UNAVAILABLE);
        return;
    }

    r->version = k->session.version;
    r->action = step->action;
    if ((step->action == ROUTING_SEND || step->action == ROUTING_PROBE) && !r->routing.has_context &&
        !repeats)
        r->context = step->context;

    enum status st = r->wanted == IGGY_LOG_IN ? ST_OK : request_encode(r);
    if (st || r->wanted == IGGY_LOG_IN) {
        request_fail(r, st);
        return;
    }

    if (!step->names_operation)
        r->call.context.metadata_op = 0;
    r->call.number = repeats ? r->sent_number : 0;
    r->connection = k;
    r->sent_us = clock_us();
    request_wait(r, now_of(r) + (r->may_stall ? ROUTING_STALL_MS : ROUTING_ELECTION_MS));
    iggy_session_call(&k->session, &r->call);
    connection_wake(k);
}

/* A spare session connects only when the shared one makes its request wait for other writes (G-1). */
static void request_share(struct iggy_request *r) {
    struct iggy_client *spare = r->client, *shared = spare->settings.shared;
    assert(!r->routing.in_doubt && !r->is_behind && !spare->closed && !shared->closed);

    order_leave(r);
    list_remove(&r->link);
    spare->requests_count--;

    r->client = shared;
    shared->requests_count++;
    list_push_tail(&shared->requests, &r->link);
    order_enter(r);

    if (r->is_behind && shared->ready >> r->routing.node & 1)
        (void)client_connection(spare, r->routing.node);
    request_wait(r, now_of(r));
}

/* A producer's write that was abandoned in the shared session must not be overtaken in its own. */
static bool request_may_overtake(const struct iggy_request *r) {
    const struct iggy_request *first =
        r->routing.writes && !r->routing.in_doubt ? first_write(r->client->settings.shared, r) : NULL;
    return first && request_is_abandoned(first);
}

static void request_go(struct iggy_request *r, const struct routing_step *step) {
    const struct iggy_client *c = r->client;
    if (c->settings.shared && ((c->ready >> r->routing.node & 1) == 0 || request_may_overtake(r))) {
        if (!r->routing.in_doubt) {
            request_share(r);
            return;
        }
        if (c->identity.session == 0) { /* only the lost session could have repeated the write */
            request_fail(r, ST_UNAVAILABLE);
            return;
        }
    }

    struct iggy_connection *k = client_connection(r->client, r->routing.node);
    if (!k) {
        /* The connection that holds this one back may belong to any thread. */
        int64_t pause_ms = 2 + (now_of(r) - r->routing.began_ms) / 4;
        request_wait(r, now_of(r) + (pause_ms < POLL_MS_MAX ? pause_ms : POLL_MS_MAX));
    } else if (connection_is_ready(k)) {
        request_send(r, k, step);
    } else {
        list_push_tail(&k->waiting, &r->waiting_link);
        request_wait(r, now_of(r) + ROUTING_MOVE_MS); /* then the route may be another one */
    }
}

/* The end of the earlier write or frame continues the request. A stall of that write may begin before. */
static void request_queue(struct iggy_request *r) {
    const struct routing *routing = cluster_lock(cluster_of(r));
    const bool meets_stall = routing_meets_stall(routing, &r->routing, now_of(r));
    const bool may_stall = routing->members_count > 0 && routing->version >= IGGY_0_12_0;
    cluster_unlock(cluster_of(r));

    if (meets_stall)
        request_give_up(r, ST_UNAVAILABLE);
    else
        request_wait(r, may_stall ? now_of(r) + ROUTING_WATCH_MS : r->deadline_ms);
}

void request_continue(struct iggy_request *r) {
    int64_t now_ms = now_of(r);
    assert(!r->over && !r->connection);
    list_remove(&r->waiting_link);

    if (now_ms >= r->deadline_ms) {
        request_give_up(r, ST_TIMED_OUT);
        return;
    }
    if (r->client->ready == 0 && !r->client->settings.shared &&
        client_refusal(r->client, now_ms) == REFUSAL_FINAL) {
        request_fail(r, ST_LOGIN_REFUSED);
        return;
    }
    if (r->routing.writes && !link_in_list(&r->order_link) && now_ms >= r->routing.pause.until_ms)
        order_enter(r); /* it was blocked */
    if (r->is_behind || r->write.op.pending) {
        request_queue(r);
        return;
    }

    const struct iggy_client *shared = r->routing.in_doubt ? NULL : r->client->settings.shared;
    const uint64_t connected = r->client->ready | (shared ? shared->ready : 0);
    struct routing *routing = cluster_lock(cluster_of(r));
    const struct routing_step step = routing_next(routing, &r->routing, connected, now_ms);
    r->may_stall = routing_may_stall(routing, &r->routing, step.action);
    r->needs_locate =
        step.action == ROUTING_SEND && r->routing.is_fetch && !targets_have_replayed(routing, r);
    const bool is_of_lost_history =
        r->routing.has_context && r->context.incarnation != 0 && r->routing.history != routing->history;
    if (r->wanted == IGGY_CMD_store_consumer_offset && r->client->numbers.watermark < routing->group_deletion)
        r->client->numbers.watermark = routing->group_deletion;
    cluster_unlock(cluster_of(r));

    if (is_of_lost_history) { /* another partition may have its incarnation now (G-71) */
        r->needs_locate = false;
        r->code = IGGY_ERR_HISTORY_UNAVAILABLE;
        request_fail(r, ST_OK);
    } else if (step.action == ROUTING_FAIL) {
        request_give_up(r, ST_UNAVAILABLE);
    } else if (r->needs_locate) {
        r->code = IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
        request_end(r, ST_OK);
    } else if (step.action == ROUTING_WAIT) {
        request_wait(r, step.until_ms);
    } else if (step.action == ROUTING_SEND && target_is_located(r->wanted)) {
        r->code = 0;
        request_end(r, ST_OK);
    } else {
        request_go(r, &step);
    }
}

static void request_on_timer(struct timer *t) {
    struct iggy_request *r = container_of(t, struct iggy_request, timer);
    request_set_timer(r, INT64_MAX);
    if (r->connection)
        request_on_overdue(r);
    else
        request_continue(r);
}

bool request_start(struct iggy_client *c, struct iggy_request *r) {
    assert(!r->over && r->op.loop == c->settings.loop);
    op_start(&r->op, request_on_cancel);
    r->client = c;
    r->began_us = clock_us();
    c->requests_count++;
    list_push_tail(&c->requests, &r->link);

    const enum status st = timer_set(loop_timers(r->op.loop), &r->timer, request_on_timer, INT64_MAX);
    if (st)
        request_end(r, st);
    return !st;
}

void iggy_client_call(struct iggy_client *c, struct iggy_request *r, uint32_t code, const void *in) {
    r->wanted = code;
    r->in = in;
    if (!request_start(c, r))
        return;

    const enum status st = c->closed ? ST_CANCELED : target_describe(r);
    if (st) {
        request_end(r, st);
        return;
    }

    const struct routing *routing = cluster_lock(cluster_of(r));
    r->version = routing->version;
    routing_begin(routing, &r->routing, now_of(r));
    cluster_unlock(cluster_of(r));

    order_enter(r);
    request_continue(r);
}

/* --- results --- */

void request_on_written(struct op *op) {
    struct iggy_request *r = container_of(op, struct iggy_request, write.op);
    if (r->over)
        request_finish(r);
    else if (!r->connection)
        request_continue(r);
}

/* Takes the request of an event back from its connection. */
static struct iggy_request *request_of_event(const struct iggy_event *e) {
    struct iggy_request *r = container_of(e->call, struct iggy_request, call);
    if (r->action == ROUTING_SEND && r->call.was_sent) {
        r->sent_by = r->connection->session.identity.client;
        r->sent_number = r->call.number;
    }
    r->connection = NULL;
    return r;
}

/* The result of a question for the route or the nodes; zeroed: none. Returns whether the request continues. */
static bool request_take_route(struct iggy_request *r, const struct iggy_outcome *o) {
    struct iggy_get_partition_route_res res;
    struct arena none = {0};
    bool has_payload = o->code == 0 && o->payload.len > 0, continues = true;
    if (has_payload && r->action == ROUTING_ASK_NODES &&
        cluster_take_nodes(cluster_of(r), r->routing.node, r->version, o->payload, now_of(r)))
        return true;

    bool has_route = has_payload && request_asks_route(r) &&
                     !iggy_decode_body(r->call.command->answer(), r->version, o->payload, &none, &res);
    struct routing *routing = cluster_lock(cluster_of(r));
    if (r->action == ROUTING_CONFIRM)
        routing_on_confirmation(routing, &r->routing, o->code, has_route ? &res : nullptr, now_of(r));
    else if (has_route)
        routing_on_route(routing, r->routing.key, &res, now_of(r));
    else
        continues = routing_on_ask_failed(routing, &r->routing, o->code, now_of(r));
    cluster_unlock(cluster_of(r));

    if (!continues)
        r->code = o->code;
    return continues;
}

/* With the cluster's lock. The watcher also checks members that serve no request, which may be further away. */
static void request_take_time(const struct iggy_request *r, int64_t took_us) {
    struct iggy_cluster *cluster = cluster_of(r);
    const bool is_check = r->client->settings.watches;
    const int64_t estimate_us = round_trip_add(&cluster->round_trips[r->routing.node], took_us, is_check);

    if (!is_check || cluster->routing.members_count == 0)
        atomic_store_explicit(&cluster->round_trip_us, estimate_us, memory_order_relaxed);
}

static bool request_take_answer(struct iggy_request *r, const struct iggy_event *e) {
    /* A change of metadata that was executed has its error in the body, not in the status. */
    bool committed = e->header.is_final || (r->routing.target == ROUTING_TO_LEADER && e->header.status == 0);
    r->code = e->outcome.code;
    r->header = e->header;

    const int64_t took_us = clock_us() - r->sent_us;
    struct routing *routing = cluster_lock(cluster_of(r));
    request_take_time(r, took_us);
    const bool continues = routing_on_answer(routing, &r->routing, r->code, committed, now_of(r));
    const bool is_blocked = routing_is_blocked(routing, &r->routing, r->code);
    if (r->routing.target == ROUTING_TO_LEADER && r->routing.writes && r->code == 0 &&
        r->version >= IGGY_0_12_0)
        routing_on_change(routing, e->header.commit, r->wanted == IGGY_CMD_delete_group);
    cluster_unlock(cluster_of(r));

    if (is_blocked && !r->routing.in_doubt) /* its next try has a new number */
        order_leave(r);
    if (r->informed && r->code == 0 && r->informed->numbers.watermark < e->header.commit)
        r->informed->numbers.watermark = e->header.commit;
    return continues;
}

static bool request_take_probe(struct iggy_request *r, uint32_t code) {
    const bool continues = routing_on_probe(cluster_lock(cluster_of(r)), &r->routing, code, now_of(r));
    cluster_unlock(cluster_of(r));

    r->code = code == IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND ? 0 : code;
    assert(continues || r->code != 0);
    return continues;
}

void request_on_answer(const struct iggy_event *e, struct frame **f) {
    struct iggy_request *r = request_of_event(e);
    struct iggy_client_metrics *metrics = r->client->settings.metrics;
    bool is_own = r->action == ROUTING_SEND;
    bool continues = is_own                       ? request_take_answer(r, e)
                     : r->action == ROUTING_PROBE ? request_take_probe(r, e->outcome.code)
                                                  : request_take_route(r, &e->outcome);
    if (metrics && (!continues || !is_own))
        histogram_add(&metrics->requests[iggy_command_place(r->call.command)], clock_us() - r->began_us);

    if (!continues && r->code == IGGY_ERR_EPOCH_ROUTES_REQUIRED)
        moved_note(r);

    enum iggy_retry retry = iggy_error_retry(r->code);
    if (continues) {
        request_continue(r);
    } else if (r->code == 0 && (*f)->skipped_bytes > 0 && !r->accepts_truncated) {
        log_line_limited(LOG_WARN, "iggy", "a response of the Iggy server is too large",
                         LTEXT("command", r->call.command->name),
                         LINT("bytes", (int64_t)(*f)->size_bytes + (*f)->skipped_bytes),
                         LINT("limit", (*f)->size_bytes));
        r->may_have_landed = true;
        request_end(r, ST_TIMED_OUT);
    } else if (r->code == 0) {
        r->payload = e->outcome.payload;
        r->frame = *f;
        *f = NULL;
        r->may_have_landed = true;
        request_end(r, ST_OK);
    } else if (retry == IGGY_RETRY_LATER && !r->routing.is_fetch &&
               !(r->routing.may_poll && r->code == IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED)) {
        request_give_up(r, ST_OK);
    } else if (retry == IGGY_RETRY_NO || iggy_error_retry_is_safe(r->code)) {
        request_fail(r, ST_OK);
    } else { /* the code itself says that it may have been executed */
        r->may_have_landed = true;
        request_end(r, ST_OK);
    }
}

void request_on_failed(const struct iggy_event *e) {
    struct iggy_request *r = request_of_event(e);
    bool continues = true;
    if (r->call.was_sent && r->action != ROUTING_SEND && r->action != ROUTING_PROBE) {
        continues = request_take_route(r, &e->outcome);
    } else if (r->call.was_sent) {
        r->code = 0;
        continues = routing_on_loss(cluster_lock(cluster_of(r)), &r->routing, now_of(r));
        cluster_unlock(cluster_of(r));
    }

    if (continues)
        request_continue(r);
    else
        request_end(r, ST_TIMED_OUT);
}

/* --- answers --- */

enum status iggy_request_decode(const struct iggy_request *r, struct arena *a, void *out) {
    return iggy_decode_body(r->command->answer(), r->version, r->payload, a, out);
}

bool iggy_request_is_unanswered(const struct iggy_request *r) {
    const struct iggy_connection *k = r->connection;
    return k && k->conn && r->call.state == IGGY_CALL_SENT && !conn_is_receiving(k->conn);
}

int64_t iggy_request_base_offset(const struct iggy_request *r) {
    struct iggy_send_messages_res res;
    alignas(max_align_t) uint8_t memory[CONFIRMATION_BYTES_MAX];
    struct arena a;
    int64_t offset = -1;

    arena_init(&a, memory, sizeof memory, CONFIRMATION_BYTES_MAX);
    if (r->code == 0 && iggy_request_decode(r, &a, &res) == ST_OK && res.offset_known &&
        res.confirmations_count > 0 && res.confirmations[0].base_offset <= (uint64_t)INT64_MAX - UINT32_MAX)
        offset = (int64_t)res.confirmations[0].base_offset;
    arena_release(&a);
    return offset;
}

struct frame *iggy_request_take_frame(struct iggy_request *r) {
    struct frame *f = r->frame;
    r->frame = NULL;
    return f;
}

void iggy_request_release(struct iggy_request *r) {
    frame_free(r->frame);
    r->frame = NULL;
    r->payload = (struct bytes){NULL, 0};
}
