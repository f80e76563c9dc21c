/*
 * A load generator that costs less than a server: one thread sends the same prepared batch again and again,
 * or fetches and reads only the headers of the batches. The server is on 127.0.0.1.
 *
 *   raw produce PORT CA TOPIC PARTITIONS SECONDS BATCH_FILE ACKS IN_FLIGHT
 *   raw fill    PORT CA TOPIC PARTITIONS BATCHES BATCH_FILE ACKS IN_FLIGHT   BATCHES for each partition
 *   raw consume PORT CA TOPIC PARTITIONS SECONDS RECORDS FETCH_BYTES         RECORDS are in each partition
 *
 * Each partition has its own connection; fill shares a few. CA is a PEM file for TLS, or "-" for plain TCP.
 * A consumer starts again at offset 0 when it reaches the end.
 *
 * Prints "start" when it is connected, and at the end records, seconds and the median time of a request.
 * Any error code in a response ends the program with status 1.
 */
#include "wire.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/epoll.h>

enum {
    IN_FLIGHT_MAX = 16,
    FILL_CONNECTIONS_MAX = 8,
    TOPIC_BYTES_MAX = 249,
    HEAD_BYTES_MAX = 512, /* of a request without its batch */
    BATCH_BYTES_MAX = 1 << 20,
    SAMPLES_MAX = 1 << 20,
    SILENCE_MS_MAX = 30000,
};

/* Places in the header of a record batch. */
enum { BATCH_LENGTH_AT = 8, BATCH_LAST_DELTA_AT = 23, BATCH_COUNT_AT = 57, BATCH_HEADER_BYTES = 61 };

struct connection {
    int fd;
    SSL *tls; /* NULL: plain TCP */
    int partition;
    int64_t offset; /* of the next fetch */

    uint8_t *request;
    size_t request_size, unsent_size;
    int64_t started_count, answered_count;
    double started_at[IN_FLIGHT_MAX];

    uint8_t *input;
    size_t input_size;
};

struct load {
    bool consumes;
    const char *topic;
    int partitions_count, connections_count, in_flight, acks;
    size_t input_bytes_max;

    double end;            /* no request starts after this time */
    int64_t batches_count; /* above 0: the load ends after this many for each partition, not at `end` */

    uint8_t batch[BATCH_BYTES_MAX];
    size_t batch_size;
    int64_t stored_count; /* records in each partition */
    int fetch_bytes;

    struct connection *connections;
    int64_t open_count, records_count; /* requests without a response; records written or read */
    double samples[SAMPLES_MAX];
    size_t samples_count;
};

/* ---- transport ---- */

static void tls_fail(void) {
    ERR_print_errors_fp(stderr);
    errx(1, "TLS has failed, or the server has closed the connection");
}

static SSL_CTX *tls_context_new(const char *ca_path) {
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (!context || !SSL_CTX_load_verify_locations(context, ca_path, NULL))
        tls_fail();

    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_read_buffer_len(context, 1 << 18);
    return context;
}

static void connection_open(struct connection *c, uint16_t port, SSL_CTX *context) {
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int on = 1;
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    if (c->fd < 0 || setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) ||
        connect(c->fd, (const struct sockaddr *)&address, sizeof address))
        err(1, "connect");

    if (context) {
        c->tls = SSL_new(context);
        if (!c->tls || !SSL_set_fd(c->tls, c->fd) || SSL_connect(c->tls) != 1)
            tls_fail();
    }

    if (fcntl(c->fd, F_SETFL, O_NONBLOCK))
        err(1, "fcntl");
}

/* The bytes that a read or write with this result has moved; 0 if it would block. */
static size_t moved_size(const struct connection *c, ssize_t result) {
    if (result > 0)
        return (size_t)result;

    if (c->tls) {
        const int reason = SSL_get_error(c->tls, (int)result);
        if (reason != SSL_ERROR_WANT_READ && reason != SSL_ERROR_WANT_WRITE)
            tls_fail();
    } else if (result == 0 || errno != EAGAIN) {
        errx(1, "the server has closed the connection");
    }
    return 0;
}

