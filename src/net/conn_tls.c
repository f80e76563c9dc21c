/*
 * TLS on a conn's socket: shake hands, then bytes in and out as recv and send would. OpenSSL holds at most a record of either
 * direction. What it has read from the socket and not handed out is not seen by poll: `more` says that there may be some.
 */
#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/crc32c.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/conn_impl.h"
#include "net/refusals.h"
#include "net/subject.h"
#include "net/tls_impl.h"

#define NO_CERTIFICATE   "the client sent no certificate"
#define NOT_ACCEPTED     "the client does not accept the server's certificate"
#define WARNING_PAUSE_MS 60000 /* between two warnings about handshakes that fail for the same reason */

struct conn_tls {
    SSL *ssl;
    bool shaking;
    bool wants_write; /* what goes on when the socket takes more: the handshake, or reading */
    bool more;        /* reading stopped before OpenSSL had nothing left */
    bool broken;      /* it failed: nothing goes in or out any more */
    char failed[168];
    char untimely[TLS_SUBJECT_BYTES]; /* the subject of a certificate that failed for its dates */
    struct tls_peer *server;          /* a reference, of an outgoing connection */
};

enum status conn_tls_new(struct conn *c, const char *name) {
    struct conn_tls *tls = mem_take_zeroed(1, sizeof *tls);
    if (!tls)
        return ST_NO_MEMORY;
    tls->ssl = tls_open(c->home->settings->tls, c->fd, name);
    if (!tls->ssl || !SSL_set_app_data(tls->ssl, tls->untimely)) {
        SSL_free(tls->ssl);
        mem_free(tls);
        return ST_NO_MEMORY;
    }
    tls->shaking = true;
    tls->wants_write = name != NULL; /* who connects speaks first */
    c->tls = tls;
    return ST_OK;
}

void conn_tls_free(struct conn *c) {
    if (!c->tls)
        return;
    SSL_free(c->tls->ssl);
    tls_peer_unref(c->tls->server);
    mem_free(c->tls);
    c->tls = NULL;
}

bool conn_tls_is_shaking(const struct conn *c) {
    return c->tls && c->tls->shaking;
}

bool conn_tls_has_sent(const struct conn *c) {
    return c->tls && BIO_number_written(SSL_get_wbio(c->tls->ssl)) > 0;
}

bool conn_tls_wants_write(const struct conn *c) {
    return c->tls && c->tls->wants_write;
}

bool conn_tls_has_more(const struct conn *c) {
    return c->tls && c->tls->more;
}

const char *conn_tls_failed(const struct conn *c) {
    return c->tls ? c->tls->failed : "";
}

/* --- the handshake --- */

/* The usual mistakes of clients, in clearer words than OpenSSL's. NULL: another error. */
static const char *client_mistake(unsigned long error) {
    switch (ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0) {
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
        return "the client does not use TLS";
    case SSL_R_UNSUPPORTED_PROTOCOL:
        return "the client uses a version of TLS before 1.2";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return NO_CERTIFICATE;
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return NOT_ACCEPTED;
    default:
        return NULL;
    }
}

/*
 * Each reason has its own limit, so a port scanner does not hide an expired certificate. A probe that sends
 * nothing causes no warning. The caller of an outgoing connection logs that connection's failure.
 * The rate limit ignores the certificate's subject, so all expired certificates count as one reason.
 */
static void handshake_log(const struct conn *c, const char *cause) {
    static struct log_limit limits[256];
    struct log_limit *limit = &limits[crc32c(0, cause, strlen(cause)) % COUNT_OF(limits)];
    const SSL *ssl = c->tls->ssl;
    int64_t suppressed = 0;
    bool is_refusal = SSL_is_server(ssl) && BIO_number_read(SSL_get_rbio(ssl)) > 0;
    bool warns = is_refusal && log_limit_pass(limit, WARNING_PAUSE_MS, &suppressed);

    const char *subject = c->tls->untimely;
    char reason[sizeof c->tls->failed + TLS_SUBJECT_BYTES + 2];
    snprintf(reason, sizeof reason, "%s%s%s", cause, subject[0] ? ": " : "", subject);

    if (is_refusal)
        refusals_add(c->peer, "", "", reason);
    log_line(warns ? LOG_WARN : LOG_DEBUG, "net", "TLS handshake failed", LTEXT("peer", c->peer),
             LTEXT("reason", reason), LINT("suppressed", suppressed),
             strcmp(reason, NO_CERTIFICATE) == 0 ? LTEXT("setting", "IGGY_KAFKA_TLS_CLIENT_AUTH")
                                                 : (struct log_field){0});
}

static enum status handshake_fails(struct conn *c, int error) {
    struct conn_tls *tls = c->tls;
    long verified = SSL_get_verify_result(tls->ssl);
    const char *why = ERR_reason_error_string(ERR_peek_error());
    const char *mistake = SSL_is_server(tls->ssl) ? client_mistake(ERR_peek_error()) : NULL;
    const enum protocol_guess other = tls_other_protocol(tls->ssl);
    if (other == GUESS_PROXY && SSL_is_server(tls->ssl))
        mistake = proxy_advice;
    if (other == GUESS_HTTP && !SSL_is_server(tls->ssl))
        why = "this port speaks plain HTTP; check the port's number";

