/*
 *   connection_start -> connection_on_connected -> login or BindSession -> connection_on_ready
 *     -> connection_drop, or a loss -> connection_on_closed -> connection_on_gone
 *
 * A connection is used once. At its end, its requests take their next step, which may begin another one.
 * connection_on_pump handles what is due, at the end of each loop iteration in which something happened.
 */
#include <stdio.h>

#include "base/le.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "iggy/errors.h"
#include "iggy_client/client_impl.h"
#include "net/guess.h"
#include "net/loop.h"

#define BULK_FLIGHT_MIN 16 /* on a connection with protocol 0.11 */
#define BULK_REQUEST_US 50 /* one more for each of these in the round trip */

#define CONNECT_MS        5000 /* DNS, connect and TLS */
#define HUNG_CONNECT_MS   2000 /* a host that refuses a connection does so sooner */
#define CHECK_PAUSE_MS    1000
#define REFUSED_MS        1000  /* between a refused login and the next one */
#define LOGOUT_MS         2000  /* */
#define EPOCH_MS          250   /* between two checks whether the watcher has given up the node */
#define UNBOUND_MS        2500  /* of refused bindings; Iggy itself holds one for 3 s before it refuses */
#define TRANSFER_MS       30000 /* without progress in a response or a request */
#define TRUSTED_BYTES_MAX ((uint32_t)2 << 20) /* so that the usual page is not moved while it arrives */
#define FRAME_SIZE_OFFSET 48

static struct loop *loop_of(const struct iggy_connection *k) {
    return k->client->settings.loop;
}

static uint64_t bit_of(const struct iggy_connection *k) {
    return UINT64_C(1) << k->attempt.node;
}

bool connection_is_ready(const struct iggy_connection *k) {
    return !k->leaving && k->session.phase == IGGY_READY;
}

void connection_wake(struct iggy_connection *k) {
    loop_at_end(loop_of(k), &k->pump);
}

void connection_drop(struct iggy_connection *k) {
    if (k->leaving)
        return;

    k->leaving = true;
    k->client->ready &= ~bit_of(k);
    if (!k->conn) {
        op_cancel(&k->connect.op);
        return;
    }

    /* Unlike a reset, a FIN is repeated until the server has it, and so frees the session there. */
    if (k->session.in_flight == 0 && conn_has_delivered(k->conn, NULL))
        conn_set_resets(k->conn, false);
    conn_close(k->conn);
}

void connection_give_up(struct iggy_connection *k) {
    if (!k->leaving)
        k->session.end = IGGY_END_SILENT;
    connection_drop(k);
}

void connection_log_out(struct iggy_connection *k) {
    k->close_ms = loop_now_ms(loop_of(k)) + LOGOUT_MS;
    iggy_session_log_out(&k->session);
    connection_wake(k);
}

/* --- what the routing and the operator learn --- */

/* why: "" after a success; NULL: there is nothing to say. */
static void connection_report(const struct iggy_connection *k, enum routing_result result, const char *why) {
    struct iggy_client *c = k->client;
    struct iggy_cluster *cluster = c->settings.cluster;
    if (why)
        snprintf(c->failure, sizeof c->failure, "%s", why);
    if (k->was_ready || result == ROUTING_UNREACHABLE || result == ROUTING_TIMED_OUT ||
        result == ROUTING_UNANSWERED)
        cluster->troubled_ms = loop_now_ms(loop_of(k));
    if (why && why[0])
        known_host_invalidate(&cluster->hosts[k->attempt.node], k->was_ready || result == ROUTING_UNDECIDED);

    struct routing *routing = cluster_lock(cluster);
    const struct iggy_address node = routing->nodes[k->attempt.node].address;
    if (k->was_ready)
        routing_on_disconnect(routing, k->attempt.node);
    else
        routing_on_attempt(routing, &k->attempt, result, loop_now_ms(loop_of(k)));
    if (k->was_ready && k->attempt.watches && k->session.end != IGGY_END_SILENT)
        routing_on_close(routing, k->attempt.node, loop_now_ms(loop_of(k)));
    if (result == ROUTING_CONNECTED)
        routing->version = k->session.version;
    if (why && !c->settings.quiet)
        memcpy(cluster->failure, c->failure, sizeof cluster->failure);
    cluster_unlock(cluster);

    if (!why || !why[0] || c->settings.quiet)
        return;
    if (k->was_ready)
        log_line_limited(LOG_WARN, "iggy", "connection lost", LTEXT("host", node.host),
                         LINT("port", node.port), LTEXT("reason", why));
    else if (k->session.end == IGGY_END_REFUSED)
        log_line_limited(LOG_ERROR, "iggy", "login refused", LTEXT("host", node.host),
                         LINT("port", node.port), LTEXT("reason", why));
    else
        log_line_limited(LOG_WARN, "iggy", "no connection", LTEXT("host", node.host), LINT("port", node.port),
                         LTEXT("reason", why));
}

