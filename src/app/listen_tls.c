#include "app/listen_tls.h"

#include <sys/stat.h>

#include "app/certificates.h"
#include "base/address.h"
#include "base/clock.h"
#include "base/logging.h"
#include "net/tls.h"
#include "oauth/key_source.h"

#define PAUSE_S_MAX 3600

static void log_failed(const char *message, const struct config *c, const char *reason) {
    const char *roots = c->tls_client_ca_file;
    log_line(LOG_ERROR, "app", message, LTEXT("reason", reason),
             LTEXT("IGGY_KAFKA_TLS_CERT_FILE", c->tls_cert_file),
             LTEXT("IGGY_KAFKA_TLS_KEY_FILE", c->tls_key_file),
             LTEXT("IGGY_KAFKA_TLS_CLIENT_CA_FILE", roots ? roots : "none"));
}

/* Returns whether the file has changed since the last call. stat follows links, because Kubernetes replaces a link. */
static bool take_stamp(struct file_stamp *stamp, const char *file) {
    struct file_stamp now = {0};
    struct stat s;
    if (file && stat(file, &s) == 0)
        now = (struct file_stamp){(uint64_t)s.st_dev, (uint64_t)s.st_ino, (int64_t)s.st_size,
                                  (int64_t)s.st_ctim.tv_sec, (int64_t)s.st_ctim.tv_nsec};
    bool changed = memcmp(&now, stamp, sizeof now) != 0;
    *stamp = now;
    return changed;
}

static bool take_stamps(struct listen_tls *t, const struct config *c) {
    const char *const files[LISTEN_TLS_FILES] = {c->tls_cert_file, c->tls_key_file, c->tls_client_ca_file};
    bool changed = false;
    for (int i = 0; i < LISTEN_TLS_FILES; i++)
        changed |= take_stamp(&t->stamps[i], files[i]);
    return changed;
}

/* libcurl reads this file for each download of the keys, and oauth/ reports a file that is not usable. */
static void read_oauth_dates(struct listen_tls *t, const struct config *c) {
    char reason[TLS_REASON_BYTES];
    if (!take_stamp(&t->oauth_stamp, c->oauth_ca_file))
        return;

    const enum status st =
        t->oauth ? tls_reload(t->oauth, reason) : tls_client_new(c->oauth_ca_file, &t->oauth, reason);
    if (!st)
        certificates_warn_of(t, c, t->oauth);
}

/* Only a warning, because a client may skip the check of the host, or reach the broker through a proxy. */
static void warn_of_hosts(const struct listen_tls *t, const struct config *c) {
    for (const struct config_listener *l = c->kafka; l < c->kafka + c->kafka_count; l++) {
        if (!l->has_tls)
            continue;

        const struct str bound = address_parse(l->address).host;
        char ip[ADDRESS_TEXT_BYTES];
        (void)snprintf(ip, sizeof ip, "%.*s", (int)bound.len, bound.ptr);

        const char *host = l->advertised_host ? l->advertised_host : ip;
        if (!tls_is_valid_for(t->kafka, host))
            log_line(LOG_WARN, "app",
                     "the certificate lacks the advertised host, so clients that check it refuse the broker",
                     LTEXT("host", host), LTEXT("listener", l->name),
                     LTEXT("IGGY_KAFKA_TLS_CERT_FILE", c->tls_cert_file),
                     LTEXT("solution", "use a certificate with this host in its subjectAltName, or advertise "
                                       "a host that it has"));
    }
}

enum status listen_tls_build(struct listen_tls *t, const struct config *c) {
    struct tls_server_settings settings = {
        .cert_file = c->tls_cert_file,
        .key_file = c->tls_key_file,
        .client_ca_file = c->tls_client_ca_file,
        .client_may_hide = c->tls_client_auth == CLIENT_AUTH_REQUESTED,
    };
    char reason[TLS_REASON_BYTES] = "";
    enum status st = ST_OK;
    (void)take_stamps(t, c);
    (void)take_stamp(&t->bridge_stamp, c->iggy_tls_ca_file);
    t->looked_ms = clock_ms();
    if (c->tls_cert_file)
        st = tls_server_new(&settings, &t->kafka, reason);
    settings.client_ca_file = NULL;
    if (!st && c->tls_cert_file && (c->iggy_listen_tls || c->tls_client_auth_listeners))
        st = tls_server_new(&settings, &t->one_way, reason);
    if (st) {
        log_failed("can't use the TLS files", c, reason);
        return st;
    }

