#include "kafka/login.h"

#include <sys/param.h>

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/scram_keys.h"
#include "kafka/session.h"
#include "net/loop.h"
#include "net/refusals.h"

/* In the order in which SaslHandshake lists them. */
static const struct login_mechanism mechanisms[] = {
    {STR("PLAIN"), plain_on_token, 0},
    {STR("SCRAM-SHA-256"), scram_on_token, SCRAM_SHA_256},
    {STR("SCRAM-SHA-512"), scram_on_token, SCRAM_SHA_512},
    {STR("OAUTHBEARER"), oauthbearer_on_token, 0},
};

static_assert(COUNT_OF(mechanisms) == LOGIN_MECHANISMS_MAX, "login_mechanisms returns at most all");

/* COUNT_OF(mechanisms): there is none. */
static size_t mechanism_index(struct str name) {
    size_t i = 0;
    while (i < COUNT_OF(mechanisms) && !str_equal(mechanisms[i].name, name))
        i++;
    return i;
}

bool login_mechanism_exists(struct str name) {
    return mechanism_index(name) < COUNT_OF(mechanisms);
}

uint32_t kafka_sasl_mechanisms(const char *names) {
    static const char separators[] = " ,";
    uint32_t chosen = 0;
    for (const char *at = names + strspn(names, separators); *at; at += strspn(at, separators)) {
        const struct str name = {at, (int32_t)strcspn(at, separators)};
        const size_t i = mechanism_index(name);
        if (i == COUNT_OF(mechanisms))
            return 0;
        chosen |= 1U << i;
        at += name.len;
    }
    return chosen;
}

int32_t login_mechanisms(const struct kafka *k, const struct login_mechanism *out[LOGIN_MECHANISMS_MAX]) {
    uint32_t chosen = k->settings.sasl_mechanisms;
    bool has_scram = access_has_scram(k->access);
    int32_t count = 0;
    for (size_t i = 0; i < COUNT_OF(mechanisms); i++) {
        const bool is_missing = (mechanisms[i].on_token == scram_on_token && !has_scram) ||
                                (mechanisms[i].on_token == oauthbearer_on_token && !k->settings.oauth);
        if ((chosen == 0 || (chosen & 1U << i)) && !is_missing)
            out[count++] = &mechanisms[i];
    }
    return count;
}

void login_open(struct session *s) {
    const struct kafka *k = s->kafka;
    if (s->listener->only_reads_and_writes)
        s->login.user = access_read_write(k->access);
    if (s->listener->principals)
        certificate_on_open(s);
    if (!s->listener->has_logins)
        return;
    s->login.state = LOGIN_HANDSHAKE;
    conn_set_idle_ms(s->conn, k->settings.login_idle_ms);
    if (k->settings.request_bytes_max > LOGIN_REQUEST_BYTES_MAX)
        conn_set_frame_bytes_max(s->conn, LOGIN_REQUEST_BYTES_MAX);
}

void login_release(struct login *l) {
    if (l->holds_user)
        access_drop(&l->user);
    mem_free(l->scram);
}

bool login_set_user(struct request *r, const struct access_user *user) {
    struct login *l = &r->session->login;
    assert(!l->holds_user);

    l->holds_user = access_hold(user) == ST_OK;
    if (!l->holds_user) {
        request_close(r, "the login could not be checked");
        return false;
    }

    l->user = *user;
    return true;
}

const struct access_user *login_user(const struct session *s) {
    return s->login.user.access ? &s->login.user : NULL;
}

/* ---- requests in the wrong state ---- */

/* Responds with the error code, if the API's response has one, and closes the connection. */
static void refuse_state(struct request *r) {
    const struct schema *schema = r->api->response();
    uint8_t *out = request_take(r, 1, schema->size);
    if (!out)
        return;
    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++)
        if (f->kind == FK_INT16 && strcmp(f->name, "error_code") == 0)
            *(int16_t *)(void *)(out + f->offset) = KERR_ILLEGAL_SASL_STATE;
    request_reply_last(r, out);
}

