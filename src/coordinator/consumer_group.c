/*
 * ConsumerGroupHeartbeat (KIP-848). Each step of a heartbeat leaves the group consistent. If the memory ends in between, the next heartbeat
 * continues.
 */
#include "coordinator/consumer.h"

/* --- members ------------------------------------------------------------------------------------------------------------------- */

void consumer_member_clear(struct group_member *m) {
    struct group *g = m->group;
    partitions_release(g, &m->assigned);
    partitions_release(g, &m->revoking);
    counted_free(g->c, m->target.keys);
    m->target = (struct partitions){0};
    subscribed_names_drop(g, &m->topics);
    consumer_pattern_unref(g, m->pattern);
    m->pattern = NULL;
    deadline_clear(&g->c->deadlines, &m->revoke);
}

void consumer_rebalance(struct group *g, struct rebalance_reason reason) {
    assert(g->type == GROUP_CONSUMER);
    g->epoch++;
    group_record(g, reason);
}

void consumer_member_remove(struct group_member *m, enum rebalance_cause cause, struct str client_reason) {
    struct group *g = m->group;
    consumer_rebalance(g, member_reason(m, cause, client_reason));
    member_remove(m, GROUP_UNKNOWN_MEMBER);
    if (g->members.count == 0) {
        consumer_topics_tidy(g);
        group_emptied(g);
    }
}

void consumer_member_expire(struct group_member *m, enum rebalance_cause cause, struct str client_reason) {
    struct group *g = m->group;
    consumer_member_remove(m, cause, client_reason);
    migrate_to_classic(g);
}

void consumer_revoke_due(struct deadline *d) {
    struct group_member *m = container_of(d, struct group_member, revoke);
    if (!group_postpones(m->group, d))
        consumer_member_expire(m, member_is_classic(m) ? REBALANCE_JOIN_TIMEOUT : REBALANCE_REVOKE_TIMEOUT,
                               STR_NULL);
}

enum group_state consumer_state(const struct group *g) {
    if (g->members.count == 0)
        return GROUP_STATE_EMPTY;
    if (g->epoch > g->target_epoch)
        return GROUP_STATE_ASSIGNING;
    for (size_t i = 0; i < g->members.count; i++) {
        if (member_at(g, i)->step != STEP_STABLE || member_at(g, i)->epoch != g->target_epoch)
            return GROUP_STATE_RECONCILING;
    }
    return GROUP_STATE_STABLE;
}

static struct group_times consumer_times(const struct group *g) {
    const struct coordinator_settings *s = &g->c->settings;
    struct group_times times = {s->consumer_session_ms, s->consumer_heartbeat_ms};
    if (s->times_find)
        s->times_find(s->ctx, g->id, &times);
    return times;
}

/* --- OffsetCommit and OffsetFetch: D11-95 --------------------------------------------------------------------------------------- */

/* No other member can have committed for these partitions since the epoch of the commit (KIP-1251). */
static bool has_kept_partitions(const struct group_member *m, const struct group_check *check) {
    bool has_kept = !member_is_classic(m) && check->generation > 0 && check->generation < m->epoch;
    for (int32_t i = 0; has_kept && i < check->parts_count; i++) {
        const struct group_commit_part p = check->part_at(check, i);
        const struct consumer_topic *t = p.topic.len < 0 ? consumer_topic_find(m->group, &p.topic_id)
                                                         : consumer_topic_named(m->group, p.topic);
        has_kept = consumer_owns_since(m, t, p.part, check->generation);
    }
    return has_kept;
}

enum group_outcome consumer_check_commit(const struct group *g, struct group_check *check) {
    const struct group_member *m = member_find(g, check->member);
    if (!m)
        return GROUP_UNKNOWN_MEMBER;
    if (!member_is_classic(m) && !check->knows_epochs)
        return GROUP_UNSUPPORTED_VERSION;
    if (check->generation != m->epoch && !has_kept_partitions(m, check))
        return member_is_classic(m) ? GROUP_ILLEGAL_GENERATION : GROUP_STALE_EPOCH;
    check->session_ms = member_is_classic(m) ? m->session_ms : consumer_times(g).session_ms;
    return GROUP_OK;
}

enum group_outcome consumer_check_fetch(const struct group *g, const struct group_check *check) {
    if (!check->knows_epochs || (check->member.len <= 0 && check->generation < 0))
        return GROUP_OK;
    const struct group_member *m = member_find(g, check->member);
    if (!m)
        return GROUP_UNKNOWN_MEMBER;
    return check->generation == m->epoch ? GROUP_OK : GROUP_STALE_EPOCH;
}

