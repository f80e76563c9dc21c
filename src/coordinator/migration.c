/*
 * Groups whose members change their protocol one by one (KIP-848, online migration): D11-96.
 *
 *   classic group ── a member of the consumer protocol joins ──> consumer group, in which the others are classic members
 *        ^                                                              │
 *        └────────── the last member of the consumer protocol leaves ───┘
 *
 * In a consumer group, the server also assigns the partitions of classic members. Their generation is their epoch. JoinGroup says what the
 * member owns, like a heartbeat, and does not wait. SyncGroup returns the assignment. Heartbeat makes the member join again for its next step.
 */
#include <stdlib.h>

#include "base/arena.h"
#include "base/be.h"
#include "base/search.h"
#include "coordinator/classic.h"
#include "coordinator/consumer.h"

/* --- subscriptions and assignments of classic members --------------------------------------------------------------------------- */

static struct bytes metadata_of(const struct group_member *m) {
    return m->protocols.at[0].metadata;
}

/* The fields that are common with ConsumerGroupHeartbeat. Topics that the group does not know are left out of `owned`. */
struct subscription_fields {
    struct str *topics;
    struct group_topic_parts *owned;
    int32_t topics_count, owned_count;
    bool owns_partitions; /* of any topic */
};

/* GROUP_INCONSISTENT_PROTOCOL: malformed. */
static enum group_outcome subscription_read(const struct group *g, struct bytes metadata, struct arena *arena,
                                            struct subscription_fields *out) {
    struct subscription s = subscription_of(metadata);
    /* Enough for all: a topic has at least 2 bytes, a topic with partitions 6, and a partition 4. */
    size_t len = (size_t)metadata.len;
    int32_t *at = arena_take_array(arena, int32_t, len / 4);
    *out = (struct subscription_fields){.topics = arena_take_array(arena, struct str, len / 2 + 1),
                                        .owned = arena_take_array(arena, struct group_topic_parts, len / 6)};
    if (!at || !out->topics || !out->owned)
        return GROUP_NOT_AVAILABLE;
    while (subscription_next(&s, &out->topics[out->topics_count]))
        out->topics_count++;
    struct topic_parts owned = subscription_owned(&s);
    struct str topic;
    struct bytes parts;
    while (topic_parts_next(&owned, &topic, &parts)) {
        const struct consumer_topic *t = consumer_topic_named(g, topic);
        out->owns_partitions = out->owns_partitions || parts.len > 0;
        if (!t || parts.len == 0)
            continue;
        out->owned[out->owned_count++] = (struct group_topic_parts){t->id, at, parts.len / 4};
        for (int32_t i = 0; i < parts.len; i += 4)
            *at++ = (int32_t)be_get(parts.ptr + i, 4);
    }
    return s.is_whole && owned.is_whole ? GROUP_OK : GROUP_INCONSISTENT_PROTOCOL;
}

static bool topic_begins(const struct partitions *p, uint32_t at) {
    return at == 0 || p->keys[at] >> 32 != p->keys[at - 1] >> 32;
}

static size_t partitions_size(const struct group *g, const struct partitions *p) {
    size_t size = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        const struct subscribed_name *name = key_topic(g, p->keys[i])->name;
        size += 4 + (topic_begins(p, i) && name ? 6 + (size_t)name->name.len : 0);
    }
    return size;
}

/* Partitions of deleted topics are left out. Returns the end of the output. */
static uint8_t *partitions_write(const struct group *g, const struct partitions *p, uint8_t *at,
                                 uint32_t *topics_count) {
    uint8_t *count_at = at;
    uint32_t count = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        const struct subscribed_name *name = key_topic(g, p->keys[i])->name;
        if (!name)
            continue;
        if (topic_begins(p, i)) {
            be_set(at, 2, (uint64_t)name->name.len);
            memcpy(at + 2, name->name.ptr, (size_t)name->name.len);
            count_at = at + 2 + name->name.len;
            at = count_at + 4;
            count = 0;
            ++*topics_count;
        }
        be_set(at, 4, (uint32_t)key_part(p->keys[i]));
        at += 4;
        be_set(count_at, 4, ++count);
    }
    return at;
}

