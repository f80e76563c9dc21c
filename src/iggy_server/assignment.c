/* While there are members, each partition has an owner. SDKs show the order of a member's partitions. */
#include "iggy_server/assignment.h"

#include <sys/param.h>

#include "base/mem.h"

struct assigned_partition {
    struct assignee *owner;
    struct link owner_link;      /* in owner->partitions */
    int64_t polled_offset;       /* the highest that any member has got; -1: none */
    bool may_prefetch;           /* of the last poll */
    struct assignee *successor;  /* NULL: the partition is not revoked, and the fields below are unused */
    struct link revocation_link; /* in assignment.revocations */
    int64_t revoked_ms, committed_ms; /* committed_ms: the last commit, or revoked_ms */
};

void assignment_init(struct iggy_assignment *a) {
    *a = (struct iggy_assignment){.deadline_ms = INT64_MAX};
    list_init(&a->revocations);
}

void assignment_release(struct iggy_assignment *a) {
    sorted_release(&a->members);
    mem_free(a->partitions);
    assignment_init(a);
}

/* ---- moving one partition ---- */

static void partition_give(struct assigned_partition *p, struct assignee *to) {
    list_remove(&p->owner_link);
    list_push_tail(&to->partitions, &p->owner_link);
    p->owner = to;
    to->pollable_count++;
}

static bool partition_is_committed(const struct iggy_assignment *a, const struct assigned_partition *p,
                                   const struct committed_offsets *offsets) {
    return p->polled_offset < 0 || offsets->read(offsets, (uint32_t)(p - a->partitions)) >= p->polled_offset;
}

static int64_t revocation_deadline_ms(const struct assigned_partition *p) {
    const int64_t deadline_ms = p->revoked_ms + ASSIGNMENT_REVOCATION_MS;
    return p->may_prefetch ? MIN(deadline_ms, p->committed_ms + ASSIGNMENT_PREFETCHED_MS) : deadline_ms;
}

static void revocation_begin(struct iggy_assignment *a, struct assigned_partition *p,
                             struct assignee *successor, int64_t now_ms) {
    assert(!p->successor && p->owner != successor);
    p->owner->revoked_count++;
    successor->awaited_count++;

    p->successor = successor;
    p->revoked_ms = p->committed_ms = now_ms;
    a->deadline_ms = MIN(a->deadline_ms, revocation_deadline_ms(p));
    list_push_tail(&a->revocations, &p->revocation_link);
}

static void revocation_end(struct iggy_assignment *a, struct assigned_partition *p) {
    assert(p->successor && p->owner->revoked_count > 0 && p->successor->awaited_count > 0);
    p->owner->revoked_count--;
    p->successor->awaited_count--;

    partition_give(p, p->successor);
    p->successor = NULL;
    list_remove(&p->revocation_link);
    a->generation++;
}

/* ---- assigning all partitions ---- */

/* Builds all lists from nothing, so the partitions may have moved in memory. Drops the revocations. */
static void assign_round_robin(struct iggy_assignment *a) {
    list_init(&a->revocations);
    for (size_t i = 0; i < a->members.count; i++) {
        struct assignee *m = a->members.rows[i];
        *m = (struct assignee){.id = m->id};
        list_init(&m->partitions);
    }

    for (uint32_t i = 0; i < a->partitions_count; i++) {
        struct assigned_partition *p = &a->partitions[i];
        *p = (struct assigned_partition){.polled_offset = p->polled_offset, .may_prefetch = p->may_prefetch};
        if (a->members.count > 0)
            partition_give(p, a->members.rows[i % a->members.count]);
    }
}

enum status assignment_resize(struct iggy_assignment *a, uint32_t partitions_count) {
    if (partitions_count == 0) {
        mem_free(a->partitions);
        a->partitions = NULL;
    } else {
        struct assigned_partition *moved = mem_grow(a->partitions, partitions_count * sizeof *moved);
        if (moved)
            a->partitions = moved;
        else if (partitions_count > a->partitions_count)
            return ST_NO_MEMORY;
    }

    for (uint32_t i = a->partitions_count; i < partitions_count; i++)
        a->partitions[i] = (struct assigned_partition){.polled_offset = -1};
    a->partitions_count = partitions_count;

    assign_round_robin(a);
    if (a->members.count > 0)
        a->generation++;
    return ST_OK;
}

/* ---- members ---- */

/* Links the members that neither own nor await a partition into a ring. Returns the one with the lowest id. */
static struct assignee *idle_ring(const struct iggy_assignment *a) {
    struct assignee *first = NULL, **next = &first;
    for (size_t i = 0; i < a->members.count; i++) {
        struct assignee *m = a->members.rows[i];
        m->next_idle = NULL;
        if (list_empty(&m->partitions) && m->awaited_count == 0) {
            *next = m;
            next = &m->next_idle;
        }
    }

    assert(first); /* the member that joins */
    *next = first;
    return first;
}

