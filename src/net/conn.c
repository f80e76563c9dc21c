#include "net/conn.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/address.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/conn_impl.h"
#include "net/loop.h"
#include "net/loop_impl.h"

#define HANDSHAKES_US_MIN 1000 /* that clients' TLS handshakes may take between two polls of a loop */

static_assert(sizeof(struct conn) <= 1024, "10,000 idle connections take 10 MB");

void conn_set_user(struct conn *c, void *user) {
    c->user = user;
}

void *conn_user(const struct conn *c) {
    return c->user;
}

struct loop *conn_loop(const struct conn *c) {
    return c->home->loop;
}

const char *conn_peer(const struct conn *c) {
    return c->peer;
}

int64_t conn_rtt_us(const struct conn *c) {
    struct tcp_info info = {0}; /* qemu-user fills in only the first bytes */
    socklen_t len = sizeof info;
    return getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 ? (int64_t)info.tcpi_rtt : 0;
}

/* ---- events ---- */

static void conn_on_event(uv_poll_t *handle, int err, int events);

static bool conn_discards(const struct conn *c) {
    return c->gentle && !c->peer_ended;
}

static void conn_poll(struct conn *c, int events) {
    c->armed = events;
    if (events)
        uv_poll_start(&c->poll, events, conn_on_event);
    else
        uv_poll_stop(&c->poll);
}

void conn_arm(struct conn *c, int seen) {
    if (c->closing || c->next_home)
        return;
    if (conn_tls_is_shaking(c)) {
        conn_poll(c, conn_tls_wants_write(c) ? UV_WRITABLE : UV_READABLE);
        return;
    }
    int wanted = (conn_reads(c) || conn_discards(c) ? UV_READABLE : 0) | (c->blocked ? UV_WRITABLE : 0) |
                 (c->reading_ended || c->hung_up ? 0 : UV_DISCONNECT);
    if ((wanted & ~c->armed) || (seen & ~wanted))
        conn_poll(c, wanted);
}

static void conn_open(struct conn *c) {
    c->opened = true;
    c->home->protocol->on_open(c);
    conn_deadline_update(c);
    conn_read_more(c);
    conn_arm(c, 0);
}

static void conn_shake(struct conn *c) {
    enum status st = conn_tls_shake(c);
    if (st == ST_AGAIN) {
        conn_arm(c, 0);
    } else if (st) {
        conn_close_as(c, st);
    } else if (c->home->on_shaken) {
        conn_poll(c, 0); /* until on_open */
        c->home->on_shaken(c, ST_OK);
    } else {
        conn_open(c);
    }
}

/*
 * A signature takes about a millisecond, so a crowd of new clients would hold up those that are connected. While
 * handshakes wait, they get as much of the loop's time as all other work.
 */
void conn_shake_in_turn(struct conn *c) {
    static thread_local struct {
        uint64_t polls_count;
        int64_t left_us; /* until the next poll */
        int64_t full_us; /* when a handshake first had to wait for that poll; 0: none had to */
    } turn;
    assert(conn_tls_is_shaking(c) && !c->closing);

    if (turn.polls_count != loop_polls_count(conn_loop(c))) {
        turn.polls_count = loop_polls_count(conn_loop(c));
        turn.left_us = MAX(turn.full_us ? clock_us() - turn.full_us : 0, HANDSHAKES_US_MIN);
        turn.full_us = 0;
    }
    if (turn.left_us <= 0) {
        turn.full_us = turn.full_us ? turn.full_us : clock_us();
        if (c->armed)
            conn_poll(c, 0);
        loop_post_later(&c->resume);
        return;
    }

    const int64_t began_us = clock_us();
    conn_shake(c);
    turn.left_us -= clock_us() - began_us;
}

