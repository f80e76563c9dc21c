/*
 * The states of a classic group:
 *
 *   Empty ── a member joins ──> PreparingRebalance ── all joined, or timeout ──> CompletingRebalance ── the leader syncs ──> Stable
 *     ^                              ^  │                                               │                                     │
 *     └──────── no members ──────────┼──┘ <── a member joins, leaves or does not sync ──┴─────────────────────────────────────┘
 */
#include "coordinator/classic.h"

/* The largest rebalance timeout of the members. */
static int32_t rebalance_ms_max(const struct group *g) {
    int32_t most = 1;
    for (size_t i = 0; i < g->members.count; i++)
        most = member_at(g, i)->rebalance_ms > most ? member_at(g, i)->rebalance_ms : most;
    return most;
}

static void window_set(struct group *g, int64_t due_ms) {
    deadline_set(&g->c->deadlines, &g->window, due_ms);
}

void classic_window_restart(struct group *g) {
    window_set(g, g->c->now_ms + rebalance_ms_max(g));
}

void classic_rebalance(struct group *g, struct rebalance_reason reason) {
    group_record(g, reason);
    if (g->state == GROUP_STATE_PREPARING_REBALANCE)
        return;

    for (size_t i = 0; i < g->members.count; i++) {
        if (g->state == GROUP_STATE_COMPLETING_REBALANCE)
            member_calls_end(member_at(g, i), GROUP_REBALANCE_IN_PROGRESS);
    }
    g->initial = g->state == GROUP_STATE_EMPTY;
    g->state = GROUP_STATE_PREPARING_REBALANCE;
    g->rebalance_ms = g->c->now_ms;
    classic_window_restart(g);
}

/* Removes a member, and the others rebalance. classic_continue has to follow. */
static void member_dismiss(struct group_member *m, enum rebalance_cause cause, struct str client_reason) {
    struct group *g = m->group;
    const bool is_running = g->state == GROUP_STATE_PREPARING_REBALANCE;
    member_calls_end(m, GROUP_UNKNOWN_MEMBER);
    classic_rebalance(g, member_reason(m, cause, client_reason));

    member_remove(m, GROUP_UNKNOWN_MEMBER);
    if (!is_running)
        classic_window_restart(g); /* without the timeout of this member */
}

void classic_extend(struct group *g) {
    int64_t last_ms = g->rebalance_ms + rebalance_ms_max(g);
    int64_t due_ms = g->c->now_ms + g->c->settings.initial_delay_ms;
    window_set(g, due_ms < last_ms ? due_ms : last_ms);
}

void classic_join_fill(struct group_member *m, struct group_join *join) {
    const struct group *g = m->group;
    join->member_id = m->names.id;
    join->leader = g->leader ? g->leader->names.id : STR("");
    join->protocol_name = g->chosen ? g->chosen->name : STR_NULL;
    join->chosen_type = g->protocol_type;
    join->generation = g->epoch;
    join->call.save_first = g->id;
    if (g->leader == m)
        join->members = (struct group_members){g, 0, (int32_t)g->members.count, false};
    m->id_unsent = false;
}

void classic_sync_answer(const struct group_member *m, struct group_sync *sync) {
    sync->chosen_type = m->group->protocol_type;
    sync->chosen_name = m->group->chosen ? m->group->chosen->name : STR_NULL;
    sync->assignment = m->assignment;
    sync->call.save_first = m->group->id;
    group_call_end(m->group->c, &sync->call, GROUP_OK);
}

/* The members that have joined begin the next generation. */
static void generation_begin(struct group *g) {
    g->state = GROUP_STATE_COMPLETING_REBALANCE;
    chosen_set(g, protocols_choose(g));
    classic_window_restart(g);
    for (size_t i = 0; i < g->members.count; i++) {
        struct group_member *m = member_at(g, i);
        m->unsynced = true;
        m->epoch = 0;
        session_restart(m);
        while (!list_empty(&m->waiting)) {
            struct group_join *join = container_of(m->waiting.next, struct group_join, call.link);
            classic_join_fill(m, join);
            group_call_end(g->c, &join->call, GROUP_OK);
        }
    }
}

/* Members that did not join are removed, except static ones (D11-13). */
static void rebalance_end(struct group *g) {
    struct group_member *joined = NULL; /* the one with the smallest id */
    for (size_t i = g->members.count; i-- > 0;) {
        struct group_member *m = member_at(g, i);
        if (!list_empty(&m->waiting))
            joined = m;
        else if (m->names.instance.len < 0)
            member_dismiss(m, REBALANCE_JOIN_TIMEOUT, STR_NULL);
    }
    if (g->members.count > 0 && !joined) { /* only absent static members are left */
        classic_window_restart(g);
        return;
    }
    g->epoch++;
    group_changed(g);
    if (g->members.count == 0) {
        g->state = GROUP_STATE_EMPTY;
        chosen_set(g, NULL);
        group_emptied(g);
        return;
    }
    if (!g->leader || list_empty(&g->leader->waiting))
        g->leader = joined;
    generation_begin(g);
}

void classic_continue(struct group *g) {
    if (g->state != GROUP_STATE_PREPARING_REBALANCE)
        return;
    bool all_joined = !g->initial && g->unclaimed.count == 0;
    for (size_t i = 0; all_joined && i < g->members.count; i++)
        all_joined = !list_empty(&member_at(g, i)->waiting);
    if (all_joined || g->members.count == 0)
        rebalance_end(g);
}

void classic_join_wait(struct group_member *m, struct group_join *join, enum rebalance_cause cause) {
    /* Every member rejoins during a rebalance, which is no event. */
    if (m->group->state != GROUP_STATE_PREPARING_REBALANCE || cause != REBALANCE_REQUESTED)
        classic_rebalance(m->group, member_reason(m, cause, join->reason));
    join->member_id = m->names.id;
    group_call_wait(m, &join->call);
    classic_continue(m->group);
}

void classic_stable(struct group *g) {
    g->state = GROUP_STATE_STABLE;
    group_changed(g);
    for (size_t i = 0; i < g->members.count; i++) {
        struct group_member *m = member_at(g, i);
        if (!list_empty(&m->waiting))
            session_restart(m);
        while (!list_empty(&m->waiting))
            classic_sync_answer(m, container_of(m->waiting.next, struct group_sync, call.link));
    }
}

void classic_window_due(struct group *g) {
    size_t before = g->members.count;
    if (g->state == GROUP_STATE_PREPARING_REBALANCE) {
        rebalance_end(g);
        return;
    }
    for (size_t i = g->members.count; i-- > 0;) {
        if (member_at(g, i)->unsynced) /* D11-15 */
            member_dismiss(member_at(g, i), REBALANCE_SYNC_TIMEOUT, STR_NULL);
    }
    if (g->members.count < before) {
        classic_window_restart(g);
        classic_continue(g);
    }
}

void classic_member_leave(struct group_member *m, enum rebalance_cause cause, struct str client_reason) {
    struct group *g = m->group;
    member_dismiss(m, cause, client_reason);
    classic_continue(g);
}
