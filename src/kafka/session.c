#include "kafka/session.h"

#include "base/be.h"
#include "base/logging.h"
#include "base/mem.h"
#include "kafka/login_hint.h"
#include "kafka/metrics.h"
#include "net/guess.h"
#include "net/loop.h"

#define REQUEST_BYTES_MIN 8 /* of a header */
#define CONNECTION_SHARE  8 /* one connection's requests use at most about 1/8 of the memory budget */

/* Requests beyond in_flight_max: the memory of their connection's requests, and their share of the budget. */
#define EXTRAS_CONNECTION_BYTES ((int64_t)1 << 20)
#define EXTRAS_SHARE            32

/* Produce requests behind another request: their memory for each loop, and what a connection may always have. */
#define PIPELINED_LOOP_BYTES       ((int64_t)16 << 20)
#define PIPELINED_CONNECTION_BYTES ((int64_t)32 << 10)

/* ---- why a connection closes ---- */

static void session_on_limit(struct conn *c, enum conn_limit limit, const uint8_t *head) {
    struct session *s = conn_user(c);
    struct session_warning w = {.why = "the client sends a request too slowly",
                                .setting = "IGGY_KAFKA_READ_TIMEOUT_SECS"};
    if (limit == CONN_READS_SLOWLY)
        w = (struct session_warning){.why = "the client reads a response too slowly",
                                     .setting = "IGGY_KAFKA_WRITE_TIMEOUT_SECS"};
    if (limit == CONN_TOO_LARGE) {
        w.bytes = (int32_t)be_get(head, FRAME_PREFIX);
        bool fits = w.bytes <= s->kafka->settings.request_bytes_max;
        w.why =
            w.bytes < REQUEST_BYTES_MIN ? "the length of a request is not valid" : "the request is too large";
        w.setting = fits ? "IGGY_KAFKA_MEMORY_BUDGET" : "IGGY_KAFKA_MAX_FRAME_SIZE";
        if (w.bytes < REQUEST_BYTES_MIN)
            w.setting = NULL; /* none makes such a length valid */
        if (s->login.state != LOGIN_DONE && fits && w.bytes >= REQUEST_BYTES_MIN)
            w = (struct session_warning){.why = "a request before the login is too large", .bytes = w.bytes};

        const enum protocol_guess guess = protocol_guess((struct bytes){head, FRAME_PREFIX});
        if (guess == GUESS_TLS)
            w = (struct session_warning){.why = "the client uses TLS, and this listener does not"};
        if (guess == GUESS_PROXY)
            w = (struct session_warning){.why = proxy_advice};
        if (guess == GUESS_HTTP)
            w = (struct session_warning){
                .why = "the client speaks HTTP, but the console and the metrics have another port",
                .setting = "IGGY_KAFKA_HTTP_ADDR"};
    }
    if (s)
        session_warn(s, &w);
}

/* ---- requests ---- */

void session_cancel(struct session *s) {
    atomic_store(&s->is_canceled, true);
    for (struct link *l = s->requests.next; l != &s->requests; l = l->next) {
        struct request *r = container_of(l, struct request, link);
        if (r->parked)
            op_cancel(r->parked);
    }
}

static int64_t session_bytes(const struct session *s) {
    return s->in_flight_bytes + s->in_flight * REQUEST_OWN_BYTES;
}

/*
 * Whether the backend is so far behind the producers that a further request should wait in the socket (B-62).
 * Stalled connections keep their earlier, larger shares. So the shares shrink as the total passes the limit,
 * and are zero at twice the limit.
 */
static bool session_must_slow_down(const struct session *s) {
    const struct kafka *k = s->kafka;
    if (!k->settings.admits_small_extras || session_bytes(s) < PIPELINED_CONNECTION_BYTES)
        return false;

    const int64_t limit = k->settings.loops_count * PIPELINED_LOOP_BYTES;
    const int64_t total = atomic_load(&k->pipelined_bytes);
    return total >= limit && session_bytes(s) * atomic_load(&k->pipelining_count) >= 2 * limit - total;
}

static bool session_admits_extra(const struct session *s) {
    const struct kafka *k = s->kafka;
    return k->settings.admits_small_extras && s->is_producing && session_bytes(s) < EXTRAS_CONNECTION_BYTES &&
           atomic_load(&k->extras_bytes) < k->memory_bytes / EXTRAS_SHARE;
}