static void conn_on_event(uv_poll_t *handle, int err, int events) {
    struct conn *c = handle->data;
    if (err) {
        /* A client that refuses the certificate may reset the connection. Its alert has the reason for the log. */
        if (conn_tls_is_shaking(c) && !c->home->on_shaken)
            conn_shake(c);
        conn_close_as(c, ST_IO);
        return;
    }
    if (!c->opened) {
        /* The gateway's own connection serves many clients. A handshake that has its signature must not time out. */
        if (c->home->on_shaken || conn_tls_has_sent(c))
            conn_shake(c);
        else if (!link_in_list(&c->resume.link))
            loop_post_later(&c->resume);
        return;
    }
    bool read = (events & UV_READABLE) || ((events & UV_WRITABLE) && conn_tls_wants_write(c));
    if (events & UV_WRITABLE) {
        c->blocked = false;
        conn_flush(c);
    }
    if (read && conn_reads(c))
        conn_read(c);
    else if ((events & UV_READABLE) && conn_discards(c))
        conn_discard(c);
    else if ((events & UV_DISCONNECT) && !c->reading_ended && !c->hung_up) {
        c->hung_up = true;
        c->home->protocol->on_hangup(c);
    }
    conn_arm(c, events);
}

/* ---- deadlines ---- */

void conn_timer_set(struct conn *c, struct timer *t, timer_fn *fire, int64_t due_ms) {
    if (t->place != 0 && t->due_ms <= due_ms)
        return;
    if (timer_set(loop_timers(conn_loop(c)), t, fire, due_ms))
        conn_close_as(c, ST_NO_MEMORY);
}

static int64_t conn_pace_next(const struct conn_pace *p, int64_t now_ms, int64_t patience_ms) {
    int64_t last_ms = p->mark_ms + patience_ms;
    return last_ms < now_ms + CONN_PACE_MS ? last_ms : now_ms + CONN_PACE_MS;
}

int64_t conn_pace_begin(struct conn_pace *p, int64_t bytes, int64_t now_ms, int64_t patience_ms) {
    *p = (struct conn_pace){bytes, bytes, now_ms};
    return conn_pace_next(p, now_ms, patience_ms);
}

int64_t conn_pace_check(struct conn_pace *p, int64_t bytes, int64_t now_ms, int64_t patience_ms,
                        bool memory_is_short) {
    bool delays_others = memory_is_short && bytes - p->bytes < CONN_PACE_BYTES;
    p->bytes = bytes;
    if (bytes - p->mark_bytes >= CONN_PROGRESS_BYTES) {
        p->mark_bytes = bytes;
        p->mark_ms = now_ms;
    }
    return delays_others || now_ms - p->mark_ms >= patience_ms ? 0 : conn_pace_next(p, now_ms, patience_ms);
}

/* Only the first cause counts. */
static void conn_set_cause(struct conn *c, enum conn_cause cause) {
    if (!c->has_cause)
        c->cause = cause;
    c->has_cause = true;
}

void conn_report_limit(struct conn *c, enum conn_limit limit, const uint8_t *head) {
    static const enum conn_cause causes[] = {[CONN_TOO_LARGE] = CONN_FRAME_REFUSED,
                                             [CONN_SENDS_SLOWLY] = CONN_READ_TIMEOUT,
                                             [CONN_READS_SLOWLY] = CONN_WRITE_TIMEOUT};
    conn_set_cause(c, causes[limit]);
    if (c->opened && c->home->protocol->on_limit)
        c->home->protocol->on_limit(c, limit, head);
}

