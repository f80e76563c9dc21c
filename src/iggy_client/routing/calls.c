/*
 * A Kafka connection is answered in order, so a request that waits for one partition delays all others. This
 * is why requests wait only briefly for a primary. After that they fail at once, and the Kafka client repeats
 * them. Those that arrive after a pause of the route look for the primary again.
 */
#include <sys/param.h>

#include "iggy/errors.h"
#include "iggy_client/routing/routing_impl.h"

#define PAUSE_MS_FIRST 20
#define PAUSE_MS_MAX   1000
#define MISSES_MAX     3 /* tries at a follower that does not have a new topic yet */
#define PLACE_TRIES    4 /* for a place among Iggy's waits, in about 100 ms */

/* A node that lags learns of an operation on metadata sooner. Later, the operation may be of a lost history. */
#define OPERATION_MS 1000

/* After this much silence, an overdue call that is not delivered ends its connection. */
#define UNDELIVERED_MS 2000

void routing_begin(const struct routing *r, struct routing_call *c, int64_t now_ms) {
    assert((c->target == ROUTING_TO_PRIMARY) == (c->key != 0));
    c->attempts = r->attempts;
    c->history = r->history;
    c->began_ms = now_ms;
    c->is_patient |= c->target == ROUTING_TO_LEADER ? c->writes : c->target != ROUTING_TO_PRIMARY;
    c->is_patient |= c->seeks_write && r->members_count == 0;
}

/* ---- the next step ---- */

static const struct routing_step step_fail = {.action = ROUTING_FAIL};

static struct routing_step step_wait(int64_t until_ms) {
    return (struct routing_step){.action = ROUTING_WAIT, .until_ms = until_ms};
}

static bool call_may_wait(const struct routing_call *c, int64_t now_ms) {
    return c->is_patient || now_ms - c->began_ms < ROUTING_MOVE_MS;
}

/*
 * The clients of a gateway that is cut off can go to the others as soon as they have its responses. Other reads
 * still wait, because a retry is written again if too few nodes show its first attempt.
 */
static bool call_may_await_login(const struct routing *r, const struct routing_call *c, int64_t now_ms) {
    return call_may_wait(c, now_ms) && !(c->seeks_write && r->is_cut_off);
}

/* Returns true, so that it can end a condition for another try. */
static bool call_pause(struct routing *r, struct routing_call *c, int64_t now_ms) {
    routing_pause_grow(r, &c->pause, PAUSE_MS_FIRST, PAUSE_MS_MAX, now_ms);
    return true;
}

/* A step at this node, unless the call would have to wait there until the node takes connections again. */
static struct routing_step step_at(struct routing *r, struct routing_call *c, enum routing_action action,
                                   int32_t node, uint64_t connected, int64_t now_ms) {
    const bool is_left_to_others = r->has_failover && r->nodes[c->node].is_silent;
    if (node == ROUTING_NO_NODE && (c->in_doubt || c->seeks_write) && r->members_count == 0 &&
        !is_left_to_others) {
        c->attempts = r->attempts; /* the server may come back with the session, and end the doubt */
        call_pause(r, c, now_ms);
        return step_wait(c->pause.until_ms);
    }
    if (node == ROUTING_NO_NODE)
        return step_fail;

    bool is_closed = (connected >> node & 1) == 0 && routing_is_closed(r, node, now_ms);
    if (is_closed && r->members_count > 0 && !call_may_await_login(r, c, now_ms))
        return step_fail;

    c->node = node;
    return (struct routing_step){.action = action};
}

static struct routing_step step_anywhere(struct routing *r, struct routing_call *c,
                                         enum routing_action action, uint32_t turn, uint64_t connected,
                                         int64_t now_ms) {
    int32_t node = routing_any_node(r, turn, c->attempts, connected, now_ms);
    return step_at(r, c, action, node, connected, now_ms);
}

static bool call_has_route(const struct routing *r, const struct routing_call *c) {
    if (r->members_count > 0)
        return c->target == ROUTING_TO_LEADER || c->target == ROUTING_TO_PRIMARY;
    return c->target == ROUTING_TO_PRIMARY && !c->has_context && r->version >= IGGY_0_12_0;
}

/* NULL: the call needs none, or no memory. */
static struct route *call_route(struct routing *r, const struct routing_call *c) {
    if (!call_has_route(r, c))
        return NULL;
    return c->target == ROUTING_TO_LEADER ? &r->leader : routing_route(r, c->key);
}

/* With 0.11 every node answers a read, from its own copy. */
static bool call_reads_a_copy(const struct routing *r, const struct routing_call *c) {
    return c->target == ROUTING_TO_PRIMARY && !c->writes && r->version < IGGY_0_12_0;
}