/* The assignment as a leader writes it, in the version of the member's subscription. more: other partitions to be included. ptr NULL: out of memory. */
static struct bytes assignment_make(const struct group_member *m, const struct partitions *more) {
    const struct group *g = m->group;
    uint32_t topics_count = 0;
    uint8_t *blob = counted_alloc(g->c, 10 + partitions_size(g, &m->assigned) + partitions_size(g, more));
    if (!blob)
        return (struct bytes){NULL, 0};
    be_set(blob, 2, (uint16_t)subscription_of(metadata_of(m)).version);
    uint8_t *at = partitions_write(g, &m->assigned, blob + 6, &topics_count);
    at = partitions_write(g, more, at, &topics_count);
    be_set(blob + 2, 4, topics_count);
    be_set(at, 4, UINT32_MAX); /* no user data */
    return (struct bytes){blob, (int32_t)(at + 4 - blob)};
}

static void assignment_drop(struct group_member *m) {
    counted_free(m->group->c, m->assignment.ptr);
    m->assignment = (struct bytes){NULL, 0};
}

/* --- a classic group becomes a consumer group ------------------------------------------------------------------------------------ */

static enum group_outcome subscription_adopt(struct group_member *m) {
    struct subscription_fields s;
    struct arena arena;
    if (m->id_unsent) /* will be removed */
        return GROUP_OK;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    enum group_outcome outcome = subscription_read(m->group, metadata_of(m), &arena, &s);
    if (!outcome && !subscribed_names_make(m->group, s.topics, s.topics_count, &m->topics))
        outcome = GROUP_NOT_AVAILABLE;
    arena_release(&arena);
    return outcome == GROUP_INCONSISTENT_PROTOCOL ? GROUP_ID_NOT_FOUND : outcome;
}

/* The member gets those of the partitions that are free. False: malformed. */
static bool partitions_adopt(struct group_member *m, struct topic_parts all) {
    struct group *g = m->group;
    struct str topic;
    struct bytes parts;
    while (topic_parts_next(&all, &topic, &parts)) {
        const struct consumer_topic *t = consumer_topic_named(g, topic);
        for (int32_t i = 0; t && i < parts.len; i += 4) {
            int32_t part = (int32_t)be_get(parts.ptr + i, 4);
            if (part < 0 || part >= t->parts_count || t->owners[part].member)
                continue;
            partition_own(g, part_key(t->index, part), m);
            m->assigned.keys[m->assigned.count++] = part_key(t->index, part);
        }
    }
    return all.is_whole;
}

static size_t partitions_count(struct topic_parts all) {
    size_t count = 0;
    struct str topic;
    struct bytes parts;
    while (topic_parts_next(&all, &topic, &parts))
        count += (size_t)parts.len / 4;
    return count;
}

/* The member keeps what the leader assigned, and what it owned when it joined, since its client may not know the assignment yet. */
static enum group_outcome assignment_adopt(struct group_member *m) {
    struct coordinator *c = m->group->c;
    struct subscription s = subscription_of(metadata_of(m));
    struct str topic;
    if (m->id_unsent)
        return GROUP_OK;
    while (subscription_next(&s, &topic)) {
    }
    size_t room = partitions_count(assignment_of(m->assignment)) + partitions_count(subscription_owned(&s));
    m->assigned.keys = counted_alloc(c, room * sizeof *m->assigned.keys);
    m->target.keys = counted_alloc(c, room * sizeof *m->target.keys);
    if (!m->assigned.keys || !m->target.keys)
        return GROUP_NOT_AVAILABLE;
    if (!partitions_adopt(m, assignment_of(m->assignment)) || !partitions_adopt(m, subscription_owned(&s)))
        return GROUP_ID_NOT_FOUND;
    qsort(m->assigned.keys, m->assigned.count, sizeof *m->assigned.keys, compare_u64);
    memcpy(m->target.keys, m->assigned.keys, m->assigned.count * sizeof *m->assigned.keys);
    m->target.count = m->assigned.count;
    return GROUP_OK;
}

/*
 * The server's assignments have no user data, without which Kafka Streams fails. The user data of the sticky
 * assignors is only an earlier assignment, and their clients work without it.
 */
static bool needs_user_data(const struct group_member *m) {
    const struct str assignor = m->protocols.at[0].protocol->name;
    if (!assignment_has_user_data(m->assignment))
        return str_equal(assignor, STR("stream")); /* Streams, before its first assignment */

    return !str_equal(assignor, STR("sticky")) && !str_equal(assignor, STR("cooperative-sticky"));
}