static void conn_on_read_timer(struct timer *t) {
    struct conn *c = container_of(t, struct conn, read_timer);
    const struct conn_settings *settings = c->home->settings;
    int64_t now_ms = loop_now_ms(conn_loop(c));
    bool is_late = now_ms >= c->deadline_ms;
    if (c->deadline == CONN_NO_DEADLINE)
        return;
    if (is_late && c->deadline == CONN_READ && c->frame) {
        c->deadline_ms = conn_pace_check(&c->read_pace, c->frame_have, now_ms, settings->read_ms,
                                         budget_is_short(settings->budget));
        is_late = c->deadline_ms == 0;
        if (is_late)
            conn_report_limit(c, CONN_SENDS_SLOWLY, NULL);
    }
    if (is_late && c->deadline == CONN_LINGER && c->draining) { /* a slow client may still be receiving */
        const int64_t arrived = conn_arrived_bytes(c);
        is_late = arrived >= c->sent_bytes || arrived <= c->write_pace.bytes;
        c->write_pace.bytes = arrived;
        c->deadline_ms = now_ms + CONN_DRAIN_LINGER_MS;
    }
    if (is_late)
        conn_close_as(c, ST_TIMED_OUT);
    else
        conn_timer_set(c, t, conn_on_read_timer, c->deadline_ms);
}

static enum conn_deadline conn_deadline_wanted(const struct conn *c) {
    if (c->closing)
        return CONN_NO_DEADLINE;
    if (c->fin_sent)
        return CONN_LINGER;
    if (conn_tls_is_shaking(c))
        return CONN_READ;
    if (!conn_reads(c))
        return CONN_NO_DEADLINE;
    if (c->frame)
        return CONN_READ;
    return c->busy ? CONN_NO_DEADLINE : CONN_IDLE;
}

void conn_deadline_update(struct conn *c) {
    enum conn_deadline wanted = conn_deadline_wanted(c);
    if (wanted == c->deadline)
        return;
    c->deadline = wanted;
    if (wanted == CONN_NO_DEADLINE)
        return;
    const struct conn_settings *settings = c->home->settings;
    int64_t now_ms = loop_now_ms(conn_loop(c));
    c->deadline_ms = now_ms + (wanted == CONN_IDLE   ? c->idle_ms
                               : wanted == CONN_READ ? settings->read_ms
                               : c->draining         ? CONN_DRAIN_LINGER_MS
                                                     : settings->write_ms);
    if (wanted == CONN_READ && c->frame)
        c->deadline_ms = conn_pace_begin(&c->read_pace, c->frame_have, now_ms, settings->read_ms);
    conn_timer_set(c, &c->read_timer, conn_on_read_timer, c->deadline_ms);
}

void conn_set_busy(struct conn *c, bool busy) {
    c->busy = busy;
    conn_deadline_update(c);
    conn_drain_check(c);
}

void conn_set_idle_ms(struct conn *c, int64_t idle_ms) {
    c->idle_ms = idle_ms;
    if (c->deadline == CONN_IDLE)
        c->deadline = CONN_NO_DEADLINE;
    conn_deadline_update(c);
}

void conn_set_frame_bytes_max(struct conn *c, int64_t bytes_max) {
    c->frame_bytes_max = bytes_max;
}

/* ---- the end ---- */

static void conn_on_end(struct op *op) {
    struct conn *c = container_of(op, struct conn, life);
    if (c->written_late) { /* on_closed must come after the done of that response, which is in the queue */
        c->written_late = false;
        loop_post(op);
        return;
    }
    struct conn_home *home = c->home;
    if (c->opened) {
        conn_report_end(c);
        home->protocol->on_closed(c);
    }
    list_remove(&c->link);
    conn_tls_free(c);
    mem_free(c);
    home->on_conn_gone(home);
}

void conn_end_if_closed(struct conn *c) {
    if (!c->closing || c->handle_open || c->wait.op.pending || link_in_list(&c->life.link))
        return;
    op_init(&c->life, conn_loop(c), conn_on_end);
    loop_post(&c->life);
}

static void conn_on_handle_closed(uv_handle_t *handle) {
    struct conn *c = handle->data;
    c->handle_open = false;
    conn_end_if_closed(c);
}