struct protocol_name {
    char text[16];
};

static struct protocol_name protocol_name_of(uint32_t version) {
    struct protocol_name name;
    snprintf(name.text, sizeof name.text, "%u.%u.%u", version >> 20, version >> 10 & 1023, version & 1023);
    return name;
}

static void explain_protocols(const struct iggy_session *s, char out[IGGY_FAILURE_BYTES]) {
    const bool is_range = s->accepted_min != s->accepted_max;
    snprintf(out, IGGY_FAILURE_BYTES,
             "IncompatibleProtocolVersion: the server accepts protocol %s%s%s, and this program speaks 0.11, "
             "and 0.12.2 to %s",
             protocol_name_of(s->accepted_min).text, is_range ? " to " : "",
             is_range ? protocol_name_of(s->accepted_max).text : "", protocol_name_of(IGGY_NEWEST).text);
}

static void connection_report_refusal(const struct iggy_connection *k, uint32_t code) {
    struct iggy_client *c = k->client;
    char why[IGGY_FAILURE_BYTES];
    if (code == IGGY_ERR_INCOMPATIBLE_PROTOCOL_VERSION && k->session.accepted_max != 0)
        explain_protocols(&k->session, why);
    else
        snprintf(why, sizeof why, "the login was refused: %s",
                 code ? iggy_error_name(code) : "the user's name or password is not one that can be sent");

    c->refusal = code;
    c->refused_ms = loop_now_ms(loop_of(k)) + REFUSED_MS;
    c->refused_generation = k->password_generation;
    password_on_refusal(k, code);
    connection_report(k, ROUTING_UNDECIDED, why);
}

/* Whether binding has been refused for so long that the session must be of a lost history (G-71). */
static bool connection_gives_up_session(const struct iggy_connection *k) {
    struct iggy_client *c = k->client;
    if (k->attempt.logs_in || k->session.end != IGGY_END_BUSY || c->ready != 0)
        return false;

    /* A follower that lags refuses a live session too. */
    const struct routing *routing = cluster_lock(c->settings.cluster);
    const bool is_current = routing->members_count == 0 || routing->leader.primary == k->attempt.node;
    cluster_unlock(c->settings.cluster);
    if (!is_current)
        return false;

    c->unbound_ms = c->unbound_ms != 0 ? c->unbound_ms : k->attempt.began_ms;
    return loop_now_ms(loop_of(k)) - c->unbound_ms >= UNBOUND_MS;
}

