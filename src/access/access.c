#include "access/access.h"

#include <pthread.h>

#include "access/peers.h"
#include "base/counter.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "iggy/errors.h"
#include "net/loop.h"

struct access {
    struct access_settings settings;
    bool refuses_well_known;
    pthread_mutex_t lock; /* protects the next six; held for short computations only */
    struct peers peers, proxies;
    struct link queues[PEER_HISTORIES]; /* struct access_login that wait for a slot, oldest first */
    int turn;                           /* the queue that got the last slot */
    int64_t running, running_refused;   /* slots in use: by all logins, and by those with PEER_REFUSED */
    struct counter accepted, refused, blocked, failed;
};

enum status access_new(const struct access_settings *settings, struct access **out) {
    struct access *a = mem_take_zeroed(1, sizeof *a);
    if (!a)
        return ST_NO_MEMORY;
    a->settings = *settings;
    pthread_mutex_init(&a->lock, NULL);
    peers_init(&a->peers);
    peers_init(&a->proxies);
    for (int i = 0; i < PEER_HISTORIES; i++)
        list_init(&a->queues[i]);
    *out = a;
    return ST_OK;
}

void access_free(struct access *a) {
    if (!a)
        return;
    peers_release(&a->peers);
    peers_release(&a->proxies);
    pthread_mutex_destroy(&a->lock);
    mem_free(a);
}

void access_refuse_well_known(struct access *a) {
    a->refuses_well_known = true;
}

static int64_t now_ms(const struct access_login *l) {
    return loop_now_ms(l->op.loop);
}

/* Forwarded logins count by the proxy's address, because a client can write any address into a header. */
static struct peers *block_list_of(const struct access_login *l) {
    return l->is_forwarded ? &l->access->proxies : &l->access->peers;
}

/* Each token counts as a name, so that an expired token does not block the other tokens at its address. */
static struct peer_login login_to_block(const struct access_login *l) {
    return l->by_token ? (struct peer_login){.name = l->password} : (struct peer_login){l->name, l->password};
}

/* ---- the end of a login ---- */

void access_count_login(struct access *a, enum status st) {
    struct counter *outcome = st == ST_OK              ? &a->accepted
                              : st == ST_LOGIN_REFUSED ? &a->refused
                              : st == ST_POLICY        ? &a->blocked
                                                       : &a->failed;
    counter_add_shared(outcome, 1);
}

static void login_end(struct access_login *l, enum status st) {
    access_count_login(l->access, st);
    timer_clear(loop_timers(l->op.loop), &l->timer);
    l->delayed = false;
    op_complete(&l->op, st);
}

static void login_accept(struct access_login *l) {
    struct access *a = l->access;
    const bool is_own =
        a->settings.own_name && str_equal_ignoring_case(l->name, str_of(a->settings.own_name));
    l->names_root = l->excludes_root && (l->user.id == USERS_ROOT_ID || is_own);
    if (l->names_root) {
        login_end(l, ST_LOGIN_REFUSED);
        return;
    }

    pthread_mutex_lock(&a->lock);
    if (!l->by_certificate)
        peers_clear(block_list_of(l), l->address, login_to_block(l));
    pthread_mutex_unlock(&a->lock);
    if (!l->by_token && l->name.len < ACCESS_NAME_BYTES)
        memcpy(l->user.name, l->name.ptr, (size_t)l->name.len);
    login_end(l, ST_OK);
}

static void login_on_delayed(struct timer *t) {
    login_end(container_of(t, struct access_login, timer), ST_LOGIN_REFUSED);
}

