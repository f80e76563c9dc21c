/*
 * HTTP requests, from the socket to the response: the console's routes, the health checks and the metrics of
 * the broker of http_broker.h. One input is one connection. Each response must be well-formed, and must show
 * nothing that the logins of the input may not see.
 *
 * The first byte chooses the listener and a preparation. Then each item begins with a byte:
 *   below 128  a request from the tables below, sent in two pieces
 *   otherwise  a byte with a length, and so many bytes to send
 */
#include <arpa/inet.h>
#include <errno.h>
#include <jansson.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "choices.h"
#include "http/http.h"
#include "http/places.h"
#include "http_broker.h"

#define ITEMS_MAX      8 /* all requests fit into the socket, so they are sent before a response is read */
#define JSON_BYTES_MAX (1 << 20)
#define API            "/api/v1/"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Terminated; from open_memstream. */
struct text {
    char *ptr;
    size_t len;
};

struct exchange {
    enum http_listener listener;
    struct text sent, received;
    bool was_reset; /* the server has closed with unread bytes, which can cut a response */
};

static bool has(struct text text, const char *part) {
    return memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

/* ---- requests ---- */

static const struct {
    const char *start;
    const char *parameters[8];
} pages[] = {
    {API "overview", {"limit"}},
    {API "topics?limit=", {"search", "sort", "skip"}},
    {API "topic?name=", {"skip", "limit"}},
    {API "ends?topic=", {"skip", "limit"}},
    {API "records?topic=",
     {"partition", "offset", "time", "before", "limit", "bytes", "skip", "headers_skip"}},
    {API "records?topic=", {"search", "search", "in", "read_bytes", "offset", "before", "limit", "time"}},
    {API "groups?limit=", {"search", "topic", "sort", "skip"}},
    {API "group?id=", {"skip", "limit", "members_skip"}},
    {API "clients?limit=", {"search", "sort", "skip"}},
    {"/metrics?detail=", {"detail"}},
    {"/ready", {"a"}},
    {"/live", {"a"}},
    {"/", {"a"}},
    {"/main.js", {"a"}},
    {API, {"a"}},
};

/* end: the text before the value, which ends with the parameter's name. */
static const char *usual_value(struct rbuf *in, const char *end) {
    static const char *const topics[] = {"orders", "large", "orders", HIDDEN, "profiles", "missing"};
    static const char *const groups[] = {"billing", "both", "blind", "builders", HIDDEN, "b%ff%0a%22", "no"};
    static const char *const sorts[] = {"name",        "size",     "records",  "lag",       "rebalances",
                                        "connections", "requests", "bytes_in", "bytes_out", "error"};
    static const char *const parts[] = {"key", "value", "header", "whole_key"};
    static const char *const searches[] = {"",  "o",   "B",     "key",       "hello", "7",           "-7",
                                           "x", "x/y", "trace", "caf%c3%a9", "%0a",   "%f0%9f%98%80"};
    static const char *const numbers[] = {"1",
                                          "2",
                                          "0",
                                          "3",
                                          "31",
                                          "33",
                                          "500",
                                          "1000",
                                          "1203",
                                          "4097",
                                          "524288",
                                          "2147483647",
                                          "-1",
                                          "1700000000031",
                                          "9223372036854775807"};
    if (strstr(end, "limit"))
        return numbers[choose_byte(in) % 8];
    if (strstr(end, "name") || strstr(end, "topic"))
        return CHOOSE(in, topics);
    if (strstr(end, "id="))
        return CHOOSE(in, groups);
    if (strstr(end, "sort"))
        return CHOOSE(in, sorts);
    if (strstr(end, "search"))
        return CHOOSE(in, searches);
    if (strstr(end, "detail"))
        return "partitions";
    return strcmp(end, "in") == 0 ? CHOOSE(in, parts) : CHOOSE(in, numbers);
}

static void write_value(struct rbuf *in, const char *end, FILE *to) {
    const uint8_t kind = choose_byte(in);
    if (kind < 192) {
        (void)fputs(usual_value(in, end), to);
    } else if (kind < 208) {
        (void)fprintf(to, "%d", choose_byte(in) << kind % 16);
    } else {
        const struct bytes any = choose_bytes(in, kind % 16);
        for (int times = kind < 248 ? 1 : 20; times > 0; times--)
            for (int32_t i = 0; i < any.len; i++)
                (void)fprintf(to, "%%%02x", any.ptr[i]);
    }
}

static void write_request(struct rbuf *in, uint8_t kind, FILE *to) {
    static const char *const methods[] = {"GET", "GET", "GET", "GET", "GET", "HEAD", "OPTIONS", "POST"};
    static const char *const hosts[] = {"localhost", "127.0.0.1:1", "[::1]:1", "example.invalid"};
    static const char *const logins[] = {NULL,
                                         LOGIN_ROOT,
                                         LOGIN_READER,
                                         LOGIN_READER,
                                         LOGIN_ROOT,
                                         LOGIN_NOBODY,
                                         "aWdneTppZ2d5" /* iggy:iggy */,
                                         "YW5uOg==" /* ann: */};
    static const char *const others[] = {"",
                                         "",
                                         "",
                                         "Via: 1.1 a\r\n",
                                         "Content-Length: 0\r\n",
                                         "Content-Length: 1\r\n",
                                         "Connection: close\r\n",
                                         "Transfer-Encoding: chunked\r\n"};
    const size_t page = choose_byte(in) % COUNT_OF(pages);
    const char *query = strchr(pages[page].start, '?');
    (void)fprintf(to, "%s %s", methods[kind % COUNT_OF(methods)], pages[page].start);
    if (query)
        write_value(in, query, to);

    const uint8_t chosen = choose_byte(in);
    for (int i = 0; i < 8; i++) {
        const char *name = pages[page].parameters[i];
        if (name && chosen >> i & 1) {
            (void)fprintf(to, "%c%s=", query ? '&' : '?', name);
            write_value(in, name, to);
        }
    }

    const uint8_t headers = choose_byte(in);
    const char *login = logins[kind / 8 % COUNT_OF(logins)];
    (void)fprintf(to, " HTTP/1.%d\r\nHost: %s\r\n%s", kind < 64, hosts[headers % 4], others[headers / 4 % 8]);
    if (login)
        (void)fprintf(to, "Authorization: Basic %s\r\n", login);
    (void)fputs("\r\n", to);
}

/* ---- the connection ---- */

/* Refused logins block their address, so each input has an address of its own in 127.0.0.0/8. */
static int connect_from(uint32_t number, int port) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(0x7f100000 + number % (1 << 23))};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    ASSERT_ALWAYS(fd >= 0);
    ASSERT_ALWAYS(bind(fd, (struct sockaddr *)&address, sizeof address) == 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons((uint16_t)port);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));

    /* libFuzzer's timer can interrupt the call. */
    while (connect(fd, (struct sockaddr *)&address, sizeof address) != 0 && errno != EISCONN)
        ASSERT_ALWAYS(errno == EINTR || errno == EALREADY);
    return fd;
}

