/* Checks of a peer's certificates beyond OpenSSL's defaults: revocation, and expiry in a resumed session. */
#include <time.h>

#include "base/clock.h"
#include "net/tls_impl.h"

int64_t tls_seconds_of(const ASN1_TIME *at) {
    struct tm fields = {0};
    return at && ASN1_TIME_to_tm(at, &fields) == 1 ? (int64_t)timegm(&fields) : INT64_MAX;
}

int tls_accept_pinned(X509_STORE_CTX *chain, void *) {
    const X509 *shown = X509_STORE_CTX_get0_cert(chain);
    STACK_OF(X509) *pinned = X509_STORE_CTX_get1_certs(chain, X509_get_subject_name(shown));
    bool is_pinned = false;
    for (int i = 0; i < sk_X509_num(pinned); i++)
        is_pinned |= X509_cmp(sk_X509_value(pinned, i), shown) == 0;
    sk_X509_pop_free(pinned, X509_free);

    X509_STORE_CTX_set_error(chain, is_pinned ? X509_V_OK : X509_V_ERR_CERT_UNTRUSTED);
    return is_pinned;
}

int tls_name_untimely(int is_good, X509_STORE_CTX *chain) {
    const int error = X509_STORE_CTX_get_error(chain);
    if (is_good || (error != X509_V_ERR_CERT_HAS_EXPIRED && error != X509_V_ERR_CERT_NOT_YET_VALID))
        return is_good;

    const SSL *ssl = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
    char *subject = SSL_get_app_data(ssl);
    if (subject)
        tls_subject_write(X509_get_subject_name(X509_STORE_CTX_get_current_cert(chain)), subject);
    return 0;
}

/* ---- revocation ---- */

/*
 * X509_V_FLAG_CRL_CHECK would refuse all certificates of an authority without a current list, and reads only
 * one list of each authority. The lists need no check of their signatures: they come from the trusted file.
 */
int tls_refuse_revoked(int is_good, X509_STORE_CTX *chain) {
    if (!tls_name_untimely(is_good, chain))
        return 0;

    X509 *cert = X509_STORE_CTX_get_current_cert(chain);
    STACK_OF(X509_CRL) *lists = X509_STORE_CTX_get1_crls(chain, X509_get_issuer_name(cert));
    bool is_revoked = false;
    for (int i = 0; i < sk_X509_CRL_num(lists) && !is_revoked; i++) {
        X509_REVOKED *entry;
        is_revoked = X509_CRL_get0_by_cert(sk_X509_CRL_value(lists, i), &entry, cert) == 1;
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);

    if (is_revoked)
        X509_STORE_CTX_set_error(chain, X509_V_ERR_CERT_REVOKED);
    return !is_revoked;
}

void tls_lists_prepare(SSL_CTX *ctx) {
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(ctx));
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        if (!list)
            continue;

        /* Otherwise the first lookup sorts the list, on an event loop. */
        sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(list));
    }
}

/* ---- session tickets ---- */

/* Stores the first expiry of the client's chain in the ticket. A resumed session already has that time. */
static int ticket_on_issue(SSL *ssl, void *) {
    if (SSL_session_reused(ssl))
        return 1;

    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    int64_t expiry_s = INT64_MAX;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        int64_t end_s = tls_seconds_of(X509_get0_notAfter(sk_X509_value(chain, i)));
        expiry_s = end_s < expiry_s ? end_s : expiry_s;
    }
    return SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), &expiry_s, sizeof expiry_s);
}

/* An ignored ticket leads to a full handshake, in which the client can show a newer certificate. */
static SSL_TICKET_RETURN ticket_on_return(SSL *, SSL_SESSION *session, const unsigned char *, size_t,
                                          SSL_TICKET_STATUS status, void *) {
    if (status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW)
        return SSL_TICKET_RETURN_IGNORE_RENEW;

    void *data;
    size_t len;
    int64_t expiry_s = 0;
    if (SSL_SESSION_get0_ticket_appdata(session, &data, &len) == 1 && len == sizeof expiry_s)
        memcpy(&expiry_s, data, len);

    if (clock_wall_ms() / 1000 >= expiry_s)
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

void tls_limit_tickets(SSL_CTX *ctx) {
    assert(SSL_CTX_get_session_cache_mode(ctx) == SSL_SESS_CACHE_OFF); /* only a ticket resumes a session */
    SSL_CTX_set_session_ticket_cb(ctx, ticket_on_issue, ticket_on_return, NULL);
}
