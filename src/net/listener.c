#include "net/listener.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/address.h"
#include "base/counter.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "net/conn_impl.h"
#include "net/loop.h"
#include "net/loop_impl.h"
#include "net/refusals.h"

#define ACCEPTS_MAX     64 /* for one event, so that many new connections do not block the loop */
#define ACCEPT_PAUSE_MS 10 /* B-9 */

/* The connections on one loop. Used on that loop. */
struct listener_home {
    struct conn_home conns;
    struct listener *listener;
    struct op drain;
    struct timer hard; /* the end of drain_ms */
    bool is_draining;
    bool is_closed; /* drain_ms has ended */
};

/* The connections of one IP address, if their number is limited. */
struct ip_count {
    char ip[INET6_ADDRSTRLEN];
    int64_t connections;
};

/* Used on loops[0], except where noted. */
struct listener {
    struct conn_settings conn;
    int64_t connections_max;
    _Atomic int64_t connections; /* open sockets */
    int64_t per_ip_max;          /* 0: no limit */
    pthread_mutex_t lock;        /* protects by_ip, on all loops */
    struct sorted by_ip;         /* struct ip_count, owned */
    struct counter accepted, refused;
    int fd, port;
    uv_poll_t poll;
    bool handle_open;
    struct timer pause;
    int next_home;
    struct op open, drain;
    struct op *drained; /* the caller's */
    int64_t drain_ms;
    _Atomic int64_t
        unfinished; /* connections that are not freed, and 1 until poll is closed; 0 ends the drain */
    int homes_count;
    struct listener_home homes[];
};

/* ---- connections of one IP address ---- */

static int compare_ip(const void *ip, const void *row) {
    return strcmp(ip, ((const struct ip_count *)row)->ip);
}

/* change: 1 or -1. False: the address has as many connections as allowed, or there is no memory. */
static bool listener_count_ip(struct listener *l, const char *peer, int change) {
    char ip[INET6_ADDRSTRLEN];
    const struct str host = address_parse(peer).host;
    if (l->per_ip_max == 0)
        return true;
    snprintf(ip, sizeof ip, "%.*s", (int)host.len, host.ptr);
    pthread_mutex_lock(&l->lock);
    struct ip_count *row = sorted_find(&l->by_ip, compare_ip, ip);
    if (!row && !sorted_reserve(&l->by_ip, 1) && (row = mem_take_zeroed(1, sizeof *row))) {
        memcpy(row->ip, ip, sizeof ip);
        sorted_put(&l->by_ip, sorted_place(&l->by_ip, compare_ip, ip), row);
    }
    bool fits = row && row->connections + change <= l->per_ip_max;
    if (fits && (row->connections += change) == 0) {
        sorted_take(&l->by_ip, sorted_place(&l->by_ip, compare_ip, ip), 1);
        mem_free(row);
    }
    pthread_mutex_unlock(&l->lock);
    return fits;
}

/* ---- accept ---- */

static void listener_on_connection(uv_poll_t *handle, int err, int events);

static struct timers *listener_timers(struct listener *l) {
    return loop_timers(l->open.loop);
}

static void listener_on_pause_end(struct timer *t) {
    struct listener *l = container_of(t, struct listener, pause);
    uv_poll_start(&l->poll, UV_READABLE, listener_on_connection);
}

static void listener_pause(struct listener *l) {
    if (timer_set(listener_timers(l), &l->pause, listener_on_pause_end,
                  loop_now_ms(l->open.loop) + ACCEPT_PAUSE_MS))
        return; /* no memory for the timer: try again at once */
    uv_poll_stop(&l->poll);
}

static void listener_uncount(struct listener *l, const char *peer) {
    atomic_fetch_sub(&l->connections, 1);
    listener_count_ip(l, peer, -1);
}

static void listener_take(struct listener *l, int fd, const struct sockaddr_storage *from) {
    char peer[CONN_ADDRESS_BYTES];
    address_print_socket((const struct sockaddr *)from, peer, sizeof peer);
    bool is_full = atomic_load(&l->connections) >= l->connections_max;
    if (is_full || !listener_count_ip(l, peer, 1)) {
        log_line_limited(
            LOG_WARN, "net",
            is_full ? "connection refused: too many" : "connection refused: too many from this IP address",
            LINT("limit", is_full ? l->connections_max : l->per_ip_max), LTEXT("peer", peer),
            LTEXT("setting", is_full ? "IGGY_KAFKA_MAX_CONNECTIONS" : "IGGY_KAFKA_MAX_CONNECTIONS_PER_IP"));
        refusals_add(peer, "", "",
                     is_full ? "too many connections" : "too many connections from this IP address");
        counter_add(&l->refused, 1);
        close(fd);
        return;
    }
    struct listener_home *home = &l->homes[l->next_home];
    l->next_home = (l->next_home + 1) % l->homes_count;
    atomic_fetch_add(&l->connections, 1);
    atomic_fetch_add(&l->unfinished, 1);
    counter_add(&l->accepted, 1);
    if (conn_new(&home->conns, fd, peer)) {
        log_line_limited(LOG_WARN, "net", "connection refused: no memory", LTEXT("peer", peer));
        listener_uncount(l, peer);
        atomic_fetch_sub(&l->unfinished, 1);
        close(fd);
    }
}

