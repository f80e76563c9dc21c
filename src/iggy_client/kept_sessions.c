/*
 * kept_sessions_prepare -> the check logs in -> kept_sessions_take: its client replaces that of the last check
 *
 * Iggy renews a session only if it finds a connection of it, for which it looks every 5 s. So the last check's
 * connection stays open during the next check, and after a refused one.
 */
#include "iggy_client/kept_sessions.h"

#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy_client/client_impl.h"
#include "net/loop.h"
#include "net/loop_call.h"

#define KEPT_SESSIONS_MAX 128  /* Iggy's table has 8,192 places, for all gateways and its own clients */
#define SWEEP_MS          5000 /* Iggy ends a session after 36 s without a connection */
#define LOOP_INDEX        98   /* for its thread's name */

struct kept_session {
    struct kept_sessions *all;
    struct link link;
    struct iggy_client *client; /* owned */
    struct op closed;
    char name[]; /* of the login. With external authentication, the session's user can have another one */
};

struct kept_sessions {
    struct loop *loop; /* owned; the other fields belong to it */
    struct link used;  /* kept_session.link, least recently used first */
    int32_t count, count_max;
    int32_t open_count; /* sessions, also those that are being closed, and one until the stop */
    struct timer sweep;
    int64_t sweep_ms;
    struct loop_call stop;
};

static struct kept_session *session_of(struct link *l) {
    return container_of(l, struct kept_session, link);
}

static bool client_may_be_kept(const struct iggy_client *c) {
    return c->identity.session != 0 && iggy_cluster_version(c->settings.cluster) >= IGGY_0_12_2 &&
           !iggy_cluster_is_own_listener(c->settings.cluster);
}

static bool identity_is(const struct iggy_identity *a, const struct iggy_identity *b) {
    return memcmp(a->client.b, b->client.b, sizeof a->client.b) == 0;
}

/* ---- closing ---- */

static void sessions_closed_one(struct kept_sessions *s) {
    assert(s->open_count > 0);
    if (--s->open_count == 0)
        loop_call_end(&s->stop);
}

static void session_on_closed(struct op *op) {
    struct kept_session *one = container_of(op, struct kept_session, closed);
    struct kept_sessions *s = one->all;
    mem_free(one);
    sessions_closed_one(s);
}

/* Logs out, if the client has a connection. */
static void session_close(struct kept_session *one) {
    list_remove(&one->link);
    one->all->count--;
    op_init(&one->closed, one->all->loop, session_on_closed);
    iggy_client_close(one->client, &one->closed);
}

/* ---- lost connections ---- */

static void client_reconnect(struct iggy_client *c) {
    const struct routing *routing = cluster_lock(c->settings.cluster);
    const int32_t node = routing->last_node;
    const bool is_down = routing->nodes[node].is_down;
    cluster_unlock(c->settings.cluster);

    if (!is_down)
        (void)client_connection(c, node);
}

static void sessions_on_sweep(struct timer *t) {
    struct kept_sessions *s = container_of(t, struct kept_sessions, sweep);
    for (struct link *l = s->used.next, *next; l != &s->used; l = next) {
        struct kept_session *one = session_of(l);
        next = l->next;
        if (!client_may_be_kept(one->client))
            session_close(one);
        else if (one->client->connections_count == 0)
            client_reconnect(one->client);
    }

    /* Without memory for the timer, the next check sets it. */
    if (s->count > 0 &&
        timer_set(loop_timers(s->loop), t, sessions_on_sweep, loop_now_ms(s->loop) + s->sweep_ms))
        log_line_limited(LOG_WARN, "iggy", "no memory for a timer: unused connections stay open for now");
}

/* ---- checks ---- */

struct loop *kept_sessions_loop(const struct kept_sessions *s) {
    return s->loop;
}