/* --- the request: D11-90 ------------------------------------------------------------------------------------------------------- */

static int64_t bytes_of(const struct group_consumer_heartbeat *h) {
    int64_t bytes = h->instance.len > 0 ? h->instance.len : 0;
    for (int32_t i = 0; i < h->topics_count; i++)
        bytes += h->topics[i].len;
    return bytes;
}

static enum group_outcome check_request(const struct coordinator_settings *s,
                                        const struct group_consumer_heartbeat *h) {
    bool joins = h->epoch == 0;
    const bool is_large = bytes_of(h) > s->blob_bytes_max || h->regex.len > s->blob_bytes_max ||
                          h->topics_count > s->blob_bytes_max;
    if (h->group.len <= 0 || h->instance.len == 0 || h->rack.len == 0 ||
        limit_refuses(s, LIMIT_BLOB, is_large) || h->member.len > GROUP_TEXT_BYTES_MAX ||
        h->group.len > GROUP_TEXT_BYTES_MAX)
        return GROUP_INVALID_REQUEST;
    if (h->epoch < EPOCH_LEAVE_STATIC || (h->epoch == EPOCH_LEAVE_STATIC && h->instance.len < 0) ||
        (!joins && h->member.len <= 0))
        return GROUP_INVALID_REQUEST;
    if (joins && (h->rebalance_ms == -1 || h->owned_count != 0 || (h->topics_count < 0 && h->regex.len < 0)))
        return GROUP_INVALID_REQUEST;
    if (h->assignor.len >= 0 && assignor_named(h->assignor) == ASSIGNOR_NONE)
        return GROUP_UNSUPPORTED_ASSIGNOR;
    return GROUP_OK;
}

/* --- the member: D11-91, D11-94 ------------------------------------------------------------------------------------------------- */

/* The client is away. The member keeps its partitions, except those that it had to release. */
static void member_detach(struct group_member *m, int32_t epoch) {
    m->epoch = m->previous_epoch = epoch;
    m->step = STEP_STABLE;
    group_changed(m->group);
    deadline_clear(&m->group->c->deadlines, &m->revoke);
    partitions_release(m->group, &m->revoking);
}

/* The member with this id. Classic members have no heartbeats of this kind. */
static enum group_outcome find_member(const struct group *g, const struct group_consumer_heartbeat *h,
                                      struct group_member **out) {
    enum group_outcome outcome = member_validate(g, h->member, h->instance);
    if (outcome)
        return outcome;
    *out = member_find(g, h->member);
    return member_is_classic(*out) ? GROUP_UNKNOWN_MEMBER : GROUP_OK;
}

static enum group_outcome leave(struct group *g, struct group_consumer_heartbeat *h) {
    struct group_member *m;
    enum group_outcome outcome = find_member(g, h, &m);
    if (outcome)
        return outcome;
    h->member_epoch = h->epoch;
    h->call.save_first = h->group;
    if (h->epoch == EPOCH_LEAVE_STATIC)
        member_detach(m, EPOCH_LEAVE_STATIC);
    else
        consumer_member_expire(m, REBALANCE_LEFT, STR_NULL);
    return GROUP_OK;
}

enum group_outcome consumer_member_joining(struct group *g, const struct group_consumer_heartbeat *h,
                                           struct str id, bool classic, struct group_member **out) {
    struct member_names names = {id, h->instance, h->client_id, h->host, h->rack};
    struct group_member *m = member_find(g, id), *holder = member_of_instance(g, h->instance);
    if (holder && holder != m) { /* a static member returns under a new id */
        const void *old_texts;
        if (m || (holder->epoch != EPOCH_LEAVE_STATIC && !member_is_classic(holder) && !classic))
            return GROUP_UNRELEASED_INSTANCE;
        if (!member_rename(holder, &names, &old_texts))
            return GROUP_NOT_AVAILABLE;
        counted_free(g->c, old_texts);
        if (!classic)
            protocols_drop(g, &holder->protocols);
        member_detach(holder, 0);
        *out = holder;
        return GROUP_OK;
    }
    if (m && ((h->instance.len >= 0 && !holder) || member_is_classic(m) != classic)) {
        consumer_member_remove(m, REBALANCE_REPLACED, STR_NULL); /* another client had this id */
        m = NULL;
    }
    if (m && m->epoch == EPOCH_LEAVE_STATIC)
        m->epoch = m->previous_epoch = 0;
    if (!m) {
        enum group_outcome outcome = group_has_room(g);
        if (outcome)
            return outcome;
        m = member_add(g, &names);
        if (!m)
            return GROUP_NOT_AVAILABLE;
        deadline_clear(&g->c->deadlines, &g->window);
    }
    *out = m;
    return GROUP_OK;
}

