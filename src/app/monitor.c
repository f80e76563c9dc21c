#include "app/monitor.h"

#include <errno.h>

#include "access/access.h"
#include "app/listen.h"
#include "app/parts.h"
#include "backend/embedded/embedded.h"
#include "backend/iggy/iggy_backend.h"
#include "base/address.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/metrics.h"
#include "console/console.h"
#include "http/http.h"
#include "kafka/service/service.h"
#include "oauth/oauth.h"

#define TEXT     "text/plain; charset=utf-8"
#define STARTING "the server is starting"

/* ---- pages; on threads of the HTTP server ---- */

#define LOG_IS_GONE "the cluster log is gone; restart this gateway"

static bool has_lost_log(const struct monitor *m) {
    return atomic_load(&m->phase) == MONITOR_SERVING && m->config->cluster &&
           iggy_backend_has_lost_log(m->parts->backend);
}

static int write_live(void *user, const struct http_request *, FILE *to) {
    if (has_lost_log(user)) {
        fputs("not live: " LOG_IS_GONE "\n", to);
        return 503;
    }

    fputs("live\n", to);
    return 200;
}

static const char *phase_text(const struct monitor *m, enum monitor_phase phase) {
    const char *waits_for = atomic_load(&m->waits_for);
    return phase != MONITOR_STARTING ? "the server is shutting down" : waits_for ? waits_for : STARTING;
}

/* out->summary: why clients cannot be served now. NULL: they are served. */
static void find_problem(const struct monitor *m, struct backend_check *out) {
    enum monitor_phase phase = atomic_load(&m->phase);
    if (has_lost_log(m)) {
        *out = (struct backend_check){.summary = LOG_IS_GONE};
    } else if (phase == MONITOR_SERVING) {
        kafka_check(m->parts->kafka, out);
        if (out->summary || !config_takes_only_tokens(m->config) || oauth_has_had_key(m->parts->oauth))
            return;
        out->summary = "no key of the OAuth provider has been loaded";
    } else {
        *out = (struct backend_check){.summary = phase_text(m, phase)};
    }
    snprintf(out->problem, sizeof out->problem, "%s", out->summary);
}

/* Only local clients get the details, which can contain names and addresses. */
static int write_ready(void *user, const struct http_request *r, FILE *to) {
    struct backend_check check;
    find_problem(user, &check);
    if (!check.summary) {
        fputs("ready\n", to);
        return 200;
    }
    fprintf(to, "not ready: %s\n", r->local ? check.problem : check.summary);
    return 503;
}

struct metrics_reader {
    const struct monitor *monitor;
    struct access_user user;
};

/* Returns an HTTP status. Blocks. */
static int check_user(struct metrics_reader *reader, const struct http_request *r, struct str name,
                      struct str password) {
    int status = console_log_in(reader->monitor->parts->kafka, r, name, password, &reader->user);
    if (status != 200)
        return status;
    enum status may = access_may(&reader->user, ACTION_READ_SERVER, 0, ACCESS_NO_TOPIC);
    return !may ? 200 : may == ST_DENIED ? 403 : 503;
}

static int check_login(void *user, const struct http_request *r, struct str name, struct str password,
                       FILE *to) {
    struct metrics_reader *reader = user;
    if (atomic_load(&reader->monitor->phase) == MONITOR_STARTING) {
        fputs("not ready: " STARTING "\n", to);
        return 503;
    }

    /* A web page could have sent this login, by DNS rebinding (http.h). */
    const bool is_unsafe = !r->has_inner_host && str_equal(password, STR(WELL_KNOWN_PASSWORD));
    const int status = is_unsafe ? 403 : name.len >= 0 ? check_user(reader, r, name, password) : 401;
    if (is_unsafe)
        fputs(
            "This password is well known, so it needs a URL with an IP address or a name without a dot, and "
            "no proxy. Set another password, or IGGY_KAFKA_HTTP_PUBLIC_METRICS=true.\n",
            to);
    else if (status == 429 || status == 503)
        fputs("The login was not checked. Try again later.\n", to);
    else if (status != 200)
        fputs("This page needs the name and password of an Iggy user with the permission read_servers.\n",
              to);
    if (status != 200 && name.len >= 0)
        log_line_limited(LOG_WARN, "app", "refused a login on the address for health checks and metrics",
                         LSTR("user", name), LTEXT("peer", r->peer),
                         is_unsafe ? LTEXT("reason", "a well-known password, with a domain name or a proxy")
                                   : (struct log_field){0});
    return status;
}

static int write_metrics(void *monitor, const struct http_request *r, FILE *to) {
    struct monitor *m = monitor;
    struct metrics_reader reader = {.monitor = m};
    const bool is_open = r->local || m->config->http_public_metrics;
    const int status = is_open ? 200 : http_log_in(r, check_login, &reader, to);
    if (status != 200)
        return status;

    const struct access_user *user = is_open ? NULL : &reader.user;
    const char *detail = http_argument(r, "detail");
    bool partitions = detail && strcmp(detail, "partitions") == 0;
    struct backend_check check;
    find_problem(m, &check);
    const enum monitor_phase phase = atomic_load(&m->phase);

    metric_single(to, GATEWAY "ready", METRIC_GAUGE, "Whether /ready answers 200.", !check.summary);
    const bool has_asked_iggy =
        phase == MONITOR_SERVING || (check.summary && strcmp(check.summary, MONITOR_WAITS_FOR_IGGY) == 0);
    if (m->config->backend == BACKEND_IGGY && has_asked_iggy)
        metric_single(to, GATEWAY "iggy_reachable", METRIC_GAUGE, "Whether the Iggy server answers.",
                      check.has_reached_iggy);
    metrics_write_process(m->started_ms, to);
    if (phase != MONITOR_STARTING)
        metrics_write(m->parts, user, to);
    if (phase == MONITOR_SERVING)
        metrics_write_usage(&m->surveys, user, partitions, to);
    return 200;
}