/* The socket was connected, and is closed now. */
static void connection_report_end(const struct iggy_connection *k) {
    struct iggy_client *c = k->client;
    const struct iggy_session *s = &k->session;
    bool is_silent = s->end == IGGY_END_SILENT;
    bool session_ended =
        s->end == IGGY_END_SESSION || s->end == IGGY_END_VERSION || connection_gives_up_session(k);
    char why[IGGY_FAILURE_BYTES];

    if (session_ended && s->identity.session == c->identity.session)
        c->identity.session = 0;

    /* The repeated session has ended, or is another user's. A login with a new identity follows at once. */
    const bool is_stale = s->repeats_login && s->end == IGGY_END_SESSION;
    c->repeats_login &= !is_stale;

    /* Only the first change of the version is free of a pause, so that no server causes a circle. */
    bool is_first_change = s->end == IGGY_END_VERSION && c->next_version == 0;
    c->next_version = s->end == IGGY_END_VERSION ? s->version : 0;

    if (k->was_ready) {
        if (!c->closed && !c->is_kept)
            connection_report(k, ROUTING_UNDECIDED, is_silent ? "no answer" : "the connection was lost");
    } else if (c->closed || k->is_outdated || is_first_change || is_stale ||
               (session_ended && !k->attempt.logs_in)) {
        connection_report(k, ROUTING_UNDECIDED, NULL);
    } else if (s->end == IGGY_END_REFUSED) {
        connection_report_refusal(k, s->end_code);
    } else if (s->end == IGGY_END_BROKEN && c->settings.rank == LOGIN_CHECK) {
        /* The server may have blocked this one name (L-12). A pause of the node would delay all users. */
        connection_report_refusal(k, IGGY_ERR_CONNECTION_CLOSED);
    } else if (s->end == IGGY_END_BUSY || s->end == IGGY_END_VERSION) {
        /* Iggy's external authentication may fail for this one name, so only this client pauses (G-21). */
        const bool is_alone =
            s->end == IGGY_END_BUSY && c->settings.rank == LOGIN_CHECK && s->version >= IGGY_0_12_0;
        c->paused_ms = is_alone ? loop_now_ms(loop_of(k)) + CHECK_PAUSE_MS : 0;
        snprintf(why, sizeof why, "the node takes no login now: %s", iggy_error_name(s->end_code));
        connection_report(k, is_alone ? ROUTING_UNDECIDED : ROUTING_BUSY, why);
    } else if (k->speaks_http) {
        connection_report(k, ROUTING_UNREACHABLE,
                          "this port speaks HTTP; use Iggy's TCP port, by default 8090");
    } else if (is_silent) {
        connection_report(k, ROUTING_UNANSWERED, "the login has timed out");
    } else {
        connection_report(k, ROUTING_UNREACHABLE, "the connection was lost before the login was answered");
    }
}

/* --- in --- */

static void connection_continue_waiting(struct iggy_connection *k) {
    struct link waiting;
    list_init(&waiting);
    list_move_all(&waiting, &k->waiting);
    for (struct link *l; (l = list_pop_head(&waiting));)
        request_continue(container_of(l, struct iggy_request, waiting_link));
}

/* The reply to a repeated login may have the old commit of its session, so it shows no restore. */
static void connection_take_login(const struct iggy_connection *k) {
    struct iggy_client *c = k->client;
    struct routing *routing = cluster_lock(c->settings.cluster);
    const bool has_gone_back = k->session.version >= IGGY_0_12_0 && !k->session.repeats_login &&
                               routing_on_login(routing, &k->attempt, c->numbers.watermark);
    c->history = routing->history;
    if (has_gone_back)
        c->settings.cluster->restored_ms = loop_now_ms(loop_of(k));
    cluster_unlock(c->settings.cluster);

    c->identity = k->session.identity;
    if (has_gone_back)
        log_line(LOG_WARN, "iggy",
                 "Iggy has returned with an older or a new data directory; all later records and commits are "
                 "gone");
}

static void connection_on_ready(struct iggy_connection *k, struct bytes nodes) {
    struct iggy_client *c = k->client;
    connection_report(k, ROUTING_CONNECTED, "");
    password_on_success(k);
    cluster_take_nodes(c->settings.cluster, k->attempt.node, k->session.version, nodes,
                       loop_now_ms(loop_of(k)));
    log_line(LOG_DEBUG, "iggy", "connected", LTEXT("peer", conn_peer(k->conn)),
             LINT("protocol", k->session.version));
    if (!c->settings.quiet && k->session.server_version[0])
        cluster_take_server_version(c->settings.cluster, k->attempt.node, k->session.server_version,
                                    protocol_name_of(k->session.version).text);

    if ((c->ever_ready & bit_of(k)) && c->settings.metrics)
        counter_add(&c->settings.metrics->reconnects, 1);
    if (k->attempt.logs_in)
        connection_take_login(k);
    c->unbound_ms = 0;
    c->next_version = 0;
    c->ready |= bit_of(k);
    c->ever_ready |= bit_of(k);
    k->was_ready = true;
    conn_truncate_frames(k->conn); /* before the login, a large size more likely means another protocol */

    connection_continue_waiting(k);
}