static void login_refuse(struct access_login *l) {
    struct access *a = l->access;
    pthread_mutex_lock(&a->lock);
    const bool is_spared = peers_spares(block_list_of(l), l->address, login_to_block(l), now_ms(l));
    const bool is_in_crowd = peers_is_in_crowd(block_list_of(l), l->address, login_to_block(l), now_ms(l));
    l->blocked_ms = peers_refuse(block_list_of(l), l->address, login_to_block(l), now_ms(l));
    pthread_mutex_unlock(&a->lock);

    /* A name that does not exist would be blocked now, and must look the same. */
    if (is_spared) {
        login_end(l, ST_POLICY);
        return;
    }

    /* A gateway that checks the passwords of a crowd here holds one of its slots for each delay. */
    int64_t delay_ms = is_in_crowd ? PEER_BLOCK_MS : l->blocked_ms;
    if (delay_ms > ACCESS_DELAY_MS_MAX)
        delay_ms = ACCESS_DELAY_MS_MAX;
    l->delayed = !l->canceled;
    if (l->canceled ||
        timer_set(loop_timers(l->op.loop), &l->timer, login_on_delayed, now_ms(l) + delay_ms) != ST_OK)
        login_end(l, ST_LOGIN_REFUSED);
}

/* SCRAM sends no password, so the stored keys show whether it is the well-known one. */
static bool login_is_well_known(const struct access_login *l) {
    struct users *users = l->access->settings.users;
    if (l->user.id != USERS_ROOT_ID || l->by_token || l->by_certificate)
        return false;
    return str_equal(l->password, STR(WELL_KNOWN_PASSWORD)) || (users && users_root_has_known_keys(users));
}

/* Ends a login whose credentials are right. To the client, a refusal looks like that of a wrong password. */
static void login_admit(struct access_login *l) {
    if (!l->access->refuses_well_known || !l->is_public || !login_is_well_known(l)) {
        login_accept(l);
        return;
    }

    log_line_limited(LOG_WARN, "access",
                     "refused the root user's well-known password on a listener for other machines",
                     LSTR("user", l->name), LTEXT("help", "docs/SECURITY.md#passwords"));
    l->code = IGGY_ERR_INVALID_CREDENTIALS;
    login_refuse(l);
}

/* ---- slots ---- */

static void login_on_slot(struct op *op);

/* With the lock. Logins that were refused before get a quarter of the slots, because their checks can take seconds. */
static bool slot_take(struct access *a, int history) {
    const bool is_refused = history == PEER_REFUSED;
    if (a->running >= a->settings.checks_max ||
        (is_refused && a->running_refused >= (a->settings.checks_max + 3) / 4))
        return false;

    a->running++;
    a->running_refused += is_refused;
    return true;
}

/* The queues take turns, so a crowd in one of them delays a login in another only by a few checks. */
static void slot_release(struct access *a, int history) {
    struct link *first = NULL;
    pthread_mutex_lock(&a->lock);
    a->running--;
    a->running_refused -= history == PEER_REFUSED;
    assert(a->running_refused >= 0 && a->running_refused <= a->running);

    for (int i = 0; i < PEER_HISTORIES && !first; i++) {
        a->turn = (a->turn + 1) % PEER_HISTORIES;
        if (!list_empty(&a->queues[a->turn]) && slot_take(a, a->turn))
            first = list_pop_head(&a->queues[a->turn]);
    }
    pthread_mutex_unlock(&a->lock);
    if (!first)
        return;
    struct access_login *next = container_of(first, struct access_login, link);
    op_init(&next->hop, next->op.loop, login_on_slot);
    loop_post(&next->hop);
}

/* No effect on a login that has a slot. */
static void login_leave_queue(struct access_login *l, enum status st) {
    pthread_mutex_lock(&l->access->lock);
    bool waited = link_in_list(&l->link);
    list_remove(&l->link);
    pthread_mutex_unlock(&l->access->lock);
    if (waited)
        login_end(l, st);
}

static void login_on_timeout(struct timer *t) {
    log_line_limited(
        LOG_WARN, "access", "a login has waited too long for the checks of others",
        LTEXT("setting", "IGGY_KAFKA_MAX_CONCURRENT_AUTHENTICATIONS, IGGY_KAFKA_PRE_AUTH_TIMEOUT_SECS"));
    login_leave_queue(container_of(t, struct access_login, timer), ST_TIMED_OUT);
}

