/*
 * watch_main, after each pause: watch_check_password -> [accepted: stream_check -> permissions_check]
 *
 * With protocol 0.11, each new session adds to Iggy's state log. So a check repeats the login on its open
 * session, which verifies the password and adds nothing. With protocol 0.12, each check has a new connection,
 * and its session is kept (iggy_client/kept_sessions.h).
 */
#include "access/own_user_watch.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "iggy/errors.h"
#include "iggy_client/blocking.h"
#include "iggy_client/kept_sessions.h"
#include "net/budget.h"
#include "users/permissions.h"

#define PAUSE_MS         ((int64_t)300000)
#define CALL_MS          ((int64_t)3000)
#define SKIPS_MAX        255 /* pauses without a login, after many refusals of one password */
#define ANSWER_BYTES_MAX ((size_t)64 << 20)

struct own_user_watch {
    struct own_user_watch_settings settings;
    struct budget *budget; /* owned; for responses */
    pthread_t thread;
    struct loop_call stop;
    _Atomic bool is_password_refused, is_stream_denied;

    /* Only in the thread. */
    struct kept_sessions *kept; /* owned; NULL before the first check */
    struct blocking server;
    bool has_session;                       /* server is open */
    char password[IGGY_OWN_PASSWORD_BYTES]; /* of the last check; the session borrows it */
    int32_t skips_count, skips_left;
    uint32_t missing; /* bits by the index in permissions_check, as last logged */
};

/* ---- the session ---- */

static void watch_disconnect(struct own_user_watch *w) {
    if (w->has_session)
        blocking_close(&w->server);
    w->has_session = false;
}

/* Statuses as blocking_connect. With LOGIN_CHECK, a refusal does not make the gateway unready. */
static enum status watch_connect(struct own_user_watch *w) {
    if (!w->kept && kept_sessions_new(&w->kept))
        return ST_NO_MEMORY;

    const struct iggy_client_settings client = {.cluster = w->settings.cluster,
                                                .username = w->settings.username,
                                                .password = w->password,
                                                .in_flight_max = 1,
                                                .budget = w->budget,
                                                .quiet = true,
                                                .rank = LOGIN_CHECK,
                                                .kept = w->kept};
    watch_disconnect(w);
    w->has_session = true;

    const enum status st = blocking_open(&w->server, &client);
    w->server.at_leader = true;
    return st ? st : blocking_connect(&w->server, clock_ms() + CALL_MS);
}

/* Whether Iggy has executed the request. */
static bool watch_ask(struct own_user_watch *w, uint32_t command, const void *in) {
    assert(w->has_session);
    blocking_call(&w->server, command, in, clock_ms() + CALL_MS);
    return !w->server.request.op.status && w->server.request.code == 0;
}

/* ---- the password ---- */

/*
 * The password that a restart would use. The start has consumed a pipe, so its password is the one in use.
 * False: the file has none, which is logged.
 */
static bool password_of_restart(const struct own_user_watch_settings *s, char out[IGGY_OWN_PASSWORD_BYTES]) {
    struct stat file;
    const bool is_read = s->password_file && (stat(s->password_file, &file) != 0 || S_ISREG(file.st_mode));
    if (is_read && !s->read_password(s->password_file, out))
        return false;

    if (is_read ? strcmp(out, s->first_password) == 0 : iggy_password_copy(s->cluster, out) == 0)
        snprintf(out, IGGY_OWN_PASSWORD_BYTES, "%s", s->password);
    return true;
}

/* Statuses as blocking_connect. */
static enum status password_try(struct own_user_watch *w) {
    if (!w->has_session)
        return watch_connect(w);

    const struct iggy_login_password_req login = {.client = {.protocol = w->server.version,
                                                             .sdk_name = STR("iggy-gateway-kafka"),
                                                             .sdk_version = STR("check")},
                                                  .username = str_of(w->settings.username),
                                                  .password = str_of(w->password)};
    if (watch_ask(w, IGGY_CMD_login_password, &login))
        return ST_OK;

    /* Iggy ends the session for a wrong password. Only a new login shows the cause. */
    return watch_connect(w);
}

/* Each refused login needs a new connection, so the pauses between them double. */
static void password_on_refused(struct own_user_watch *w) {
    if (!atomic_exchange(&w->is_password_refused, true))
        log_line(LOG_WARN, "iggy", "a restart would fail: Iggy no longer accepts the gateway's password",
                 LTEXT("user", w->settings.username),
                 LTEXT("source",
                       w->settings.password_file ? w->settings.password_file : "IGGY_KAFKA_IGGY_PASSWORD"));

    w->skips_left = w->skips_count;
    w->skips_count = MIN(w->skips_count * 2 + 1, SKIPS_MAX);
}

/* True: the session is open. An outage leaves the last result as it is. */
static bool watch_check_password(struct own_user_watch *w) {
    char password[IGGY_OWN_PASSWORD_BYTES] = "";
    if (!password_of_restart(&w->settings, password)) {
        atomic_store(&w->is_password_refused, true);
        return false;
    }

    if (strcmp(password, w->password) != 0) {
        watch_disconnect(w);
        memcpy(w->password, password, sizeof password);
        w->skips_count = w->skips_left = 0;
    }
    explicit_bzero(password, sizeof password);

    if (w->skips_left > 0) {
        w->skips_left--;
        return false;
    }

    const enum status st = password_try(w);
    if (st == ST_LOGIN_REFUSED)
        password_on_refused(w);
    if (st) {
        watch_disconnect(w);
        return false;
    }

    w->skips_count = 0;
    if (atomic_exchange(&w->is_password_refused, false))
        log_line(LOG_INFO, "iggy", "Iggy accepts the gateway's password again");
    return true;
}