static void listener_on_connection(uv_poll_t *handle, int err, int) {
    struct listener *l = handle->data;
    for (int i = 0; i < ACCEPTS_MAX && !err; i++) {
        struct sockaddr_storage from;
        socklen_t from_len = sizeof from;
        int fd = accept4(l->fd, (struct sockaddr *)&from, &from_len, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0)
            listener_take(l, fd, &from);
        else if (errno == EAGAIN || errno == EWOULDBLOCK)
            return;
        else if (errno != EINTR && errno != ECONNABORTED)
            err = errno;
    }
    if (!err)
        return;
    log_line_limited(LOG_WARN, "net", "accept failed, trying again",
                     LTEXT("error", strerror(err > 0 ? err : -err)));
    listener_pause(l);
}

static void listener_on_open(struct op *op) {
    struct listener *l = container_of(op, struct listener, open);
    int err = uv_poll_init(loop_uv(op->loop), &l->poll, l->fd);
    if (err) {
        log_line(LOG_ERROR, "net", "can't accept connections", LTEXT("error", uv_strerror(err)));
        return;
    }
    l->poll.data = l;
    l->handle_open = true;
    uv_poll_start(&l->poll, UV_READABLE, listener_on_connection);
}

void listener_open(struct listener *l) {
    loop_post(&l->open);
}

/* ---- drain ---- */

static void listener_one_less(struct listener *l) {
    if (atomic_fetch_sub(&l->unfinished, 1) == 1)
        op_complete(l->drained, ST_OK);
}

static void listener_on_handle_closed(uv_handle_t *handle) {
    listener_one_less(handle->data);
}

static void listener_on_conn_gone(struct conn_home *conns) {
    listener_one_less(container_of(conns, struct listener_home, conns)->listener);
}

static void listener_on_socket_close(struct conn *c) {
    listener_uncount(container_of(c->home, struct listener_home, conns)->listener, c->peer);
}

static void listener_close_all(struct timer *t) {
    struct listener_home *home = container_of(t, struct listener_home, hard);
    struct link *conns = &home->conns.conns;
    home->is_closed = true;
    for (struct link *l = conns->next; l != conns; l = l->next)
        conn_close(container_of(l, struct conn, link)); /* stays in the list until on_closed */
}

static void listener_on_home_drain(struct op *op) {
    struct listener_home *home = container_of(op, struct listener_home, drain);
    int64_t drain_ms = home->listener->drain_ms;
    home->is_draining = true;
    if (drain_ms > 0)
        for (struct link *l = home->conns.conns.next; l != &home->conns.conns; l = l->next)
            conn_drain(container_of(l, struct conn, link));
    if (drain_ms <= 0 ||
        timer_set(loop_timers(op->loop), &home->hard, listener_close_all, loop_now_ms(op->loop) + drain_ms))
        listener_close_all(&home->hard);
}

static void listener_on_drain(struct op *op) {
    struct listener *l = container_of(op, struct listener, drain);
    timer_clear(listener_timers(l), &l->pause);
    if (l->handle_open) /* first, because libuv uses the descriptor's number once more */
        uv_close((uv_handle_t *)&l->poll, listener_on_handle_closed);
    close(l->fd);
    l->fd = -1;
    for (int i = 0; i < l->homes_count; i++) /* runs after conn_new of all accepted connections */
        loop_post(&l->homes[i].drain);
    if (!l->handle_open)
        listener_one_less(l);
}

void listener_drain(struct listener *l, int64_t drain_ms, struct op *done) {
    assert(!l->drained);
    op_start(done, NULL);
    l->drained = done;
    l->drain_ms = drain_ms;
    loop_post(&l->drain);
}

/* ---- moves between loops ---- */

/* A drain may have begun while the connection was on its way. */
static void listener_on_conn_moved(struct conn *c) {
    const struct listener_home *home = container_of(c->home, struct listener_home, conns);
    if (home->is_closed)
        conn_close(c);
    else if (home->is_draining)
        conn_drain(c);
}

