#include "probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <poll.h>
#include <unistd.h>

#include "base/be.h"
#include "base/mem.h"
#include "wire/codec.h"
#include "wire/header.h"
#include "wire/kerr.h"

#define PREFIX_BYTES 4
#define READ_BYTES   16384
#define PATIENCE_MS  10 /* for a response that may never come */
#define FOREVER      (-1)

/* Behind a waiting request. These bytes fit into the broker's socket, so it still sees the connection's end. */
#define QUEUED_BYTES_MAX 16384

/* ---- verdicts ---- */

static bool is_empty(const struct schema *s, const uint8_t *body) {
    for (const struct field *f = s->fields; f < s->fields + s->field_count; f++) {
        const void *at = body + f->offset;
        if (f->kind >= FK_INT8S && f->kind <= FK_ARRAY && ((const struct int8s *)at)->count > 0)
            return false;
        if ((f->kind == FK_STRING || f->kind == FK_BYTES) && ((const struct str *)at)->len > 0)
            return false;
    }
    return true;
}

/* An accepted client gets an empty token, or the signature of SCRAM. Other tokens are challenges. */
static void probe_on_token(struct probe *c, const struct pending *request, struct bytes token) {
    c->challenge = arena_text(c->arena, (struct str){(const char *)token.ptr, token.len});
    if (token.len > 0 && !str_begins_with(c->challenge, STR("v=")))
        return;

    ASSERT_ALWAYS(request->expects != EXPECT_REFUSAL);
    c->needs_login = c->is_bare = false;
}

/* The response to ApiVersions of a version that is not served has version 0. */
static const void *probe_decode(struct probe *c, const struct pending *request, struct rbuf in) {
    const struct schema *s = kmsg_response(request->key);
    ASSERT_ALWAYS(s && rbuf_left(&in) > 0);
    if (response_header_version(request->key, request->version) == 1)
        ASSERT_ALWAYS(*in.at++ == 0); /* no tagged fields */

    const bool is_unserved = request->key == KEY_API_VERSIONS && rbuf_left(&in) >= 2 &&
                             be_get(in.at, 2) == KERR_UNSUPPORTED_VERSION;
    const struct decode_limits limits = {.elements_max = 1 << 24, .string_max = INT16_MAX};
    void *body = arena_take(c->arena, s->size);
    ASSERT_ALWAYS(kmsg_decode(s, is_unserved ? 0 : request->version, &limits, &in, c->arena, body) == ST_OK);
    ASSERT_ALWAYS(rbuf_left(&in) == 0);
    return body;
}

static struct pending probe_pop(struct probe *c) {
    ASSERT_ALWAYS(c->pending_count > 0);
    const struct pending first = c->pending[0];
    memmove(c->pending, c->pending + 1, (size_t)--c->pending_count * sizeof first);
    return first;
}

static void probe_judge(struct probe *c, struct bytes frame) {
    ASSERT_ALWAYS(!c->has_had_last);
    struct pending request = probe_pop(c);
    if (c->is_bare) {
        probe_on_token(c, &request, frame);
        return;
    }

    ASSERT_ALWAYS(frame.len >= PREFIX_BYTES);
    while (request.correlation_id != (int32_t)be_get(frame.ptr, PREFIX_BYTES)) {
        ASSERT_ALWAYS(request.key == KEY_PRODUCE && request.expects != EXPECT_RESPONSE);
        request = probe_pop(c);
    }
    const void *body =
        probe_decode(c, &request, (struct rbuf){frame.ptr + PREFIX_BYTES, frame.ptr + frame.len});

    if (request.key == KEY_SASL_HANDSHAKE) {
        if (((const struct sasl_handshake_res *)body)->error_code == KERR_NONE) {
            c->needs_login = true;
            c->is_bare = request.version == 0;
        }
    } else if (request.key == KEY_SASL_AUTHENTICATE) {
        const struct sasl_authenticate_res *out = body;
        c->has_had_last = out->error_code == KERR_SASL_AUTHENTICATION_FAILED;
        if (out->error_code == KERR_NONE)
            probe_on_token(c, &request, out->auth_bytes);
    } else if (c->needs_login && request.key != KEY_API_VERSIONS) {
        ASSERT_ALWAYS(is_empty(kmsg_response(request.key), body));
        c->has_had_last = true;
    } else {
        c->on_response(c, request.key, body);
    }
}

/* ---- the socket ---- */

/* Turns the result of a read or write into a number of bytes. 0: none now, or has_ended is set. */
static size_t probe_moved(struct probe *c, ssize_t result) {
    if (result > 0)
        return (size_t)result;

    const int error = c->tls ? SSL_get_error(c->tls, (int)result) : 0;
    c->has_ended |= c->tls ? error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE
                           : result == 0 || (errno != EAGAIN && errno != EINTR);
    ERR_clear_error();
    return 0;
}

/* False: the time has passed. */
static bool probe_poll(const struct probe *c, short events, int wait_ms) {
    return poll(&(struct pollfd){.fd = c->fd, .events = events}, 1, wait_ms) != 0;
}

/* Judges all responses that have arrived. */
static void probe_read(struct probe *c) {
    for (size_t count = 1; count > 0; c->received_bytes += count) {
        uint8_t part[READ_BYTES];
        count =
            probe_moved(c, c->tls ? SSL_read(c->tls, part, sizeof part) : recv(c->fd, part, sizeof part, 0));
        if (count == 0)
            break;

        c->received = mem_grow(c->received, c->received_bytes + count);
        ASSERT_ALWAYS(c->received);
        memcpy(c->received + c->received_bytes, part, count);
    }

    while (!c->is_unframed && c->received_bytes >= PREFIX_BYTES) {
        const size_t len = be_get(c->received, PREFIX_BYTES);
        ASSERT_ALWAYS(len <= INT32_MAX);
        if (c->received_bytes < PREFIX_BYTES + len)
            return;

        probe_judge(c, (struct bytes){c->received + PREFIX_BYTES, (int32_t)len});
        c->received_bytes -= PREFIX_BYTES + len;
        memmove(c->received, c->received + PREFIX_BYTES + len, c->received_bytes);
    }
}