/* The member that has the call's copy. ROUTING_NO_NODE: that member cannot be reached. */
static int32_t node_of_copy(const struct routing *r, const struct routing_call *c) {
    const int32_t node = routing_member(r, c->copy);
    const bool is_usable =
        node != ROUTING_NO_NODE && routing_may_use(r, node) && r->nodes[node].failed_attempt <= c->attempts;
    return is_usable ? node : ROUTING_NO_NODE;
}

static struct routing_step step_search(struct routing *r, struct routing_call *c, const struct route *route,
                                       uint64_t connected, int64_t now_ms) {
    if (call_reads_a_copy(r, c))
        return step_anywhere(r, c, ROUTING_SEND, route->read_turn + (uint32_t)c->pause.count, connected,
                             now_ms);

    bool gives_up = !call_may_wait(c, now_ms) || (!c->is_patient && route_is_given_up(r, route, now_ms));
    if (now_ms < route->pause.until_ms)
        return gives_up ? step_fail : step_wait(route->pause.until_ms);

    enum routing_action action = ROUTING_SEND;
    if (c->target == ROUTING_TO_LEADER)
        action = ROUTING_ASK_NODES;
    else if (r->version >= IGGY_0_12_0)
        action = ROUTING_ASK_ROUTE;
    return step_anywhere(r, c, action, route->turn, connected, now_ms);
}

/* Where the members' addresses are unreachable, an address of the settings may still lead to the primary. */
static bool members_are_down(const struct routing *r) {
    for (int32_t i = 0; i < r->nodes_count; i++)
        if (r->nodes[i].is_member && !r->nodes[i].is_down)
            return false;
    return true;
}

/* Members refuse during an election. One pause is always allowed, as a slow member can use up the time. */
static struct routing_step step_at_primary(struct routing *r, struct routing_call *c, int32_t primary,
                                           uint64_t connected, int64_t now_ms) {
    if (witnesses_suffice(r, c, primary))
        return step_at(r, c, ROUTING_SEND, primary, connected, now_ms);

    const int32_t witness = witnesses_next(r, c, primary, now_ms);
    if (c->witness_until_ms != 0) { /* so it may also wait for a node that takes no connection */
        c->node = witness;
        return (struct routing_step){.action = ROUTING_CONFIRM};
    }
    if (witness != ROUTING_NO_NODE)
        return step_at(r, c, ROUTING_CONFIRM, witness, connected, now_ms);
    if (c->refusers == 0 || (c->pause.count > 0 && !call_may_wait(c, now_ms)))
        return step_fail;

    c->refusers = 0;
    call_pause(r, c, now_ms);
    return step_wait(c->pause.until_ms);
}

static struct routing_step step_on_route(struct routing *r, struct routing_call *c, struct route *route,
                                         uint64_t connected, int64_t now_ms) {
    bool needs_context = c->target == ROUTING_TO_PRIMARY && !c->has_context && r->version >= IGGY_0_12_0;
    bool lacks_context = needs_context && route->context.incarnation == 0;
    struct routing_step step;

    if (route_is_good(r, route) && r->nodes[route->primary].failed_attempt > c->attempts) {
        c->attempts = r->attempts;
        route_fail(r, route, now_ms);
    }

    if (!lacks_context && members_are_down(r) && now_ms >= route->pause.until_ms)
        step = step_anywhere(r, c, ROUTING_SEND, route->turn, connected, now_ms);
    else if (!lacks_context && route_is_good(r, route))
        step = step_at_primary(r, c, route->primary, connected, now_ms);
    else
        step = step_search(r, c, route, connected, now_ms);

    assert(step.action != ROUTING_SEND || !lacks_context);
    step.context = route->context;
    return step;
}

static struct routing_step step_of(struct routing *r, struct routing_call *c, uint64_t connected,
                                   int64_t now_ms) {
    if (now_ms < c->pause.until_ms)
        return step_wait(c->pause.until_ms);

    if (c->target == ROUTING_TO_NODE)
        return routing_watches(r, c->node) ? (struct routing_step){.action = ROUTING_SEND} : step_fail;
    if ((r->is_isolated && !c->is_urgent) || routing_meets_stall(r, c, now_ms))
        return step_fail;
    if (c->asks_nodes) {
        c->asks_nodes = false;
        const uint32_t turn = r->is_watched ? 0 : (uint32_t)c->pause.count; /* a watcher asks the others */
        return step_anywhere(r, c, ROUTING_ASK_NODES, turn, connected, now_ms);
    }
    if (c->copy > 0 && call_reads_a_copy(r, c))
        return step_at(r, c, ROUTING_SEND, node_of_copy(r, c), connected, now_ms);
    if (!call_has_route(r, c))
        return step_anywhere(r, c, ROUTING_SEND, (uint32_t)c->pause.count, connected, now_ms);

    struct route *route = call_route(r, c);
    return route ? step_on_route(r, c, route, connected, now_ms) : step_fail;
}

