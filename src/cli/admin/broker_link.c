/*
 * The first request of the library after the login is Metadata. The library reports it to an interceptor,
 * with the socket, on the only thread that uses this socket. That thread waits there while the link is open.
 */
#include "cli/admin/broker_link.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sched.h>
#include <semaphore.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/client/report.h"

#define API_METADATA 3
#define LOOK_MS      2

enum link_state { LINK_CLOSED, LINK_WANTED, LINK_CLAIMED, LINK_OPEN };

static struct {
    struct import_side side;
    _Atomic enum link_state state;
    sem_t is_closed;

    /* From LINK_OPEN on. Both belong to the library. */
    int fd;
    SSL *tls; /* NULL: none, or one of another OpenSSL */
} the_link;

/* ---- on the threads of the library ---- */

/* The library hides its TLS sessions, but OpenSSL reports each new one. A thread has one at a time. */
static thread_local SSL *thread_tls;

static void on_new_tls(void *tls, void *, CRYPTO_EX_DATA *, int, long, void *) {
    thread_tls = tls;
}

static rd_kafka_resp_err_t on_request(rd_kafka_t *, int fd, const char *, int32_t, int16_t api, int16_t,
                                      int32_t, size_t, void *) {
    enum link_state wanted = LINK_WANTED;
    if (api != API_METADATA || !atomic_compare_exchange_strong(&the_link.state, &wanted, LINK_CLAIMED))
        return RD_KAFKA_RESP_ERR_NO_ERROR;

    the_link.fd = fd;
    the_link.tls = thread_tls;
    the_link.state = LINK_OPEN;

    while (sem_wait(&the_link.is_closed) != 0)
        assert(errno == EINTR);
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* ---- on the main thread ---- */

/* NOLINTNEXTLINE(readability-non-const-parameter): the library's type */
static rd_kafka_resp_err_t on_client(rd_kafka_t *client, const rd_kafka_conf_t *, void *opaque, char *,
                                     size_t) {
    return rd_kafka_interceptor_add_on_request_sent(client, "link", on_request, opaque);
}

/* The client connects at once, and has read each earlier response when it sends a request. */
static void adjust(rd_kafka_conf_t *conf) {
    rd_kafka_conf_set(conf, "enable.sparse.connections", "false", NULL, 0);
    rd_kafka_conf_set(conf, "max.in.flight.requests.per.connection", "1", NULL, 0);
    rd_kafka_conf_interceptor_add_on_new(conf, "link", on_client, NULL);
}

static void close_link(void) {
    enum link_state wanted = LINK_WANTED;
    if (!atomic_compare_exchange_strong(&the_link.state, &wanted, LINK_CLOSED)) {
        while (the_link.state != LINK_OPEN)
            sched_yield();

        shutdown(the_link.fd, SHUT_RDWR);
        the_link.state = LINK_CLOSED;
        sem_post(&the_link.is_closed);
    }
    side_drop(&the_link.side, SIDE_PEEKER);
}

/* Without this check, requests would leave in plain text. */
static void require_tls(rd_kafka_t *client) {
    char protocol[32] = "";
    size_t size = sizeof protocol;
    rd_kafka_conf_get(rd_kafka_conf(client), "security.protocol", protocol, &size);

    if (!strcasestr(protocol, "plaintext") && (!the_link.tls || SSL_get_fd(the_link.tls) != the_link.fd))
        report_fatal(
            "librdkafka %s has its own copy of OpenSSL, which this command cannot use for TLS. Use a "
            "librdkafka that is linked to the system's OpenSSL, such as that of the distribution",
            rd_kafka_version_str());
}

void broker_link_start(const struct import_side *side, const char *address) {
    if (the_link.side.address) {
        close_link();
    } else {
        sem_init(&the_link.is_closed, 0, 0);
        SSL_get_ex_new_index(0, NULL, on_new_tls, NULL, NULL);
    }

    the_link.side = (struct import_side){.name = side->name,
                                         .option = side->option,
                                         .address = address,
                                         .properties = side->properties,
                                         .timeout_ms = side->timeout_ms,
                                         .client_id = side->client_id,
                                         .adjust = adjust};
    the_link.state = LINK_WANTED;
}

bool broker_link_wait(struct import_side *side, int64_t deadline_ms) {
    assert(the_link.state != LINK_CLOSED);
    rd_kafka_t *client = side_client(&the_link.side, SIDE_PEEKER);

    while (the_link.state != LINK_OPEN) {
        if (the_link.side.refuses_login || clock_ms() >= deadline_ms) {
            memcpy(side->last_reason, the_link.side.last_reason, sizeof side->last_reason);
            side->refuses_login = the_link.side.refuses_login;
            return false;
        }
        rd_kafka_poll(client, LOOK_MS);
    }

    require_tls(client);
    return true;
}

/* Moves some bytes without blocking. Returns their number, 0 with the events to wait for, or -1. */
static ssize_t move_some(uint8_t *data, size_t size_bytes, bool sends, short *events_out) {
    assert(size_bytes > 0 && size_bytes <= INT32_MAX);
    *events_out = sends ? POLLOUT : POLLIN;
    if (!the_link.tls) {
        const ssize_t count = sends ? send(the_link.fd, data, size_bytes, MSG_DONTWAIT)
                                    : recv(the_link.fd, data, size_bytes, MSG_DONTWAIT);
        return count > 0 ? count : count < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
    }

    ERR_clear_error();
    const int count = sends ? SSL_write(the_link.tls, data, (int)size_bytes)
                            : SSL_read(the_link.tls, data, (int)size_bytes);
    if (count > 0)
        return count;

    const int error = SSL_get_error(the_link.tls, count);
    *events_out = error == SSL_ERROR_WANT_WRITE ? POLLOUT : POLLIN;
    return error == SSL_ERROR_WANT_WRITE || error == SSL_ERROR_WANT_READ ? 0 : -1;
}

static const char *move_all(uint8_t *data, size_t size_bytes, bool sends, int64_t deadline_ms) {
    assert(the_link.state == LINK_OPEN);
    const sighandler_t on_pipe = signal(SIGPIPE, SIG_IGN);
    const char *problem = NULL;

    for (size_t done = 0; done < size_bytes && !problem;) {
        struct pollfd ready = {.fd = the_link.fd};
        const ssize_t count = move_some(data + done, size_bytes - done, sends, &ready.events);
        const int64_t left_ms = deadline_ms - clock_ms();

        if (count > 0)
            done += (size_t)count;
        else if (count < 0)
            problem = "the connection has ended";
        else if (left_ms <= 0 || poll(&ready, 1, (int)left_ms) == 0)
            problem = "timed out";
    }

    signal(SIGPIPE, on_pipe);
    return problem;
}

const char *broker_link_send(const void *data, size_t size_bytes, int64_t deadline_ms) {
    return move_all((uint8_t *)data, size_bytes, true, deadline_ms);
}

const char *broker_link_receive(void *out, size_t size_bytes, int64_t deadline_ms) {
    return move_all(out, size_bytes, false, deadline_ms);
}
