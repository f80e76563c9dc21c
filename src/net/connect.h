/* Outgoing connections: struct conn, as for accepted ones (net/conn.h). */
#ifndef NET_CONNECT_H
#define NET_CONNECT_H

#include "net/conn.h"

struct connector;
struct known_host;

struct connector_settings {
    struct loop *loop;                    /* of all its connections */
    const struct conn_protocol *protocol; /* borrowed, as budget and tls of conn */
    struct conn_settings conn;
    void *user; /* connector_user(conn) */

    /* Borrowed until the loop has stopped, because a lookup can outlast its attempt. */
    struct known_host *known;
};

/* ST_NO_MEMORY. */
MUST_USE enum status connector_new(const struct connector_settings *settings, struct connector **out);

/* One attempt to connect. Embedded by its user. */
struct connect {
    struct op op;      /* after op_init on the connector's loop; can be cancelled */
    struct conn *conn; /* out, with ST_OK; on_open runs next */
    const char
        *failed; /* out, otherwise: the reason, such as "connection refused"; valid until the next attempt */
    void *state; /* private to connect.c */
};

/*
 * Look up host, a name or an IP address, and try its addresses one after the other, with a TLS handshake if conn.tls is set. On the loop.
 * A name is looked up only if settings.known requires it. The caller reports failures to known_host_invalidate.
 * tls_name    the name that the certificate must have; NULL: host
 * timeout_ms  for everything together
 * op.status   ST_OK; ST_UNAVAILABLE: no address answers, or no such host; ST_TIMED_OUT; ST_INVALID: the certificate is not valid; ST_CANCELED;
 *             ST_NO_MEMORY
 */
void connector_connect(struct connector *c, struct connect *attempt, const char *host, int port,
                       const char *tls_name, int64_t timeout_ms);

/* After on_closed of all its connections, on the loop, or after the loop has stopped. Takes NULL. */
void connector_free(struct connector *c);

void *connector_user(const struct conn *c); /* settings.user of the connector that made c */
#endif