struct routing_step routing_next(struct routing *r, struct routing_call *c, uint64_t connected,
                                 int64_t now_ms) {
    struct routing_step step = step_of(r, c, connected, now_ms);
    if (step.action != ROUTING_CONFIRM)
        c->witness_until_ms = 0;
    if (step.action == ROUTING_SEND && c->awaits_replay && !routing_has_replayed(r, c->key, c->node))
        step.action = ROUTING_PROBE;

    step.names_operation = r->members_count > 0 && now_ms - c->began_ms < OPERATION_MS;
    c->losses = r->losses;
    return step;
}

/* ---- results ---- */

/* The node is not the primary, or cannot act as one now. */
static bool on_refused(struct routing *r, struct routing_call *c, uint32_t code, int64_t now_ms) {
    struct route *route = r->members_count > 0 && !call_reads_a_copy(r, c) ? call_route(r, c) : NULL;
    if (!route) {
        c->asks_nodes = code == IGGY_ERR_NOT_PRIMARY; /* the server may be part of a cluster by now */
        return (c->in_doubt || call_may_wait(c, now_ms)) && call_pause(r, c, now_ms);
    }

    /* Another request may have found the new primary already. */
    if (!route_is_good(r, route) || route->primary == c->node || !r->nodes[c->node].is_member)
        route_fail(r, route, now_ms);
    return !c->is_fetch;
}

/*
 * From 0.12 on, a node that is not the leader answers 89. The leader itself refuses the changes of a topic
 * while a deletion there is pending. So only this call pauses, and the list of nodes decides about the route.
 */
bool routing_is_blocked(const struct routing *r, const struct routing_call *c, uint32_t code) {
    return (code == IGGY_ERR_TRANSIENT_NOT_ACCEPTED || code == IGGY_ERR_LIFECYCLE_BUSY) &&
           c->target == ROUTING_TO_LEADER && c->writes && r->version >= IGGY_0_12_0;
}

/* A write may have been executed. Returns whether the server would recognize its repetition. */
static bool on_doubt(const struct routing *r, struct routing_call *c, bool keeps_connection) {
    c->in_doubt |= c->writes;
    if (!c->writes)
        return true;
    return r->version >= IGGY_0_12_0 || (keeps_connection && c->target == ROUTING_TO_LEADER);
}

/* The partition was created again. Only a call that names no incarnation goes on to the new one. */
static bool on_new_history(struct routing *r, struct routing_call *c, int64_t now_ms) {
    struct route *route = c->target == ROUTING_TO_PRIMARY ? call_route(r, c) : NULL;
    if (!route)
        return false;

    route->is_stale = true;
    if (!c->has_context)
        route->context.incarnation = 0;
    return !c->has_context && !c->in_doubt && call_pause(r, c, now_ms);
}

static bool follower_may_be_late(const struct routing *r, const struct routing_call *c, uint32_t code) {
    bool is_missing = code == IGGY_ERR_RESOURCE_NOT_FOUND || code == IGGY_ERR_STREAM_ID_NOT_FOUND ||
                      code == IGGY_ERR_STREAM_NAME_NOT_FOUND || code == IGGY_ERR_TOPIC_ID_NOT_FOUND ||
                      code == IGGY_ERR_TOPIC_NAME_NOT_FOUND || code == IGGY_ERR_PARTITION_NOT_FOUND;
    return is_missing && c->target == ROUTING_TO_PRIMARY && r->members_count > 0 &&
           c->node != r->leader.primary && c->pause.count < MISSES_MAX;
}

static void on_written(struct routing *r, const struct routing_call *c) {
    struct route *route = call_route(r, c);
    if (!route || (r->version >= IGGY_0_12_0 && route->primary != c->node))
        return;

    route->primary = c->node;
    route->epoch = r->nodes[c->node].epoch;
    route->is_stale = false;
    route->stalled_until_ms = 0;
    route->failures = 0;
    route->pause = (struct routing_pause){0};
}

