/*
 * look up -> for each address: socket, connect, writable -> conn -> TLS handshake -> the attempt completes -> on_open
 *
 * libuv can still use a lookup or a handle after the attempt has ended. So they are in a struct of their own on the heap.
 */
#include "net/connect.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "base/address.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/conn_impl.h"
#include "net/known_host.h"
#include "net/loop.h"
#include "net/loop_impl.h"
#include "net/timer.h"

#define LOOKUP_POLL_MS 10 /* between two checks for the end of a lookup, which may belong to any thread */

struct connector {
    struct conn_home home;
    struct conn_settings conn;
    struct known_host *known;
    char failed[168]; /* reason of the last failed lookup or handshake */
    bool freed;       /* it is freed with its last connection */
};

struct attempt {
    struct connect *caller; /* NULL: the attempt has ended */
    struct connector *connector;
    uv_getaddrinfo_t lookup;
    bool looking_up;
    struct known_host *known;
    char name[ADDRESS_TEXT_BYTES];   /* "host:port" */
    struct host_addresses addresses; /* none until the name is resolved */
    int32_t tried_count;
    int fd; /* -1: none */
    char peer[CONN_ADDRESS_BYTES];
    uv_poll_t poll;
    bool poll_open;    /* its close callback has not run */
    struct conn *conn; /* during the TLS handshake */
    char *tls_name;    /* owned */
    struct timer timer;
    int64_t due_ms; /* of the attempt */
    const char *failed;
};

static struct loop *attempt_loop(const struct attempt *a) {
    return a->connector->home.loop;
}

static void attempt_free_if_unused(struct attempt *a) {
    if (a->caller || a->looking_up || a->poll_open)
        return;
    mem_free(a->tls_name);
    mem_free(a);
}

static void attempt_on_poll_closed(uv_handle_t *handle);

static void attempt_close_poll(struct attempt *a) {
    if (a->poll_open && !uv_is_closing((uv_handle_t *)&a->poll))
        uv_close((uv_handle_t *)&a->poll, attempt_on_poll_closed);
}

static void attempt_close_socket(struct attempt *a) {
    attempt_close_poll(a);
    if (a->fd >= 0)
        close(a->fd);
    a->fd = -1;
}

/* Completes the attempt. a may be freed. */
static void attempt_end(struct attempt *a, enum status st) {
    struct connect *caller = a->caller;
    a->caller = NULL;
    caller->state = NULL;
    const char *late = a->addresses.count > 0 ? "no answer in time" : "the DNS lookup has timed out";
    caller->failed = st == ST_OK          ? ""
                     : st == ST_TIMED_OUT ? late
                     : st == ST_NO_MEMORY ? status_text(st)
                                          : a->failed;
    timer_clear(loop_timers(attempt_loop(a)), &a->timer);
    attempt_close_socket(a);
    if (a->conn) {
        conn_set_user(a->conn, NULL);
        conn_close(a->conn);
    }
    op_complete(&caller->op, st);
    attempt_free_if_unused(a);
}

static void attempt_on_cancel(struct op *op) {
    struct connect *caller = container_of(op, struct connect, op);
    if (caller->state)
        attempt_end(caller->state, ST_CANCELED);
}

/* ---- one address ---- */

/* If nobody listens on a local port, the socket may get this port itself, and connect to itself. */
static bool is_connected_to_itself(int fd) {
    struct sockaddr_storage here = {0}, there = {0};
    socklen_t here_len = sizeof here, there_len = sizeof there;
    return getsockname(fd, (struct sockaddr *)&here, &here_len) == 0 &&
           getpeername(fd, (struct sockaddr *)&there, &there_len) == 0 && here_len == there_len &&
           memcmp(&here, &there, here_len) == 0;
}

static void attempt_on_timer(struct timer *t) {
    struct attempt *a = container_of(t, struct attempt, timer);
    if (a->tried_count == a->addresses.count || loop_now_ms(attempt_loop(a)) >= a->due_ms)
        attempt_end(a, ST_TIMED_OUT);
    else
        attempt_close_socket(a); /* attempt_on_poll_closed tries the next address */
}

static void attempt_hand_over(struct attempt *a, struct conn *c) {
    assert(a->tried_count > 0);
    known_host_prefer(a->known, &a->addresses.all[a->tried_count - 1]);
    a->caller->conn = c;
    attempt_end(a, ST_OK);
    conn_open_soon(c);
}