static size_t connection_read(struct connection *c, uint8_t *to, size_t size) {
    return moved_size(c, c->tls ? SSL_read(c->tls, to, (int)size) : recv(c->fd, to, size, 0));
}

static void connection_cork(const struct connection *c, int is_on) {
    if (setsockopt(c->fd, IPPROTO_TCP, TCP_CORK, &is_on, sizeof is_on))
        err(1, "setsockopt");
}

/* The TLS records of a request leave together. A packet for each of them would make this program the limit. */
static size_t connection_write(struct connection *c, const uint8_t *from, size_t size) {
    if (!c->tls)
        return moved_size(c, send(c->fd, from, size, 0));

    connection_cork(c, 1);
    const size_t moved = moved_size(c, SSL_write(c->tls, from, (int)size));
    connection_cork(c, 0);
    return moved;
}

/* ---- requests ---- */

static uint8_t *put_header(const struct connection *c, int api, int version) {
    uint8_t *at = put_number(c->request + 4, 2, api);
    at = put_number(at, 2, version);
    at = put_number(at, 4, c->started_count); /* correlation id */
    return put_sized(at, 2, "raw", 3);
}

static uint8_t *put_partition(uint8_t *at, const struct load *l, int64_t partition) {
    at = put_number(at, 4, 1);
    at = put_sized(at, 2, l->topic, strlen(l->topic));
    at = put_number(at, 4, 1);
    return put_number(at, 4, partition);
}

/* A connection that serves several partitions takes them in turn. */
static int64_t partitions_served(const struct load *l, const struct connection *c) {
    return (l->partitions_count - c->partition + l->connections_count - 1) / l->connections_count;
}

static uint8_t *put_produce(const struct load *l, const struct connection *c) {
    uint8_t *at = put_header(c, API_PRODUCE, PRODUCE_VERSION);
    at = put_number(at, 2, -1); /* no transaction */
    at = put_number(at, 2, l->acks);
    at = put_number(at, 4, SILENCE_MS_MAX);
    at = put_partition(at, l,
                       c->partition + c->started_count % partitions_served(l, c) * l->connections_count);

    /* The batch stays in the buffer from the first request on. */
    return c->started_count == 0 ? put_sized(at, 4, l->batch, l->batch_size) : at + 4 + l->batch_size;
}

static uint8_t *put_fetch(const struct load *l, const struct connection *c) {
    uint8_t *at = put_header(c, API_FETCH, FETCH_VERSION);
    at = put_number(at, 4, -1);  /* not a replica */
    at = put_number(at, 4, 500); /* longest wait in ms */
    at = put_number(at, 4, 1);   /* least bytes */
    at = put_number(at, 4, l->fetch_bytes);
    at = put_number(at, 1, 0);  /* read uncommitted */
    at = put_number(at, 4, 0);  /* no session */
    at = put_number(at, 4, -1); /* and no new one */

    at = put_partition(at, l, c->partition);
    at = put_number(at, 4, -1); /* leader epoch */
    at = put_number(at, 8, c->offset);
    at = put_number(at, 8, -1); /* log start offset */
    at = put_number(at, 4, l->fetch_bytes);

    at = put_number(at, 4, 0);   /* no forgotten topics */
    return put_number(at, 2, 0); /* no rack */
}

/* False if no request is due. */
static bool request_start(struct load *l, struct connection *c) {
    if (c->started_count - c->answered_count == l->in_flight)
        return false;

    const double time = now();
    if (l->batches_count > 0 ? c->started_count == l->batches_count * partitions_served(l, c) : time > l->end)
        return false;

    const uint8_t *end = l->consumes ? put_fetch(l, c) : put_produce(l, c);
    c->request_size = c->unsent_size = (size_t)(end - c->request);
    assert(c->request_size <= HEAD_BYTES_MAX + l->batch_size);
    put_number(c->request, 4, (int64_t)c->request_size - 4);

    c->started_at[c->started_count++ % IN_FLIGHT_MAX] = time;
    l->open_count++;
    return true;
}

