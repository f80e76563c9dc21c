/* TLS contexts: the own certificate, and the trusted ones. OpenSSL, TLS 1.2 and newer. */
#ifndef NET_TLS_H
#define NET_TLS_H

#include "base/base.h"

struct tls;

#define TLS_REASON_BYTES 512

/*
 * For outgoing connections.
 * ca_file     PEM file with root certificates and revocation lists; NULL: those of the system
 * reason_out  on failure: one sentence with the file and the cause
 * ST_INVALID: the file is not readable, or not PEM; ST_NO_MEMORY
 */
MUST_USE enum status tls_client_new(const char *ca_file, struct tls **out, char reason_out[TLS_REASON_BYTES]);

/*
 * As tls_client_new, but the server's own certificate must be in cert_file. Its names, dates and authority do
 * not count. Not for tls_reload.
 */
MUST_USE enum status tls_pinned_client_new(const char *cert_file, struct tls **out,
                                           char reason_out[TLS_REASON_BYTES]);

struct tls_server_settings {
    const char *cert_file, *key_file; /* PEM: the certificate with its chain, and its key */
    const char *client_ca_file;       /* as ca_file above, for clients; NULL: clients need no certificate */
    bool client_may_hide;             /* a client may have no certificate, but not one from another root */
};

/* For accepted connections. Statuses as tls_client_new; ST_INVALID also if key and certificate do not match. */
MUST_USE enum status tls_server_new(const struct tls_server_settings *settings, struct tls **out,
                                    char reason_out[TLS_REASON_BYTES]);

/*
 * Read the files again, for new connections. Earlier sessions cannot be resumed afterwards. Nothing changes on
 * failure. Any thread.
 */
MUST_USE enum status tls_reload(struct tls *t, char reason_out[TLS_REASON_BYTES]);

enum tls_part {
    TLS_OWN,   /* the first certificate of cert_file */
    TLS_CHAIN, /* all certificates of cert_file */
    TLS_ROOTS, /* the certificates of the CA file */
    TLS_LISTS, /* its revocation lists: their "next update" and issuer */
    TLS_PEERS, /* for each server that is connected, or was at the latest handshake: its latest chain */
};

#define TLS_SUBJECT_BYTES 104 /* fits into the reason of a failed connection */

struct tls_expiry {
    int64_t at_s;                    /* since 1970 */
    char subject[TLS_SUBJECT_BYTES]; /* terminated; a longer one is cut */
};
#define TLS_NO_EXPIRY ((struct tls_expiry){.at_s = INT64_MAX})

/* The earliest expiry in a part of the context; TLS_NO_EXPIRY: the part is empty. Any thread. */
struct tls_expiry tls_expiry_of(struct tls *t, enum tls_part part);

/* Whether the own certificate of a server's context is valid for a host name or an IP address. Any thread. */
bool tls_is_valid_for(struct tls *t, const char *host);

void tls_free(struct tls *t); /* after its last connection; takes NULL */
#endif