/* --- the subscription ---------------------------------------------------------------------------------------------------------- */

static enum group_outcome take_topics(struct group_member *m, const struct group_consumer_heartbeat *h,
                                      bool *changed) {
    struct group *g = m->group;
    struct subscribed_names topics;
    if (h->topics_count < 0)
        return GROUP_OK;
    if (!roster_fits(g, m, bytes_of(h)))
        return GROUP_MAX_SIZE_REACHED;
    if (!subscribed_names_make(g, h->topics, h->topics_count, &topics))
        return GROUP_NOT_AVAILABLE;
    member_sent_set(m, bytes_of(h));
    *changed = *changed || !subscribed_names_equal(&topics, &m->topics);
    subscribed_names_drop(g, &m->topics);
    m->topics = topics;
    return GROUP_OK;
}

/* Takes over the whole subscription, or nothing. D11-99 */
static enum group_outcome take_subscription(struct group_member *m, const struct group_consumer_heartbeat *h,
                                            bool *changed) {
    struct consumer_pattern *pattern = NULL;
    enum group_outcome outcome =
        h->regex.len > 0 ? consumer_pattern_ref(m->group, h->regex, &pattern) : GROUP_OK;
    if (!outcome)
        outcome = take_topics(m, h, changed);
    if (outcome || h->regex.len < 0) {
        consumer_pattern_unref(m->group, pattern);
        return outcome;
    }
    *changed = *changed || pattern != m->pattern;
    consumer_pattern_unref(m->group, m->pattern);
    m->pattern = pattern;
    return GROUP_OK;
}

/* True: the group's assignor has changed (D11-92). A member that joins does not inherit an earlier choice. */
static bool take_assignor(struct group_member *m, const struct group_consumer_heartbeat *h) {
    const enum assignor unnamed = h->epoch == 0 ? ASSIGNOR_NONE : m->assignor;
    const enum assignor assignor = h->assignor.len >= 0 ? assignor_named(h->assignor) : unnamed;
    if (assignor == m->assignor)
        return false;

    const enum assignor before = consumer_assignor(m->group);
    m->assignor = assignor;
    return consumer_assignor(m->group) != before;
}

static void take_times(struct group_member *m, const struct group_consumer_heartbeat *h, int32_t session_ms) {
    if (h->rebalance_ms > 0)
        m->rebalance_ms = rebalance_ms_allowed(m->group, h->rebalance_ms);
    if (m->rebalance_ms <= 0)
        m->rebalance_ms = session_ms;
    m->session_ms = session_ms;
    session_restart(m);
}

/* Looks up topics if subscriptions or topics changed, or the last lookup is too old. False: out of memory. */
static bool refresh_if_due(struct group *g, bool has_subscribed, struct rebalance_reason *change) {
    if (!has_subscribed && g->c->now_ms < g->refresh_ms && g->topics_version == g->c->topics_version)
        return true;
    g->refresh_ms = g->c->now_ms; /* due again, unless consumer_refresh succeeds */
    return consumer_refresh(g, change);
}

/* Computes the targets of the group's epoch. False: out of memory. */
static bool retarget(struct group *g) {
    if (g->epoch == g->target_epoch)
        return true;
    if (!consumer_assign(g))
        return false;
    g->target_epoch = g->epoch;
    group_changed(g);
    consumer_topics_tidy(g);
    return true;
}

/* Compares the stored fields that a heartbeat can change without a new group epoch or assignment. */
static bool member_differs(const struct group_member *a, const struct group_member *b) {
    return a->epoch != b->epoch || a->step != b->step || a->assignor != b->assignor ||
           a->session_ms != b->session_ms || a->rebalance_ms != b->rebalance_ms;
}