/* Passes a frame, which is owned, to the session, and handles its events. f NULL: only events that are due. */
static void connection_take(struct iggy_connection *k, struct frame *f) {
    struct rbuf in = {NULL, NULL};
    struct iggy_event e;
    if (f)
        in = (struct rbuf){f->data, f->data + f->size_bytes};

    while (iggy_session_next(&k->session, &in, &e)) {
        switch (e.kind) {
        case IGGY_EVENT_ANSWER:
            request_on_answer(&e, &f);
            break;
        case IGGY_EVENT_FAILED:
            request_on_failed(&e);
            break;
        case IGGY_EVENT_READY:
            connection_on_ready(k, e.outcome.payload);
            break;
        case IGGY_EVENT_END:
            connection_drop(k);
            break;
        }
    }
    frame_free(f);
}

static int64_t connection_frame_bytes(const uint8_t *head, int64_t frame_bytes_max) {
    int64_t bytes = le_get32(head + FRAME_SIZE_OFFSET);
    return bytes < IGGY_HEADER_BYTES || bytes - IGGY_HEADER_BYTES > frame_bytes_max ? -1 : bytes;
}

/* Only explains a failed login, because the checksum with which an Iggy frame begins can look like anything. */
static void connection_on_first_bytes(struct conn *conn, struct bytes first) {
    struct iggy_connection *k = connector_user(conn);
    k->speaks_http = protocol_guess(first) == GUESS_HTTP;
}

static void connection_on_frame(struct conn *conn, struct frame *f) {
    struct iggy_connection *k = connector_user(conn);
    le_set32(f->data + FRAME_SIZE_OFFSET, f->size_bytes); /* lower if the frame was truncated */
    if (k->leaving)
        frame_free(f);
    else
        connection_take(k, f);
    connection_wake(k);
}

/* --- out --- */

static void own_on_written(struct op *op) {
    mem_free(container_of(op, struct conn_write, op));
}

/* The session's own frames are copied, those of requests are borrowed. */
static enum status connection_write(struct iggy_connection *k, struct iggy_call *call) {
    bool is_own = call == &k->session.own || call == &k->session.cancel;
    enum status (*add)(struct wbuf *, const void *, size_t) = is_own ? wbuf_put : wbuf_borrow;
    struct conn_write *w =
        is_own ? mem_take_zeroed(1, sizeof *w) : &container_of(call, struct iggy_request, call)->write;
    if (!w)
        return ST_NO_MEMORY;

    assert(!w->op.pending);
    op_init(&w->op, loop_of(k), is_own ? own_on_written : request_on_written);
    wbuf_init(&w->out, IGGY_FRAME_BYTES_MAX);
    enum status st = add(&w->out, call->head, IGGY_HEADER_BYTES);
    for (int32_t i = 0; !st && i < call->body.pieces_count; i++)
        st = add(&w->out, call->body.pieces[i].iov_base, call->body.pieces[i].iov_len);
    if (!st) {
        conn_write(k->conn, w);
        return ST_OK;
    }

    wbuf_release(&w->out);
    if (is_own)
        mem_free(w);
    return st;
}

/*
 * Iggy 0.9 handles the requests of a connection one after the other. So more bulk requests than cover the round
 * trip only delay the next client's (B-74).
 */
static int32_t bulk_flight_max(const struct iggy_connection *k) {
    if (k->client->settings.bulk_flight_max > 0)
        return k->client->settings.bulk_flight_max;

    const int64_t round_trip_us = iggy_cluster_round_trip_us(k->client->settings.cluster);
    return k->session.version >= IGGY_0_12_0 ? 0
                                             : BULK_FLIGHT_MIN + (int32_t)(round_trip_us / BULK_REQUEST_US);
}

