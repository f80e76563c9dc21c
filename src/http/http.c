/* libmicrohttpd has a thread for each connection, so a page that blocks delays no other. */
#include "http/http.h"

#include <errno.h>
#include <fcntl.h>
#include <microhttpd.h>
#include <unistd.h>

#include "base/address.h"
#include "base/mem.h"
#include "http/host.h"
#include "http/places.h"
#include "net/listener.h"

#define THREADS_MAX        (4U * PLACES_MAX) /* a connection that was replaced takes a moment to end */
#define THREAD_STACK_BYTES ((size_t)256 << 10)
#define IDLE_SECONDS       5U
#define TEXT               "text/plain; charset=utf-8"
#define CHALLENGE          "Basic realm=\"iggy-gateway-kafka\", charset=\"UTF-8\""
#define PEM_BYTES_MAX      ((size_t)1 << 20)
#define TLS_VERSIONS       "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"
#define POLICY                                                                                      \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

struct http {
    struct http_settings settings;
    int fd, port; /* the daemon has a copy of fd */
    bool is_public;
    struct MHD_Daemon *daemon;
    struct places places;
};

/* ---- pages ---- */

static int write_pages(const struct http *h, FILE *to) {
    fputs("This server has these pages:\n", to);
    for (int i = 0; i < h->settings.pages_count; i++)
        fprintf(to, "%s\n", h->settings.pages[i].path);
    return MHD_HTTP_NOT_FOUND;
}

static const char *header_of(struct MHD_Connection *c, const char *name) {
    return MHD_lookup_connection_value(c, MHD_HEADER_KIND, name);
}

static enum MHD_Result find_proxy_header(void *is_found, enum MHD_ValueKind, const char *name, const char *) {
    *(bool *)is_found |= http_header_is_of_proxy(name);
    return MHD_YES;
}

/* nginx adds no header by default, but can show itself by HTTP/1.0 with a Host, which no browser sends. */
static bool is_forwarded(struct MHD_Connection *c, const char *version) {
    bool is_found = strcmp(version, MHD_HTTP_VERSION_1_0) == 0 && header_of(c, MHD_HTTP_HEADER_HOST);
    MHD_get_connection_values(c, MHD_HEADER_KIND, find_proxy_header, &is_found);
    return is_found;
}

