/* SyncGroup, Heartbeat, LeaveGroup, and the check of commits: for members of the classic protocol, in groups of both types. */
#include "coordinator/classic.h"
#include "coordinator/consumer.h"

static enum group_outcome find_group(const struct coordinator *c, struct str id, struct group **out) {
    if (id.len <= 0)
        return GROUP_INVALID_ID;
    *out = group_find(c, id);
    return *out ? GROUP_OK : GROUP_UNKNOWN_MEMBER;
}

/* The classic member with this id and generation. D11-40 */
static enum group_outcome find_member(const struct group *g, struct str id, struct str instance,
                                      int32_t generation, struct group_member **out) {
    enum group_outcome outcome = member_validate(g, id, instance);
    if (outcome)
        return outcome;
    struct group_member *m = member_find(g, id);
    if (!member_is_classic(m))
        return GROUP_UNKNOWN_MEMBER;
    *out = m;
    bool is_current = g->type == GROUP_CLASSIC && generation == g->epoch;
    bool is_epoch = generation == m->epoch && (g->type == GROUP_CONSUMER || m->epoch != 0);
    return is_current || is_epoch ? GROUP_OK : GROUP_ILLEGAL_GENERATION;
}

/* --- SyncGroup: D11-40 --------------------------------------------------------------------------------------------------------- */

static void assignments_drop(struct group *g) {
    for (size_t i = 0; i < g->members.count; i++) {
        counted_free(g->c, member_at(g, i)->assignment.ptr);
        member_at(g, i)->assignment = (struct bytes){NULL, 0};
    }
}

/* Replaces the assignments of all members. False: out of memory, and no member has an assignment. */
static bool assignments_set(struct group *g, const struct group_sync *sync) {
    assignments_drop(g);
    for (int32_t i = 0; i < sync->assignments_count; i++) {
        struct bytes blob = sync->assignments[i].blob;
        struct group_member *m = member_find(g, sync->assignments[i].member);
        if (!m)
            continue;
        const uint8_t *copy = counted_copy(g->c, blob.ptr, blob.len);
        if (!copy) {
            assignments_drop(g);
            return false;
        }
        counted_free(g->c, m->assignment.ptr);
        m->assignment = (struct bytes){copy, blob.len};
    }
    return true;
}

static enum group_outcome sync_classic(struct group_member *m, struct group_sync *sync) {
    struct group *g = m->group;
    if (sync->names_protocol && (!str_equal(sync->protocol_type, g->protocol_type) ||
                                 (g->chosen && !str_equal(sync->protocol_name, g->chosen->name))))
        return GROUP_INCONSISTENT_PROTOCOL;
    for (int32_t i = 0; i < sync->assignments_count; i++) {
        if (limit_refuses(&g->c->settings, LIMIT_BLOB,
                          sync->assignments[i].blob.len > g->c->settings.blob_bytes_max))
            return GROUP_INVALID_REQUEST;
    }
    if (g->state == GROUP_STATE_PREPARING_REBALANCE)
        return GROUP_REBALANCE_IN_PROGRESS;
    session_restart(m);
    m->unsynced = false;
    if (g->state == GROUP_STATE_STABLE) {
        classic_sync_answer(m, sync);
        return GROUP_OK;
    }
    group_call_wait(m, &sync->call);
    if (g->leader == m && assignments_set(g, sync)) {
        classic_stable(g);
    } else if (g->leader == m) {
        for (size_t i = 0; i < g->members.count; i++)
            member_calls_end(member_at(g, i), GROUP_NOT_AVAILABLE);
        classic_rebalance(g, member_reason(m, REBALANCE_NO_MEMORY, STR_NULL));
    }
    return GROUP_OK;
}

/* GROUP_OK: the call has ended, or waits. */
static enum group_outcome sync_start(const struct coordinator *c, struct group_sync *sync) {
    struct group *g;
    struct group_member *m;
    if (sync->names_protocol && (sync->protocol_type.len < 0 || sync->protocol_name.len < 0))
        return GROUP_INCONSISTENT_PROTOCOL;
    enum group_outcome outcome = find_group(c, sync->group, &g);
    if (!outcome)
        outcome = find_member(g, sync->member, sync->instance, sync->generation, &m);
    if (outcome)
        return outcome;
    return g->type == GROUP_CONSUMER ? consumer_sync(m, sync) : sync_classic(m, sync);
}

