/*
 * The least that a server must do for acks=all: it receives Produce requests of raw.c, puts their bytes on
 * stable storage, and then answers. It checks nothing, keeps no index, and cannot serve the records.
 *
 *   limit FOLDER files              a thread and a growing file for each connection, with fdatasync
 *   limit FOLDER journal WRITERS    one file for all connections. It is written once at the start and then
 *                                   overwritten with O_DIRECT and O_DSYNC, by up to WRITERS writes at a time
 *
 * In both ways, all requests that have arrived share one write and one sync (group commit). The program
 * prints its port on 127.0.0.1 when it is ready. Its files have no names, so they vanish when they are closed.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "wire.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

enum {
    BLOCK_BYTES = 4096,
    JOURNAL_BYTES = 64 << 20,
    GROUP_BYTES = 8 << 20,
    READ_BYTES = 1 << 20, /* of one connection for one group; also the largest request */
    GROUP_CONNECTIONS_MAX = 64,
};

struct connection {
    int fd;
    size_t partial_size; /* the beginning of a request whose rest has not arrived */
    uint8_t partial[READ_BYTES];
};

/* The responses of a group to one connection. */
struct reply {
    struct connection *connection;
    size_t size;
    bool is_last; /* the client has closed the connection */
};

/* Requests that share a sync. A response is shorter than its request, so the responses always fit. */
struct group {
    _Alignas(BLOCK_BYTES) uint8_t requests[GROUP_BYTES];
    uint8_t responses[GROUP_BYTES];
    size_t requests_size, responses_size;
    struct reply replies[GROUP_CONNECTIONS_MAX];
    int replies_count;
};

static const char *folder;

static struct {
    int file, poller;

    pthread_mutex_t gathering; /* one writer at a time reads from the connections */
    off_t position;
    uint64_t gathered_count;

    pthread_mutex_t answering; /* groups are answered in the order in which they were gathered */
    pthread_cond_t answered;
    uint64_t answered_count;
} journal = {.gathering = PTHREAD_MUTEX_INITIALIZER,
             .answering = PTHREAD_MUTEX_INITIALIZER,
             .answered = PTHREAD_COND_INITIALIZER};

static int file_open(int flags) {
    const int file = open(folder, O_TMPFILE | O_WRONLY | flags, 0600);
    if (file < 0)
        err(1, "%s", folder);
    return file;
}

static void file_write(int file, const uint8_t *bytes, size_t size, off_t position) {
    if (pwrite(file, bytes, size, position) != (ssize_t)size)
        err(1, "write");
}

static void thread_start(void *(*run)(void *), void *argument) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, run, argument) || pthread_detach(thread))
        errx(1, "cannot start a thread");
}

/* ---- groups ---- */

static struct group *group_new(void) {
    struct group *g = aligned_alloc(BLOCK_BYTES, sizeof *g);
    if (!g)
        err(1, "aligned_alloc");

    g->requests_size = g->responses_size = 0;
    g->replies_count = 0;
    return g;
}

static uint8_t *put_response(uint8_t *start, struct reader request) {
    const int64_t api = take_number(&request, 2);
    if (api != API_PRODUCE || take_number(&request, 2) != PRODUCE_VERSION)
        errx(1, "a request is not Produce v%d", PRODUCE_VERSION);
    uint8_t *at = put_number(start + 4, 4, take_number(&request, 4)); /* correlation id */

    take_sized(&request, 2);   /* client id */
    take_sized(&request, 2);   /* transactional id */
    take(&request, 2 + 4 + 4); /* acks, timeout, one topic */
    const struct reader topic = take_sized(&request, 2);
    at = put_sized(put_number(at, 4, 1), 2, topic.at, topic.left);
    at = put_number(at, 8, take_number(&request, 8)); /* one partition, and its number */

    /* The error code, three offsets and times, and the throttle time are all 0. */
    const size_t zeros_size = 2 + 3 * 8 + 4;
    take(&request, zeros_size); /* so the response is not longer than the request */
    memset(at, 0, zeros_size);
    at += zeros_size;

    put_number(start, 4, at - start - 4);
    return at;
}

/* Receives straight into the buffer that is written to the disk. Blocks until some bytes have arrived. */
static void group_receive(struct group *g, struct connection *c) {
    assert(g->requests_size + READ_BYTES <= GROUP_BYTES && g->replies_count < GROUP_CONNECTIONS_MAX);
    uint8_t *at = g->requests + g->requests_size;
    memcpy(at, c->partial, c->partial_size);
    const ssize_t received = recv(c->fd, at + c->partial_size, READ_BYTES - c->partial_size, 0);
    size_t left = c->partial_size + (received > 0 ? (size_t)received : 0);

    uint8_t *const responses = g->responses + g->responses_size, *end = responses;
    for (size_t frame; (frame = whole_frame_size(at, left)) > 0; at += frame, left -= frame)
        end = put_response(end, (struct reader){at + 4, frame - 4});

    memcpy(c->partial, at, left);
    c->partial_size = left;
    g->requests_size = (size_t)(at - g->requests);
    g->responses_size = (size_t)(end - g->responses);
    g->replies[g->replies_count++] = (struct reply){c, (size_t)(end - responses), received <= 0};
}