const char *conn_cause_name(enum conn_cause cause) {
    static const char *const names[] = {[CONN_CLIENT_CLOSED] = "client_closed",
                                        [CONN_IDLE_TIMEOUT] = "idle_timeout",
                                        [CONN_READ_TIMEOUT] = "read_timeout",
                                        [CONN_WRITE_TIMEOUT] = "write_timeout",
                                        [CONN_FRAME_REFUSED] = "frame_refused",
                                        [CONN_REQUEST_REFUSED] = "request_refused",
                                        [CONN_TLS_FAILED] = "tls_handshake_failed",
                                        [CONN_SHUTDOWN] = "shutdown",
                                        [CONN_NO_MEMORY] = "no_memory",
                                        [CONN_IO_ERROR] = "io_error"};
    return names[cause];
}

/* The cause if none was set before. */
static enum conn_cause conn_cause_of(const struct conn *c, enum status st) {
    if (c->draining)
        return CONN_SHUTDOWN;
    if (conn_tls_is_shaking(c))
        return CONN_TLS_FAILED;
    if (c->peer_ended || c->hung_up)
        return CONN_CLIENT_CLOSED;
    if (st == ST_TIMED_OUT)
        return c->deadline == CONN_IDLE ? CONN_IDLE_TIMEOUT : CONN_READ_TIMEOUT;
    if (st == ST_IO)
        return CONN_IO_ERROR;
    return st == ST_NO_MEMORY ? CONN_NO_MEMORY : CONN_REQUEST_REFUSED;
}

void conn_close_as(struct conn *c, enum status st) {
    if (c->closing)
        return;
    struct timers *timers = loop_timers(conn_loop(c));
    bool shaking = conn_tls_is_shaking(c);
    conn_set_cause(c, conn_cause_of(c, st));
    counter_add(&c->home->closed[c->cause], 1);
    conn_tls_say_end(c);
    c->closing = true;
    conn_stop_reading(c);
    conn_drop_writes(c, st);
    timer_clear(timers, &c->read_timer);
    timer_clear(timers, &c->write_timer);
    if (c->home->on_socket_close)
        c->home->on_socket_close(c);
    if (c->handle_open && !c->next_home) /* conn_move has closed the handle already */
        uv_close((uv_handle_t *)&c->poll, conn_on_handle_closed);
    close(c->fd);
    conn_end_if_closed(c);
    if (shaking && c->home->on_shaken)
        c->home->on_shaken(c, st);
}

void conn_close(struct conn *c) {
    conn_close_as(c, ST_CANCELED);
}

void conn_close_gently(struct conn *c) {
    if (c->closing || c->gentle)
        return;
    c->gentle = true;
    conn_set_cause(c, conn_cause_of(c, ST_CANCELED));
    conn_stop_reading(c);
    conn_deadline_update(c);
    loop_at_end(conn_loop(c), &c->flush);
    conn_arm(c, 0);
}

void conn_drain_check(struct conn *c) {
    if (!c->draining || c->closing || c->gentle || c->busy || !list_empty(&c->writes))
        return;

    /* A request that reaches a closed socket causes a reset, after which clients drop unread responses. */
    const bool was_answered =
        c->sent_bytes > 0 && loop_now_ms(conn_loop(c)) - c->sent_ms < CONN_DRAIN_LINGER_MS;
    int unread = 0;
    if (!was_answered && ioctl(c->fd, FIONREAD, &unread) == 0 && unread == 0)
        conn_close(c);
    else
        conn_close_gently(c);
}

void conn_close_idle(struct conn *c) {
    if (!c->draining)
        conn_close(c);
}

void conn_drain(struct conn *c) {
    if (!c->opened) {
        conn_close(c);
        return;
    }
    c->draining = true;
    conn_stop_reading(c);
    conn_report_end(c);
    conn_deadline_update(c);
    conn_drain_check(c);
}

/* ---- the beginning ---- */

