/* What the log and the console learn about the client of a connection. */
#include "base/address.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/utf8.h"
#include "kafka/session.h"
#include "net/refusals.h"

/* Lines in one window. The second limit stops a client that changes its id, and spares its neighbours. */
#define CLIENT_LINES_MAX    20
#define HOST_KIND_LINES_MAX 60
#define HOST_LINES_MAX      150

struct client_entry *session_client(struct session *s) {
    if (s->client || s->login.state != LOGIN_DONE || !s->kafka->clients)
        return s->client;

    const struct access_user *user = &s->login.user;
    const struct client_identity identity = {
        .texts = {[CLIENT_ID] = str_of(s->name),
                  [CLIENT_HOST] = address_parse(s->peer).host,
                  [CLIENT_USER] = str_of(user->name),
                  [CLIENT_LIBRARY] = str_of(s->library),
                  [CLIENT_VERSION] = str_of(s->library_version)},
        .user_id = user->access ? (int64_t)user->id : -1,
        .user_created_us = user->created_us,
    };
    s->client = client_table_join(s->kafka->clients, &identity);
    return s->client;
}

void session_note_error(struct session *s, const struct client_error *e) {
    if (session_client(s))
        client_entry_fail(s->client, e);
    if (!e->is_refusal)
        return;

    struct refused_client row = refusal_of(s->peer, s->name, s->login.user.name, e->cause);
    if (e->name)
        snprintf(row.reason, sizeof row.reason, "%s: %s%s%s", e->api,
                 e->cause[0] ? e->cause : "The request was refused.", e->reason[0] ? " " : "", e->reason);
    utf8_copy(str_of(e->topic), row.topic, sizeof row.topic);
    utf8_copy(str_of(e->group), row.group, sizeof row.group);
    row.error = e->name;
    row.setting = e->setting;
    refusals_put(&row);
}

bool session_may_log(const struct session *s, struct log_window *w, struct str client_id, uint32_t kind,
                     uint32_t subject, int64_t *suppressed_out) {
    const struct str host = address_parse(s->peer).host;
    const struct log_share shares[LOG_SHARES_MAX] = {
        {log_key(log_key(kind, host) + subject, client_id), 1},
        {log_key(log_key(0, host), client_id), CLIENT_LINES_MAX},
        {log_key(kind, host), HOST_KIND_LINES_MAX},
        {log_key(0, host), HOST_LINES_MAX},
    };
    return log_window_pass(w, shares, clock_ms(), suppressed_out);
}

bool session_may_log_refusal(const struct session *s, struct log_limit *limit, const char *reason,
                             int64_t *suppressed_out) {
    static struct log_window window = LOG_WINDOW_INIT;
    int64_t unused;
    const bool is_first =
        session_may_log(s, &window, str_of(s->name), log_key(0, str_of(reason)), 0, &unused);
    if (is_first)
        atomic_store(&limit->next_ms, 0);

    *suppressed_out = 0;
    return log_limit_pass(limit, LOG_LIMIT_MS, suppressed_out) || is_first;
}

void session_warn(struct session *s, const struct session_warning *w) {
    static struct log_window window = LOG_WINDOW_INIT;
    struct client_error e = {
        .wall_ms = clock_wall_ms(), .api = w->api, .setting = w->setting, .is_refusal = true};
    utf8_copy(str_of(w->why), e.cause, sizeof e.cause);
    session_note_error(s, &e);

    struct log_field more[3] = {0}, *next = more;
    if (w->served.len > 0) {
        *next++ = LSTR("asked", w->asked);
        *next++ = LSTR("served", w->served);
    }
    if (w->missing) {
        assert(next == more);
        *next++ = LTEXT("feature", missing_name(w->missing));
        *next++ = LTEXT("solution", missing_solution(w->missing));
    }
    if (w->setting)
        *next = LTEXT("setting", w->setting);

    int64_t suppressed = 0;
    const bool is_due =
        session_may_log(s, &window, str_of(s->name), log_key(w->missing, str_of(w->why)), 0, &suppressed);
    log_line(is_due ? LOG_WARN : LOG_DEBUG, "kafka", "connection closes", LTEXT("why", w->why),
             LSTR("client", str_of(s->name)), LTEXT("peer", s->peer), LTEXT("api", w->api ? w->api : "?"),
             LINT("version", w->version), LINT("bytes", w->bytes), LINT("suppressed", suppressed), more[0],
             more[1], more[2]);
}