/* Why the group has to stay classic, as the end of Kafka's error message (D11-112). NULL: no reason. */
static const char *upgrade_problem(const struct group *g) {
    if (!str_equal(g->protocol_type, STR(CONSUMER_TYPE)))
        return "the group does not use the consumer embedded protocol";
    if (limit_refuses(&g->c->settings, LIMIT_UPGRADE, !g->c->settings.can_upgrade))
        return "online upgrade is disabled";

    for (size_t i = 0; i < g->members.count; i++) {
        if (needs_user_data(member_at(g, i)))
            return "an unsupported custom assignor is in use. Please refer to the documentation or switch "
                   "to a default assignor before re-attempting the upgrade";
    }
    return NULL;
}

enum group_outcome migrate_to_consumer(struct group *g, const char **problem_out) {
    enum group_outcome outcome = GROUP_OK;
    struct rebalance_reason ignored;
    *problem_out = upgrade_problem(g);
    if (*problem_out)
        return GROUP_ID_NOT_FOUND;

    for (size_t i = 0; !outcome && i < g->members.count; i++)
        outcome = subscription_adopt(member_at(g, i));
    if (!outcome && (!consumer_refresh(g, &ignored) || !consumer_topics_known(g)))
        outcome = GROUP_NOT_AVAILABLE; /* the client retries; the topics are looked up meanwhile */
    for (size_t i = 0; !outcome && i < g->members.count; i++)
        outcome = assignment_adopt(member_at(g, i));
    if (outcome == GROUP_ID_NOT_FOUND)
        *problem_out = "the embedded consumer protocol is malformed";
    if (outcome) {
        for (size_t i = 0; i < g->members.count; i++)
            consumer_member_clear(member_at(g, i));
        consumer_topics_tidy(g);
        return outcome;
    }
    while (g->unclaimed.count > 0)
        unclaimed_free(g->unclaimed.rows[0]);
    g->type = GROUP_CONSUMER;
    group_changed(g);
    g->epoch = g->target_epoch = g->epoch > 0 ? g->epoch : 1;
    /* a new assignment, even if the new member only replaces a static one */
    consumer_rebalance(g, (struct rebalance_reason){.cause = REBALANCE_UPGRADE});
    g->leader = NULL;
    chosen_set(g, NULL);
    deadline_clear(&g->c->deadlines, &g->window);
    for (size_t i = g->members.count; i-- > 0;) {
        struct group_member *m = member_at(g, i);
        member_calls_end(m, GROUP_REBALANCE_IN_PROGRESS);
        assignment_drop(m);
        m->epoch = m->previous_epoch = g->target_epoch;
        m->step = STEP_STABLE;
        m->assignor = ASSIGNOR_NONE;
        session_restart(m);
        if (m->id_unsent) /* its client joins as a new member */
            member_remove(m, GROUP_UNKNOWN_MEMBER);
    }
    if (g->members.count == 0)
        group_emptied(g);
    return GROUP_OK;
}

/* --- a consumer group becomes a classic group ------------------------------------------------------------------------------------ */

void migrate_to_classic(struct group *g) {
    for (size_t i = 0; i < g->members.count; i++) {
        if (!member_is_classic(member_at(g, i)))
            return;
    }
    if (g->members.count == 0 || !g->c->settings.can_downgrade)
        return;
    for (size_t i = 0; i < g->members.count; i++) {
        struct group_member *m = member_at(g, i);
        m->assignment = assignment_make(m, &m->revoking);
        if (m->assignment.ptr)
            continue;
        while (i-- > 0)
            assignment_drop(member_at(g, i));
        return;
    }
    for (size_t i = 0; i < g->members.count; i++) {
        consumer_member_clear(member_at(g, i));
        session_restart(member_at(g, i));
    }
    consumer_topics_tidy(g);
    g->type = GROUP_CLASSIC;
    group_changed(g);
    g->state = GROUP_STATE_STABLE;
    classic_rebalance(g, (struct rebalance_reason){.cause = REBALANCE_DOWNGRADE});
}

/* --- JoinGroup ----------------------------------------------------------------------------------------------------------------- */

/* The member has to send its next request within its rebalance timeout. */
static void expect_request(struct group_member *m) {
    struct coordinator *c = m->group->c;
    deadline_set(&c->deadlines, &m->revoke, c->now_ms + m->rebalance_ms);
}