static void exchange_send(struct exchange *x, int fd, struct rbuf *in) {
    FILE *to = open_memstream(&x->sent.ptr, &x->sent.len);
    size_t at = 0;
    for (int i = 0; i < ITEMS_MAX && rbuf_left(in) > 0; i++) {
        const uint8_t kind = choose_byte(in);
        if (kind < 128) {
            write_request(in, kind, to);
        } else {
            const struct bytes any = choose_bytes(in, choose_byte(in));
            (void)fwrite(any.ptr, 1, (size_t)any.len, to);
        }
        ASSERT_ALWAYS(fflush(to) == 0);

        const size_t first = kind < 128 ? (x->sent.len - at) * choose_byte(in) / 256 : 0;
        x->was_reset |= send(fd, x->sent.ptr + at, first, MSG_NOSIGNAL) < 0;
        x->was_reset |= send(fd, x->sent.ptr + at + first, x->sent.len - at - first, MSG_NOSIGNAL) < 0;
        at = x->sent.len;
    }

    ASSERT_ALWAYS(fclose(to) == 0);
    (void)shutdown(fd, SHUT_WR);
}

static void exchange_receive(struct exchange *x, int fd) {
    FILE *to = open_memstream(&x->received.ptr, &x->received.len);
    static char piece[1 << 16];
    for (ssize_t len; (len = recv(fd, piece, sizeof piece, 0)) != 0;) {
        if (len > 0)
            (void)fwrite(piece, 1, (size_t)len, to);
        else
            x->was_reset |= errno != EINTR;
    }
    ASSERT_ALWAYS(fclose(to) == 0);
}

/* ---- responses ---- */

