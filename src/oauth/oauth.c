#include "oauth/oauth.h"

#include <pthread.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "net/loop.h"
#include "net/loop_call.h"
#include "net/tls.h"
#include "oauth/key_source.h"
#include "oauth/libraries.h"

#define RETRY_MS ((int64_t)10000) /* after a load without a key, unless a check asks for one */
#define WARN_MS  ((int64_t)60000) /* between two warnings of failed loads */

static_assert(OAUTH_REASON_BYTES == DOWNLOAD_REASON_BYTES, "a reason is passed on");
static_assert(OAUTH_REASON_BYTES == TLS_REASON_BYTES, "a reason is passed on");
static_assert(OAUTH_WAIT_MS > OAUTH_PAUSE_MS + DOWNLOAD_MS_MAX, "a check outlasts a pause and one load");

struct oauth {
    struct oauth_settings settings;

    pthread_rwlock_t keys_lock; /* protects the next two; held during a verification */
    struct key_set *keys;       /* owned; NULL: none were loaded yet */
    int64_t loaded_ms;          /* monotonic; the start, before the first load */

    pthread_mutex_t lock; /* protects the next five; held for short computations only */
    struct link waiting;  /* struct oauth_check */
    bool is_asked;        /* for a load that has not begun */
    int64_t begun_count, ended_count;
    int64_t succeeded_number; /* of the last load that gave keys, counted from 1 */

    _Atomic bool has_had_key, is_over;
    struct loop_call wake;
    bool has_thread;
    pthread_t thread;
    struct log_limit warnings; /* the thread's, as the next one */
    bool has_new_keys;         /* the last load has changed them */
};

/* ---- checks ---- */

static void check_run(struct oauth_check *c);

static void check_end(struct oauth_check *c, enum status st) {
    assert(!link_in_list(&c->link));
    timer_clear(loop_timers(c->op.loop), &c->timer);
    op_complete(&c->op, st);
}

/* If the thread has taken the check out of the list, its hop ends it. */
static void check_give_up(struct oauth_check *c, enum status st) {
    c->given_up = st;

    pthread_mutex_lock(&c->oauth->lock);
    const bool waited = link_in_list(&c->link);
    list_remove(&c->link);
    pthread_mutex_unlock(&c->oauth->lock);

    if (waited)
        check_end(c, st);
}

static void check_on_timeout(struct timer *t) {
    check_give_up(container_of(t, struct oauth_check, timer), ST_UNAVAILABLE);
}

static void check_on_cancel(struct op *op) {
    check_give_up(container_of(op, struct oauth_check, op), ST_CANCELED);
}

static void check_on_load(struct op *op) {
    check_run(container_of(op, struct oauth_check, hop));
}

static enum token_fault check_verify(struct oauth_check *c) {
    struct oauth *o = c->oauth;
    enum token_fault fault = token_read(c->text, &o->settings.rules, clock_wall_ms(), &c->token);
    if (fault)
        return fault;
    c->ends_ms = clock_ms() + c->token.session_ms;

    pthread_rwlock_rdlock(&o->keys_lock);
    const bool has_keys = o->keys && clock_ms() - o->loaded_ms < o->settings.age_ms_max;
    fault = has_keys ? key_set_verify(o->keys, &c->token) : TOKEN_UNKNOWN_KEY;
    pthread_rwlock_unlock(&o->keys_lock);
    return fault;
}

/* With the lock held. */
static void ask_for_load(struct oauth *o) {
    if (!o->is_asked)
        loop_call_end(&o->wake);
    o->is_asked = true;
}

/*
 * The key is unknown. Only a load that began after the check proves that the provider lacks it.
 * ST_AGAIN: the check waits.
 */
static enum status check_await_load(struct oauth_check *c, int64_t ended_count, int64_t succeeded_number) {
    struct oauth *o = c->oauth;
    if (ended_count > c->loads_before)
        return succeeded_number > c->loads_before ? ST_LOGIN_REFUSED : ST_UNAVAILABLE;
    if (c->given_up)
        return c->given_up;

    op_init(&c->hop, c->op.loop, check_on_load);
    pthread_mutex_lock(&o->lock);
    const bool has_missed_load = o->ended_count != ended_count;
    if (!has_missed_load)
        list_push_tail(&o->waiting, &c->link);
    if (!has_missed_load && o->begun_count == c->loads_before)
        ask_for_load(o);
    pthread_mutex_unlock(&o->lock);