/* ---- the check ---- */

static bool login_is_blocked(struct access_login *l) {
    struct access *a = l->access;
    pthread_mutex_lock(&a->lock);
    bool blocked =
        !l->by_certificate && peers_blocks(block_list_of(l), l->address, login_to_block(l), now_ms(l));
    pthread_mutex_unlock(&a->lock);
    return blocked;
}

/* Whether the login needs no check. Then it has ended. */
static bool login_ends_early(struct access_login *l) {
    const struct access_settings *settings = &l->access->settings;
    if (l->canceled)
        login_end(l, ST_CANCELED);
    else if (login_is_blocked(l))
        login_end(l, ST_POLICY);
    else if (settings->source->recall && settings->source->recall(settings->ctx, l))
        login_admit(l);
    else
        return false;
    return true;
}

static void login_settle(struct access_login *l) {
    if (l->checked == ST_OK)
        login_admit(l);
    else if (l->checked == ST_LOGIN_REFUSED && !l->by_certificate)
        login_refuse(l);
    else
        login_end(l, l->checked);
}

static void login_on_checked(struct op *op) {
    struct access_login *l = container_of(op, struct access_login, hop);
    struct access *a = l->access;
    const int history = l->history;
    login_settle(l); /* first, so that a refusal blocks the login that gets the slot */
    slot_release(a, history);
}

static void login_on_pool(struct work *w) {
    struct access_login *l = container_of(w, struct access_login, work);
    const struct access_settings *settings = &l->access->settings;
    l->checked = settings->source->check(settings->ctx, l);
    op_init(&l->hop, l->op.loop, login_on_checked);
    loop_post(&l->hop);
}

/* Without the hold, the clients of one old password could take all slots while their refusals are delayed. */
static void login_submit(struct access_login *l) {
    struct access *a = l->access;
    if (a->settings.source->is_remote && !l->by_certificate) {
        pthread_mutex_lock(&a->lock);
        peers_hold(block_list_of(l), l->address, login_to_block(l), now_ms(l));
        pthread_mutex_unlock(&a->lock);
    }
    work_submit(WORK_PASSWORDS, &l->work, login_on_pool);
}

/* While the login waited, its name may have been blocked, or another connection may have logged in. */
static void login_on_slot(struct op *op) {
    struct access_login *l = container_of(op, struct access_login, hop);
    struct access *a = l->access;
    const int history = l->history;
    timer_clear(loop_timers(l->op.loop), &l->timer);
    if (login_ends_early(l))
        slot_release(a, history);
    else
        login_submit(l);
}

static void login_on_cancel(struct op *op) {
    struct access_login *l = container_of(op, struct access_login, op);
    l->canceled = true;
    if (l->delayed)
        login_end(l, ST_LOGIN_REFUSED);
    else
        login_leave_queue(l, ST_CANCELED);
}

static void login_start(struct access *a, struct access_login *l) {
    l->access = a;
    l->address = peer_address(l->peer);
    l->user = (struct access_user){.access = a};
    if (!l->is_forwarded)
        l->user.host = acl_host_of(l->peer);
    l->blocked_ms = 0;
    l->names_root = false;
    l->link = (struct link){0};
    l->timer = (struct timer){0};
    l->delayed = l->canceled = false;
    op_start(&l->op, login_on_cancel);
}

enum status access_scram_keys(struct access *a, struct str name, int mechanism, struct scram_keys *out,
                              uint32_t *user_id_out) {
    const struct access_source *source = a->settings.source;
    return source->scram_keys ? source->scram_keys(a->settings.ctx, name, mechanism, out, user_id_out)
                              : ST_UNSUPPORTED;
}

bool access_has_scram(const struct access *a) {
    return a->settings.source->scram_keys != NULL;
}