/* Reads meanwhile, because the broker may not read before its responses are taken. */
static void probe_write(struct probe *c, const uint8_t *at, size_t len) {
    while (len > 0 && !c->has_ended) {
        const size_t count =
            probe_moved(c, c->tls ? SSL_write(c->tls, at, (int)len) : send(c->fd, at, len, MSG_NOSIGNAL));
        at += count;
        len -= count;
        if (count == 0 && probe_poll(c, POLLIN | POLLOUT, FOREVER))
            probe_read(c);
    }
}

void probe_open(struct probe *c, uint32_t source, int port) {
    const struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(source)};
    const struct sockaddr_in broker = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    ASSERT_ALWAYS(!c->is_open && source >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET);

    /* The close is a reset, so that no port stays in TIME_WAIT. */
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    ASSERT_ALWAYS(c->fd >= 0 && bind(c->fd, (const struct sockaddr *)&own, sizeof own) == 0);
    ASSERT_ALWAYS(setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger)) ==
                  0);
    ASSERT_ALWAYS(setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0);
    ASSERT_ALWAYS(fcntl(c->fd, F_SETFL, O_NONBLOCK) == 0);
    c->is_open = true;

    ASSERT_ALWAYS(connect(c->fd, (const struct sockaddr *)&broker, sizeof broker) == 0 ||
                  errno == EINPROGRESS);
    (void)probe_poll(c, POLLOUT, FOREVER);

    ASSERT_ALWAYS(!c->tls || SSL_set_fd(c->tls, c->fd) == 1);
    while (c->tls && probe_moved(c, SSL_connect(c->tls)) == 0 && !c->has_ended)
        (void)probe_poll(c, POLLIN, FOREVER);
}

/* ---- requests ---- */

/* The index of the first request whose response may not come. pending_count: all are due. */
static int probe_first_waiting(const struct probe *c) {
    int i = 0;
    for (const struct pending *p = c->pending; i < c->pending_count; i++, p++)
        if (p->expects != EXPECT_RESPONSE || p->key == KEY_FETCH || p->key == KEY_JOIN_GROUP ||
            p->key == KEY_SYNC_GROUP)
            break;
    return i;
}

static bool probe_has_room(const struct probe *c, size_t bytes) {
    const int first = probe_first_waiting(c);
    for (int i = first + 1; i < c->pending_count; i++)
        bytes += c->pending[i].bytes;
    return c->pending_count < PROBE_PENDING_MAX && (first == c->pending_count || bytes <= QUEUED_BYTES_MAX);
}

/* A damaged request can have the correlation id of a Produce request that got no response. */
static bool probe_would_confuse(const struct probe *c, int32_t correlation_id) {
    for (int i = 0; i < c->pending_count; i++)
        if (c->pending[i].key == KEY_PRODUCE && c->pending[i].correlation_id == correlation_id)
            return true;
    return false;
}

void probe_send(struct probe *c, struct bytes frame, enum expectation expects, size_t cut) {
    assert(c->is_open && !c->is_unframed && frame.len >= 0);
    const size_t len = PREFIX_BYTES + (size_t)frame.len;
    uint8_t *whole = arena_take(c->arena, len + PROBE_HEAD_BYTES), *head = whole + PREFIX_BYTES;
    be_set(whole, PREFIX_BYTES, (uint64_t)frame.len);
    memset(head, 0, PROBE_HEAD_BYTES);
    memcpy(head, frame.ptr, (size_t)frame.len);

    const struct pending request = {.key = (int16_t)be_get(head, 2),
                                    .version = (int16_t)be_get(head + 2, 2),
                                    .correlation_id = (int32_t)be_get(head + 4, 4),
                                    .expects = expects,
                                    .bytes = len};
    if (c->has_ended || !probe_has_room(c, len) || probe_would_confuse(c, request.correlation_id))
        return;
    c->pending[c->pending_count++] = request;

    cut %= len;
    probe_write(c, whole, cut);
    if (cut > 0)
        (void)probe_poll(c, 0, 1);
    probe_write(c, whole + cut, len - cut);
}

void probe_send_unframed(struct probe *c, struct bytes bytes) {
    c->is_unframed = true;
    probe_write(c, bytes.ptr, (size_t)bytes.len);
    (void)probe_poll(c, POLLIN, 1);
}

void probe_await(struct probe *c) {
    while (c->pending_count > 0 && !c->has_ended &&
           probe_poll(c, POLLIN, probe_first_waiting(c) > 0 ? FOREVER : PATIENCE_MS))
        probe_read(c);
}

void probe_close(struct probe *c, bool resets) {
    if (!c->is_open)
        return;

    if (!resets && !c->has_ended) {
        if (c->tls)
            (void)SSL_shutdown(c->tls);
        ERR_clear_error();
        (void)shutdown(c->fd, SHUT_WR);
    }
    while (!resets && !c->has_ended && probe_poll(c, POLLIN, FOREVER))
        probe_read(c);

    SSL_free(c->tls);
    mem_free(c->received);
    close(c->fd);
    *c = (struct probe){0};
}