void listener_move(struct conn *c, int loop_index, void (*on_moved)(struct conn *c)) {
    struct listener *l = container_of(c->home, struct listener_home, conns)->listener;
    assert(loop_index >= 0 && loop_index < l->homes_count);
    conn_move(c, &l->homes[loop_index].conns, on_moved);
}

/* ---- life ---- */

/*
 * Loopback connections have no congestion. Where the host's default is BBR, its pacing would still cost a timer
 * for each burst. Only a choice before the handshake avoids that. After an error the default stays (B-8).
 */
static void socket_avoid_pacing(int fd) {
    static const char name[] = "reno"; /* every kernel has it, and allows it without privileges */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, sizeof name - 1);
}

static enum status socket_bind(const char *address, bool listens, int *fd_out, int *port_out) {
    const struct address a = address_parse(address);
    const int on = 1;
    struct sockaddr_storage at;
    struct sockaddr *bound = (struct sockaddr *)&at;
    if (a.family == AF_UNSPEC || a.port < 0)
        return ST_INVALID;
    socklen_t at_len = address_to_socket(&a, &at);
    int fd = socket(a.family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return ST_IO;
    if (address_is_loopback(address))
        socket_avoid_pacing(fd);
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 || bind(fd, bound, at_len) != 0 ||
        (listens && listen(fd, SOMAXCONN) != 0) || getsockname(fd, bound, &at_len) != 0) {
        int err = errno;
        close(fd);
        errno = err;
        return err == EADDRINUSE ? ST_IN_USE : ST_IO;
    }
    *fd_out = fd;
    *port_out = ntohs(((const struct sockaddr_in *)(const void *)&at)->sin_port);
    return ST_OK;
}

enum status listener_socket(const char *address, int *fd_out, int *port_out) {
    return socket_bind(address, true, fd_out, port_out);
}

enum status listener_reserve(const char *address, int *fd_out, int *port_out) {
    return socket_bind(address, false, fd_out, port_out);
}

static void listener_home_init(struct listener *l, struct listener_home *home, struct loop *loop,
                               const struct listener_settings *settings) {
    home->listener = l;
    home->conns = (struct conn_home){
        .loop = loop,
        .protocol = settings->protocol,
        .settings = &l->conn,
        .user = settings->user,
        .on_socket_close = listener_on_socket_close,
        .on_conn_gone = listener_on_conn_gone,
        .on_conn_moved = listener_on_conn_moved,
    };
    list_init(&home->conns.conns);
    op_init(&home->drain, loop, listener_on_home_drain);
}

enum status listener_new(const struct listener_settings *settings, struct listener **out) {
    assert(settings->loops_count > 0);
    struct listener *l =
        mem_take_zeroed(1, sizeof *l + (size_t)settings->loops_count * sizeof(struct listener_home));
    if (!l)
        return ST_NO_MEMORY;
    l->fd = -1;
    l->conn = settings->conn;
    l->connections_max = settings->connections_max;
    l->per_ip_max = settings->connections_per_ip_max;
    pthread_mutex_init(&l->lock, NULL);
    l->homes_count = settings->loops_count;
    l->unfinished = 1;
    op_init(&l->open, settings->loops[0], listener_on_open);
    op_init(&l->drain, settings->loops[0], listener_on_drain);
    for (int i = 0; i < settings->loops_count; i++)
        listener_home_init(l, &l->homes[i], settings->loops[i], settings);
    enum status st = listener_socket(settings->address, &l->fd, &l->port);
    if (st) {
        int err = errno;
        listener_free(l);
        errno = err;
        return st;
    }
    *out = l;
    return ST_OK;
}

void listener_free(struct listener *l) {
    if (!l)
        return;
    if (l->fd >= 0)
        close(l->fd);
    sorted_release(&l->by_ip);
    pthread_mutex_destroy(&l->lock);
    mem_free(l);
}

int listener_port(const struct listener *l) {
    return l->port;
}

void *listener_user(const struct conn *c) {
    return c->home->user;
}

struct listener_counts listener_count(const struct listener *l) {
    struct listener_counts counts = {.open = atomic_load(&l->connections),
                                     .limit = l->connections_max,
                                     .accepted = counter_get(&l->accepted),
                                     .refused = counter_get(&l->refused)};
    for (int i = 0; i < l->homes_count; i++) {
        const struct conn_home *home = &l->homes[i].conns;
        counts.reads_paused += counter_get(&home->reads_paused);
        for (int cause = 0; cause < CONN_CAUSES; cause++)
            counts.closed[cause] += counter_get(&home->closed[cause]);
    }
    return counts;
}