struct access_user access_anonymous(struct access *a) {
    return (struct access_user){.access = a, .id = ACCESS_ANONYMOUS, .name = "ANONYMOUS"};
}

struct access_user access_read_write(struct access *a) {
    return (struct access_user){.access = a, .id = ACCESS_READ_WRITE, .name = "ANONYMOUS"};
}

enum status access_find_active(struct access *a, struct str name, struct access_user *out) {
    const struct access_source *source = a->settings.source;
    if (!source->find_active)
        return ST_UNSUPPORTED;
    uint32_t id;
    enum status st =
        name.len < ACCESS_NAME_BYTES ? source->find_active(a->settings.ctx, name, &id) : ST_NOT_FOUND;
    if (st)
        return st;
    *out = (struct access_user){.access = a, .id = id};
    memcpy(out->name, name.ptr, (size_t)name.len);
    return ST_OK;
}

enum status access_find_principal(struct access *a, struct str name, struct access_user *out) {
    const enum status st = access_find_active(a, name, out);
    if (st != ST_NOT_FOUND || name.len == 0 || !a->settings.users ||
        !users_never_had(a->settings.users, name))
        return st;
    if (name.len >= ACCESS_PRINCIPAL_BYTES)
        return ST_TOO_BIG;

    *out = (struct access_user){.access = a, .id = ACCESS_NO_USER};
    memcpy(out->name, name.ptr, (size_t)name.len);
    return ST_OK;
}

void access_log_in_checked(struct access *a, struct access_login *l, uint32_t user_id, enum status checked) {
    login_start(a, l);
    l->user.id = user_id;
    l->checked = checked;
    if (login_is_blocked(l))
        login_end(l, ST_POLICY);
    else
        login_settle(l);
}

void access_log_in(struct access *a, struct access_login *l) {
    login_start(a, l);
    if (login_ends_early(l))
        return;
    pthread_mutex_lock(&a->lock);
    l->history = (int)peers_history(block_list_of(l), l->address, login_to_block(l), now_ms(l));
    const bool waits = !slot_take(a, l->history);
    if (waits)
        list_push_tail(&a->queues[l->history], &l->link);
    pthread_mutex_unlock(&a->lock);
    if (!waits)
        login_submit(l);
    else if (timer_set(loop_timers(l->op.loop), &l->timer, login_on_timeout,
                       now_ms(l) + a->settings.wait_ms) != ST_OK)
        login_leave_queue(l, ST_NO_MEMORY);
}

void access_log_in_proved(struct access *a, struct access_login *l) {
    struct access_user user;
    const enum status st = access_find_principal(a, l->name, &user);
    l->by_certificate = true;
    if (st == ST_UNSUPPORTED) {
        access_log_in(a, l);
        return;
    }

    login_start(a, l);
    if (st) {
        login_end(l, ST_LOGIN_REFUSED);
        return;
    }
    user.host = l->user.host;
    l->user = user;
    login_accept(l);
}

/* ---- permissions ---- */

enum verdict access_verdict(const struct access_user *user, const struct question *q) {
    struct users *users = user && user->id != ACCESS_READ_WRITE ? user->access->settings.users : NULL;
    if (users && user->id == ACCESS_NO_USER)
        return users_decide_principal(users, str_of(user->name), user->host, q);
    return users ? users_decide(users, user->id, user->host, q) : VERDICT_NO_RULE;
}

static bool reads_or_writes(enum user_action action) {
    return action == ACTION_POLL || action == ACTION_SEND || action == ACTION_DESCRIBE_TOPIC ||
           action == ACTION_READ_TOPIC || action == ACTION_READ_SERVER;
}

enum status access_ask(const struct access_user *user, const struct question *q) {
    if (!user)
        return ST_OK;
    if (user->id == ACCESS_READ_WRITE)
        return reads_or_writes(action_in_iggy(q->action)) ? ST_OK : ST_DENIED;