void kept_sessions_prepare(struct kept_sessions *s, struct iggy_client *c) {
    assert(c->settings.loop == s->loop && c->settings.rank == LOGIN_CHECK && c->identity.session == 0);

    for (struct link *l = s->used.prev; l != &s->used; l = l->prev) {
        struct kept_session *one = session_of(l);
        if (strcmp(one->name, c->settings.username) != 0 || !client_may_be_kept(one->client))
            continue;

        /* Without the session's number it cannot be bound, so only the password lets the check in. */
        const struct iggy_identity *kept = &one->client->identity;
        c->repeated = (struct iggy_identity){
            .client = kept->client, .checksum_seed = kept->checksum_seed, .secret = kept->secret};
        c->repeats_login = true;

        /* Another check must not end it at the limit while this one uses it. */
        list_remove(l);
        list_push_tail(&s->used, l);
        return;
    }
}

/* Closes the client whose identity c has tried to repeat, or else makes room for one more. */
static void sessions_make_room(struct kept_sessions *s, const struct iggy_client *c) {
    for (struct link *l = s->used.next; l != &s->used; l = l->next) {
        struct kept_session *one = session_of(l);
        if (!identity_is(&one->client->identity, &c->repeated))
            continue;

        if (identity_is(&c->identity, &c->repeated))
            client_disconnect(one->client);
        session_close(one);
        return;
    }

    if (s->count < s->count_max)
        return;
    log_line_limited(LOG_WARN, "iggy",
                     "too many users to keep an Iggy session for each: the least recently used one ends",
                     LTEXT("user", session_of(s->used.next)->name), LINT("limit", s->count_max));
    session_close(session_of(s->used.next));
}

bool kept_sessions_take(struct kept_sessions *s, struct iggy_client *c) {
    assert(c->settings.loop == s->loop && !c->closed);
    if (!client_may_be_kept(c))
        return false;

    const size_t name_bytes = strlen(c->settings.username) + 1;
    struct kept_session *one = mem_take_zeroed(1, sizeof *one + name_bytes);
    if (!one || (s->sweep.place == 0 && timer_set(loop_timers(s->loop), &s->sweep, sessions_on_sweep,
                                                  loop_now_ms(s->loop) + s->sweep_ms))) {
        mem_free(one);
        return false;
    }

    one->all = s;
    one->client = c;
    memcpy(one->name, c->settings.username, name_bytes);
    sessions_make_room(s, c);
    list_push_tail(&s->used, &one->link);
    s->count++;
    s->open_count++;
    assert(s->count <= s->count_max);

    /* The name and the password were borrowed, so a login that is still under way at another node must end. */
    c->is_kept = true;
    c->settings.username = c->settings.password = nullptr;
    c->config.username = c->config.password = (struct str){0};
    for (int32_t i = 0; i < ROUTING_NODES_MAX; i++)
        if (c->connections[i] && !connection_is_ready(c->connections[i]))
            connection_drop(c->connections[i]);
    return true;
}

/* ---- life ---- */

static void sessions_release(struct kept_sessions *s) {
    loop_free(s->loop);
    loop_call_release(&s->stop);
    mem_free(s);
}

enum status kept_sessions_new(struct kept_sessions **out) {
    struct kept_sessions *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return ST_NO_MEMORY;

    list_init(&s->used);
    loop_call_init(&s->stop);
    s->count_max = (int32_t)limit_of("kept_sessions", KEPT_SESSIONS_MAX);
    s->sweep_ms = limit_of("kept_sessions_sweep_ms", SWEEP_MS);
    s->open_count = 1;

    enum status st = loop_new(LOOP_INDEX, &s->loop);
    if (!st)
        st = loop_start(s->loop);
    if (st)
        sessions_release(s);
    else
        *out = s;
    return st;
}

static void sessions_on_stop(struct op *op) {
    struct kept_sessions *s = container_of(op, struct kept_sessions, stop.begin);
    timer_clear(loop_timers(s->loop), &s->sweep);
    while (!list_empty(&s->used))
        session_close(session_of(s->used.next));
    sessions_closed_one(s);
}

void kept_sessions_free(struct kept_sessions *s) {
    if (!s)
        return;

    loop_call_run(&s->stop, s->loop, sessions_on_stop);
    loop_stop(s->loop);
    sessions_release(s);
}