    if (has_missed_load)
        loop_post(&c->hop);
    return ST_AGAIN;
}

static void check_run(struct oauth_check *c) {
    struct oauth *o = c->oauth;
    pthread_mutex_lock(&o->lock);
    const int64_t ended_count = o->ended_count, succeeded_number = o->succeeded_number;
    pthread_mutex_unlock(&o->lock);

    c->fault = check_verify(c);
    enum status st = c->fault ? ST_LOGIN_REFUSED : ST_OK;
    if (c->fault == TOKEN_UNKNOWN_KEY)
        st = check_await_load(c, ended_count, succeeded_number);

    if (st != ST_AGAIN)
        check_end(c, st);
}

void oauth_check_token(struct oauth *o, struct oauth_check *check) {
    assert(o->has_thread);
    *check = (struct oauth_check){.op = check->op, .text = check->text, .oauth = o};
    op_start(&check->op, check_on_cancel);

    pthread_mutex_lock(&o->lock);
    check->loads_before = o->begun_count;
    pthread_mutex_unlock(&o->lock);

    struct loop *loop = check->op.loop;
    check->given_up =
        timer_set(loop_timers(loop), &check->timer, check_on_timeout, loop_now_ms(loop) + OAUTH_WAIT_MS);
    check_run(check);
}

/* ---- loads ---- */

static enum status keys_load(struct oauth *o, char reason[OAUTH_REASON_BYTES]) {
    struct key_set *keys = NULL;
    const enum status st =
        key_source_load(o->settings.source, o->settings.ca_file, &o->is_over, &keys, reason);
    if (st)
        return st;

    pthread_rwlock_wrlock(&o->keys_lock);
    struct key_set *old = o->keys;
    o->keys = keys;
    o->loaded_ms = clock_ms();
    pthread_rwlock_unlock(&o->keys_lock);

    if (key_set_count(keys) > 0)
        atomic_store(&o->has_had_key, true);
    o->has_new_keys = !old || !key_set_equal(old, keys);
    key_set_free(old);
    return ST_OK;
}

/* Only the thread changes the keys, so it reads them without their lock. */
static void log_load(struct oauth *o, bool is_loaded, bool is_news, const char *reason) {
    const char *source = o->settings.source;
    const int32_t count = o->keys ? key_set_count(o->keys) : 0;
    const int64_t left_ms = o->keys ? o->loaded_ms + o->settings.age_ms_max - clock_ms() : 0;
    int64_t suppressed = 0;

    if (is_loaded && count > 0) {
        if (is_news || o->has_new_keys)
            log_line(LOG_INFO, "oauth", "loaded the provider's keys", LTEXT("source", source),
                     LINT("keys", count));
        return;
    }
    if (atomic_load(&o->is_over) || !log_limit_pass(&o->warnings, WARN_MS, &suppressed))
        return;

    if (is_loaded)
        log_line(LOG_WARN, "oauth", "the provider has no RSA or ECDSA key for signatures",
                 LTEXT("source", source), LINT("suppressed", suppressed));
    else
        log_line(LOG_WARN, "oauth", "can't load the provider's keys", LTEXT("source", source),
                 LTEXT("reason", reason), LINT("known_keys_valid_secs", MAX(left_ms, 0) / 1000),
                 LINT("suppressed", suppressed));
}

/* Returns whether it gave keys. */
static bool load_and_wake(struct oauth *o) {
    pthread_mutex_lock(&o->lock);
    const bool is_news = o->succeeded_number == 0 || o->succeeded_number < o->begun_count;
    o->is_asked = false;
    o->begun_count++;
    pthread_mutex_unlock(&o->lock);

    char reason[OAUTH_REASON_BYTES] = "";
    const bool is_loaded = keys_load(o, reason) == ST_OK;
    log_load(o, is_loaded, is_news, reason);

    pthread_mutex_lock(&o->lock);
    o->ended_count++;
    if (is_loaded)
        o->succeeded_number = o->ended_count;
    for (struct link *l; (l = list_pop_head(&o->waiting));)
        loop_post(&container_of(l, struct oauth_check, link)->hop);
    pthread_mutex_unlock(&o->lock);
    return is_loaded;
}

static bool is_asked(struct oauth *o) {
    pthread_mutex_lock(&o->lock);
    const bool result = o->is_asked;
    pthread_mutex_unlock(&o->lock);
    return result;
}