bool routing_on_answer(struct routing *r, struct routing_call *c, uint32_t code, bool committed,
                       int64_t now_ms) {
    if (c->target == ROUTING_TO_NODE)
        return false;
    if (code == IGGY_ERR_TRANSIENT_NOT_ACCEPTED && routing_is_blocked(r, c, code)) {
        c->asks_nodes = r->members_count > 0;
        return call_pause(r, c, now_ms);
    }
    if (code == IGGY_ERR_NOT_PRIMARY || code == IGGY_ERR_TRANSIENT_NOT_ACCEPTED)
        return on_refused(r, c, code, now_ms);

    switch (iggy_error_retry(code)) {
    case IGGY_RETRY_LATER:
        if (code == IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED && c->may_poll &&
            c->pause.count + 1 >= PLACE_TRIES)
            return false;
        return call_pause(r, c, now_ms);
    case IGGY_RETRY_NEW_NUMBER:
        c->in_doubt &= !committed;
        return !c->in_doubt && call_pause(r, c, now_ms);
    case IGGY_RETRY_NEW_ROUTE:
        return on_new_history(r, c, now_ms);
    case IGGY_RETRY_SAME_FRAME:
        return on_doubt(r, c, true) && (r->members_count == 0 || call_may_wait(c, now_ms)) &&
               call_pause(r, c, now_ms);
    case IGGY_RETRY_LOG_IN:
        return on_doubt(r, c, false) && !c->writes && call_pause(r, c, now_ms);
    case IGGY_RETRY_UNKNOWN:
        c->in_doubt |= c->writes;
        return false;
    case IGGY_RETRY_DONE:
        c->in_doubt = false;
        return false;
    case IGGY_RETRY_NO:
        break;
    }

    c->in_doubt &= code != 0 && !committed;
    if (code == 0 && c->writes)
        on_written(r, c);
    if (code == 0 && c->writes && c->target == ROUTING_TO_PRIMARY) {
        r->nodes[c->node].written_ms = now_ms;
        routing_on_write_taken(r, c, now_ms);
    }
    return follower_may_be_late(r, c, code) && call_pause(r, c, now_ms);
}

bool routing_on_probe(struct routing *r, struct routing_call *c, uint32_t code, int64_t now_ms) {
    assert(c->awaits_replay && !c->writes);
    if (code != 0 && code != IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND)
        return routing_on_answer(r, c, code, false, now_ms);

    routing_on_write_taken(r, c, now_ms);
    return routing_has_replayed(r, c->key, c->node) || call_pause(r, c, now_ms);
}

bool routing_on_loss(struct routing *r, struct routing_call *c, int64_t now_ms) {
    c->attempts = r->attempts;
    if (c->is_fetch && c->pause.count == 0)
        c->began_ms = now_ms; /* it has waited for messages so far */
    return c->target != ROUTING_TO_NODE && on_doubt(r, c, false) && call_pause(r, c, now_ms);
}

bool routing_on_ask_failed(struct routing *r, struct routing_call *c, uint32_t code, int64_t now_ms) {
    if (code != 0 && iggy_error_retry(code) == IGGY_RETRY_NO)
        return follower_may_be_late(r, c, code) && call_pause(r, c, now_ms);

    struct route *route = call_route(r, c);
    if (!route)
        return call_pause(r, c, now_ms);
    if (!route_is_good(r, route) || route->context.incarnation == 0)
        route_fail(r, route, now_ms);
    return true;
}

/* ---- no result ---- */

static enum routing_verdict verdict_of(const struct routing *r, const struct routing_call *c,
                                       const struct routing_wait *w, int64_t now_ms) {
    const int64_t silent_ms = now_ms - MAX(w->sent_ms, w->heard_ms);
    const bool is_old = now_ms - w->sent_ms >= ROUTING_ELECTION_MS;

    /* A node that steps down never answers the writes that it had accepted. */
    const bool has_met_election = r->elected_ms > 0 && r->elected_ms > w->sent_ms - ROUTING_ELECTION_MS;
    if (now_ms < w->deadline_ms && !(c->writes && is_old && has_met_election))
        return ROUTING_KEEP;

    if (silent_ms >= (w->is_delivered ? ROUTING_ELECTION_MS : UNDELIVERED_MS))
        return ROUTING_RESET;
    if (!c->writes)
        return ROUTING_LOSE;

    /* A write that the kernel may still deliver must not be reported as failed: it could undo a later one. */
    if (!w->is_delivered)
        return ROUTING_KEEP;
    if (!is_old)
        return ROUTING_ABANDON;

    /* At a node, all later requests of a connection wait for a change of metadata. */
    return c->target == ROUTING_TO_LEADER ? ROUTING_RESET : ROUTING_LOSE;
}

enum routing_verdict routing_on_overdue(struct routing *r, const struct routing_call *c,
                                        const struct routing_wait *w, int64_t now_ms) {
    assert(w->sent_ms <= now_ms);
    const enum routing_verdict verdict = verdict_of(r, c, w, now_ms);

    const bool is_lost = c->writes && (verdict == ROUTING_LOSE || verdict == ROUTING_RESET);
    struct route *route = is_lost && r->members_count > 0 ? call_route(r, c) : NULL;
    if (route && (!route_is_good(r, route) || route->primary == c->node))
        route_fail(r, route, now_ms);
    return verdict;
}
