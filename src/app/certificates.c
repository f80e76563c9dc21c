#include "app/certificates.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/metrics.h"
#include "net/tls.h"

#define DAY_S            ((int64_t)24 * 3600)
#define EXPIRY_WARN_DAYS 14

struct watched_date {
    struct tls *context; /* NULL: not in use */
    enum tls_part part;
    const char *setting, *value; /* value NULL: not set, so the roots are the system's */
};

static struct watched_date date_at(const struct listen_tls *t, const struct config *c, int index) {
    const struct watched_date dates[] = {
        {t->kafka, TLS_OWN, "IGGY_KAFKA_TLS_CERT_FILE", c->tls_cert_file},
        {t->kafka, TLS_CHAIN, "IGGY_KAFKA_TLS_CERT_FILE", c->tls_cert_file},
        {t->kafka, TLS_ROOTS, "IGGY_KAFKA_TLS_CLIENT_CA_FILE", c->tls_client_ca_file},
        {t->kafka, TLS_LISTS, "IGGY_KAFKA_TLS_CLIENT_CA_FILE", c->tls_client_ca_file},
        {t->bridge, TLS_ROOTS, "IGGY_KAFKA_IGGY_TLS_CA_FILE", c->iggy_tls_ca_file},
        {t->bridge, TLS_LISTS, "IGGY_KAFKA_IGGY_TLS_CA_FILE", c->iggy_tls_ca_file},
        {t->bridge, TLS_PEERS, "IGGY_KAFKA_IGGY_ADDR", c->iggy_addr},
        {t->oauth, TLS_ROOTS, "IGGY_KAFKA_SASL_OAUTHBEARER_JWKS_CA_FILE", c->oauth_ca_file},
    };
    static_assert(COUNT_OF(dates) == LISTEN_TLS_DATES, "struct listen_tls has a place for each date");

    assert(index >= 0 && index < LISTEN_TLS_DATES);
    return dates[index];
}

static struct tls_expiry date_expiry(const struct watched_date *d) {
    return d->context && d->value ? tls_expiry_of(d->context, d->part) : TLS_NO_EXPIRY;
}

/* ---- warnings ---- */

static void date_warn(const struct watched_date *d, const struct tls_expiry *e, int64_t now_s) {
    const int64_t left_s = e->at_s - now_s;

    /* A revocation list is often valid for only some days. */
    if (left_s > (d->part == TLS_LISTS ? 0 : EXPIRY_WARN_DAYS * DAY_S))
        return;
    if (d->part == TLS_CHAIN && e->at_s == tls_expiry_of(d->context, TLS_OWN).at_s)
        return;

    assert(d->value); /* without one, nothing expires */
    const struct log_field source = LTEXT(d->setting, d->value), subject = LTEXT("subject", e->subject);
    const struct log_field days = LINT("days_left", left_s / DAY_S);
    if (d->part == TLS_LISTS)
        log_line(LOG_WARN, "app", "a revocation list is out of date, so newer revocations are not known",
                 LTEXT("file", d->value), LTEXT("issuer", e->subject));
    else if (d->part == TLS_OWN && left_s <= 0)
        log_line(LOG_WARN, "app", "the TLS certificate has expired, so clients refuse it", source, subject);
    else if (d->part == TLS_OWN)
        log_line(LOG_WARN, "app", "the TLS certificate expires soon", source, days, subject);
    else if (left_s <= 0)
        log_line(LOG_WARN, "app", "a certificate has expired", source, subject);
    else
        log_line(LOG_WARN, "app", "a certificate expires soon", source, days, subject);
}

/* Whether the time of day of date_s has come in (since_s, now_s]: once a day, and at that date itself. */
static bool day_turned(int64_t date_s, int64_t since_s, int64_t now_s) {
    const int64_t ago_s = ((now_s - date_s) % DAY_S + DAY_S) % DAY_S;
    return now_s - ago_s > since_s;
}

void certificates_warn(struct listen_tls *t, const struct config *c) {
    const int64_t now_s = clock_wall_ms() / 1000;
    for (int i = 0; i < LISTEN_TLS_DATES; i++) {
        const struct watched_date d = date_at(t, c, i);
        const struct tls_expiry e = date_expiry(&d);
        if (e.at_s != t->dates_s[i] || day_turned(e.at_s, t->warned_s, now_s))
            date_warn(&d, &e, now_s);
        t->dates_s[i] = e.at_s;
    }
    t->warned_s = now_s;
}

void certificates_warn_of(struct listen_tls *t, const struct config *c, const struct tls *context) {
    for (int i = 0; i < LISTEN_TLS_DATES; i++) {
        const struct watched_date d = date_at(t, c, i);
        if (d.context == context && d.part != TLS_PEERS)
            t->dates_s[i] = INT64_MAX;
    }
    certificates_warn(t, c);
}

/* ---- metrics ---- */

void certificates_write_metrics(const struct listen_tls *t, const struct config *c, FILE *to) {
    if (t->kafka)
        metric_single(to, GATEWAY "tls_certificate_expiry_timestamp_seconds", METRIC_GAUGE,
                      "When the certificate of TLS_CERT_FILE expires, in seconds since 1970.",
                      tls_expiry_of(t->kafka, TLS_OWN).at_s);
    if (!t->kafka && !t->bridge && !t->oauth)
        return;

    const char *name = GATEWAY "tls_earliest_expiry_timestamp_seconds";
    metric_begin(to, name, METRIC_GAUGE,
                 "The earliest expiry in the file of a setting, in seconds since 1970, by kind: certificate "
                 "or revocation_list. IGGY_ADDR stands for the certificates that Iggy presents.");
    for (int i = 0; i < LISTEN_TLS_DATES; i++) {
        const struct watched_date d = date_at(t, c, i);
        const int64_t at_s = date_expiry(&d).at_s;
        if (d.part != TLS_OWN && at_s != INT64_MAX)
            metric_write(to, name, at_s, {"setting", str_of(d.setting)},
                         {"kind", str_of(d.part == TLS_LISTS ? "revocation_list" : "certificate")});
    }
}