static void requests_send(struct load *l, struct connection *c) {
    while (c->unsent_size > 0 || request_start(l, c)) {
        const size_t size =
            connection_write(c, c->request + c->request_size - c->unsent_size, c->unsent_size);
        if (size == 0)
            return;
        c->unsent_size -= size;
    }
}

/* ---- responses ---- */

static void take_no_error(struct reader *r) {
    const int64_t code = take_number(r, 2);
    if (code != 0)
        errx(1, "the server answers with error code %d", (int)code);
}

/* Reads the only partition of a response, up to and including its error code. */
static void take_partition(struct reader *r) {
    take(r, 4);
    take_sized(r, 2);
    take(r, 4 + 4);
    take_no_error(r);
}

/* The records from c->offset on. The first batch can begin earlier, and the last one can be cut off. */
static int64_t take_fetched(const struct load *l, struct connection *c, struct reader *r) {
    take(r, 4); /* throttle time */
    take_no_error(r);
    take(r, 4); /* session */
    take_partition(r);
    take(r, 8 + 8 + 8); /* high watermark, last stable offset, log start offset */
    if (take_number(r, 4) > 0)
        errx(1, "the topic has aborted transactions");
    take(r, 4); /* preferred replica */

    const int64_t first = c->offset;
    for (struct reader batches = take_sized(r, 4); batches.left >= BATCH_HEADER_BYTES;) {
        const size_t size = whole_frame_size(batches.at + BATCH_LENGTH_AT, batches.left - BATCH_LENGTH_AT);
        if (size == 0)
            break;

        const uint8_t *batch = take(&batches, BATCH_LENGTH_AT + size);
        const int64_t base = number_at(batch, 8), count = number_at(batch + BATCH_COUNT_AT, 4);
        if (base > c->offset || base + count <= c->offset ||
            count != number_at(batch + BATCH_LAST_DELTA_AT, 4) + 1)
            errx(1, "a batch does not continue at offset %lld", (long long)c->offset);
        c->offset = base + count;
    }

    const int64_t count = c->offset - first;
    if (c->offset >= l->stored_count)
        c->offset = 0;
    return count;
}

static void response_handle(struct load *l, struct connection *c, struct reader r) {
    if (c->answered_count == c->started_count || take_number(&r, 4) != c->answered_count)
        errx(1, "a response has the wrong correlation id");

    if (l->consumes) {
        l->records_count += take_fetched(l, c, &r);
    } else {
        take_partition(&r);
        l->records_count += number_at(l->batch + BATCH_COUNT_AT, 4);
    }

    if (l->samples_count < SAMPLES_MAX)
        l->samples[l->samples_count++] = now() - c->started_at[c->answered_count % IN_FLIGHT_MAX];
    c->answered_count++;
    l->open_count--;
}

static void responses_receive(struct load *l, struct connection *c) {
    for (bool more = true; more;) {
        const size_t room = l->input_bytes_max - c->input_size;
        if (room == 0)
            errx(1, "a response is too large");

        /* A short read has emptied a plain socket. TLS returns one record at a time. */
        const size_t size = connection_read(c, c->input + c->input_size, room);
        more = c->tls ? size > 0 : size == room;
        c->input_size += size;

        size_t at = 0;
        for (size_t frame; (frame = whole_frame_size(c->input + at, c->input_size - at)) > 0; at += frame)
            response_handle(l, c, (struct reader){c->input + at + 4, frame - 4});
        if (at > 0)
            memmove(c->input, c->input + at, c->input_size -= at);
    }
}

/* ---- the run ---- */

