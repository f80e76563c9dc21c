/*
 * How a member of a consumer group gets from its current partitions to its target (KIP-848). Each heartbeat moves it by at most one step.
 * A partition has at most one owner at any time: it is free when the old owner's client has confirmed that it no longer owns it.
 */
#include "coordinator/consumer.h"

#include "base/search.h"

bool partitions_have(const struct partitions *p, uint64_t key) {
    return search_find(&key, p->keys, p->count, sizeof key, compare_u64);
}

struct group_member *partition_owner(const struct group *g, uint64_t key) {
    return key_topic(g, key)->owners[key_part(key)].member;
}

void partition_own(struct group *g, uint64_t key, struct group_member *m) {
    struct consumer_topic *t = key_topic(g, key);
    struct partition_holder *owner = &t->owners[key_part(key)];
    t->owned_count += (m != NULL) - (owner->member != NULL);
    if (owner->member != m)
        *owner = (struct partition_holder){m, g->epoch};
}

bool consumer_owns_since(const struct group_member *m, const struct consumer_topic *t, int32_t part,
                         int32_t epoch) {
    return t && part >= 0 && part < t->owners_room && t->owners[part].member == m &&
           t->owners[part].since_epoch <= epoch;
}

void partitions_release(struct group *g, struct partitions *p) {
    for (uint32_t i = 0; i < p->count; i++)
        partition_own(g, p->keys[i], NULL);
    counted_free(g->c, p->keys);
    *p = (struct partitions){0};
}

bool consumer_owns_only_assigned(const struct group_member *m, const struct group_topic_parts *owned,
                                 int32_t owned_count) {
    for (int32_t i = 0; i < owned_count; i++) {
        const struct consumer_topic *t = consumer_topic_find(m->group, &owned[i].topic_id);
        for (int32_t j = 0; j < owned[i].parts_count; j++) {
            if (!t || !partitions_have(&m->assigned, part_key(t->index, owned[i].parts[j])))
                return false;
        }
    }
    return owned_count >= 0;
}

/* Whether the client still owns, or may own, partitions of the list that are not in `except`. */
static bool owns_any(const struct group *g, const struct partitions *list, const struct partitions *except,
                     const struct group_topic_parts *owned, int32_t owned_count) {
    for (int32_t i = 0; i < owned_count; i++) {
        const struct consumer_topic *t = consumer_topic_find(g, &owned[i].topic_id);
        for (int32_t j = 0; t && j < owned[i].parts_count; j++) {
            uint64_t key = part_key(t->index, owned[i].parts[j]);
            if (partitions_have(list, key) && !partitions_have(except, key))
                return true;
        }
    }
    return owned_count < 0;
}

/* A partition that the member itself is releasing is free for it. */
static bool is_free(const struct group_member *m, uint64_t key) {
    const struct group_member *owner = partition_owner(m->group, key);
    return !owner || owner == m;
}

bool consumer_waits_for_others(const struct group_member *m) {
    for (uint32_t i = 0; i < m->target.count; i++) {
        if (!partitions_have(&m->assigned, m->target.keys[i]) && !is_free(m, m->target.keys[i]))
            return true;
    }
    return false;
}

static void step_set(struct group_member *m, int32_t epoch, enum consumer_step step) {
    struct coordinator *c = m->group->c;
    if (epoch != m->epoch)
        m->previous_epoch = m->epoch;
    m->epoch = epoch;
    m->step = step;
    if (member_is_classic(m))
        return;
    if (step == STEP_UNREVOKED)
        deadline_set(&c->deadlines, &m->revoke, c->now_ms + m->rebalance_ms);
    else
        deadline_clear(&c->deadlines, &m->revoke);
}

/* The member keeps `kept` partitions of its target, and has to release the others first. */
static bool revoke(struct group_member *m, uint32_t kept, int32_t epoch) {
    struct partitions lost = {0}, *assigned = &m->assigned;
    lost.keys = counted_alloc(m->group->c, (assigned->count - kept) * sizeof *lost.keys);
    if (!lost.keys)
        return false;
    uint32_t count = assigned->count;
    assigned->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct partitions *to = partitions_have(&m->target, assigned->keys[i]) ? assigned : &lost;
        to->keys[to->count++] = assigned->keys[i];
    }
    partitions_release(m->group, &m->revoking);
    m->revoking = lost;
    step_set(m, epoch, STEP_UNREVOKED);
    return true;
}

/* The member gets `count` partitions: those of its target that it has, or that are free. */
static bool assign(struct group_member *m, uint32_t count) {
    struct group *g = m->group;
    struct partitions next = {counted_alloc(g->c, count * sizeof *next.keys), 0};
    if (!next.keys)
        return false;
    for (uint32_t i = 0; i < m->target.count; i++) {
        if (is_free(m, m->target.keys[i]))
            next.keys[next.count++] = m->target.keys[i];
    }

    partitions_release(g, &m->revoking);
    for (uint32_t i = 0; i < m->assigned.count; i++)
        if (!partitions_have(&next, m->assigned.keys[i]))
            partition_own(g, m->assigned.keys[i], NULL);
    counted_free(g->c, m->assigned.keys);

    m->assigned = next;
    for (uint32_t i = 0; i < next.count; i++)
        partition_own(g, next.keys[i], m);
    return true;
}

bool consumer_reconcile(struct group_member *m, const struct group_topic_parts *owned, int32_t owned_count,
                        bool *changed) {
    const struct partitions none = {0};
    struct group *g = m->group;
    bool has_revoked = m->step == STEP_UNREVOKED;
    *changed = false;
    if (has_revoked ? owns_any(g, &m->revoking, &none, owned, owned_count)
                    : m->step == STEP_STABLE && m->epoch == g->target_epoch)
        return true;
    uint32_t kept = 0, gained = 0;
    for (uint32_t i = 0; i < m->target.count; i++) {
        bool has = partitions_have(&m->assigned, m->target.keys[i]);
        kept += has;
        gained += !has && is_free(m, m->target.keys[i]);
    }
    bool loses = kept < m->assigned.count;
    if (loses && owns_any(g, &m->assigned, &m->target, owned, owned_count)) {
        *changed = true;
        return revoke(m, kept, m->epoch + has_revoked);
    }
    *changed = loses || gained > 0;
    if (*changed && !assign(m, kept + gained))
        return false;
    partitions_release(g, &m->revoking);
    step_set(m, g->target_epoch, kept + gained < m->target.count ? STEP_UNRELEASED : STEP_STABLE);
    return true;
}
