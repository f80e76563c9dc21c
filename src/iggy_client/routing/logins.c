/*
 * Each login costs Iggy a password hash on the thread that also runs its elections. Many logins that are
 * repeated quickly keep a cluster down. So few logins are under way at once. After any trouble one login
 * probes, and the others wait for it.
 */
#include "iggy_client/routing/routing_impl.h"

#define CONNECT_PAUSE_MS_FIRST 50
#define CONNECT_PAUSE_MS_MAX   1000
#define LOGIN_PAUSE_MS_FIRST   500
#define LOGIN_PAUSE_MS_MAX     2000
#define PROBE_MS               2000 /* then a login without a response no longer holds back the next */
#define SPARE_PAUSE_TIMES      9 /* the duration of the last login, so spare ones take a tenth of Iggy's time */
#define SPARE_PAUSE_MS_MAX     5000

#define USUAL_LOGINS_MAX 3
#define SLOW_LOGIN_MS    750
#define NODE_PROBE_MS    5000 /* as PROBE_MS, for the next login at the same node */

/* A node that leaves logins unanswered gets one at a time, with these pauses between them. */
#define UNANSWERED_PAUSE_MS_FIRST 1000
#define UNANSWERED_PAUSE_MS_MAX   8000

/* Iggy 0.9 completes no login until the nodes have replaced a lost leader (G-47). */
static bool node_awaits_election(const struct routing *r, int32_t node, int64_t now_ms) {
    if (r->version >= IGGY_0_12_0 || !r->is_watched)
        return false;

    for (int32_t i = 0; i < r->nodes_count; i++) {
        int32_t leader = votes_lost_leader(r, i, now_ms);
        if (leader != ROUTING_NO_NODE && leader != node)
            return true;
    }
    return false;
}

bool routing_is_closed(const struct routing *r, int32_t node, int64_t now_ms) {
    return r->nodes[node].pause.count > 0 || r->login_pause.count > 0 ||
           node_awaits_election(r, node, now_ms);
}

/* The entry for another login of this rank. NULL: it must wait. */
static struct routing_login *login_room(struct routing *r, enum login_rank rank, int64_t now_ms) {
    static const int32_t counts_max[] = {[LOGIN_URGENT] = ROUTING_LOGINS_MAX,
                                         [LOGIN_USUAL] = USUAL_LOGINS_MAX,
                                         [LOGIN_CHECK] = 2,
                                         [LOGIN_SPARE] = 1};
    struct routing_login *room = NULL;
    int32_t count = 0;

    for (struct routing_login *l = r->logins; l < r->logins + ROUTING_LOGINS_MAX; l++) {
        if (now_ms < l->until_ms)
            count++;
        else
            room = l;
    }
    return count < counts_max[rank] && (rank != LOGIN_SPARE || now_ms >= r->spare_ms) ? room : NULL;
}

/* A node hashes one password after the other, and sends no heartbeat meanwhile. A long row causes an election. */
static bool node_has_room(const struct routing_node *n, enum login_rank rank, int64_t now_ms) {
    return rank == LOGIN_URGENT || n->logins_count < (n->is_slow ? 1 : USUAL_LOGINS_MAX) ||
           now_ms - n->login_ms >= NODE_PROBE_MS;
}

static void login_end(struct routing *r, const struct routing_attempt *a, int64_t now_ms) {
    struct routing_node *n = &r->nodes[a->node];

    /* The count is 0 if another node has taken this place in the table. */
    if (a->rank != LOGIN_CHECK && n->logins_count > 0) {
        n->logins_count--;
        n->is_slow = now_ms - a->began_ms > SLOW_LOGIN_MS;
    }

    for (struct routing_login *l = r->logins; l < r->logins + ROUTING_LOGINS_MAX; l++)
        if (l->attempt == a->number)
            l->until_ms = 0;

    const int64_t pause_ms = SPARE_PAUSE_TIMES * (now_ms - a->began_ms);
    r->spare_ms = now_ms + (pause_ms < SPARE_PAUSE_MS_MAX ? pause_ms : SPARE_PAUSE_MS_MAX);
}

bool routing_may_connect(struct routing *r, struct routing_attempt *a, int64_t now_ms) {
    struct routing_node *n = &r->nodes[a->node];
    bool probes = a->logs_in && !r->logins_work;
    if (now_ms < n->pause.until_ms || (a->logs_in && now_ms < n->login_pause.until_ms))
        return false;
    if (probes &&
        ((now_ms < r->probe_until_ms && a->rank != LOGIN_URGENT) || now_ms < r->login_pause.until_ms))
        return false;

    struct routing_login *login = a->logs_in ? login_room(r, a->rank, now_ms) : NULL;
    if (a->logs_in && (!login || !node_has_room(n, a->rank, now_ms)))
        return false;

    a->number = ++r->attempts;
    a->epoch = n->epoch;
    a->began_ms = now_ms;
    a->commit = r->commit;
    a->history = r->history;
    if (n->pause.count > 0)
        n->pause.until_ms = now_ms + PROBE_MS;
    if (a->logs_in && n->login_pause.count > 0)
        n->login_pause.until_ms = INT64_MAX; /* until a result */
    if (a->logs_in && a->rank != LOGIN_CHECK) {
        n->logins_count++;
        n->login_ms = now_ms;
    }

    /* The watcher tries a silent node all the time, which must not hold back logins at the others. */
    if (a->watches && n->is_silent)
        return true;

    if (login)
        *login = (struct routing_login){a->number, now_ms + PROBE_MS};
    if (probes) {
        r->probe = a->number;
        r->probe_until_ms = now_ms + PROBE_MS;
    }
    return true;
}