void coordinator_sync(struct coordinator *c, struct group_sync *sync, int64_t now_ms) {
    sync->chosen_type = sync->chosen_name = STR_NULL;
    sync->assignment = (struct bytes){NULL, 0};
    if (!group_call_begin(c, &sync->call, sync->group, now_ms))
        return;
    enum group_outcome outcome = sync_start(c, sync);
    if (outcome)
        group_call_end(c, &sync->call, outcome);
    group_call_return(c);
}

/* --- Heartbeat: D11-50 --------------------------------------------------------------------------------------------------------- */

void coordinator_heartbeat(struct coordinator *c, struct group_heartbeat *beat, int64_t now_ms) {
    struct group *g;
    struct group_member *m = NULL;
    beat->session_ms = 0;
    if (!group_call_begin(c, &beat->call, beat->group, now_ms))
        return;
    enum group_outcome outcome = find_group(c, beat->group, &g);
    if (!outcome)
        outcome = find_member(g, beat->member, beat->instance, beat->generation, &m);
    if (!outcome) {
        beat->session_ms = m->session_ms;
        session_restart(m);
        if (g->type == GROUP_CONSUMER ? consumer_must_rejoin(m) : g->state == GROUP_STATE_PREPARING_REBALANCE)
            outcome = GROUP_REBALANCE_IN_PROGRESS;
    }
    group_call_finish(c, &beat->call, outcome);
}

/* --- LeaveGroup: D11-51 -------------------------------------------------------------------------------------------------------- */

static enum group_outcome leave(const struct coordinator *c, const struct group_leave *l) {
    struct group *g;
    enum group_outcome outcome = find_group(c, l->group, &g);
    if (outcome)
        return outcome;
    struct unclaimed_id *unclaimed = named_find(&g->unclaimed, l->member);
    if (unclaimed) {
        unclaimed_expire(unclaimed);
        return GROUP_OK;
    }
    if (l->member.len > 0)
        outcome = member_validate(g, l->member, l->instance);
    struct group_member *m =
        l->member.len > 0 ? member_find(g, l->member) : member_of_instance(g, l->instance);
    if (outcome || !m)
        return outcome ? outcome : GROUP_UNKNOWN_MEMBER;

    /* Only a classic member sends LeaveGroup itself, with its member id and its own client id. */
    const bool is_other = l->client_id.len > 0 && !str_equal(text_cut(l->client_id), m->names.client_id);
    const enum rebalance_cause cause =
        l->member.len <= 0 || is_other || !member_is_classic(m) ? REBALANCE_REMOVED : REBALANCE_LEFT;
    if (g->type == GROUP_CONSUMER)
        consumer_member_expire(m, cause, l->reason);
    else
        classic_member_leave(m, cause, l->reason);
    return GROUP_OK;
}

void coordinator_leave(struct coordinator *c, struct group_leave *l, int64_t now_ms) {
    if (group_call_begin(c, &l->call, l->group, now_ms))
        group_call_finish(c, &l->call, leave(c, l));
}

/* --- OffsetCommit and OffsetFetch: D11-65, D11-95 ------------------------------------------------------------------------------- */

static enum group_outcome check_classic(const struct group *g, struct group_check *check) {
    struct group_member *m;
    enum group_outcome outcome = find_member(g, check->member, check->instance, check->generation, &m);
    if (outcome)
        return outcome;
    if (g->state == GROUP_STATE_COMPLETING_REBALANCE)
        return GROUP_REBALANCE_IN_PROGRESS;
    check->session_ms = m->session_ms;
    session_restart(m);
    return GROUP_OK;
}

static enum group_outcome check_start(const struct coordinator *c, struct group_check *check) {
    struct group *g = group_find(c, check->group);
    if (check->fetch)
        return g && g->type == GROUP_CONSUMER ? consumer_check_fetch(g, check) : GROUP_OK;
    if (check->group.len <= 0 || check->group.len > GROUP_TEXT_BYTES_MAX)
        return GROUP_INVALID_ID;
    enum group_outcome outcome;
    if (!g || g->members.count == 0)
        outcome = check->generation < 0 ? GROUP_OK : GROUP_UNKNOWN_MEMBER;
    else
        outcome = g->type == GROUP_CLASSIC ? check_classic(g, check) : consumer_check_commit(g, check);
    if (g && !outcome)
        g->committed = true;
    return outcome;
}

void coordinator_check(struct coordinator *c, struct group_check *check, int64_t now_ms) {
    check->session_ms = 0;
    if (group_call_begin(c, &check->call, check->group, now_ms))
        group_call_finish(c, &check->call, check_start(c, check));
}
