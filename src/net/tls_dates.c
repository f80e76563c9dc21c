/* The dates of a context's certificates and revocation lists, and of the servers that it connects to. */
#include <stdatomic.h>
#include <stdio.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "net/conn.h"
#include "net/subject.h"
#include "net/tls_impl.h"

struct tls_peer {
    struct tls_peer *next;
    atomic_int refs; /* one of the list, and one of each connection */
    char address[CONN_ADDRESS_BYTES];
    struct tls_expiry expiry;
};

void tls_subject_write(const X509_NAME *name, char out[TLS_SUBJECT_BYTES]) {
    static const char ellipsis[] = "...";
    if (subject_write(name, out, TLS_SUBJECT_BYTES) == ST_OK)
        return;

    const struct str kept = utf8_cut(str_of(out), TLS_SUBJECT_BYTES - (int32_t)sizeof ellipsis);
    memcpy(out + kept.len, ellipsis, sizeof ellipsis);
}

static void expiry_add(struct tls_expiry *earliest, const ASN1_TIME *at, const X509_NAME *name) {
    const int64_t at_s = tls_seconds_of(at);
    if (at_s < earliest->at_s) {
        earliest->at_s = at_s;
        tls_subject_write(name, earliest->subject);
    }
}

static void expiry_add_certificate(struct tls_expiry *earliest, const X509 *cert) {
    if (cert)
        expiry_add(earliest, X509_get0_notAfter(cert), X509_get_subject_name(cert));
}

void tls_dates_read(SSL_CTX *ctx, struct tls_expiry out[TLS_FILE_PARTS]) {
    for (int i = 0; i < TLS_FILE_PARTS; i++)
        out[i] = TLS_NO_EXPIRY;

    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(ctx, &chain);
    expiry_add_certificate(&out[TLS_OWN], SSL_CTX_get0_certificate(ctx));
    out[TLS_CHAIN] = out[TLS_OWN];
    for (int i = 0; i < sk_X509_num(chain); i++)
        expiry_add_certificate(&out[TLS_CHAIN], sk_X509_value(chain, i));

    STACK_OF(X509_OBJECT) *trusted = X509_STORE_get0_objects(SSL_CTX_get_cert_store(ctx));
    for (int i = 0; i < sk_X509_OBJECT_num(trusted); i++) {
        const X509_OBJECT *object = sk_X509_OBJECT_value(trusted, i);
        const X509_CRL *list = X509_OBJECT_get0_X509_CRL(object);
        expiry_add_certificate(&out[TLS_ROOTS], X509_OBJECT_get0_X509(object));
        if (list)
            expiry_add(&out[TLS_LISTS], X509_CRL_get0_nextUpdate(list), X509_CRL_get_issuer(list));
    }
}

/* ---- servers ---- */

void tls_peer_unref(struct tls_peer *s) {
    if (s && atomic_fetch_sub(&s->refs, 1) == 1)
        mem_free(s);
}

static void peers_drop_first(struct tls_peer **list) {
    struct tls_peer *s = *list;
    *list = s->next;
    tls_peer_unref(s);
}

struct tls_peer *tls_peers_put(struct tls_peer **list, const SSL *ssl, const char *address) {
    assert(!SSL_is_server(ssl));

    /* A node can return under another address, so its former one must not keep an old date for ever. */
    struct tls_peer *s = NULL;
    while (*list) {
        if (strcmp((*list)->address, address) == 0)
            s = *list;
        if (*list != s && atomic_load(&(*list)->refs) == 1)
            peers_drop_first(list);
        else
            list = &(*list)->next;
    }

    if (!s) {
        s = *list = mem_take_zeroed(1, sizeof *s);
        if (!s)
            return NULL;
        atomic_init(&s->refs, 1);
        snprintf(s->address, sizeof s->address, "%s", address);
    }

    /* The chain ends with a root of this context. */
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    s->expiry = TLS_NO_EXPIRY;
    expiry_add_certificate(&s->expiry, SSL_get0_peer_certificate(ssl));
    for (int i = 1; i < sk_X509_num(chain) - 1; i++)
        expiry_add_certificate(&s->expiry, sk_X509_value(chain, i));

    atomic_fetch_add(&s->refs, 1);
    return s;
}

struct tls_expiry tls_peers_expiry(const struct tls_peer *list) {
    struct tls_expiry earliest = TLS_NO_EXPIRY;
    for (const struct tls_peer *s = list; s; s = s->next)
        if (s->expiry.at_s < earliest.at_s)
            earliest = s->expiry;
    return earliest;
}

void tls_peers_release(struct tls_peer **list) {
    while (*list)
        peers_drop_first(list);
}