enum group_outcome consumer_serve(struct group_member *m, struct group_consumer_heartbeat *h, bool is_new,
                                  struct str client_reason) {
    struct group *g = m->group;
    struct group_times times = consumer_times(g);
    const struct group_member before = *m;
    bool changed = is_new, reassigned = false;
    enum group_outcome outcome = take_subscription(m, h, &changed);
    const bool has_new_assignor = take_assignor(m, h);
    take_times(m, h, member_is_classic(m) ? m->session_ms : times.session_ms);

    struct rebalance_reason reason = {0};
    if (!outcome && !refresh_if_due(g, changed, &reason))
        outcome = GROUP_NOT_AVAILABLE;
    if (changed)
        reason = member_reason(m, is_new ? REBALANCE_JOINED : REBALANCE_SUBSCRIPTION, client_reason);
    else if (has_new_assignor)
        reason = member_reason(m, REBALANCE_ASSIGNOR, client_reason);
    changed = reason.cause != REBALANCE_NONE;
    if (changed)
        consumer_rebalance(g, reason);

    if (!outcome && (!retarget(g) || !consumer_reconcile(m, h->owned, h->owned_count, &reassigned)))
        outcome = GROUP_NOT_AVAILABLE;
    changed = changed || reassigned || h->epoch == 0 || member_differs(&before, m);
    if (changed)
        group_changed(g);
    if (outcome)
        return outcome;
    h->member_id = m->names.id;
    h->member_epoch = m->epoch;
    h->heartbeat_ms = times.heartbeat_ms;
    bool has_all_fields =
        h->rebalance_ms != -1 && (h->topics_count >= 0 || h->regex.len >= 0) && h->owned_count >= 0;
    h->has_assignment = h->epoch == 0 || has_all_fields || reassigned;
    if (h->has_assignment)
        h->assignment = partitions_view(g, &m->assigned);
    /* A repeated request changes nothing, but the save for the first one may still run. */
    if (changed || h->has_assignment || h->epoch != m->epoch)
        h->call.save_first = h->group;
    return GROUP_OK;
}

/* --- the call ------------------------------------------------------------------------------------------------------------------ */

static enum group_outcome join(struct group *g, struct group_consumer_heartbeat *h) {
    char text[GROUP_UUID_TEXT_BYTES + 1];
    struct group_member *m;
    struct str id = h->member;
    if (id.len <= 0) {
        id = member_id_make(g->c, STR(""), text);
        id = (struct str){id.ptr + 1, id.len - 1}; /* without the hyphen */
    }
    size_t before = g->members.count;
    enum group_outcome outcome = consumer_member_joining(g, h, id, false, &m);
    bool is_new = g->members.count > before;
    if (!outcome)
        outcome = consumer_serve(m, h, is_new, STR_NULL);
    if (outcome && is_new)
        consumer_member_remove(m, REBALANCE_REFUSED, STR_NULL);
    return outcome;
}

static enum group_outcome continue_member(const struct group *g, struct group_consumer_heartbeat *h) {
    struct group_member *m;
    enum group_outcome outcome = find_member(g, h, &m);
    if (outcome)
        return outcome;
    /* The previous epoch is right if the last response was lost. */
    if (h->epoch != m->epoch && (h->epoch > m->epoch || h->epoch != m->previous_epoch ||
                                 !consumer_owns_only_assigned(m, h->owned, h->owned_count)))
        return GROUP_FENCED_EPOCH;
    return consumer_serve(m, h, false, STR_NULL);
}

static enum group_outcome heartbeat(struct coordinator *c, struct group_consumer_heartbeat *h) {
    enum group_outcome outcome = check_request(&c->settings, h);
    if (!outcome && h->epoch == 0 && h->regex.len > 0) /* before the group or a static member changes */
        outcome = consumer_pattern_check(c, h->regex);
    if (outcome)
        return outcome;
    struct group *g = group_find(c, h->group);
    bool exists = g && g->type == GROUP_CONSUMER;
    if (h->epoch != 0 && !exists)
        return GROUP_UNKNOWN_MEMBER; /* unlike Kafka, whose GROUP_ID_NOT_FOUND is fatal for Java clients (D11-91) */
    if (!exists)
        outcome = g && g->members.count > 0 ? migrate_to_consumer(g, &h->upgrade_problem)
                                            : group_create(c, h->group, GROUP_CONSUMER, &g);
    if (outcome)
        return outcome;
    if (h->epoch < 0)
        return leave(g, h);
    bool is_new = g->epoch == 0;
    outcome = h->epoch == 0 ? join(g, h) : continue_member(g, h);
    if (outcome && is_new)
        group_remove(g, GROUP_UNKNOWN_MEMBER);
    else if (outcome)
        migrate_to_classic(g);
    return outcome;
}

void coordinator_consumer_heartbeat(struct coordinator *c, struct group_consumer_heartbeat *h,
                                    int64_t now_ms) {
    h->member_id = h->member;
    h->member_epoch = 0;
    h->heartbeat_ms = 0;
    h->upgrade_problem = NULL;
    h->has_assignment = false;
    h->assignment = (struct group_parts){0};
    if (group_call_begin(c, &h->call, h->group, now_ms))
        group_call_finish(c, &h->call, heartbeat(c, h));
}