/* Returns whether the peer has a loopback address. */
static bool read_peer(struct MHD_Connection *c, char out[PLACE_PEER_BYTES]) {
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(c, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    return info && http_peer_is_loopback(info->client_addr, out, PLACE_PEER_BYTES);
}

static struct http_request read_request(const struct http *h, struct MHD_Connection *c, const char *version) {
    const char *header = header_of(c, MHD_HTTP_HEADER_HOST);
    const struct str host = header ? str_of(header) : STR_NULL;
    struct http_request r = {
        .is_forwarded = is_forwarded(c, version), .is_public = h->is_public, .peer = "?", .connection = c};
    r.has_safe_host = http_host_is_safe(host) && !r.is_forwarded;
    r.has_inner_host = http_host_is_inner(host) && !r.is_forwarded;
    r.local = read_peer(c, r.peer) && r.has_safe_host && !h->settings.trusts_nobody;
    return r;
}

const char *http_argument(const struct http_request *r, const char *name) {
    return MHD_lookup_connection_value(r->connection, MHD_GET_ARGUMENT_KIND, name);
}

struct http_pairs {
    struct http_pair *all;
    int count, count_max;
};

static enum MHD_Result add_pair(void *user, enum MHD_ValueKind, const char *name, size_t name_bytes,
                                const char *value, size_t value_bytes) {
    struct http_pairs *pairs = user;
    if (pairs->count == pairs->count_max)
        return MHD_NO;

    pairs->all[pairs->count++] =
        (struct http_pair){{name, (int32_t)name_bytes}, {value ? value : "", (int32_t)value_bytes}};
    return MHD_YES;
}

int http_arguments(const struct http_request *r, struct http_pair *out, int count_max) {
    struct http_pairs pairs = {out, 0, count_max};
    MHD_get_connection_values_n(r->connection, MHD_GET_ARGUMENT_KIND, add_pair, &pairs);
    return pairs.count;
}

int http_log_in(const struct http_request *r, http_login_fn *login, void *user, FILE *to) {
    char *password = NULL, *name = MHD_basic_auth_get_username_password(r->connection, &password);
    int status = login(user, r, name ? str_of(name) : STR_NULL, password ? str_of(password) : STR(""), to);
    if (password)
        explicit_bzero(password, strlen(password));
    MHD_free(password);
    MHD_free(name);
    return status;
}

/* OPTIONS is the default method of HAProxy's health checks. page: NULL if no page has the path. */
static const char *methods_of(const struct http_page *page) {
    return page ? "GET, HEAD, OPTIONS" : "GET, HEAD";
}

/* Returns the HTTP status. page: NULL if no page has the path. site_type_out: set if the site has answered. */
static int write_body(const struct http *h, const struct http_page *page, struct MHD_Connection *c,
                      const char *method, const char *path, const char *version, const char **site_type_out,
                      FILE *to) {
    const struct http_request r = read_request(h, c, version);
    const bool is_allowed = strcmp(method, MHD_HTTP_METHOD_GET) == 0 ||
                            strcmp(method, MHD_HTTP_METHOD_HEAD) == 0 ||
                            (page && strcmp(method, MHD_HTTP_METHOD_OPTIONS) == 0);
    if (!is_allowed) {
        fprintf(to, "This path only has the methods %s.\n", methods_of(page));
        return MHD_HTTP_METHOD_NOT_ALLOWED;
    }
    if (!page) {
        int status = h->settings.site ? h->settings.site(h->settings.user, &r, path, site_type_out, to) : 0;
        return status ? status : write_pages(h, to);
    }
    return page->write(h->settings.user, &r, to);
}

static const struct http_page *find_page(const struct http *h, const char *path) {
    for (int i = 0; i < h->settings.pages_count; i++)
        if (strcmp(h->settings.pages[i].path, path) == 0)
            return &h->settings.pages[i];
    return NULL;
}

/* Owns body, which malloc has returned. */
static enum MHD_Result send_answer(struct MHD_Connection *c, int status, const struct http_page *page,
                                   const char *site_type, char *body, size_t body_bytes) {
    const char *content_type = page ? page->content_type : site_type ? site_type : TEXT;
    const bool of_site = site_type != NULL;
    struct MHD_Response *response = MHD_create_response_from_buffer(body_bytes, body, MHD_RESPMEM_MUST_FREE);
    if (!response) {
        mem_free(body);
        return MHD_NO;
    }
    const struct {
        const char *name, *value;
        bool is_sent;
    } headers[] = {{MHD_HTTP_HEADER_CONTENT_TYPE, content_type, true},
                   {MHD_HTTP_HEADER_CACHE_CONTROL, "no-store", true},
                   {"X-Content-Type-Options", "nosniff", true},
                   {"Content-Security-Policy", POLICY, of_site},
                   {"Cross-Origin-Resource-Policy", "same-origin", of_site},
                   {"Referrer-Policy", "no-referrer", of_site},
                   {MHD_HTTP_HEADER_CONNECTION, "close", of_site},
                   {MHD_HTTP_HEADER_ALLOW, methods_of(page), status == MHD_HTTP_METHOD_NOT_ALLOWED},
                   {MHD_HTTP_HEADER_WWW_AUTHENTICATE, CHALLENGE, status == MHD_HTTP_UNAUTHORIZED}};
    enum MHD_Result done = MHD_YES;
    for (size_t i = 0; i < COUNT_OF(headers) && done; i++)
        if (headers[i].is_sent)
            done = MHD_add_response_header(response, headers[i].name, headers[i].value);
    if (done)
        done = MHD_queue_response(c, (unsigned)status, response);
    MHD_destroy_response(response);
    return done;
}

static bool has_body(struct MHD_Connection *c) {
    const char *length = header_of(c, MHD_HTTP_HEADER_CONTENT_LENGTH);
    return (length && strcmp(length, "0") != 0) || header_of(c, MHD_HTTP_HEADER_TRANSFER_ENCODING);
}

static struct place *place_of(struct MHD_Connection *c) {
    return MHD_get_connection_info(c, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static enum MHD_Result answer_request(void *user, struct MHD_Connection *c, const char *path,
                                      const char *method, const char *version, const char *, size_t *,
                                      void **begun) {
    struct http *h = user;
    const struct http_page *page = find_page(h, path);
    char *body = NULL;
    size_t body_bytes = 0;

    /* A response to the head alone closes the connection. So a body is never read. */
    if (!*begun && !has_body(c)) {
        *begun = c;
        return MHD_YES;
    }

    FILE *to = open_memstream(&body, &body_bytes);
    if (!to)
        return MHD_NO;
    const char *site_type = NULL;
    int status = MHD_HTTP_SERVICE_UNAVAILABLE;
    if (place_begin_answer(&h->places, place_of(c), page ? page->rank : 0))
        status = write_body(h, page, c, method, path, version, &site_type, to);
    else
        fputs("Too many requests are under way. Try again later.\n", to);
    place_end_answer(&h->places, place_of(c));
    if (fclose(to) != 0) {
        mem_free(body);
        return MHD_NO;
    }
    return send_answer(c, status, page, site_type, body, body_bytes);
}

static void on_connection(void *user, struct MHD_Connection *c, void **place,
                          enum MHD_ConnectionNotificationCode code) {
    struct http *h = user;
    if (code == MHD_CONNECTION_NOTIFY_CLOSED) {
        place_leave(&h->places, *place, h->settings.cert_file != NULL);
        *place = NULL;
        return;
    }

    char peer[PLACE_PEER_BYTES] = "?";
    read_peer(c, peer);
    *place = place_take(&h->places, MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
                        peer);
}

/* ---- life ---- */

/* out: PEM_BYTES_MAX zeroed bytes. They stay empty if the file is not readable. */
static void read_pem(const char *path, char *out) {
    FILE *file = fopen(path, "re");
    if (!file)
        return;
    (void)!fread(out, 1, PEM_BYTES_MAX - 1, file);
    fclose(file);
}

/* cert, key: PEM, or NULL. Without MHD_USE_ITC, the stop of a daemon would shut down the shared socket. */
static struct MHD_Daemon *start_daemon(struct http *h, char *cert, char *key) {
    struct MHD_OptionItem tls[] = {{cert ? MHD_OPTION_HTTPS_MEM_CERT : MHD_OPTION_END, 0, cert},
                                   {MHD_OPTION_HTTPS_MEM_KEY, 0, key},
                                   {MHD_OPTION_HTTPS_PRIORITIES, 0, TLS_VERSIONS},
                                   {MHD_OPTION_END, 0, NULL}};
    const unsigned flags = MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC |
                           (cert ? MHD_USE_TLS : 0U);
    const int fd = fcntl(h->fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return NULL;

    /* libmicrohttpd closes fd also when it refuses the certificate or gets no thread. */
    return MHD_start_daemon(flags, 0, NULL, NULL, answer_request, h, MHD_OPTION_LISTEN_SOCKET, fd,
                            MHD_OPTION_CONNECTION_LIMIT, THREADS_MAX, MHD_OPTION_NOTIFY_CONNECTION,
                            on_connection, h, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS,
                            MHD_OPTION_THREAD_STACK_SIZE, THREAD_STACK_BYTES, MHD_OPTION_ARRAY, tls,
                            MHD_OPTION_END);
}

enum status http_reload(struct http *h) {
    char *cert = NULL, *key = NULL;
    if (h->settings.cert_file) {
        cert = mem_take_zeroed(2, PEM_BYTES_MAX);
        if (!cert)
            return ST_NO_MEMORY;
        key = cert + PEM_BYTES_MAX;
        read_pem(h->settings.cert_file, cert);
        read_pem(h->settings.key_file, key);
    }

    struct MHD_Daemon *daemon = start_daemon(h, cert, key);
    if (key)
        explicit_bzero(key, strlen(key));
    mem_free(cert);
    errno = 0;
    if (!daemon)
        return h->settings.cert_file ? ST_CORRUPT : ST_IO;

    if (h->daemon)
        MHD_stop_daemon(h->daemon);
    h->daemon = daemon;
    return ST_OK;
}

enum status http_new(const struct http_settings *settings, struct http **out) {
    struct http *h = mem_take_zeroed(1, sizeof *h);
    if (!h)
        return ST_NO_MEMORY;
    h->settings = *settings;
    h->is_public = !address_is_loopback(settings->address);
    places_init(&h->places);
    enum status st = listener_socket(settings->address, &h->fd, &h->port);
    if (!st && (st = http_reload(h)))
        close(h->fd);
    if (st)
        mem_free(h);
    else
        *out = h;
    return st;
}

int http_port(const struct http *h) {
    return h->port;
}

void http_free(struct http *h) {
    if (!h)
        return;
    MHD_stop_daemon(h->daemon);
    close(h->fd);
    places_release(&h->places);
    mem_free(h);
}