/* As iggy_session_output. */
static struct iggy_call *connection_output(struct iggy_connection *k, int64_t now_ms) {
    k->session.bulk_flight_max = bulk_flight_max(k);
    struct iggy_call *call = iggy_session_upcoming(&k->session);
    while (call && !request_on_upcoming(call))
        call = iggy_session_upcoming(&k->session);

    return iggy_session_output(&k->session, now_ms);
}

/* --- time --- */

static void connection_on_timer(struct timer *t);

static void connection_set_timer(struct iggy_connection *k, int64_t due_ms) {
    enum status st = timer_set(loop_timers(loop_of(k)), &k->timer, connection_on_timer, due_ms);
    assert(!st); /* only a timer that is not set needs memory */
    (void)st;
}

static void connection_on_timer(struct timer *t) {
    struct iggy_connection *k = container_of(t, struct iggy_connection, timer);
    connection_set_timer(k, INT64_MAX);
    connection_wake(k);
}

/* A slow link that still carries bytes is not silent. */
static void connection_note_progress(struct iggy_connection *k, int64_t now_ms) {
    if (k->session.in_flight == 0 || now_ms - k->sampled_ms < EPOCH_MS)
        return;

    const int64_t arrived_bytes = conn_arrived_bytes(k->conn);
    if (arrived_bytes > k->arrived_bytes)
        k->progress_ms = now_ms;
    k->arrived_bytes = arrived_bytes;
    k->sampled_ms = now_ms;
}

static void connection_on_pump(struct op *op) {
    struct iggy_connection *k = container_of(op, struct iggy_connection, pump);
    struct iggy_session *s = &k->session;
    int64_t now_ms = loop_now_ms(loop_of(k));

    const struct routing *routing = cluster_lock(k->client->settings.cluster);
    k->is_outdated = !k->attempt.watches && routing->nodes[k->attempt.node].epoch != k->attempt.epoch;
    cluster_unlock(k->client->settings.cluster);
    if (k->is_outdated || now_ms >= k->close_ms)
        connection_give_up(k);
    if (k->leaving)
        return;

    connection_note_progress(k, now_ms);
    (void)iggy_session_tick(s, now_ms);
    connection_take(k, NULL);
    for (struct iggy_call *call; !k->leaving && (call = connection_output(k, now_ms));)
        if (connection_write(k, call))
            connection_drop(k);

    int64_t due_ms = iggy_session_tick(s, now_ms); /* again, for the next due time */
    if ((s->in_flight > 0 || !k->was_ready) && now_ms + EPOCH_MS < due_ms)
        due_ms = now_ms + EPOCH_MS;
    connection_set_timer(k, due_ms < k->close_ms ? due_ms : k->close_ms);
    if (s->end_due || !list_empty(&s->failed) || s->own.state == IGGY_CALL_QUEUED)
        connection_wake(k);
}

/* --- life --- */

static void connection_free(struct iggy_connection *k) {
    timer_clear(loop_timers(loop_of(k)), &k->timer);
    list_remove(&k->pump.link);
    iggy_session_release(&k->session);
    connector_free(k->connector);
    mem_free(k);
}

static void connection_on_gone(struct op *op) {
    struct iggy_connection *k = container_of(op, struct iggy_connection, gone);
    struct iggy_client *c = k->client;
    c->connections[k->attempt.node] = NULL;

    iggy_session_disconnected(&k->session);
    connection_take(k, NULL);
    connection_continue_waiting(k);

    connection_free(k);
    c->connections_count--;
    client_check_gone(c);
}

static void connection_on_closed(struct conn *conn) {
    struct iggy_connection *k = connector_user(conn);
    k->conn = NULL;
    connection_drop(k);
    connection_report_end(k);
    loop_post(&k->gone); /* the connector is still in use */
}

static void connection_on_hangup(struct conn *) {
    /* Unread frames are read first. */
}

static void connection_on_reading_end(struct conn *conn) {
    connection_drop(connector_user(conn));
}

