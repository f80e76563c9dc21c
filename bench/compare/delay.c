/*
 * A TCP relay on 127.0.0.1 that behaves like a link with a round-trip time, and without loss or a limit of its rate.
 *
 *   delay TARGET_PORT ROUND_TRIP_MS
 *
 * Bytes are delivered half a round trip after they were received, and count as acknowledged another half later.
 * Each direction of a connection has at most WINDOW_BYTES that are not acknowledged. There is no handshake and
 * no slow start. The relay prints its port. For each line of input it prints the bytes that it has delivered.
 */
#define _GNU_SOURCE
#include "wire.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <math.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    WINDOW_BYTES = 4 << 20, /* Linux's default limit of a send buffer, in net.ipv4.tcp_wmem */
    PIECE_BYTES_MAX = 256 << 10,
    PIECES_MAX = 4096,
};

/* The result of one recv. It does not wrap around the end of the ring. */
struct piece {
    size_t at, size, sent;
    double due; /* of its delivery, and afterwards of its acknowledgement */
};

/* One direction of a connection, with one thread. The counters number pieces, and only grow. */
struct line {
    int source, sink;
    bool has_ended; /* the source sends no more */
    size_t received, delivered, acknowledged;
    size_t write_at, used_bytes;
    struct piece pieces[PIECES_MAX];
    uint8_t ring[WINDOW_BYTES];
};

static double one_way_seconds;
static uint16_t target_port;
static atomic_llong delivered_bytes;

static size_t smaller(size_t a, size_t b) {
    return a < b ? a : b;
}

static size_t line_room(const struct line *l) {
    assert(l->acknowledged <= l->delivered && l->delivered <= l->received);
    if (l->has_ended || l->received - l->acknowledged == PIECES_MAX)
        return 0;
    return smaller(PIECE_BYTES_MAX, smaller(WINDOW_BYTES - l->used_bytes, WINDOW_BYTES - l->write_at));
}

static void line_receive(struct line *l) {
    const ssize_t size = recv(l->source, l->ring + l->write_at, line_room(l), MSG_DONTWAIT);
    if (size <= 0) {
        l->has_ended = size == 0 || errno != EAGAIN;
        return;
    }

    l->pieces[l->received++ % PIECES_MAX] =
        (struct piece){.at = l->write_at, .size = (size_t)size, .due = now() + one_way_seconds};
    l->write_at = (l->write_at + (size_t)size) % WINDOW_BYTES;
    l->used_bytes += (size_t)size;
}

/* Sends the pieces that are due, as far as the sink takes them. false: the sink has failed. */
static bool line_deliver(struct line *l) {
    for (; l->delivered < l->received; l->delivered++) {
        struct piece *p = &l->pieces[l->delivered % PIECES_MAX];
        if (p->due > now())
            break;

        const ssize_t size =
            send(l->sink, l->ring + p->at + p->sent, p->size - p->sent, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (size < 0)
            return errno == EAGAIN;

        delivered_bytes += size;
        p->sent += (size_t)size;
        if (p->sent < p->size)
            break;
        p->due = now() + one_way_seconds;
    }
    return true;
}

static void line_acknowledge(struct line *l) {
    while (l->acknowledged < l->delivered && l->pieces[l->acknowledged % PIECES_MAX].due <= now())
        l->used_bytes -= l->pieces[l->acknowledged++ % PIECES_MAX].size;
}

/* Waits until there is something to do. true: the source can be read. */
static bool line_wait(const struct line *l) {
    const double began = now();
    double until = l->delivered < l->received ? l->pieces[l->delivered % PIECES_MAX].due : INFINITY;
    const bool is_due = until <= began, has_room = line_room(l) > 0;
    if (is_due)
        until = INFINITY;

    const double next_room = l->pieces[l->acknowledged % PIECES_MAX].due;
    if (!has_room && l->acknowledged < l->delivered && next_room < until)
        until = next_room;

    const double seconds = isinf(until) ? 60 : until > began ? until - began : 0;
    const struct timespec limit = {(time_t)seconds, (long)((seconds - (double)(time_t)seconds) * 1e9)};
    struct pollfd sockets[] = {{has_room ? l->source : -1, POLLIN, 0}, {is_due ? l->sink : -1, POLLOUT, 0}};
    return ppoll(sockets, 2, &limit, NULL) > 0 && sockets[0].revents;
}

/* Relays until the source has ended or the sink has failed. Closes both descriptors, and frees the line. */
static void *line_run(void *argument) {
    struct line *l = argument;
    while (line_deliver(l) && !(l->has_ended && l->delivered == l->received)) {
        line_acknowledge(l);
        if (line_wait(l))
            line_receive(l);
    }

    shutdown(l->sink, SHUT_WR);
    close(l->source);
    close(l->sink);
    free(l);
    return NULL;
}

static void thread_start(void *(*run)(void *), void *argument) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, run, argument) || pthread_detach(thread))
        errx(1, "cannot start a thread");
}

/* The line has its own duplicates of the descriptors. */
static void line_start(int source, int sink) {
    struct line *l = allocate(1, sizeof *l);
    l->source = dup(source);
    l->sink = dup(sink);
    if (l->source < 0 || l->sink < 0 || setsockopt(sink, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)))
        err(1, "a new connection");
    thread_start(line_run, l);
}

static struct sockaddr_in loopback(uint16_t port) {
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static void *listener_run(void *argument) {
    const struct sockaddr_in target = loopback(target_port);
    for (;;) {
        const int near = accept(*(const int *)argument, NULL, NULL), far = socket(AF_INET, SOCK_STREAM, 0);
        if (near < 0 || far < 0)
            err(1, "accept");

        if (connect(far, (const struct sockaddr *)&target, sizeof target) == 0) {
            line_start(near, far);
            line_start(far, near);
        }
        close(near);
        close(far);
    }
    return NULL;
}

int main(int count, char **words) {
    if (count != 3)
        errx(2, "usage: delay TARGET_PORT ROUND_TRIP_MS");
    target_port = (uint16_t)argument_number(words[1]);
    one_way_seconds = argument_number(words[2]) / 2000;
    prctl(PR_SET_TIMERSLACK, 1); /* by default, each wait may last 50 microseconds longer */

    static int listener;
    struct sockaddr_in address = loopback(0);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    if (listener < 0 || bind(listener, (struct sockaddr *)&address, sizeof address) ||
        listen(listener, SOMAXCONN) ||
        getsockname(listener, (struct sockaddr *)&address, &(socklen_t){sizeof address}))
        err(1, "listen");
    thread_start(listener_run, &listener);

    long long answer = ntohs(address.sin_port);
    for (char input[64];; answer = delivered_bytes) {
        if (printf("%lld\n", answer) < 0 || fflush(stdout) || !fgets(input, sizeof input, stdin))
            return 0;
    }
}
