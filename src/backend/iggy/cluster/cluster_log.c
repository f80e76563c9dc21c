/*
 *   cluster_log_join  -> log_on_join  -> log_on_step .. CLUSTER_SERVING -> join_end
 *   cluster_log_leave -> log_on_leave -> log_on_step .. CLUSTER_STOPPED, or the time is up -> log_close
 *
 * A step follows each answer of Iggy, each write and the timer. After log_close no group is coordinated here.
 */
#include <stdio.h>
#include <sys/param.h>

#include "backend/iggy/cluster/log_impl.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/random.h"
#include "net/loop.h"

#define LEAVE_MS     4000 /* a longer wait gains little: other gateways soon take over by themselves */
#define BYE_MS       1000 /* at least, after the last slot was released */
#define STEP_MS      500  /* at most, between two steps */
#define AWAKE_MS     2000 /* to read the requests that have waited in sockets during a pause */
#define JOIN_WAIT_MS 100  /* between two calls of is_canceled */

/* ---- tables ---- */

struct bridge_loop *cluster_log_loop(const struct cluster_log *log) {
    return log->loop;
}

uint64_t cluster_log_tenure(const struct cluster_log *log, int32_t slot) {
    assert(loop_current() == log->loop->loop);
    return log->state ? cluster_slot(log->state, slot).tenure : 0;
}

const struct slot_table *cluster_log_table(const struct cluster_log *log, int32_t slot) {
    assert(loop_current() == log->loop->loop);
    return log->state ? cluster_slot(log->state, slot).table : NULL;
}

uint64_t cluster_log_era(const struct cluster_log *log) {
    return log->state ? cluster_era(log->state) : 0;
}

static void write_on_done(struct cluster_write *write, enum status st) {
    op_complete(&((struct cluster_log_write *)write)->op, st == ST_CANCELED ? ST_NOT_COORDINATOR : st);
}

void cluster_log_write(struct cluster_log *log, struct cluster_log_write *w) {
    assert(loop_current() == log->loop->loop);
    op_start(&w->op, NULL);
    w->done = write_on_done;

    const enum status st =
        log->state ? cluster_write(log->state, (struct cluster_write *)w) : ST_NOT_COORDINATOR;
    if (st)
        op_complete(&w->op, st);
    cluster_log_wake(log);
}

void cluster_log_set_hooks(struct cluster_log *log, struct cluster_log_hooks *hooks) {
    log->hooks = hooks;
}

void cluster_log_flushed(struct cluster_log *log, int32_t slot) {
    if (log->state)
        cluster_flushed(log->state, slot);
    cluster_log_wake(log);
}

/* ---- events of the machine ---- */

static void log_on_won(struct cluster_events *events, int32_t slot) {
    struct cluster_log *log = container_of(events, struct cluster_log, events);
    log->slots[slot].is_leaving = false;
    if (log->hooks)
        log->hooks->won(log->hooks, slot);
    log_restore(log, slot);

    const int64_t load_ms = clock_ms() - log->slots[slot].held_ms;
    counter_add(&log->metrics.won, 1);
    histogram_add(&log->metrics.loads, load_ms * 1000);
    log_line(LOG_INFO, "cluster", "took over a slot of groups", LINT("slot", slot),
             LINT("bytes", slot_table_bytes(cluster_log_table(log, slot))), LINT("load_ms", load_ms));
}

static void log_on_leaving(struct cluster_events *events, int32_t slot) {
    struct cluster_log *log = container_of(events, struct cluster_log, events);
    atomic_store(&log->slots[slot].here_until_ms, SLOT_LOADING);
    log->slots[slot].is_leaving = true;

    if (log->hooks)
        log->hooks->flush(log->hooks, slot);
    else
        cluster_log_flushed(log, slot);
}