static void *loads_main(void *arg) {
    struct oauth *o = arg;
    int64_t allowed_ms = 0, due_ms = 0;

    while (!atomic_load(&o->is_over)) {
        const int64_t now_ms = clock_ms(), next_ms = is_asked(o) ? allowed_ms : MAX(allowed_ms, due_ms);
        if (now_ms < next_ms) {
            (void)loop_call_wait(&o->wake, next_ms);
            continue;
        }

        const int64_t refresh_ms = o->settings.refresh_ms;
        allowed_ms = now_ms + OAUTH_PAUSE_MS;
        const bool has_key = load_and_wake(o) && key_set_count(o->keys) > 0;
        due_ms = now_ms + (has_key ? refresh_ms : MIN(refresh_ms, RETRY_MS));
    }
    return NULL;
}

bool oauth_has_had_key(const struct oauth *o) {
    return atomic_load(&o->has_had_key);
}

void oauth_reload(struct oauth *o) {
    pthread_mutex_lock(&o->lock);
    ask_for_load(o);
    pthread_mutex_unlock(&o->lock);
}

/* ---- start and end ---- */

static enum status source_prepare(struct oauth *o, char reason[OAUTH_REASON_BYTES]) {
    if (!jose_library()) {
        (void)snprintf(reason, OAUTH_REASON_BYTES, "the library " JOSE_LIBRARY " can't be loaded");
        return ST_NOT_FOUND;
    }
    if (key_source_kind(o->settings.source) == KEY_SOURCE_FILE)
        return keys_load(o, reason);

    struct tls *authorities = NULL;
    const enum status st =
        o->settings.ca_file ? tls_client_new(o->settings.ca_file, &authorities, reason) : ST_OK;
    tls_free(authorities);
    return st ? st : download_setup(reason);
}

enum status oauth_new(const struct oauth_settings *settings, struct oauth **out,
                      char reason[OAUTH_REASON_BYTES]) {
    assert(key_source_kind(settings->source) != KEY_SOURCE_UNSAFE &&
           settings->refresh_ms < settings->age_ms_max);
    struct oauth *o = mem_take_zeroed(1, sizeof *o);
    if (!o)
        return ST_NO_MEMORY;

    o->settings = *settings;
    o->loaded_ms = clock_ms();

    /* Otherwise a stream of tokens could keep a withdrawn key in use. */
    pthread_rwlockattr_t kind;
    pthread_rwlockattr_init(&kind);
#ifdef __GLIBC__
    pthread_rwlockattr_setkind_np(&kind, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
#endif
    pthread_rwlock_init(&o->keys_lock, &kind);
    pthread_rwlockattr_destroy(&kind);

    pthread_mutex_init(&o->lock, NULL);
    list_init(&o->waiting);
    loop_call_init(&o->wake);

    const enum status st = source_prepare(o, reason);
    if (st) {
        oauth_free(o);
        return st == ST_NO_MEMORY ? st : ST_INVALID;
    }
    *out = o;
    return ST_OK;
}

void oauth_warn_of_file(struct oauth *o) {
    assert(!o->has_thread);
    if (o->keys && key_set_count(o->keys) == 0)
        log_load(o, true, false, "");
}

enum status oauth_start(struct oauth *o) {
    assert(!o->has_thread);
    o->has_thread = pthread_create(&o->thread, NULL, loads_main, o) == 0;
    return o->has_thread ? ST_OK : ST_NO_MEMORY;
}

void oauth_free(struct oauth *o) {
    if (!o)
        return;

    atomic_store(&o->is_over, true);
    loop_call_end(&o->wake);
    if (o->has_thread)
        pthread_join(o->thread, NULL);
    assert(list_empty(&o->waiting));

    key_set_free(o->keys);
    loop_call_release(&o->wake);
    pthread_mutex_destroy(&o->lock);
    pthread_rwlock_destroy(&o->keys_lock);
    mem_free(o);
}

void oauth_write_metrics(struct oauth *o, FILE *to) {
    pthread_rwlock_rdlock(&o->keys_lock);
    const int64_t left_ms = o->loaded_ms + o->settings.age_ms_max - clock_ms();
    const bool has_keys = o->keys && key_set_count(o->keys) > 0;
    pthread_rwlock_unlock(&o->keys_lock);

    metric_single(to, GATEWAY "oauth_keys_valid_seconds", METRIC_GAUGE,
                  "Time for which the OAuth provider's keys stay valid if no further load succeeds. 0: no "
                  "token is accepted.",
                  has_keys ? MAX(left_ms, 0) / 1000 : 0);
}