    certificates_warn_of(t, c, t->kafka);
    warn_of_hosts(t, c);
    if (c->oauth_source && key_source_kind(c->oauth_source) != KEY_SOURCE_FILE)
        read_oauth_dates(t, c);
    return ST_OK;
}

void listen_tls_watch_bridge(struct listen_tls *t, const struct config *c, struct tls *bridge) {
    t->bridge = bridge;
    certificates_warn_of(t, c, bridge);
}

static void reload_bridge(struct listen_tls *t, const struct config *c) {
    char reason[TLS_REASON_BYTES] = "";
    if (tls_reload(t->bridge, reason)) {
        log_line(LOG_ERROR, "app", "can't use the new authorities for Iggy, so the old ones stay in use",
                 LTEXT("reason", reason));
        return;
    }

    log_line(LOG_INFO, "app", "read the authorities for Iggy again for new connections",
             LTEXT("IGGY_KAFKA_IGGY_TLS_CA_FILE", c->iggy_tls_ca_file));
    certificates_warn_of(t, c, t->bridge);
}

static bool reload_listeners(struct listen_tls *t, const struct config *c, bool by_signal) {
    char reason[TLS_REASON_BYTES] = "";
    /* The second context reads a subset of these files, so it does not fail alone. */
    enum status st = tls_reload(t->kafka, reason);
    if (!st && t->one_way)
        st = tls_reload(t->one_way, reason);
    if (st) {
        log_failed("can't use the new TLS files, so the old certificate stays in use", c, reason);
        return false;
    }
    log_line(LOG_INFO, "app", "read the TLS files again for new connections",
             LTEXT("cause", by_signal ? "SIGHUP" : "changed files"),
             LTEXT("IGGY_KAFKA_TLS_CERT_FILE", c->tls_cert_file));
    certificates_warn_of(t, c, t->kafka);
    warn_of_hosts(t, c);
    return true;
}

bool listen_tls_reload(struct listen_tls *t, const struct config *c, bool by_signal) {
    const int64_t interval_ms = c->tls_reload_interval_secs * 1000;
    if (t->oauth)
        read_oauth_dates(t, c);
    certificates_warn(t, c);

    if (!by_signal && (interval_ms == 0 || clock_ms() - t->looked_ms < interval_ms))
        return false;
    t->looked_ms = clock_ms();

    if (t->bridge && take_stamp(&t->bridge_stamp, c->iggy_tls_ca_file))
        reload_bridge(t, c);
    else if (by_signal && !t->kafka)
        log_line(LOG_INFO, "app", "signal ignored: TLS is off", LTEXT("signal", "SIGHUP"));
    return t->kafka && (take_stamps(t, c) || by_signal) && reload_listeners(t, c, by_signal);
}

int64_t listen_tls_pause_s(const struct config *c) {
    int64_t interval_s = c->tls_reload_interval_secs;
    return interval_s > 0 && interval_s <= PAUSE_S_MAX ? interval_s : PAUSE_S_MAX;
}

struct tls *listen_tls_context(const struct listen_tls *t, const struct config_listener *l) {
    if (!l->has_tls)
        return NULL;
    return t->one_way && !l->asks_certificates ? t->one_way : t->kafka;
}

const char *listen_tls_name(const struct config_listener *l) {
    if (!l->has_tls)
        return "off";
    return l->asks_certificates ? "mutual" : "on";
}

void listen_tls_release(struct listen_tls *t) {
    tls_free(t->kafka);
    tls_free(t->one_way);
    tls_free(t->oauth);
    *t = (struct listen_tls){0};
}