bool login_allows(struct request *r) {
    struct login *l = &r->session->login;
    bool asks_versions = r->api->handle == api_versions_handle;
    bool is_handshake = r->api->handle == sasl_handshake_handle;
    if (l->state == LOGIN_CERTIFICATE) {
        certificate_on_request(r);
        return false;
    }
    if (l->state == LOGIN_DONE && l->expires_ms != 0 && r->arrived_ms >= l->expires_ms && !is_handshake) {
        request_close(r, "the login has expired, and the client has not logged in again");
        return false;
    }
    if (l->state == LOGIN_DONE || (l->state == LOGIN_HANDSHAKE && is_handshake))
        return true;
    if (l->state == LOGIN_HANDSHAKE && asks_versions && ++l->api_versions_count <= LOGIN_API_VERSIONS_MAX)
        return true;
    if (l->state == LOGIN_TOKENS && r->api->handle == sasl_authenticate_handle)
        return true;
    bool is_served = r->version >= r->api->version_min && r->version <= r->api->version_max;
    if (l->is_refused) /* some clients take the error for success, and an empty response for missing topics */
        request_close(r, "the client goes on although its token was refused");
    else if ((l->state == LOGIN_TOKENS || asks_versions) && is_served)
        refuse_state(r);
    else
        request_close(r, "the client has not logged in");
    return false;
}

/* ---- steps ---- */

void login_choose(struct request *r, const struct login_mechanism *mechanism) {
    r->session->login.mechanism = mechanism;
    r->session->login.has_bare_tokens = r->version == 0;
    r->session->login.state = LOGIN_TOKENS;
}

bool login_may_become(const struct session *s, const struct access_user *user) {
    const struct access_user *before = login_user(s);
    return !before || (before->id == user->id && strcmp(before->name, user->name) == 0);
}

void login_accept(struct request *r, const struct access_user *user, struct str answer, int64_t expires_ms) {
    struct session *s = r->session;
    const struct kafka_settings *settings = &r->kafka->settings;
    assert(login_may_become(s, user) && !s->login.is_refused);

    int64_t lifetime_ms = settings->login_lifetime_ms;
    if (expires_ms)
        lifetime_ms = MIN(MAX(expires_ms - clock_ms(), 1), lifetime_ms ? lifetime_ms : INT64_MAX);

    /* A later login has the same user, and other requests may be reading it. */
    if (!s->login.user.access && !login_set_user(r, user))
        return;

    s->login.state = LOGIN_DONE;
    s->login.expires_ms = lifetime_ms ? loop_now_ms(r->loop) + lifetime_ms : 0;
    if (s->conn) {
        conn_set_idle_ms(s->conn, settings->idle_ms);
        conn_set_frame_bytes_max(s->conn, settings->request_bytes_max);
        log_line(LOG_DEBUG, "kafka", "logged in", LTEXT("user", user->name),
                 LTEXT("peer", conn_peer(s->conn)));
    }
    const struct bytes last = {(const uint8_t *)answer.ptr, answer.len};
    sasl_authenticate_reply(r, &(struct sasl_authenticate_res){.error_code = KERR_NONE,
                                                               .auth_bytes = last,
                                                               .session_lifetime_ms = lifetime_ms});
}

static void login_refuse(struct request *r, const struct access_login *ended, const char *reason) {
    const struct sasl_authenticate_res out = {.error_code = KERR_SASL_AUTHENTICATION_FAILED,
                                              .error_message =
                                                  STR("Authentication failed: Invalid username or password")};
    static struct log_limit limit;
    int64_t suppressed;
    if (session_may_log_refusal(r->session, &limit, reason, &suppressed))
        log_line(LOG_WARN, "kafka", "refused the login of a Kafka client", LSTR("user", ended->name),
                 LTEXT("peer", session_peer(r->session)), LTEXT("reason", reason),
                 LINT("address_blocked_ms", ended->blocked_ms), LSTR("client", str_of(r->session->name)),
                 LINT("suppressed", suppressed));

    /* An unknown name may be a password in the wrong field. */
    struct access_user named;
    bool exists = ended->name.len > 0 && access_find_active(r->kafka->access, ended->name, &named) == ST_OK;
    refusals_add(session_peer(r->session), r->session->name, exists ? named.name : "", reason);
    request_reply_last(r, &out);
}

void login_finish(struct request *r, const struct access_login *ended, struct str answer) {
    enum status st = ended->op.status;
    if (st == ST_OK && !login_may_become(r->session, &ended->user))
        login_refuse(r, ended, "the connection belongs to another user");
    else if (st == ST_OK)
        login_accept(r, &ended->user, answer, 0);
    else if (st == ST_LOGIN_REFUSED)
        login_refuse(r, ended, "wrong user name or password");
    else /* clients retry after a closed connection, but not after a refusal */
        request_close(r, st == ST_POLICY      ? ACCESS_BLOCKED_TEXT
                         : st == ST_TIMED_OUT ? "too many logins at the same time"
                                              : "the login could not be checked");
}