static bool session_is_full(const struct session *s) {
    if (s->alone || s->in_flight_bytes >= s->kafka->memory_bytes / CONNECTION_SHARE)
        return true;
    if (s->login.state != LOGIN_DONE)
        return s->in_flight > 0;
    return s->in_flight >= s->kafka->settings.in_flight_max && !session_admits_extra(s);
}

static void session_move_if_idle(struct session *s);

static void session_free_if_done(struct session *s) {
    if (s->conn || s->in_flight > 0)
        return;
    list_remove(&s->link);
    fetch_session_release(&s->fetch_session, s->kafka);
    client_table_leave(s->kafka->clients, s->client);
    login_release(&s->login);
    mem_free(s);
}

static void session_on_written(struct op *op) {
    struct request *r = container_of(op, struct request, write.op);
    struct session *s = r->session;
    s->in_flight_bytes -= r->frame_bytes;
    if (r->extra_bytes > 0)
        atomic_fetch_sub(&s->kafka->extras_bytes, r->extra_bytes);
    if (r->pipelined_bytes > 0)
        atomic_fetch_sub(&s->kafka->pipelined_bytes, r->pipelined_bytes);
    if (r->pipelined_bytes > 0 && --s->pipelined_count == 0)
        atomic_fetch_sub(&s->kafka->pipelining_count, 1);
    if (s->alone == r)
        s->alone = NULL;
    request_free(r);
    s->in_flight--;
    metrics_in_flight(s->metrics, -1);
    if (s->held) {
        session_move_if_idle(s);
    } else if (s->conn && !s->closing) {
        if (!session_is_full(s) && !(s->is_producing && session_must_slow_down(s)))
            conn_resume(s->conn);
        if (s->in_flight == 0) {
            conn_set_busy(s->conn, false);
            if (s->ending)
                conn_close_gently(s->conn);
        }
    }
    session_free_if_done(s);
}

void session_advance(struct session *s) {
    while (!list_empty(&s->requests)) {
        struct request *r = container_of(s->requests.next, struct request, link);
        if (r->outcome == REQUEST_RUNNING) {
            void (*on_turn)(struct request *) = r->on_turn;
            r->on_turn = NULL;
            if (on_turn)
                on_turn(r);
            return;
        }
        list_remove(&r->link);
        const bool closes = r->outcome == REQUEST_CLOSES || (r->outcome == REQUEST_SILENT && r->is_last);
        if (closes && s->conn && !s->closing) {
            s->closing = true;
            conn_close_gently(s->conn);
        }
        op_init(&r->write.op, r->conn_loop, session_on_written);
        if (r->outcome == REQUEST_ANSWERED && s->conn && !s->closing) {
            conn_write(s->conn, &r->write);
            s->closing = r->is_last;
            if (r->is_last)
                conn_close_gently(s->conn);
        } else { /* posted, because the request must not be freed while its handler is on the stack */
            wbuf_release(&r->write.out);
            loop_post(&r->write.op);
        }
    }
}

/* ---- the connection ---- */

static void session_join_loop(struct session *s) {
    struct kafka_loop *here = placement_current(s->kafka);
    s->metrics = here->metrics;
    list_push_tail(&here->sessions, &s->link);
}

static void session_on_open(struct conn *c) {
    const struct kafka_listener *listener = listener_user(c);
    struct kafka *k = listener->kafka;
    struct session *s = mem_take_zeroed(1, sizeof *s);
    if (!s) {
        conn_close(c);
        return;
    }
    s->kafka = k;
    s->listener = listener;
    s->conn = c;
    snprintf(s->peer, sizeof s->peer, "%s", conn_peer(c));
    s->number = atomic_fetch_add(&k->sessions_opened, 1) + 1;
    list_init(&s->requests);
    session_join_loop(s);
    conn_set_user(c, s);
    login_open(s);
}