static void log_on_lost(struct cluster_events *events, int32_t slot) {
    struct cluster_log *log = container_of(events, struct cluster_log, events);
    atomic_store(&log->slots[slot].here_until_ms, SLOT_ELSEWHERE);
    log->slots[slot].is_restored = false;
    log_report_places(log);
    if (log->hooks)
        log->hooks->lost(log->hooks, slot);

    if (log->slots[slot].is_leaving) {
        log_line(LOG_INFO, "cluster", "released a slot of groups", LINT("slot", slot));
    } else {
        counter_add(&log->metrics.deposed, 1);
        log_line(LOG_WARN, "cluster", "lost a slot of groups", LINT("slot", slot));
    }
}

static void log_on_listed(struct cluster_events *events) {
    container_of(events, struct cluster_log, events)->lists_are_old = true;
}

static void log_on_problem(struct cluster_events *events, enum cluster_problem problem, const char *text) {
    struct cluster_log *log = container_of(events, struct cluster_log, events);
    const bool is_warning =
        problem == CLUSTER_LOG_CHANGED || problem == CLUSTER_SKIPPED || problem == CLUSTER_SLOT_STUCK;
    if (log->is_joining && !is_warning)
        snprintf(log->reason, sizeof log->reason, "%s", text);
    else
        log_line(is_warning ? LOG_WARN : LOG_ERROR, "cluster", text);
}

/* ---- steps ---- */

static void join_end(struct cluster_log *log, enum status st) {
    assert(log->is_joining);
    log->is_joining = false;
    log->join_status = st;
    log->give_up_ms = INT64_MAX;
    loop_call_end(&log->join);
}

/* Open requests end later, and find no state. */
static void log_close(struct cluster_log *log) {
    struct cluster_state *state = log->state;
    log->state = NULL;
    atomic_store(&log->lease_until_ms, 0);
    atomic_store(&log->step_due_ms, 0);
    atomic_store(&log->is_changing, false);
    for (int32_t i = 0; state && i < CLUSTER_SLOTS; i++) {
        if (cluster_slot(state, i).tenure != 0)
            log_on_lost(&log->events, i);
        atomic_store(&log->slots[i].here_until_ms, SLOT_ELSEWHERE);
        atomic_store(&log->slots[i].owner, -1);
    }

    cluster_free(state);
    timer_clear(loop_timers(log->loop->loop), &log->timer);
    iggy_writer_close(log->list_session);
    iggy_writer_close(log->slots_session);
    loop_call_end(&log->leave);
}

/* Returns false when the log has to close. */
static bool check_phase(struct cluster_log *log, int64_t now_ms) {
    const enum cluster_phase phase = cluster_phase(log->state);

    /* The machine limits the time of a flush. */
    for (int32_t slot = 0; phase == CLUSTER_STOPPING && slot < CLUSTER_SLOTS; slot++)
        if (cluster_log_tenure(log, slot) != 0)
            log->give_up_ms = MAX(log->give_up_ms, now_ms + BYE_MS);
    const bool is_late = now_ms >= log->give_up_ms;

    if (log->is_joining) {
        if (log->join_status || phase == CLUSTER_FAILED || is_late)
            join_end(log, is_late ? ST_TIMED_OUT : ST_REFUSED);
        else if (phase == CLUSTER_SERVING && !log->lists_are_old)
            join_end(log, ST_OK);
        return !log->join_status;
    }

    if (phase == CLUSTER_FAILED)
        log->membership.on_expelled();
    else if (is_late && phase != CLUSTER_STOPPED)
        log_line(LOG_WARN, "cluster",
                 "Iggy has not confirmed the stop; other gateways take over as after a crash");
    return phase != CLUSTER_FAILED && phase != CLUSTER_STOPPED && !is_late;
}

/* Returns when the lease runs out; INT64_MAX: the gateway has no lease. */
static int64_t check_lease(struct cluster_log *log, int64_t now_ms) {
    const int64_t until_ms = cluster_lease_until_ms(log->state);
    const int64_t before_ms = atomic_exchange(&log->lease_until_ms, until_ms);

    if (!log->has_lapsed && before_ms > 0 && now_ms >= before_ms &&
        cluster_phase(log->state) == CLUSTER_SERVING) {
        log->has_lapsed = true;
        counter_add(&log->metrics.lapses, 1);
        log_line(LOG_WARN, "cluster", "no contact with the cluster log; this gateway serves no groups");
    }
    if (log->has_lapsed && now_ms < until_ms) {
        log->has_lapsed = false;
        log_line(LOG_INFO, "cluster", "in contact with the cluster log again");
    }
    return now_ms < until_ms ? until_ms : INT64_MAX;
}

