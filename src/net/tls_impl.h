/* For the other files of net/. */
#ifndef NET_TLS_IMPL_H
#define NET_TLS_IMPL_H

#include <openssl/ssl.h>

#include "net/tls.h"

#define TLS_RECORD_BYTES ((size_t)16 * 1024) /* largest payload of a record */

/*
 * A new TLS connection on fd, which the caller still owns. name: the host name or IP address that the server's certificate must have; NULL: this side
 * is the server. Returns NULL if there is no memory, or if name is not valid. Any thread.
 */
SSL *tls_open(struct tls *t, int fd, const char *name) MUST_USE;

/* ---- tls_verify.c ---- */

/* Seconds since 1970. INT64_MAX: `at` is NULL or not valid. */
int64_t tls_seconds_of(const ASN1_TIME *at);

/* For SSL_CTX_set_verify: refuses a chain if a revocation list of the context has one of its certificates. */
int tls_refuse_revoked(int is_good, X509_STORE_CTX *chain);

/* For SSL_CTX_set_cert_verify_callback: accepts only a peer whose own certificate is in the context. */
int tls_accept_pinned(X509_STORE_CTX *chain, void *unused);

/* Call this once, before other threads use ctx. Returns the time for tls_lists_due_s. */
int64_t tls_lists_prepare(SSL_CTX *ctx);

/* A ticket of this server's context resumes no session after a certificate of the client has expired. */
void tls_limit_tickets(SSL_CTX *ctx);
#endif