/* ---- permissions ---- */

/* Sends the request that the start needs. False: the stream's id is not known. */
static bool stream_check(struct own_user_watch *w, struct arena *a, uint32_t *id_out) {
    const struct iggy_stream_req in = {.stream = iggy_by_name(w->settings.stream)};
    if (!watch_ask(w, IGGY_CMD_get_stream, &in)) {
        const bool is_denied =
            !w->server.request.op.status && w->server.request.code == IGGY_ERR_UNAUTHORIZED;
        if (is_denied && !atomic_exchange(&w->is_stream_denied, true))
            log_line(LOG_WARN, "iggy",
                     "a restart would fail: the gateway's own Iggy user may not read its stream",
                     LTEXT("user", w->settings.username), LTEXT("permission", "read_streams"),
                     LSTR("stream", w->settings.stream));
        return false;
    }
    if (atomic_exchange(&w->is_stream_denied, false))
        log_line(LOG_INFO, "iggy", "the gateway's own Iggy user may read its stream again");

    struct iggy_get_stream_res res = {.found = false};
    if (iggy_request_decode(&w->server.request, a, &res) || !res.found)
        return false;
    *id_out = res.stream.id;
    return true;
}

/* Reading is not listed, because each permission to read the stream includes it. */
static void permissions_check(struct own_user_watch *w, struct arena *a, uint32_t stream_id) {
    static const struct {
        enum user_action action;
        const char *permission, *effect;
    } needed[] = {
        {ACTION_SEND, "send_messages", "Kafka clients cannot write records"},
        {ACTION_CREATE_TOPIC, "manage_topics", "Kafka clients cannot create topics"},
    };
    const struct iggy_user_req in = {iggy_by_id(w->server.user_id)};
    struct iggy_get_user_res res = {.found = false};
    struct permissions *granted = NULL;
    if (w->server.user_id == USERS_ROOT_ID || !watch_ask(w, IGGY_CMD_get_user, &in) ||
        iggy_request_decode(&w->server.request, a, &res) || !res.found ||
        (res.details.has_permissions && permissions_new(&res.details.permissions, &granted)))
        return;

    uint32_t missing = 0;
    for (size_t i = 0; i < COUNT_OF(needed); i++) {
        if (permissions_allow_somewhere(granted, needed[i].action, stream_id))
            continue;

        missing |= 1U << i;
        if (!(w->missing & 1U << i))
            log_line(LOG_WARN, "iggy", "the gateway's own Iggy user lacks a permission",
                     LTEXT("user", w->settings.username), LTEXT("permission", needed[i].permission),
                     LTEXT("effect", needed[i].effect));
    }
    w->missing = missing;
    permissions_free(granted);
}

/* ---- the thread ---- */

static void *watch_main(void *arg) {
    struct own_user_watch *w = arg;
    const int64_t pause_ms = limit_of("own_user_check_ms", PAUSE_MS);

    while (!loop_call_wait(&w->stop, clock_ms() + pause_ms)) {
        uint32_t stream_id;
        struct arena a;
        arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
        if (watch_check_password(w) && stream_check(w, &a, &stream_id))
            permissions_check(w, &a, stream_id);
        arena_release(&a);
        if (w->server.version >= IGGY_0_12_0)
            watch_disconnect(w);
    }

    watch_disconnect(w);
    kept_sessions_free(w->kept);
    return NULL;
}

static void watch_release(struct own_user_watch *w) {
    explicit_bzero(w->password, sizeof w->password);
    budget_free(w->budget);
    loop_call_release(&w->stop);
    mem_free(w);
}

enum status own_user_watch_new(const struct own_user_watch_settings *settings, struct own_user_watch **out) {
    assert(settings->username && settings->password);
    struct own_user_watch *w = mem_take_zeroed(1, sizeof *w);
    if (!w)
        return ST_NO_MEMORY;

    w->settings = *settings;
    loop_call_init(&w->stop);
    if (budget_new((int64_t)ANSWER_BYTES_MAX, &w->budget) ||
        pthread_create(&w->thread, NULL, watch_main, w) != 0) {
        watch_release(w);
        return ST_NO_MEMORY;
    }
    *out = w;
    return ST_OK;
}

void own_user_watch_free(struct own_user_watch *w) {
    if (!w)
        return;

    loop_call_end(&w->stop);
    pthread_join(w->thread, NULL);
    watch_release(w);
}

void own_user_watch_write_metrics(const struct own_user_watch *w, FILE *to) {
    metric_begin(to, GATEWAY "restart_blocked", METRIC_GAUGE,
                 "Whether Iggy would refuse a restart of this gateway, at the last check.");
    metric_write(to, GATEWAY "restart_blocked", atomic_load(&w->is_password_refused),
                 {"cause", STR("password")});
    metric_write(to, GATEWAY "restart_blocked", atomic_load(&w->is_stream_denied),
                 {"cause", STR("permission")});
}
