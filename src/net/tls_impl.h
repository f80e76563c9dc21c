/* For the other files of net/. */
#ifndef NET_TLS_IMPL_H
#define NET_TLS_IMPL_H

#include <openssl/ssl.h>

#include "net/guess.h"
#include "net/tls.h"

#define TLS_RECORD_BYTES ((size_t)16 * 1024) /* largest payload of a record */

/*
 * A new TLS connection on fd, which the caller still owns. name: the host name or IP address that the server's certificate must have; NULL: this side
 * is the server. Returns NULL if there is no memory, or if name is not valid. Any thread.
 */
MUST_USE SSL *tls_open(struct tls *t, int fd, const char *name);

/*
 * Stores the dates of a server after its handshake, for TLS_PEERS. Returns a reference, which the connection
 * holds until it closes; NULL: no memory. Any thread.
 */
MUST_USE struct tls_peer *tls_note_peer(struct tls *t, const SSL *ssl, const char *address);

/* GUESS_HTTP or GUESS_PROXY if the peer's first bytes were of that protocol; otherwise GUESS_NONE. */
enum protocol_guess tls_other_protocol(const SSL *ssl);

/* ---- tls_dates.c ---- */

#define TLS_FILE_PARTS TLS_PEERS /* the parts before this one come from files */

/* As subject_write, but a name that does not fit ends with an ellipsis. */
void tls_subject_write(const X509_NAME *name, char out[TLS_SUBJECT_BYTES]);

/* Call this before other threads use ctx. */
void tls_dates_read(SSL_CTX *ctx, struct tls_expiry out[TLS_FILE_PARTS]);

/* The list behind tls_note_peer; NULL is the empty one. The caller holds the list's lock. */
MUST_USE struct tls_peer *tls_peers_put(struct tls_peer **list, const SSL *ssl, const char *address);
struct tls_expiry tls_peers_expiry(const struct tls_peer *list);
void tls_peers_release(struct tls_peer **list);

void tls_peer_unref(struct tls_peer *s); /* any thread, without the lock; takes NULL */

/* ---- tls_verify.c ---- */

/* Seconds since 1970. INT64_MAX: `at` is NULL or not valid. */
int64_t tls_seconds_of(const ASN1_TIME *at);

/*
 * For SSL_CTX_set_verify. If a certificate is refused for its dates, this writes its subject to the
 * connection's application data: TLS_SUBJECT_BYTES, or NULL.
 */
int tls_name_untimely(int is_good, X509_STORE_CTX *chain);

/* The same, and refuses a chain if a revocation list of the context has one of its certificates. */
int tls_refuse_revoked(int is_good, X509_STORE_CTX *chain);

/* For SSL_CTX_set_cert_verify_callback: accepts only a peer whose own certificate is in the context. */
int tls_accept_pinned(X509_STORE_CTX *chain, void *unused);

/* Call this once, before other threads use ctx. */
void tls_lists_prepare(SSL_CTX *ctx);

/* A ticket of this server's context resumes no session after a certificate of the client has expired. */
void tls_limit_tickets(SSL_CTX *ctx);
#endif