    enum verdict verdict = access_verdict(user, q);
    if (user->id == ACCESS_ANONYMOUS || verdict == VERDICT_DENIED)
        return ST_DENIED;

    const struct access_settings *settings = &user->access->settings;
    enum user_action action = action_in_iggy(q->action);
    uint32_t stream_id = q->stream_id, topic_id = q->topic_id;
    if (settings->by_gateway && user->id != ACCESS_NO_USER && action != ACTION_READ_USERS &&
        action != ACTION_MANAGE_USERS) {
        if (action != ACTION_MANAGE_TOPIC)
            return ST_OK;
        stream_id = UINT32_MAX; /* none: only global permissions count */
        topic_id = ACCESS_NO_TOPIC;
    } else if (settings->users) {
        return verdict == VERDICT_ALLOWED ? ST_OK : ST_DENIED;
    }
    return settings->source->may ? settings->source->may(settings->ctx, user, action, stream_id, topic_id)
                                 : ST_OK;
}

static const char *anonymous_reason(const struct access_user *user, enum user_action action) {
    if (user->id == ACCESS_ANONYMOUS)
        return "The client has not authenticated. Give it a certificate that names a user.";
    assert(user->id == ACCESS_READ_WRITE);

    /* Such a client may consume, so only the rule about a group's owner refuses these actions. */
    if (action == ACTION_READ_GROUP || action == ACTION_DESCRIBE_GROUP ||
        action == ACTION_READ_GROUP_SETTINGS)
        return "With IGGY_KAFKA_GROUP_OWNERS=prefix the group is not this client's: begin its id with "
               "ANONYMOUS and a dot.";

    return "With IGGY_KAFKA_ANONYMOUS_RIGHTS=read-write, a client may only produce and consume. Use a "
           "listener with authentication.";
}

/* Producers and consumers first describe their topic, and then need a further permission. */
static void explain_next_step(const struct access_user *user, struct explanation *e) {
    const size_t len = strlen(e->reason);
    assert(len < sizeof e->reason);

    snprintf(e->reason + len, sizeof e->reason - len, "%s%s",
             user->id != ACCESS_NO_USER ? " A producer needs send_messages, and a consumer poll_messages."
                                        : "",
             user->access->settings.users ? " In an ACL, a producer needs Write, and a consumer Read." : "");
}

void access_explain(const struct access_user *user, const struct question *q, struct explanation *out) {
    const struct access_settings *settings = &user->access->settings;
    if (user->id == ACCESS_READ_WRITE || user->id == ACCESS_ANONYMOUS) {
        explanation_init(out, q->action);
        snprintf(out->reason, sizeof out->reason, "%s", anonymous_reason(user, q->action));
        out->is_final = true;
        return;
    }

    if (settings->users)
        users_explain(settings->users, str_of(user->name), user->host, q, out);
    else
        explanation_init(out, q->action);

    if (!out->is_final && q->action == ACTION_DESCRIBE_TOPIC)
        explain_next_step(user, out);

    if (!out->is_final && settings->by_gateway && user->id != ACCESS_NO_USER &&
        action_in_iggy(q->action) == ACTION_MANAGE_TOPIC)
        snprintf(
            out->reason, sizeof out->reason,
            "With IGGY_KAFKA_AUTHORIZATION=gateway, only the global Iggy permission manage_topics allows "
            "it. Add it with iggy-gateway-kafka users grant.");
}

enum status access_may(const struct access_user *user, enum user_action action, uint32_t stream_id,
                       uint32_t topic_id) {
    return access_ask(user, &(struct question){action, stream_id, topic_id, STR_NULL});
}

bool access_name_is_taken(const struct access *a, struct str name) {
    return a->settings.source->has_user && a->settings.source->has_user(a->settings.ctx, name);
}

enum status access_hold(const struct access_user *user) {
    const struct access_settings *settings = &user->access->settings;
    assert(!settings->source->hold == !settings->source->drop);
    return settings->source->hold ? settings->source->hold(settings->ctx, user->id) : ST_OK;
}