static void connection_on_open(struct conn *conn) {
    struct iggy_connection *k = connector_user(conn);
    uint8_t random[IGGY_SESSION_RANDOM_BYTES];
    conn_set_busy(conn, true);   /* the session has its own timeouts */
    conn_set_resets(conn, true); /* G-24 */
    if (k->leaving)
        return;

    struct iggy_client *c = k->client;
    k->password_generation = c->is_own_user ? iggy_password_copy(c->settings.cluster, c->password) : 0;
    if (k->password_generation > 0)
        c->config.password = str_of(c->password);

    random_fill(random, sizeof random);
    enum status st = iggy_session_connected(&k->session, random, loop_now_ms(loop_of(k)));
    if (st == ST_INVALID)
        k->session.end = IGGY_END_REFUSED;
    if (st)
        connection_drop(k);
    connection_wake(k);
}

static void connection_on_connected(struct op *op) {
    struct iggy_connection *k = container_of(op, struct iggy_connection, connect.op);
    k->client->distrusts = op->status == ST_INVALID;
    if (op->status == ST_OK) {
        k->conn = k->connect.conn;
        if (k->leaving)
            conn_close(k->conn);
        return;
    }

    /* For a dead host of the same network, the kernel reports "no route" after seconds. That is silence too. */
    const bool has_hung =
        op->status != ST_INVALID && loop_now_ms(op->loop) - k->attempt.began_ms >= HUNG_CONNECT_MS;
    if (k->leaving)
        connection_report(k, ROUTING_UNDECIDED, NULL);
    else
        connection_report(k, has_hung ? ROUTING_TIMED_OUT : ROUTING_UNREACHABLE, k->connect.failed);
    k->leaving = true;
    loop_post(&k->gone);
}

static const struct conn_protocol protocol = {
    .head_bytes = IGGY_HEADER_BYTES,
    .trusted_bytes_max = TRUSTED_BYTES_MAX,
    .frame_bytes = connection_frame_bytes,
    .on_open = connection_on_open,
    .on_first_bytes = connection_on_first_bytes,
    .on_frame = connection_on_frame,
    .on_hangup = connection_on_hangup,
    .on_reading_end = connection_on_reading_end,
    .on_closed = connection_on_closed,
};

enum status connection_start(struct iggy_client *c, const struct routing_attempt *attempt, uint32_t version) {
    struct iggy_cluster *cluster = c->settings.cluster;
    struct loop *loop = c->settings.loop;
    struct iggy_connection *k = mem_take_zeroed(1, sizeof *k);
    if (!k)
        return ST_NO_MEMORY;

    k->client = c;
    k->attempt = *attempt;
    k->close_ms = INT64_MAX;
    list_init(&k->waiting);
    op_init(&k->pump, loop, connection_on_pump);
    op_init(&k->gone, loop, connection_on_gone);
    op_init(&k->connect.op, loop, connection_on_connected);
    iggy_session_init(&k->session, &c->config, version, &c->numbers);
    if (!attempt->logs_in)
        k->session.identity = c->identity;
    k->session.repeats_login = attempt->logs_in && c->repeats_login && version >= IGGY_0_12_2;
    if (k->session.repeats_login)
        k->session.identity = c->repeated;

    const struct connector_settings connector = {.loop = loop,
                                                 .protocol = &protocol,
                                                 .conn = {.frame_bytes_max = IGGY_RESPONSE_BYTES_MAX,
                                                          .idle_ms = TRANSFER_MS,
                                                          .read_ms = TRANSFER_MS,
                                                          .write_ms = TRANSFER_MS,
                                                          .budget = c->settings.budget,
                                                          .tls = cluster->tls},
                                                 .user = k,
                                                 .known = &cluster->hosts[attempt->node]};
    enum status st = connector_new(&connector, &k->connector);
    if (!st)
        st = timer_set(loop_timers(loop), &k->timer, connection_on_timer, loop_now_ms(loop) + EPOCH_MS);
    if (st) {
        connection_free(k);
        return st;
    }

    const struct iggy_address node = cluster_address(cluster, attempt->node);
    assert(!c->connections[attempt->node]);
    c->connections[attempt->node] = k;
    c->connections_count++;
    connector_connect(k->connector, &k->connect, node.host, node.port, cluster->tls_name, CONNECT_MS);
    return ST_OK;
}