/*
 * Each member keeps an equal share, and the first ones that have more keep one of the remainder. Their other
 * partitions, the newest first, go to the idle members in turn.
 */
static void assign_to_idle(struct iggy_assignment *a, const struct committed_offsets *offsets,
                           int64_t now_ms) {
    const uint32_t share = a->partitions_count / (uint32_t)a->members.count;
    uint32_t remainder = a->partitions_count % (uint32_t)a->members.count;
    struct assignee *idle = idle_ring(a);

    for (size_t i = 0; i < a->members.count; i++) {
        struct assignee *m = a->members.rows[i];
        if (m->next_idle || m->pollable_count <= share)
            continue;

        const uint32_t kept_count = share + (remainder > 0);
        remainder -= kept_count - share;
        for (struct link *at = m->partitions.prev; m->pollable_count > kept_count;) {
            assert(at != &m->partitions);
            struct assigned_partition *p = container_of(at, struct assigned_partition, owner_link);
            at = at->prev;
            if (p->successor)
                continue;

            m->pollable_count--;
            if (partition_is_committed(a, p, offsets))
                partition_give(p, idle);
            else
                revocation_begin(a, p, idle, now_ms);
            idle = idle->next_idle;
        }
    }
}

enum status assignment_join(struct iggy_assignment *a, struct assignee *m,
                            const struct committed_offsets *offsets, int64_t now_ms) {
    if (sorted_reserve(&a->members, 1))
        return ST_NO_MEMORY;

    *m = (struct assignee){.id = 0};
    list_init(&m->partitions);
    while (m->id < a->members.count && ((const struct assignee *)a->members.rows[m->id])->id == m->id)
        m->id++;
    sorted_put(&a->members, m->id, m);

    if (a->members.count == 1)
        assign_round_robin(a);
    else
        assign_to_idle(a, offsets, now_ms);
    a->generation++;
    return ST_OK;
}

static int assignee_by_id(const void *key, const void *row) {
    const uint32_t id = *(const uint32_t *)key, other = ((const struct assignee *)row)->id;
    return (id > other) - (id < other);
}

void assignment_leave(struct iggy_assignment *a, struct assignee *m) {
    const size_t place = sorted_place(&a->members, assignee_by_id, &m->id);
    assert(place < a->members.count && a->members.rows[place] == m);
    sorted_take(&a->members, place, 1);

    assign_round_robin(a);
    a->generation++;
}

/* ---- reading ---- */

enum ownership assignment_ownership(const struct iggy_assignment *a, const struct assignee *m,
                                    uint32_t partition) {
    if (partition >= a->partitions_count || a->partitions[partition].owner != m)
        return OWNERSHIP_NONE;
    return a->partitions[partition].successor ? OWNERSHIP_COMMIT : OWNERSHIP_POLL;
}

uint32_t assignment_list(const struct iggy_assignment *a, const struct assignee *m, enum ownership least,
                         struct iggy_number *out) {
    uint32_t count = 0;
    for (struct link *at = m->partitions.next; at != &m->partitions; at = at->next) {
        const uint32_t id =
            (uint32_t)(container_of(at, struct assigned_partition, owner_link) - a->partitions);
        if (assignment_ownership(a, m, id) >= least)
            out[count++].value = id;
    }

    assert(count == m->pollable_count + (least == OWNERSHIP_POLL ? 0 : m->revoked_count));
    return count;
}

/* ---- polls, and the ends of a revocation ---- */

void assignment_note_poll(struct iggy_assignment *a, uint32_t partition, int64_t offset, bool may_prefetch) {
    assert(partition < a->partitions_count && !a->partitions[partition].successor);
    struct assigned_partition *p = &a->partitions[partition];
    p->polled_offset = MAX(p->polled_offset, offset);
    p->may_prefetch = may_prefetch;
}

void assignment_note_commit(struct iggy_assignment *a, uint32_t partition,
                            const struct committed_offsets *offsets, int64_t now_ms) {
    if (partition >= a->partitions_count || !a->partitions[partition].successor)
        return;

    struct assigned_partition *p = &a->partitions[partition];
    p->committed_ms = MAX(p->committed_ms, now_ms);
    if (partition_is_committed(a, p, offsets))
        revocation_end(a, p);
}

void assignment_note_purge(struct iggy_assignment *a) {
    for (uint32_t i = 0; i < a->partitions_count; i++)
        a->partitions[i].polled_offset = -1;
    assignment_expire(a, INT64_MAX);
}

void assignment_expire(struct iggy_assignment *a, int64_t now_ms) {
    if (now_ms < a->deadline_ms)
        return;

    a->deadline_ms = INT64_MAX;
    for (struct link *at = a->revocations.next; at != &a->revocations;) {
        struct assigned_partition *p = container_of(at, struct assigned_partition, revocation_link);
        at = at->next;
        if (revocation_deadline_ms(p) <= now_ms)
            revocation_end(a, p);
        else
            a->deadline_ms = MIN(a->deadline_ms, revocation_deadline_ms(p));
    }
}
