/*
 * Groups that this server may not coordinate at present. Their members cannot send heartbeats, so the
 * deadlines of such a group are paused, and begin again when the group is served.
 */
#include "coordinator/classic.h"

#define PAUSED_CHECK_MS 1000 /* a deadline of a paused group is due again after this time */

enum group_outcome coordinator_place(const struct coordinator *c, struct str group) {
    const struct coordinator_settings *s = &c->settings;
    return s->place && group.len > 0 ? s->place(s->ctx, group, c->now_ms) : GROUP_OK;
}

void group_deadlines_restart(struct group *g) {
    struct coordinator *c = g->c;
    for (size_t i = 0; i < g->members.count; i++) {
        struct group_member *m = member_at(g, i);
        session_restart(m);
        if (m->revoke.set || (m->step == STEP_UNREVOKED && !member_is_classic(m)))
            deadline_set(&c->deadlines, &m->revoke, c->now_ms + m->rebalance_ms);
    }

    /* The delay of a first rebalance removes no member, so that deadline stays. */
    bool is_delayed = g->initial && g->state == GROUP_STATE_PREPARING_REBALANCE;
    if (g->type == GROUP_CLASSIC && g->members.count > 0 && !is_delayed)
        classic_window_restart(g);
}

enum group_outcome group_place_check(struct group *g) {
    enum group_outcome outcome = coordinator_place(g->c, g->id);
    if (g->is_paused && !outcome)
        group_deadlines_restart(g);

    g->is_paused = outcome != GROUP_OK;
    return outcome;
}

bool group_postpones(struct group *g, struct deadline *due) {
    if (!g->is_paused && group_place_check(g) == GROUP_OK)
        return false;

    deadline_set(&g->c->deadlines, due, g->c->now_ms + PAUSED_CHECK_MS);
    (void)group_place_check(g);
    return true;
}

void coordinator_moved(struct coordinator *c, int64_t now_ms) {
    (void)coordinator_tick(c, now_ms);

    for (size_t i = c->groups.count; i-- > 0;)
        if (group_place_check(c->groups.rows[i]) == GROUP_NOT_COORDINATOR)
            group_drop(c->groups.rows[i]);
}

bool coordinator_serves(const struct coordinator *c, struct str group) {
    const struct group *g = group_find(c, group);
    return g && (g->members.count > 0 || g->unclaimed.count > 0);
}

void coordinator_drop(struct coordinator *c, struct str group, int64_t now_ms) {
    (void)coordinator_tick(c, now_ms);

    struct group *g = group_find(c, group);
    if (g)
        group_drop(g);
}