/* The request as a heartbeat of the consumer protocol. */
static enum group_outcome join_as_heartbeat(struct group *g, const struct group_join *join, struct str id,
                                            struct arena *arena, struct group_member **out) {
    struct subscription_fields s;
    enum group_outcome outcome = subscription_read(g, join->protocols[0].metadata, arena, &s);
    if (outcome)
        return outcome;
    /* A member whose session has ended must give up its partitions before it joins again. */
    if (join->member.len > 0 && s.owns_partitions && !member_find(g, id))
        return GROUP_UNKNOWN_MEMBER;
    struct group_consumer_heartbeat h = {
        .group = join->group,
        .member = id,
        .instance = join->instance,
        .rack = STR_NULL,
        .client_id = join->client_id,
        .host = join->host,
        .rebalance_ms = join->rebalance_ms > 0 ? join->rebalance_ms : join->session_ms,
        .topics = s.topics,
        .topics_count = s.topics_count,
        .regex = STR(""),
        .assignor = STR_NULL,
        .owned = s.owned,
        .owned_count = s.owned_count,
    };
    size_t before = g->members.count;
    outcome = consumer_member_joining(g, &h, id, true, out);
    if (outcome)
        return outcome;
    bool is_new = g->members.count > before;
    (*out)->session_ms = join->session_ms;
    outcome =
        protocols_set(*out, join) ? consumer_serve(*out, &h, is_new, join->reason) : GROUP_NOT_AVAILABLE;
    if (outcome && is_new)
        consumer_member_remove(*out, REBALANCE_REFUSED, STR_NULL);
    return outcome;
}

enum group_outcome consumer_join(struct group *g, struct group_join *join) {
    char text[MEMBER_ID_BYTES_MAX];
    struct str id = join->member;
    if (!protocols_fit(g, member_find(g, id), join))
        return GROUP_INCONSISTENT_PROTOCOL;
    if (id.len <= 0) {
        id = classic_id_make(g->c, join, text);
        /* the id is not stored: any client with an id may join */
        if (join->id_first && join->instance.len < 0) {
            join->member_id = id;
            group_call_end(g->c, &join->call, GROUP_MEMBER_ID_REQUIRED);
            return GROUP_OK;
        }
    } else if (join->instance.len >= 0) {
        enum group_outcome outcome = member_validate(g, id, join->instance);
        if (outcome)
            return outcome;
    }
    struct group_member *m;
    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    enum group_outcome outcome = join_as_heartbeat(g, join, id, &arena, &m);
    arena_release(&arena);
    if (outcome)
        return outcome;
    expect_request(m);
    join->member_id = m->names.id;
    join->generation = m->epoch;
    join->call.save_first = g->id;
    join->protocol_name = m->protocols.at[0].protocol->name;
    join->chosen_type = g->protocol_type;
    group_call_end(g->c, &join->call, GROUP_OK);
    migrate_to_classic(g); /* the member may have replaced the last one of the consumer protocol */
    return GROUP_OK;
}

/* --- SyncGroup and Heartbeat --------------------------------------------------------------------------------------------------- */

enum group_outcome consumer_sync(struct group_member *m, struct group_sync *sync) {
    struct group *g = m->group;
    const struct partitions none = {0};
    struct str name = m->protocols.at[0].protocol->name;
    if (sync->names_protocol &&
        (!str_equal(sync->protocol_type, g->protocol_type) || !str_equal(sync->protocol_name, name)))
        return GROUP_INCONSISTENT_PROTOCOL;
    if (g->epoch > m->epoch && m->step != STEP_UNREVOKED) {
        if (!m->revoke.set)
            expect_request(m);
        return GROUP_REBALANCE_IN_PROGRESS;
    }
    struct bytes assignment = assignment_make(m, &none);
    if (!assignment.ptr)
        return GROUP_NOT_AVAILABLE;
    deadline_clear(&g->c->deadlines, &m->revoke);
    session_restart(m);
    sync->chosen_type = g->protocol_type;
    sync->chosen_name = name;
    sync->assignment = assignment;
    sync->call.save_first = g->id;
    group_call_end(g->c, &sync->call, GROUP_OK);
    counted_free(g->c, assignment.ptr);
    return GROUP_OK;
}

bool consumer_must_rejoin(struct group_member *m) {
    bool must = m->epoch < m->group->epoch || m->step == STEP_UNREVOKED ||
                (m->step == STEP_UNRELEASED && !consumer_waits_for_others(m));
    if (must && !m->revoke.set)
        expect_request(m);
    return must;
}