/* Returns the epoll descriptor of all connections. */
static int load_connect(struct load *l, uint16_t port, SSL_CTX *context) {
    const int poller = epoll_create1(0);
    l->connections = allocate((size_t)l->connections_count, sizeof *l->connections);

    for (int i = 0; i < l->connections_count; i++) {
        struct connection *c = &l->connections[i];
        c->partition = i;
        c->request = allocate(1, HEAD_BYTES_MAX + l->batch_size);
        c->input = allocate(1, l->input_bytes_max);
        connection_open(c, port, context);

        struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = c};
        if (epoll_ctl(poller, EPOLL_CTL_ADD, c->fd, &event))
            err(1, "epoll");
    }
    return poller;
}

static void load_run(struct load *l, int poller) {
    for (int i = 0; i < l->connections_count; i++)
        requests_send(l, &l->connections[i]);

    while (l->open_count > 0) {
        struct epoll_event events[64];
        const int count = epoll_wait(poller, events, 64, SILENCE_MS_MAX);
        if (count == 0)
            errx(1, "the server does not answer");

        for (int i = 0; i < count; i++) {
            responses_receive(l, events[i].data.ptr);
            requests_send(l, events[i].data.ptr);
        }
    }
}

static void producer_configure(struct load *l, char **words) {
    FILE *file = fopen(words[0], "rb");
    if (!file)
        err(2, "%s", words[0]);
    l->batch_size = fread(l->batch, 1, sizeof l->batch, file);
    if (!feof(file) || l->batch_size < BATCH_HEADER_BYTES)
        errx(2, "%s is not a batch below 1 MiB", words[0]);
    fclose(file);

    l->acks = (int)argument_number(words[1]);
    l->in_flight = (int)argument_number(words[2]);
    l->input_bytes_max = (size_t)IN_FLIGHT_MAX * HEAD_BYTES_MAX;
}

static void consumer_configure(struct load *l, char **words) {
    l->consumes = true;
    l->stored_count = (int64_t)argument_number(words[0]);
    l->fetch_bytes = (int)argument_number(words[1]);
    l->in_flight = 1;

    /* A server sends the first batch even if it is larger than the limit. */
    l->input_bytes_max = HEAD_BYTES_MAX + (size_t)l->fetch_bytes + BATCH_BYTES_MAX;
}

static int by_value(const void *a, const void *b) {
    const double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

int main(int count, char **words) {
    static struct load l;
    const bool fills = count == 10 && !strcmp(words[1], "fill");
    if (fills || (count == 10 && !strcmp(words[1], "produce")))
        producer_configure(&l, words + 7);
    else if (count == 9 && !strcmp(words[1], "consume"))
        consumer_configure(&l, words + 7);
    else
        errx(2, "usage: raw produce|fill|consume PORT CA TOPIC PARTITIONS ...");

    const double length = argument_number(words[6]);
    l.topic = words[4];
    l.partitions_count = l.connections_count = (int)argument_number(words[5]);
    l.batches_count = fills ? (int64_t)length : 0;
    if (fills && l.connections_count > FILL_CONNECTIONS_MAX)
        l.connections_count = FILL_CONNECTIONS_MAX;
    if (strlen(l.topic) > TOPIC_BYTES_MAX || l.partitions_count < 1 || l.in_flight < 1 ||
        l.in_flight > IN_FLIGHT_MAX)
        errx(2, "TOPIC, PARTITIONS or IN_FLIGHT is out of range");

    signal(SIGPIPE, SIG_IGN);
    SSL_CTX *context = strcmp(words[3], "-") != 0 ? tls_context_new(words[3]) : NULL;
    const int poller = load_connect(&l, (uint16_t)argument_number(words[2]), context);
    puts("start");
    fflush(stdout);

    const double start = now();
    l.end = start + length;
    load_run(&l, poller);
    const double seconds = now() - start;

    qsort(l.samples, l.samples_count, sizeof *l.samples, by_value);
    printf("records=%lld seconds=%.6f ms=%.4f\n", (long long)l.records_count, seconds,
           l.samples[l.samples_count / 2] * 1000);
    return 0;
}