static void session_on_frame(struct conn *c, struct frame *f) {
    struct session *s = conn_user(c);
    if (!s || s->closing || s->will_close) {
        frame_free(f);
        return;
    }

    if (!s->placement.loop && s->login.state == LOGIN_DONE &&
        placement_choose(&s->placement, s->kafka, f, s->in_flight > 0)) {
        s->held = f;
        s->overlaps |= s->in_flight > 0;
        conn_pause(c);
        session_move_if_idle(s);
        return;
    }

    struct request *r = request_new(s, f, loop_now_ms(conn_loop(c)));
    if (!r) {
        frame_free(f);
        log_line_limited(LOG_WARN, "kafka", "no memory for a request", LTEXT("peer", conn_peer(c)));
        conn_close(c);
        return;
    }
    list_push_tail(&s->requests, &r->link);
    s->in_flight++;
    metrics_in_flight(s->metrics, 1);
    s->in_flight_bytes += r->frame_bytes;
    if (s->in_flight > s->kafka->settings.in_flight_max) {
        r->extra_bytes = r->frame_bytes + REQUEST_OWN_BYTES;
        atomic_fetch_add(&s->kafka->extras_bytes, r->extra_bytes);
    }

    /* Behind a full session, further requests may wait unread. */
    bool slows_down = session_must_slow_down(s);
    s->overlaps |= s->in_flight > 1 || slows_down || (s->login.state == LOGIN_DONE && session_is_full(s));
    r->overlaps = s->overlaps || s->may_overlap;
    conn_set_busy(c, true);
    request_run(r);

    if (s->is_producing && s->in_flight > 1) {
        r->pipelined_bytes = r->frame_bytes + REQUEST_OWN_BYTES;
        atomic_fetch_add(&s->kafka->pipelined_bytes, r->pipelined_bytes);
        if (s->pipelined_count++ == 0)
            atomic_fetch_add(&s->kafka->pipelining_count, 1);
        slows_down = session_must_slow_down(s); /* this request may have reached the limit */
    }
    if (session_is_full(s) || (s->is_producing && slows_down))
        conn_pause(c);
}

static void session_on_moved(struct conn *c) {
    struct session *s = conn_user(c);
    struct frame *f = s->held;
    assert(f && s->in_flight == 0);
    s->held = NULL;
    session_join_loop(s);

    conn_resume(c); /* first, because the frame may pause the connection again */
    session_on_frame(c, f);
}

/* Requests belong to a loop, so the move waits until the earlier ones are answered. */
static void session_move_if_idle(struct session *s) {
    assert(s->held && s->conn);
    if (s->in_flight > 0)
        return;

    list_remove(&s->link);
    listener_move(s->conn, (int)(s->placement.loop - s->kafka->per_loop), session_on_moved);
}

/* Otherwise a client that sends many Fetches and leaves would use the connection's memory until their waits end. */
static void session_on_hangup(struct conn *c) {
    struct session *s = conn_user(c);
    if (!s)
        return;
    s->leaving = true;
    session_cancel(s);
}

static void session_on_reading_end(struct conn *c) {
    struct session *s = conn_user(c);
    if (!s)
        return;
    if (s->may_expect_logins && !atomic_load(&s->kafka->stopping))
        login_hint_on_leave(s);

    placement_release(&s->placement);
    frame_free(s->held); /* as all input that has not become a request */
    s->held = NULL;

    s->ending = true;
    s->leaving |= !atomic_load(&s->kafka->stopping);
    session_cancel(s);
    if (s->in_flight == 0)
        conn_close_idle(c);
}

static void session_on_closed(struct conn *c) {
    struct session *s = conn_user(c);
    if (!s)
        return;
    s->conn = NULL;
    s->leaving = true;
    session_cancel(s);
    session_free_if_done(s);
}

/* The frame is the length prefix and the body. B-1, B-2 */
static int64_t session_frame_bytes(const uint8_t *head, int64_t frame_bytes_max) {
    int32_t body = (int32_t)be_get(head, FRAME_PREFIX);
    return body < REQUEST_BYTES_MIN || body > frame_bytes_max ? -1 : (int64_t)body + FRAME_PREFIX;
}

const struct conn_protocol session_protocol = {
    .head_bytes = FRAME_PREFIX,
    .frame_bytes = session_frame_bytes,
    .on_open = session_on_open,
    .on_frame = session_on_frame,
    .on_limit = session_on_limit,
    .on_hangup = session_on_hangup,
    .on_reading_end = session_on_reading_end,
    .on_closed = session_on_closed,
};