void access_drop(const struct access_user *user) {
    const struct access_settings *settings = &user->access->settings;
    if (settings->source->drop)
        settings->source->drop(settings->ctx, user->id);
}

bool access_is_active(const struct access_user *user) {
    if (!user || user->id == ACCESS_ANONYMOUS || user->id == ACCESS_READ_WRITE)
        return true;
    const struct access_settings *settings = &user->access->settings;
    if (user->id == ACCESS_NO_USER) /* the next connection gets the new user of that name */
        return settings->users && users_never_had(settings->users, str_of(user->name));
    return !settings->source->is_active || settings->source->is_active(settings->ctx, user);
}

/* ---- users ---- */

bool access_shows_permissions(const struct access *a) {
    return a->settings.source->find != NULL;
}

bool access_has_users(const struct access *a) {
    return a->settings.users != NULL;
}

struct users *access_users(const struct access *a) {
    return a->settings.users;
}

enum status access_find_user(const struct access *a, const struct iggy_identifier *id, struct arena *arena,
                             struct iggy_user_details *out) {
    enum status st = a->settings.source->find(a->settings.ctx, id, arena, out);
    if (!st && out->user.id == USERS_ROOT_ID)
        out->permissions = (struct iggy_permissions){
            .manage_servers = true, .manage_users = true, .manage_streams = true, .manage_topics = true};
    return st;
}

enum status access_list_users(const struct access *a, struct arena *arena, struct iggy_get_users_res *out) {
    return users_list(a->settings.users, arena, out);
}

static enum status status_of(uint32_t code) {
    static const struct {
        uint32_t code;
        enum status status;
    } known[] = {{0, ST_OK},
                 {IGGY_ERR_RESOURCE_NOT_FOUND, ST_NOT_FOUND},
                 {IGGY_ERR_CANNOT_CHANGE_PERMISSIONS, ST_DENIED},
                 {IGGY_ERR_CANNOT_MODIFY_ROOT_USER, ST_DENIED},
                 {IGGY_ERR_INVALID_USERNAME, ST_INVALID},
                 {IGGY_ERR_INVALID_COMMAND, ST_TOO_BIG},
                 {IGGY_ERR_USERS_LIMIT_REACHED, ST_POLICY},
                 {IGGY_ERR_TRANSIENT_NOT_ACCEPTED, ST_NO_MEMORY}};
    for (size_t i = 0; i < COUNT_OF(known); i++)
        if (known[i].code == code)
            return known[i].status;
    return ST_IO;
}

enum status access_change_permissions(const struct access *a, uint32_t user_id, permissions_change_fn *change,
                                      void *arg) {
    const struct iggy_identifier id = iggy_by_id(user_id);
    return status_of(users_change_permissions(a->settings.users, &id, change, arg));
}

enum status access_scram_iterations(const struct access *a, struct str name, int32_t out[SCRAM_MECHANISMS]) {
    return users_scram_iterations(a->settings.users, name, out);
}

enum status access_set_scram(const struct access *a, uint32_t by, struct str name,
                             const struct scram_update *update) {
    return status_of(users_set_scram(a->settings.users, by, name, update));
}

/* ---- metrics ---- */

void access_write_metrics(const struct access *a, FILE *to) {
    const struct {
        struct str outcome;
        const struct counter *count;
    } rows[] = {{STR("accepted"), &a->accepted},
                {STR("refused"), &a->refused},
                {STR("blocked"), &a->blocked},
                {STR("failed"), &a->failed}};
    metric_begin(
        to, GATEWAY "logins_total", METRIC_COUNTER,
        "Logins. refused: the password or token was wrong. blocked: closed without a response, because the "
        "address had refused "
        "logins. failed: not checked.");
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        metric_write(to, GATEWAY "logins_total", counter_get(rows[i].count), {"outcome", rows[i].outcome});
}