static void check_reach(struct cluster_log *log) {
    const struct iggy_reach reach = iggy_cluster_reach(log->loop->bridge->settings.cluster);
    cluster_set_reach(log->state, reach.nodes_min, reach.nodes_max);

    const bool is_standby = cluster_is_standby(log->state);
    if (is_standby == atomic_exchange(&log->is_standby, is_standby))
        return;
    if (is_standby)
        log_line(
            LOG_WARN, "cluster",
            "other gateways reach more nodes of Iggy; this gateway leads no partitions and serves no groups");
    else
        log_line(LOG_INFO, "cluster", "this gateway leads partitions and serves groups again");
}

static bool stands_still(const struct cluster_log *log, int64_t now_ms) {
    const int64_t due_ms = atomic_load(&log->step_due_ms);
    return due_ms > 0 && now_ms > due_ms;
}

bool cluster_log_was_away(const struct cluster_log *log, int64_t arrived_ms, int64_t now_ms) {
    return stands_still(log, now_ms) || arrived_ms < atomic_load(&log->awake_ms);
}

/* awake_ms is set first, so that cluster_log_was_away has no gap. */
static void check_pause(struct cluster_log *log, int64_t now_ms) {
    if (stands_still(log, now_ms)) {
        atomic_store(&log->awake_ms, now_ms + AWAKE_MS);
        log_line(LOG_WARN, "cluster", "this gateway stood still; producers must send waiting batches again");
    }
    atomic_store(&log->step_due_ms, now_ms + cluster_defaults().lease_ms);
}

static void log_on_timer(struct timer *t);

/* The timer is always set, and only a timer that is not set needs memory. */
static void log_wake_at(struct cluster_log *log, int64_t due_ms) {
    const enum status st = timer_set(loop_timers(log->loop->loop), &log->timer, log_on_timer, due_ms);
    ASSERT_ALWAYS(!st);
}

static void log_on_timer(struct timer *t) {
    struct cluster_log *log = container_of(t, struct cluster_log, timer);
    log_wake_at(log, INT64_MAX);
    cluster_log_wake(log);
}

static void log_on_step(struct op *op) {
    struct cluster_log *log = container_of(op, struct cluster_log, step);
    const int64_t now_ms = loop_now_ms(op->loop);
    struct cluster_request request;
    if (!log->state)
        return;

    check_pause(log, now_ms);
    check_reach(log);
    log_check_loss(log, now_ms);
    cluster_raise_epoch(log->state, atomic_load(&log->epoch_min));
    while (cluster_next(log->state, now_ms, &request))
        log_request_start(log, &request);
    const int64_t wake_ms = MIN(cluster_wake_ms(log->state), now_ms + STEP_MS);
    const int64_t lease_ms = check_lease(log, now_ms);
    const int64_t publish_ms = log_publish(log);

    if (check_phase(log, now_ms))
        log_wake_at(log, MIN(MIN(wake_ms, lease_ms), MIN(publish_ms, log->give_up_ms)));
    else
        log_close(log);
}

void cluster_log_wake(struct cluster_log *log) {
    loop_at_end(log->loop->loop, &log->step);
}

/* ---- the start ---- */

static enum status state_new(struct cluster_log *log) {
    const struct gateway *self = &log->membership.self;
    struct cluster_listener listeners[CLUSTER_LISTENERS_MAX];
    assert(self->listeners_count < CLUSTER_LISTENERS_MAX);
    for (int32_t i = 0; i < self->listeners_count; i++) {
        const struct gateway_listener *l = &self->listeners[i];
        listeners[i] = (struct cluster_listener){l->name, l->host, l->port};
    }
    listeners[self->listeners_count] = (struct cluster_listener){LISTENER_JOINS, STR(""), 0};