static const struct http_page pages[] = {
    {"/live", TEXT, write_live, 2},
    {"/ready", TEXT, write_ready, 1},
    {"/metrics", METRICS_CONTENT_TYPE, write_metrics, 0},
};

static int write_console(void *user, const struct http_request *r, const char *path, const char **type_out,
                         FILE *to) {
    const struct monitor *m = user;
    const enum monitor_phase phase = atomic_load(&m->phase);
    return console_answer(m->console, phase == MONITOR_SERVING ? NULL : phase_text(m, phase), r, path,
                          type_out, to);
}

/* ---- life ---- */

enum status monitor_start(struct monitor *m, const struct config *c) {
    const struct http_settings settings = {.address = c->http_addr,
                                           .pages = pages,
                                           .pages_count = COUNT_OF(pages),
                                           .trusts_nobody = c->http_login == HTTP_LOGIN_ALWAYS,
                                           .site = write_console,
                                           .user = m,
                                           .cert_file = c->http_tls ? c->tls_cert_file : NULL,
                                           .key_file = c->tls_key_file};
    if (strcmp(c->http_addr, "off") == 0)
        return ST_OK;
    m->config = c;
    m->started_ms = clock_wall_ms();
    errno = 0;
    enum status st = console_new(&m->console);
    if (!st)
        st = http_new(&settings, &m->http);
    if (st == ST_CORRUPT) {
        log_line(LOG_ERROR, "app", "can't use the TLS files for IGGY_KAFKA_HTTP_TLS",
                 LTEXT("IGGY_KAFKA_TLS_CERT_FILE", c->tls_cert_file),
                 LTEXT("IGGY_KAFKA_TLS_KEY_FILE", c->tls_key_file),
                 LTEXT("solution", "--check-config shows the reason"));
        return st;
    }
    if (st) {
        listen_failed(c, LISTEN_HTTP, c->http_addr, st);
        return listen_is_optional(c, LISTEN_HTTP) ? ST_OK : st;
    }
    char bound[128];
    address_print(address_parse(c->http_addr).host, http_port(m->http), bound, sizeof bound);
    log_line(LOG_INFO, "app", "listening for health checks and metrics", LTEXT("address", bound));

    if (address_is_wildcard(c->http_addr))
        address_print(STR("localhost"), http_port(m->http), bound, sizeof bound);
    snprintf(m->console_url, sizeof m->console_url, "%s://%s/", c->http_tls ? "https" : "http", bound);
    return ST_OK;
}

void monitor_waits(struct monitor *m, const char *reason) {
    atomic_store(&m->waits_for, reason);
}

void monitor_serving(struct monitor *m, const struct parts *parts) {
    if (m->http) {
        surveys_init(&m->surveys, parts->kafka);
        const struct console_settings settings = {
            .kafka = parts->kafka,
            .surveys = &m->surveys,
            .iggy = m->config->backend == BACKEND_IGGY ? parts->iggy_cluster : NULL,
            .topic_map =
                m->config->backend == BACKEND_IGGY ? iggy_backend_chosen(parts->backend)->topic_map : NULL,
            .stream = m->config->backend == BACKEND_EMBEDDED ? embedded_stream(parts->backend) : STR_NULL,
            .needs_login = config_checks_clients(m->config),
            .started_wall_ms = m->started_ms};
        console_start(m->console, &settings);
        log_line(LOG_INFO, "app", "serving the console", LTEXT("url", m->console_url));
    }

    m->parts = parts;
    atomic_store(&m->phase, MONITOR_SERVING);
}

void monitor_stopping(struct monitor *m) {
    atomic_store(&m->phase, MONITOR_STOPPING);
}

void monitor_drain(struct monitor *m) {
    if (!m->http)
        return;

    console_stop(m->console);
    surveys_stop(&m->surveys);
}

void monitor_reload_tls(struct monitor *m) {
    if (m->http && m->config->http_tls && http_reload(m->http))
        log_line(LOG_ERROR, "app",
                 "can't use the new TLS files for HTTP, so the old certificate stays in use");
}

void monitor_release(struct monitor *m) {
    http_free(m->http);
    m->http = NULL;
    console_free(m->console);
    m->console = NULL;
    if (m->surveys.kafka)
        surveys_release(&m->surveys);
    m->surveys.kafka = NULL;
}

/* ---- health checks by this program ---- */

int monitor_ask(const struct config *c, const char *path) {
    char answer[1024] = "";
    if (address_parse(c->http_addr).port <= 0) {
        printf("IGGY_KAFKA_HTTP_ADDR=%s: the server can only be asked at a fixed port\n", c->http_addr);
        return 1;
    }
    int status = (c->http_tls ? https_get : http_get)(c->http_addr, path, answer, sizeof answer);
    if (status == 0)
        printf("no answer from %s: %s\n", c->http_addr, answer);
    else
        fputs(answer, stdout);
    return status == 200 ? 0 : 1;
}