/* False: the connection closes. */
static bool conn_open_handle(struct conn *c) {
    if (uv_poll_init(loop_uv(conn_loop(c)), &c->poll, c->fd)) {
        conn_close_as(c, ST_IO);
        return false;
    }

    c->poll.data = c;
    c->armed = 0;
    c->handle_open = true;
    return true;
}

bool conn_start(struct conn *c) {
    const int on = 1;
    list_push_tail(&c->home->conns, &c->link);
    if (c->home->settings->tls && !c->tls && conn_tls_new(c, NULL)) {
        conn_close_as(c, ST_NO_MEMORY);
        return false;
    }
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(c->fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    if (!conn_open_handle(c))
        return false;
    if (c->tls) {
        conn_deadline_update(c);
        conn_arm(c, 0);
    }
    return !c->closing; /* conn_deadline_update closes it if there is no memory */
}

static void conn_on_start(struct op *op) {
    struct conn *c = container_of(op, struct conn, life);
    if (conn_start(c) && !c->tls)
        conn_open(c);
}

static void conn_on_open(struct op *op) {
    struct conn *c = container_of(op, struct conn, life);
    conn_open(c);
    conn_end_if_closed(c);
}

void conn_open_soon(struct conn *c) {
    op_init(&c->life, conn_loop(c), conn_on_open);
    loop_post(&c->life);
}

void conn_local(const struct conn *c, char out[CONN_ADDRESS_BYTES]) {
    struct sockaddr_storage at = {0};
    socklen_t at_len = sizeof at;
    snprintf(out, CONN_ADDRESS_BYTES, "?");
    if (getsockname(c->fd, (struct sockaddr *)&at, &at_len) == 0)
        address_print_socket((struct sockaddr *)&at, out, CONN_ADDRESS_BYTES);
}

struct conn *conn_make(struct conn_home *home, int fd, const char *peer) {
    struct conn *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return NULL;
    c->home = home;
    c->fd = fd;
    c->idle_ms = home->settings->idle_ms;
    c->frame_bytes_max = home->settings->frame_bytes_max;
    snprintf(c->peer, sizeof c->peer, "%s", peer);
    conn_read_init(c);
    conn_write_init(c);
    return c;
}

enum status conn_new(struct conn_home *home, int fd, const char *peer) {
    struct conn *c = conn_make(home, fd, peer);
    if (!c)
        return ST_NO_MEMORY;
    op_init(&c->life, home->loop, conn_on_start);
    loop_post(&c->life);
    return ST_OK;
}

/* ---- the move to another loop ---- */

static void conn_on_arrival(struct op *op) {
    struct conn *c = container_of(op, struct conn, life);
    c->home = c->next_home;
    c->next_home = NULL;
    list_push_tail(&c->home->conns, &c->link);
    conn_read_init(c);
    conn_write_init(c);
    if (!conn_open_handle(c))
        return;

    conn_arm(c, 0);
    c->on_moved(c);
    c->home->on_conn_moved(c);
}

/* The last step on the old loop. No caller of conn_move is on the stack any more. */
static void conn_on_departure(uv_handle_t *handle) {
    struct conn *c = handle->data;
    conn_on_handle_closed(handle);
    if (c->closing)
        return;

    assert(c->paused && c->read_timer.place == 0 && c->write_timer.place == 0);
    op_init(&c->life, c->next_home->loop, conn_on_arrival);
    loop_post(&c->life);
}

void conn_move(struct conn *c, struct conn_home *to, void (*on_moved)(struct conn *c)) {
    if (c->reading_ended)
        return;

    assert(c->paused && !c->next_home && !c->wait.op.pending && list_empty(&c->writes));
    c->next_home = to;
    c->on_moved = on_moved;

    list_remove(&c->link);
    list_remove(&c->resume.link);
    list_remove(&c->flush.link);
    timer_clear(loop_timers(conn_loop(c)), &c->read_timer);
    timer_clear(loop_timers(conn_loop(c)), &c->write_timer);
    uv_close((uv_handle_t *)&c->poll, conn_on_departure);
}
