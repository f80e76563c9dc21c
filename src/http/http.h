/*
 * A small HTTP server for health checks, metrics and the console. It answers GET and HEAD, and a page treats
 * OPTIONS as GET. Pages may block, because the server has its own threads.
 *
 * A request is local if it comes from a loopback address, its Host header is an IP address or localhost, and it shows no sign of a proxy. Each
 * page decides whether other requests need a login. Without the check of the Host header, a web page could point its own name to a loopback address, and read the pages through the browser of
 * a user of this machine (DNS rebinding).
 */
#ifndef HTTP_HTTP_H
#define HTTP_HTTP_H

#include <stdio.h>

#include "base/base.h"

struct MHD_Connection;
struct http;

struct http_request {
    bool local;
    bool has_safe_host;  /* an IP address or localhost, and not through a proxy */
    bool has_inner_host; /* has_safe_host, or the same with a name without a dot, as of a container */
    bool is_forwarded;   /* it shows a sign of a proxy, so peer is not the client */
    bool is_public;      /* the server is not on a loopback address */
    char peer[64];       /* its IP address */
    struct MHD_Connection *connection;
};

/* An argument in the URL, as in "/metrics?detail=partitions"; valid as long as the request. NULL: there is none. */
const char *http_argument(const struct http_request *r, const char *name);

/* Decoded, and valid as long as the request. Both may contain any bytes. */
struct http_pair {
    struct str name, value;
};

/* The first count_max arguments in the URL. Returns how many were written. */
int http_arguments(const struct http_request *r, struct http_pair *out, int count_max);

struct http_page {
    const char *path;         /* "/live" */
    const char *content_type; /* of the body */
    /* Write the body, and return the HTTP status. Several threads call this at the same time. */
    int (*write)(void *user, const struct http_request *r, FILE *to);
    int rank; /* 0 to 2; places are kept for each higher rank, so that slow pages keep out no health check */
};

/*
 * Check a login with HTTP Basic; name.len -1: the request has none. Returns 200 if the user may read the page. Otherwise writes the reason, and
 * returns the HTTP status. May block.
 */
typedef int http_login_fn(void *user, const struct http_request *r, struct str name, struct str password,
                          FILE *to);

/* Calls login with the request's name and password, and returns its result. */
int http_log_in(const struct http_request *r, http_login_fn *login, void *user, FILE *to);

/*
 * As http_page.write, for all other paths; checks logins itself. Returns 0 for an unknown path, and otherwise
 * sets type_out to a static text. The connection closes after the answer, because the idle connections of
 * browsers would use up the places.
 */
typedef int http_site_fn(void *user, const struct http_request *r, const char *path, const char **type_out,
                         FILE *to);

struct http_settings {
    const char *address;           /* "IP:port"; port 0: any */
    const struct http_page *pages; /* borrowed as long as the server */
    int pages_count;
    bool trusts_nobody; /* no request is local */
    http_site_fn *site; /* may be NULL */
    void *user;
    const char *cert_file, *key_file; /* PEM; borrowed as long as the server; NULL: without TLS */
};

/*
 * Bind, and begin to answer.
 * ST_INVALID: not an address; ST_IN_USE; ST_IO (errno, or 0: no thread could be started); ST_NO_MEMORY
 * ST_CORRUPT: the TLS files cannot be used
 */
MUST_USE enum status http_new(const struct http_settings *settings, struct http **out);

/* Read the TLS files again, which closes open connections. Statuses as http_new; a failure changes nothing. */
MUST_USE enum status http_reload(struct http *h);

int http_port(const struct http *h); /* the bound one */

/* Close all connections, after the pages that are being written. Takes NULL. */
void http_free(struct http *h);

/*
 * Read one page of an HTTP server. Blocks for some seconds at most. Returns the HTTP status; 0: no answer.
 * address   "IP:port"
 * body_out  the beginning of the body, terminated; without an answer, the reason
 */
MUST_USE int http_get(const char *address, const char *path, char *body_out, size_t body_bytes);

/* The same with TLS. The certificate is not checked, because the request contains no secret. */
MUST_USE int https_get(const char *address, const char *path, char *body_out, size_t body_bytes);
#endif