/* Sends the responses, frees the connections that have ended, and empties the group. */
static void group_answer(struct group *g) {
    const uint8_t *at = g->responses;
    for (int i = 0; i < g->replies_count; at += g->replies[i++].size) {
        const struct reply *r = &g->replies[i];
        if (r->size > 0)
            send(r->connection->fd, at, r->size, MSG_NOSIGNAL); /* the next recv reports a failure */

        if (r->is_last) {
            close(r->connection->fd);
            free(r->connection);
        }
    }

    g->requests_size = g->responses_size = 0;
    g->replies_count = 0;
}

/* ---- a growing file for each connection ---- */

static void *file_serve(void *connection) {
    struct group *g = group_new();
    const int file = file_open(0);

    off_t position = 0;
    for (bool ended = false; !ended;) {
        group_receive(g, connection);
        ended = g->replies[0].is_last;

        if (g->requests_size > 0) {
            file_write(file, g->requests, g->requests_size, position);
            position += (off_t)g->requests_size;
            if (fdatasync(file))
                err(1, "fdatasync");
        }
        group_answer(g);
    }

    close(file);
    free(g);
    return NULL;
}

/* ---- one journal ---- */

static void journal_gather(struct group *g) {
    struct epoll_event events[GROUP_CONNECTIONS_MAX];
    const int count = epoll_wait(journal.poller, events, GROUP_CONNECTIONS_MAX, -1);
    if (count < 0 && errno != EINTR)
        err(1, "epoll_wait");

    for (int i = 0; i < count && g->requests_size + READ_BYTES <= GROUP_BYTES; i++) {
        struct connection *c = events[i].data.ptr;
        group_receive(g, c);
        if (g->replies[i].is_last && epoll_ctl(journal.poller, EPOLL_CTL_DEL, c->fd, NULL))
            err(1, "epoll_ctl");
    }
}

static void *journal_serve(void *group) {
    for (struct group *g = group;;) {
        pthread_mutex_lock(&journal.gathering);
        journal_gather(g);
        const size_t size = (g->requests_size + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
        const off_t position = journal.position + (off_t)size <= JOURNAL_BYTES ? journal.position : 0;
        const uint64_t turn = journal.gathered_count++;
        journal.position = position + (off_t)size;
        pthread_mutex_unlock(&journal.gathering);

        if (size > 0)
            file_write(journal.file, g->requests, size, position);

        pthread_mutex_lock(&journal.answering);
        while (journal.answered_count != turn)
            pthread_cond_wait(&journal.answered, &journal.answering);
        group_answer(g);
        journal.answered_count++;
        pthread_mutex_unlock(&journal.answering);
        pthread_cond_broadcast(&journal.answered);
    }
    return NULL;
}

static void journal_start(int writers_count) {
    journal.file = file_open(O_DIRECT | O_DSYNC);
    journal.poller = epoll_create1(0);

    /* The file is filled with 0xff, because a virtual disk may not allocate blocks for zeros. */
    struct group *filler = group_new();
    memset(filler->requests, 0xff, GROUP_BYTES);
    for (off_t position = 0; position < JOURNAL_BYTES; position += GROUP_BYTES)
        file_write(journal.file, filler->requests, GROUP_BYTES, position);
    free(filler);

    for (int i = 0; i < writers_count; i++)
        thread_start(journal_serve, group_new());
}

/* ---- the listener ---- */

static int listener_open(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    const int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;

    /* Accepted sockets inherit TCP_NODELAY. */
    if (listener < 0 || setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) ||
        bind(listener, (struct sockaddr *)&address, size) || listen(listener, SOMAXCONN) ||
        getsockname(listener, (struct sockaddr *)&address, &size))
        err(1, "listen");

    printf("%d\n", ntohs(address.sin_port));
    fflush(stdout);
    return listener;
}

int main(int count, char **words) {
    const bool has_journal = count == 4 && !strcmp(words[2], "journal");
    if (!has_journal && (count != 3 || strcmp(words[2], "files") != 0))
        errx(2, "usage: limit FOLDER files | limit FOLDER journal WRITERS");

    folder = words[1];
    if (has_journal)
        journal_start((int)argument_number(words[3]));

    for (const int listener = listener_open();;) {
        struct connection *c = allocate(1, sizeof *c);
        c->fd = accept(listener, NULL, NULL);
        if (c->fd < 0)
            err(1, "accept");

        struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
        if (!has_journal)
            thread_start(file_serve, c);
        else if (epoll_ctl(journal.poller, EPOLL_CTL_ADD, c->fd, &event))
            err(1, "epoll_ctl");
    }
}