static void check_json(long status, struct text body) {
    json_t *all = json_loadb(body.ptr, body.len, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    ASSERT_ALWAYS(json_is_object(all) && body.len <= JSON_BYTES_MAX);
    ASSERT_ALWAYS((status == 200) == !json_object_get(all, "error"));
    json_decref(all);
}

static void check_content(const struct exchange *x, long status, struct text head, struct text body) {
    const bool is_json = has(head, "\r\nContent-Type: application/json\r\n");
    if (is_json && body.len > 0)
        check_json(status, body);
    if (is_json)
        ASSERT_ALWAYS(has(head, "\r\nContent-Security-Policy: ") && has(head, "\r\nCache-Control: no-store"));
    ASSERT_ALWAYS((status == 401) == has(head, "\r\nWWW-Authenticate: Basic "));

    if (x->listener != LISTENER_STRICT || has(x->sent, LOGIN_ROOT))
        return;
    ASSERT_ALWAYS(status != 200 || !has(body, HIDDEN));
    if (!has(x->sent, LOGIN_READER) && !has(x->sent, LOGIN_NOBODY))
        ASSERT_ALWAYS(!(is_json && status == 200) && !has(body, "# TYPE "));
}

/* Checks the response at the start of rest, and returns its length. */
static size_t check_response(const struct exchange *x, struct text rest) {
    static const char length_name[] = "\r\nContent-Length: ";
    const char *head_end = memmem(rest.ptr, rest.len, "\r\n\r\n", 4);
    if (!head_end && x->was_reset)
        return rest.len;
    ASSERT_ALWAYS(head_end && strncmp(rest.ptr, "HTTP/1.", 7) == 0);

    const struct text head = {rest.ptr, (size_t)(head_end - rest.ptr) + 4};
    const long status = strtol(head.ptr + 8, NULL, 10);
    const char *length = memmem(head.ptr, head.len, length_name, sizeof length_name - 1);
    ASSERT_ALWAYS(status == 100 || (status >= 200 && status < 600 && length));

    struct text body = {rest.ptr + head.len, length ? strtoul(length + sizeof length_name - 1, NULL, 10) : 0};
    if (has(x->sent, "HEAD") && (!body.ptr[0] || strncmp(body.ptr, "HTTP/1.", 7) == 0))
        body.len = 0;
    if (head.len + body.len > rest.len && x->was_reset)
        return rest.len;
    ASSERT_ALWAYS(head.len + body.len <= rest.len);

    check_content(x, status, head, body);
    return head.len + body.len;
}

/* ---- an input ---- */

/* The client of --check-live. It gives up after some seconds, which a loaded machine can take. */
static void check_health(int port) {
    char address[32], body[64];
    (void)snprintf(address, sizeof address, "127.0.0.1:%d", port);
    const int status = http_get(address, "/live", body, sizeof body);
    ASSERT_ALWAYS(status == 0 || (status == 200 && strcmp(body, "live\n") == 0));
}

/* Whether this login gets the list of topics with the hidden one. It must get a list. */
static bool sees_hidden_topic(const char *login) {
    struct exchange x = {.listener = LISTENER_STRICT};
    const int fd = connect_from(0, http_broker_port(x.listener));
    ASSERT_ALWAYS(
        dprintf(fd,
                "GET " API
                "topics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Basic %s\r\n\r\n",
                login) > 0);
    exchange_receive(&x, fd);
    close(fd);

    ASSERT_ALWAYS(has(x.received, "HTTP/1.1 200 ") && has(x.received, "orders"));
    const bool sees = has(x.received, HIDDEN);
    mem_free(x.received.ptr);
    return sees;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static uint32_t inputs_count;
    struct rbuf in = {data, size > 0 ? data + size : data};
    const uint8_t first = choose_byte(&in);
    struct exchange x = {.listener = first % 8 == 7 ? LISTENER_STARTING : first % 2};
    const int port = http_broker_port(x.listener);

    /* The checks of an input would also pass on a listener that answers nothing. */
    if (inputs_count++ == 0)
        ASSERT_ALWAYS(sees_hidden_topic(LOGIN_ROOT) && !sees_hidden_topic(LOGIN_READER));

    /* Idle connections of the same address, one of which the next connection replaces. */
    int idle[PLACES_OF_ADDRESS_MAX];
    const int idle_count = first / 8 == 31 ? PLACES_OF_ADDRESS_MAX : 0;
    for (int i = 0; i < idle_count; i++)
        idle[i] = connect_from(inputs_count, port);
    if (first / 8 == 30)
        check_health(port);

    const int fd = connect_from(inputs_count, port);
    exchange_send(&x, fd, &in);
    exchange_receive(&x, fd);
    close(fd);
    for (int i = 0; i < idle_count; i++)
        close(idle[i]);

    for (size_t at = 0; at < x.received.len;)
        at += check_response(&x, (struct text){x.received.ptr + at, x.received.len - at});
    mem_free(x.sent.ptr);
    mem_free(x.received.ptr);
    return 0;
}