static void node_down(struct routing *r, struct routing_node *n, int64_t now_ms) {
    if (!n->is_down) {
        routing_note_loss(r, (int32_t)(n - r->nodes));
        n->is_down = true;
        n->down_ms = now_ms;
        r->logins_work = false;
    }
    routing_pause_grow(r, &n->pause, CONNECT_PAUSE_MS_FIRST, CONNECT_PAUSE_MS_MAX, now_ms);
}

static void node_busy(struct routing *r, struct routing_node *n, bool logs_in, int64_t now_ms) {
    routing_pause_grow(r, &n->pause, CONNECT_PAUSE_MS_FIRST, CONNECT_PAUSE_MS_MAX, now_ms);
    if (!logs_in)
        return;

    r->logins_work = false;
    routing_pause_grow(r, &r->login_pause, LOGIN_PAUSE_MS_FIRST, LOGIN_PAUSE_MS_MAX, now_ms);

    /* This node waits longer, so that the next login goes to another one. */
    n->pause.until_ms = r->login_pause.until_ms + LOGIN_PAUSE_MS_FIRST / 2;
}

/*
 * A starved node still works on the logins that were given up. Those that were under way together count once.
 * A check of a password may hang for that one name (G-21).
 */
static void login_pause_update(struct routing *r, const struct routing_attempt *a, enum routing_result result,
                               int64_t now_ms) {
    struct routing_node *n = &r->nodes[a->node];
    if (result != ROUTING_CONNECTED && a->number <= n->judged_attempt)
        return;

    if (result == ROUTING_UNANSWERED && (a->rank != LOGIN_CHECK || n->login_pause.count > 0)) {
        routing_pause_grow(r, &n->login_pause, UNANSWERED_PAUSE_MS_FIRST, UNANSWERED_PAUSE_MS_MAX, now_ms);
        n->judged_attempt = r->attempts;
    } else if (result == ROUTING_CONNECTED) {
        n->login_pause = (struct routing_pause){0};
        n->judged_attempt = r->attempts;
    } else {
        n->login_pause.until_ms = 0;
    }
}

void routing_on_attempt(struct routing *r, const struct routing_attempt *a, enum routing_result result,
                        int64_t now_ms) {
    struct routing_node *n = &r->nodes[a->node];
    if (r->probe == a->number)
        r->probe_until_ms = 0;
    if (a->logs_in) {
        login_end(r, a, now_ms);
        login_pause_update(r, a, result, now_ms);
    }

    /* The node has answered the watcher in the meantime, so only this connection has failed. */
    const bool has_answered =
        !n->is_down && now_ms - n->vote_ms < VOTE_MS && n->vote_ms - a->began_ms > ROUTING_WATCH_MS;
    if (has_answered && result != ROUTING_CONNECTED && result != ROUTING_UNDECIDED)
        result = ROUTING_BUSY;

    if (a->watches && result != ROUTING_TIMED_OUT && result != ROUTING_UNANSWERED)
        n->is_silent = false;

    switch (result) {
    case ROUTING_CONNECTED:
        node_up(n, now_ms);
        n->pause = (struct routing_pause){0};
        if (a->watches && n->has_closed) {
            n->has_closed = false;
            n->restart_ms = now_ms;
        }
        r->last_node = a->watches ? r->last_node : a->node;
        if (a->logs_in) {
            r->logins_work = true;
            r->login_pause = (struct routing_pause){0};
        }
        break;
    case ROUTING_UNREACHABLE:
    case ROUTING_TIMED_OUT:
    case ROUTING_UNANSWERED:
        n->failed_attempt = a->number;
        n->is_refusing = result == ROUTING_UNREACHABLE && (a->watches || n->is_refusing);

        /* Other connections may work although one has failed, so only the watcher ends them. */
        if (result == ROUTING_TIMED_OUT && a->watches)
            routing_on_silence(r, a->node, now_ms);
        else
            node_down(r, n, now_ms);
        break;
    case ROUTING_BUSY:
        n->failed_attempt = a->number;
        node_busy(r, n, a->logs_in, now_ms);
        break;
    case ROUTING_UNDECIDED:
        n->pause.until_ms = 0;
        break;
    }
}

void routing_on_disconnect(struct routing *r, int32_t node) {
    routing_note_loss(r, node);
    r->logins_work = false;
}

void routing_on_silence(struct routing *r, int32_t node, int64_t now_ms) {
    r->nodes[node].epoch++;
    r->nodes[node].is_silent = true;
    r->nodes[node].is_refusing = false;
    node_down(r, &r->nodes[node], now_ms);
}