    enum status st = ST_IO;
    if (verified != X509_V_OK && error == SSL_ERROR_SSL) {
        st = ST_INVALID;
        why = X509_verify_cert_error_string(verified);
    } else if (!why) {
        why = SSL_is_server(tls->ssl) ? "the connection was closed" : TLS_SERVER_CLOSED;
    }
    ERR_clear_error();
    tls->broken = true;
    snprintf(tls->failed, sizeof tls->failed, "%s: %s",
             st == ST_INVALID ? "the certificate is not good" : "no TLS", why);

    const struct tls_expiry own = tls_expiry_of(c->home->settings->tls, TLS_CHAIN);
    if (mistake && strcmp(mistake, NOT_ACCEPTED) == 0 && own.at_s <= clock_wall_ms() / 1000) {
        mistake = NOT_ACCEPTED ": certificate has expired";
        memcpy(tls->untimely, own.subject, sizeof own.subject);
    }
    handshake_log(c, mistake ? mistake : tls->failed);

    const size_t len = strlen(tls->failed);
    if (tls->untimely[0])
        snprintf(tls->failed + len, sizeof tls->failed - len, ": %s", tls->untimely);
    return st;
}

enum status conn_tls_shake(struct conn *c) {
    struct conn_tls *tls = c->tls;
    ERR_clear_error();
    int done = SSL_do_handshake(tls->ssl);
    int error = done == 1 ? SSL_ERROR_NONE : SSL_get_error(tls->ssl, done);
    tls->wants_write = error == SSL_ERROR_WANT_WRITE;
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
        return ST_AGAIN;
    if (error != SSL_ERROR_NONE)
        return handshake_fails(c, error);
    if (!SSL_is_server(tls->ssl))
        tls->server = tls_note_peer(c->home->settings->tls, tls->ssl, c->peer);
    tls->shaking = false;
    tls->more = true; /* the first frame may have come with the end of it */
    return ST_OK;
}

enum status conn_subject(const struct conn *c, char out[CONN_SUBJECT_BYTES]) {
    const X509 *shown = c->tls ? SSL_get0_peer_certificate(c->tls->ssl) : NULL;
    return shown ? subject_write(X509_get_subject_name(shown), out, CONN_SUBJECT_BYTES) : ST_NOT_FOUND;
}

/* --- bytes --- */

/* What an error of OpenSSL means to a caller of recv or send: 0 for the end, else -1 and errno. */
static ssize_t conn_tls_outcome(struct conn_tls *tls, int error) {
    ERR_clear_error();
    if (error == SSL_ERROR_ZERO_RETURN)
        return 0;
    bool later = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE;
    if (!later)
        tls->broken = true;
    errno = later ? EAGAIN : EIO;
    return -1;
}

ssize_t conn_tls_recv(struct conn *c, void *out, size_t len) {
    struct conn_tls *tls = c->tls;
    size_t got = 0;
    int n = 1;
    if (tls->broken) {
        errno = EIO;
        return -1;
    }
    ERR_clear_error();
    while (got < len && n > 0) {
        size_t room = len - got < INT32_MAX ? len - got : INT32_MAX;
        n = SSL_read(tls->ssl, (uint8_t *)out + got, (int)room);
        got += n > 0 ? (size_t)n : 0;
    }
    int error = n > 0 ? SSL_ERROR_NONE : SSL_get_error(tls->ssl, n);
    tls->wants_write = error == SSL_ERROR_WANT_WRITE; /* an answer to a change of keys */
    c->blocked |= tls->wants_write;
    bool dry = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE;
    tls->more = !dry;
    ssize_t outcome = n > 0 ? 0 : conn_tls_outcome(tls, error);
    if (got > 0) /* the next call reports an end or an error, because `more` is set */
        return (ssize_t)got;
    tls->more = false;
    return outcome;
}

ssize_t conn_tls_send(struct conn *c, const void *data, size_t len) {
    struct conn_tls *tls = c->tls;
    if (tls->broken) {
        errno = EIO;
        return -1;
    }
    ERR_clear_error();
    int n = SSL_write(tls->ssl, data, (int)len);
    if (n > 0)
        return n;
    int error = SSL_get_error(tls->ssl, n);
    /* To read first is asked for in handshakes only, and there is no second one. */
    return conn_tls_outcome(tls, error == SSL_ERROR_WANT_WRITE ? error : SSL_ERROR_SSL);
}

void conn_tls_say_end(struct conn *c) {
    struct conn_tls *tls = c->tls;
    if (!tls || tls->broken || tls->shaking)
        return;
    ERR_clear_error();
    (void)SSL_shutdown(tls->ssl);
    ERR_clear_error();
}