static void attempt_on_connected(struct attempt *a) {
    struct conn *c = conn_make(&a->connector->home, a->fd, a->peer);
    if (!c) {
        attempt_end(a, ST_NO_MEMORY);
        return;
    }
    attempt_close_poll(a); /* from now on the conn polls the socket */
    a->fd = -1;
    if ((a->connector->conn.tls && conn_tls_new(c, a->tls_name)) || !conn_start(c)) {
        conn_close(c);
        attempt_end(a, ST_NO_MEMORY);
    } else if (c->tls) {
        conn_set_user(c, a);
        a->conn = c;
        a->addresses.count = a->tried_count; /* the rest of the time is for this server */
        enum status st = timer_set(loop_timers(attempt_loop(a)), &a->timer, attempt_on_timer, a->due_ms);
        assert(!st); /* the timer is set already */
        (void)st;
    } else {
        attempt_hand_over(a, c);
    }
}

static void connector_on_shaken(struct conn *c, enum status st) {
    struct attempt *a = conn_user(c);
    if (!a) /* the attempt has ended, and closes the connection */
        return;
    struct connector *connector = a->connector;
    a->conn = NULL;
    conn_set_user(c, NULL);
    if (st == ST_OK) {
        attempt_hand_over(a, c);
        return;
    }
    const char *why = conn_tls_failed(c);
    if (!*why && st == ST_IO) /* a server without TLS may reset the connection */
        why = "no TLS: " TLS_SERVER_CLOSED;
    snprintf(connector->failed, sizeof connector->failed, "%s", *why ? why : status_text(st));
    a->failed = connector->failed;
    attempt_end(a, st == ST_INVALID || st == ST_TIMED_OUT || st == ST_NO_MEMORY ? st : ST_UNAVAILABLE);
}