    struct cluster_settings settings = cluster_defaults();
    settings.self = (struct cluster_gateway){self->node_id, listeners, self->listeners_count + 1, self->rack};

    /* A single server has no election to overlap with, and gateways return to it at very different times. */
    if (iggy_cluster_nodes_count(log->loop->bridge->settings.cluster) == 1)
        settings.grace_ms = settings.silence_ms;

    /* A record has copies and writes, each of at most batch_bytes plus write_bytes_max. */
    const int64_t send_bytes = log->loop->bridge->settings.send_bytes_max;
    settings.write_bytes_max = (int32_t)MIN(settings.write_bytes_max, send_bytes / 4);
    settings.batch_bytes = (int32_t)MIN(settings.batch_bytes, send_bytes / 8 + 1);

    while (settings.incarnation == 0)
        random_fill(&settings.incarnation, sizeof settings.incarnation);
    return cluster_new(&settings, &log->events, &log->state);
}

static void log_on_join(struct op *op) {
    struct cluster_log *log = container_of(op, struct cluster_log, join.begin);
    log->is_joining = true;
    log->give_up_ms = loop_now_ms(op->loop) + log->loop->bridge->settings.start_ms;
    log->list_session = iggy_writer_new_urgent(log->loop->router);
    log->slots_session = iggy_writer_new(log->loop->router);

    enum status st = log->list_session && log->slots_session ? state_new(log) : ST_NO_MEMORY;
    if (!st)
        st = timer_set(loop_timers(op->loop), &log->timer, log_on_timer, loop_now_ms(op->loop));
    if (st) {
        join_end(log, st);
        log_close(log);
    }
}

enum status cluster_log_join(struct cluster_log *log, const struct iggy_membership *membership,
                             char reason_out[512]) {
    log->membership = *membership;
    loop_call_start(&log->join, log->loop->loop, log_on_join);

    while (!loop_call_wait(&log->join, clock_ms() + JOIN_WAIT_MS)) {
        if (membership->is_canceled()) {
            cluster_log_leave(log);
            return ST_CANCELED;
        }
    }

    snprintf(reason_out, LOG_REASON_BYTES, "%s",
             log->reason[0] ? log->reason : status_text(log->join_status));
    return log->join_status;
}

/* ---- the stop ---- */

static void log_on_leave(struct op *op) {
    struct cluster_log *log = container_of(op, struct cluster_log, leave.begin);
    if (!log->state)
        return;

    log->is_joining = false;
    log->give_up_ms = loop_now_ms(op->loop) + LEAVE_MS;
    cluster_stop(log->state);
    cluster_log_wake(log);
}

void cluster_log_leave(struct cluster_log *log) {
    loop_call_run(&log->leave, log->loop->loop, log_on_leave);
}

/* ---- life ---- */

enum status cluster_log_new(struct bridge_loop *l, struct cluster_log **out) {
    struct cluster_log *log = mem_take_zeroed(1, sizeof *log);
    if (!log)
        return ST_NO_MEMORY;

    log->loop = l;
    log->events = (struct cluster_events){.won = log_on_won,
                                          .leaving = log_on_leaving,
                                          .lost = log_on_lost,
                                          .listed = log_on_listed,
                                          .problem = log_on_problem};
    meta_stream_name(l->bridge, log->stream);
    op_init(&log->step, l->loop, log_on_step);
    loop_call_init(&log->join);
    loop_call_init(&log->leave);

    const enum status st = log_coordination_init(log);
    if (st) {
        cluster_log_free(log);
        return st;
    }
    l->bridge->base.coordination = &log->coordination;
    *out = log;
    return ST_OK;
}

void cluster_log_free(struct cluster_log *log) {
    if (!log)
        return;
    assert(!log->state);

    log_coordination_release(log);
    loop_call_release(&log->join);
    loop_call_release(&log->leave);
    mem_free(log);
}