static void attempt_on_writable(uv_poll_t *handle, int err, int) {
    struct attempt *a = handle->data;
    int error = 0;
    socklen_t len = sizeof error;
    if (getsockopt(a->fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0)
        error = errno;
    else if (error == 0 && err) /* err is the same for all errors of a socket */
        error = -err;
    else if (error == 0 && is_connected_to_itself(a->fd))
        error = ECONNREFUSED;
    if (error == 0) {
        attempt_on_connected(a);
        return;
    }
    a->failed = uv_strerror(uv_translate_sys_error(error));
    attempt_close_socket(a);
}

/* False: it failed at once. */
static bool attempt_try(struct attempt *a, const union host_address *address) {
    const socklen_t len = address->any.sa_family == AF_INET ? sizeof address->v4 : sizeof address->v6;
    address_print_socket(&address->any, a->peer, sizeof a->peer);
    a->fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int err = 0;
    if (a->fd < 0 || (connect(a->fd, &address->any, len) != 0 && errno != EINPROGRESS))
        err = uv_translate_sys_error(errno);
    else
        err = uv_poll_init(loop_uv(attempt_loop(a)), &a->poll, a->fd);
    if (err) {
        a->failed = uv_strerror(err);
        attempt_close_socket(a);
        return false;
    }
    a->poll_open = true;
    a->poll.data = a;
    uv_poll_start(&a->poll, UV_WRITABLE, attempt_on_writable);
    return true;
}

/* Each address gets an equal share of the remaining time, so that one without an answer leaves time for the others. */
static void attempt_try_next(struct attempt *a) {
    while (a->tried_count < a->addresses.count) {
        const int64_t now_ms = loop_now_ms(attempt_loop(a)), shares = a->addresses.count - a->tried_count;
        const union host_address *address = &a->addresses.all[a->tried_count++];
        if (timer_set(loop_timers(attempt_loop(a)), &a->timer, attempt_on_timer,
                      now_ms + (a->due_ms - now_ms) / shares)) {
            attempt_end(a, ST_NO_MEMORY);
            return;
        }
        if (attempt_try(a, address))
            return;
    }
    attempt_end(a, ST_UNAVAILABLE);
}

static void attempt_on_poll_closed(uv_handle_t *handle) {
    struct attempt *a = handle->data;
    a->poll_open = false;
    if (a->caller && !a->conn)
        attempt_try_next(a);
    else
        attempt_free_if_unused(a);
}

/* ---- the lookup ---- */

static void attempt_on_lookup_timer(struct timer *t);

static void attempt_take_step(struct attempt *a, enum host_step step) {
    struct connector *c = a->connector;
    const int64_t now_ms = loop_now_ms(attempt_loop(a));
    assert(a->tried_count == 0);

    if (step == HOST_CONNECT && a->addresses.error) {
        snprintf(c->failed, sizeof c->failed, "the DNS lookup has failed: %s",
                 uv_strerror(a->addresses.error));
        a->failed = c->failed;
        attempt_end(a, ST_UNAVAILABLE);
    } else if (step == HOST_CONNECT) {
        attempt_try_next(a);
    } else if (now_ms >= a->due_ms) {
        attempt_end(a, ST_TIMED_OUT);
    } else if (timer_set(loop_timers(attempt_loop(a)), &a->timer, attempt_on_lookup_timer,
                         now_ms + LOOKUP_POLL_MS)) {
        attempt_end(a, ST_NO_MEMORY);
    }
}

static void attempt_on_lookup_timer(struct timer *t) {
    struct attempt *a = container_of(t, struct attempt, timer);
    attempt_take_step(a,
                      known_host_next(a->known, a->name, true, loop_now_ms(attempt_loop(a)), &a->addresses));
}

/* By now the attempt may have ended, or may use the previous addresses. */
static void attempt_on_lookup(uv_getaddrinfo_t *lookup, int err, struct addrinfo *found) {
    struct attempt *a = container_of(lookup, struct attempt, lookup);
    const struct host_addresses addresses = host_addresses_of(found, err);
    uv_freeaddrinfo(found);
    a->looking_up = false;

    if (known_host_store(a->known, a->name, &addresses))
        log_line_limited(LOG_WARN, "net", "a DNS lookup has failed, so the previous addresses stay in use",
                         LTEXT("name", a->name), LTEXT("reason", err ? uv_strerror(err) : "no address"));

    if (a->caller && a->tried_count == 0)
        attempt_on_lookup_timer(&a->timer);
    else
        attempt_free_if_unused(a);
}

static void attempt_look_up(struct attempt *a, const char *host, int port) {
    char service[8];
    struct addrinfo *found, hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    snprintf(service, sizeof service, "%u", (unsigned)(uint16_t)port);
    if (getaddrinfo(host, service, &hints, &found) == 0) { /* an IP address, so it does not block */
        a->addresses = host_addresses_of(found, 0);
        freeaddrinfo(found);
        attempt_try_next(a);
        return;
    }

    struct loop *loop = attempt_loop(a);
    address_print(str_of(host), port, a->name, sizeof a->name);
    const enum host_step step = known_host_next(a->known, a->name, false, loop_now_ms(loop), &a->addresses);

    hints.ai_flags = AI_NUMERICSERV;
    a->looking_up = step == HOST_LOOK_UP;
    const int err = a->looking_up
                        ? uv_getaddrinfo(loop_uv(loop), &a->lookup, attempt_on_lookup, host, service, &hints)
                        : 0;
    if (err)
        attempt_on_lookup(&a->lookup, err, NULL);
    else
        attempt_take_step(a, step);
}

void connector_connect(struct connector *c, struct connect *caller, const char *host, int port,
                       const char *tls_name, int64_t timeout_ms) {
    op_start(&caller->op, attempt_on_cancel);
    struct attempt *a = mem_take_zeroed(1, sizeof *a);
    caller->conn = NULL;
    caller->state = a;
    if (!a) {
        caller->failed = status_text(ST_NO_MEMORY);
        op_complete(&caller->op, ST_NO_MEMORY);
        return;
    }
    a->connector = c;
    a->known = c->known;
    a->fd = -1;
    a->failed = "no address";
    a->caller = caller;
    a->due_ms = loop_now_ms(c->home.loop) + timeout_ms;
    a->tls_name = mem_text(str_of(tls_name ? tls_name : host));
    if (!a->tls_name || timer_set(loop_timers(c->home.loop), &a->timer, attempt_on_timer, a->due_ms))
        attempt_end(a, ST_NO_MEMORY);
    else
        attempt_look_up(a, host, port);
}

/* ---- the connector ---- */

/* A connection whose handshake has failed can close after connector_free. */
static void connector_on_conn_gone(struct conn_home *home) {
    struct connector *c = container_of(home, struct connector, home);
    if (c->freed && list_empty(&home->conns))
        mem_free(c);
}

enum status connector_new(const struct connector_settings *settings, struct connector **out) {
    struct connector *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return ST_NO_MEMORY;
    c->conn = settings->conn;
    c->known = settings->known;
    c->home = (struct conn_home){
        .loop = settings->loop,
        .protocol = settings->protocol,
        .settings = &c->conn,
        .user = settings->user,
        .on_conn_gone = connector_on_conn_gone,
        .on_shaken = connector_on_shaken,
    };
    list_init(&c->home.conns);
    *out = c;
    return ST_OK;
}

void connector_free(struct connector *c) {
    if (!c)
        return;
    c->freed = true;
    connector_on_conn_gone(&c->home);
}

void *connector_user(const struct conn *c) {
    return c->home->user;
}
