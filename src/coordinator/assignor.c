/*
 * The assignors of the server. Both first plan one owner for each partition; the members' targets follow from the plan. `uniform` balances
 * partitions, then moves as few of them as possible. `range` gives each member a range of every topic, the same one if topics have equal
 * numbers of partitions.
 */
#include "coordinator/consumer.h"

#include <stdlib.h>

#include "base/arena.h"
#include "base/search.h"

#define NOBODY         (-1)
#define BALANCE_ROUNDS 20 /* limits the work; normal groups need fewer */

struct plan_topic {
    int32_t parts_count;  /* 0: not in the plan */
    uint32_t first;       /* index of its first partition in plan.owner */
    int32_t *subscribers; /* sorted indexes in plan.members; perhaps shared with other topics */
    int32_t subscribers_count;
};

struct assignment_plan {
    const struct group *g;
    struct arena arena;            /* of all arrays */
    struct group_member **members; /* static ones first, by instance id; then the others by member id */
    int32_t members_count;
    int32_t *loads;            /* partitions of each member */
    int32_t *quotas;           /* what each member gets if all subscribe to the same topics */
    struct plan_topic *topics; /* at the same index as in the group */
    int32_t topics_count;
    int32_t *owner; /* of each partition: index in members, or NOBODY */
    uint32_t parts_count;
    struct partitions *targets; /* of each member */
};

/* --- the plan ------------------------------------------------------------------------------------------------------------------ */

/* One list for all topics: a thousand members with the same ten thousand topics don't need ten million entries. */
static bool members_alike(const struct assignment_plan *p) {
    const struct group_member *first = p->members[0];
    for (int32_t i = 1; i < p->members_count; i++) {
        if (p->members[i]->pattern != first->pattern ||
            !subscribed_names_equal(&p->members[i]->topics, &first->topics))
            return false;
    }
    return true;
}

/* The next topic in the plan that the member subscribes to; NULL: no more. */
static struct plan_topic *subscribed_next(const struct assignment_plan *p, struct member_topics *it) {
    const struct subscribed_name *n = member_topics_next(it);
    while (n && !n->topic)
        n = member_topics_next(it);
    return n ? &p->topics[n->topic->index] : NULL;
}

/* False: out of memory. */
static bool plan_subscribers(struct assignment_plan *p) {
    bool alike = members_alike(p);
    size_t all = alike ? (size_t)p->members_count : 0;
    for (int32_t i = 0; !alike && i < p->members_count; i++) {
        struct member_topics it = {.m = p->members[i]};
        for (struct plan_topic *t; (t = subscribed_next(p, &it)); all++)
            t->subscribers_count++;
    }
    int32_t *at = arena_take_array(&p->arena, int32_t, all);
    if (!at)
        return false;
    for (int32_t i = 0; alike && i < p->members_count; i++)
        at[i] = i;
    for (int32_t i = 0; i < p->topics_count; i++) {
        struct plan_topic *t = &p->topics[i];
        t->subscribers = at;
        at += t->subscribers_count;
        t->subscribers_count = alike ? p->members_count : 0;
    }
    for (int32_t i = 0; !alike && i < p->members_count; i++) {
        struct member_topics it = {.m = p->members[i]};
        for (struct plan_topic *t; (t = subscribed_next(p, &it));)
            t->subscribers[t->subscribers_count++] = i;
    }
    return true;
}

/* A plan without owners. False: out of memory. */
static bool plan_make(struct assignment_plan *p) {
    const struct group *g = p->g;
    p->members = arena_take_array(&p->arena, struct group_member *, g->members.count);
    p->loads = arena_take_array(&p->arena, int32_t, g->members.count);
    p->quotas = arena_take_array(&p->arena, int32_t, g->members.count);
    p->targets = arena_take_array(&p->arena, struct partitions, g->members.count);
    p->topics = arena_take_array(&p->arena, struct plan_topic, g->topics_room);
    if (!p->members || !p->loads || !p->quotas || !p->targets || !p->topics)
        return false;
    for (size_t i = 0; i < g->instances.count; i++)
        p->members[p->members_count++] =
            container_of(g->instances.rows[i], struct group_member, names.instance);
    for (size_t i = 0; i < g->members.count; i++) {
        if (member_at(g, i)->names.instance.len < 0)
            p->members[p->members_count++] = member_at(g, i);
    }
    p->topics_count = g->topics_room;
    for (int32_t i = 0; i < g->topics_room; i++) {
        int32_t count = g->topics[i] && g->topics[i]->name ? g->topics[i]->parts_count : 0;
        p->topics[i] = (struct plan_topic){.parts_count = count, .first = p->parts_count};
        p->parts_count += (uint32_t)count;
    }
    p->owner = arena_take_array(&p->arena, int32_t, p->parts_count);
    for (uint32_t i = 0; p->owner && i < p->parts_count; i++)
        p->owner[i] = NOBODY;
    return p->owner && plan_subscribers(p);
}

static void give(struct assignment_plan *p, uint32_t part, int32_t member) {
    if (p->owner[part] != NOBODY)
        p->loads[p->owner[part]]--;
    p->owner[part] = member;
    if (member != NOBODY)
        p->loads[member]++;
}

/* --- uniform, if all members subscribe to the same topics ------------------------------------------------------------------------ */

/* Begins with the old targets, as far as they are still possible. */
static void keep_targets(struct assignment_plan *p) {
    for (int32_t i = 0; i < p->members_count; i++) {
        const struct partitions *target = &p->members[i]->target;
        for (uint32_t j = 0; j < target->count; j++) {
            const struct plan_topic *t = &p->topics[target->keys[j] >> 32];
            int32_t part = key_part(target->keys[j]);
            if (part < t->parts_count &&
                search_find(&i, t->subscribers, (size_t)t->subscribers_count, sizeof i, compare_i32))
                give(p, t->first + (uint32_t)part, i);
        }
    }
}

/* If the partitions can't be divided equally, members that already have more get one more. */
static void quotas_set(struct assignment_plan *p) {
    int32_t share = (int32_t)(p->parts_count / (uint32_t)p->members_count);
    int32_t more = (int32_t)(p->parts_count % (uint32_t)p->members_count);
    for (int32_t i = 0; i < p->members_count; i++) {
        bool one_more = more > 0 && p->loads[i] > share;
        p->quotas[i] = share + one_more;
        more -= one_more;
    }
    for (int32_t i = 0; more > 0; i++) {
        more -= p->quotas[i] == share;
        p->quotas[i] = share + 1;
    }
}

static void uniform_alike(struct assignment_plan *p) {
    quotas_set(p);
    for (uint32_t i = p->parts_count; i-- > 0;) {
        if (p->owner[i] != NOBODY && p->loads[p->owner[i]] > p->quotas[p->owner[i]])
            give(p, i, NOBODY);
    }
    int32_t next = 0;
    for (uint32_t i = 0; i < p->parts_count; i++) {
        if (p->owner[i] != NOBODY)
            continue;
        while (p->loads[next] >= p->quotas[next]) /* the sum of all quotas is parts_count */
            next++;
        give(p, i, next);
    }
}

/* --- uniform, if members subscribe to different topics ---------------------------------------------------------------------------- */

/* The subscribers of a topic; the one with the fewest partitions is on top. */
struct member_heap {
    const int32_t *loads;
    int32_t *at; /* members */
    int32_t count;
    int32_t *place; /* of each member in `at` */
};

static bool heap_before(const struct member_heap *h, int32_t a, int32_t b) {
    int32_t x = h->at[a], y = h->at[b];
    return h->loads[x] != h->loads[y] ? h->loads[x] < h->loads[y] : x < y;
}

static void heap_swap(struct member_heap *h, int32_t a, int32_t b) {
    int32_t swap = h->at[a];
    h->at[a] = h->at[b];
    h->at[b] = swap;
    h->place[h->at[a]] = a;
    h->place[h->at[b]] = b;
}

static void heap_down(struct member_heap *h, int32_t at) {
    for (;;) {
        int32_t least = at;
        for (int32_t child = 2 * at + 1; child <= 2 * at + 2 && child < h->count; child++)
            least = heap_before(h, child, least) ? child : least;
        if (least == at)
            return;
        heap_swap(h, at, least);
        at = least;
    }
}

static void heap_up(struct member_heap *h, int32_t at) {
    for (; at > 0 && heap_before(h, at, (at - 1) / 2); at = (at - 1) / 2)
        heap_swap(h, at, (at - 1) / 2);
}

/* Gives free partitions to the member with the fewest; if may_move, also those of members that have at least two more. */
static bool balance_topic(struct assignment_plan *p, const struct plan_topic *t, struct member_heap *h,
                          bool may_move) {
    bool gave = false;
    h->count = t->parts_count > 0 ? t->subscribers_count : 0;
    for (int32_t i = 0; i < h->count; i++) {
        h->at[i] = t->subscribers[i];
        h->place[h->at[i]] = i;
    }
    for (int32_t i = h->count / 2; i-- > 0;)
        heap_down(h, i);
    for (uint32_t i = t->first; h->count > 0 && i < t->first + (uint32_t)t->parts_count; i++) {
        int32_t owner = p->owner[i], least = h->at[0];
        if (owner != NOBODY && (!may_move || p->loads[owner] - p->loads[least] < 2))
            continue;
        give(p, i, least);
        heap_down(h, 0);
        if (owner != NOBODY)
            heap_up(h, h->place[owner]);
        gave = true;
    }
    return gave;
}

static int compare_subscribers(const void *a, const void *b) {
    const struct plan_topic *x = *(struct plan_topic *const *)a, *y = *(struct plan_topic *const *)b;
    int order = compare_i32(&x->subscribers_count, &y->subscribers_count);
    return order != 0 ? order : (x > y) - (x < y);
}

/* Topics with few subscribers come first, because later ones can restore the balance. False: out of memory. */
static bool uniform_unlike(struct assignment_plan *p) {
    struct member_heap h = {.loads = p->loads};
    struct plan_topic **order = arena_take_array(&p->arena, struct plan_topic *, p->topics_count);
    h.at = arena_take_array(&p->arena, int32_t, p->members_count);
    h.place = arena_take_array(&p->arena, int32_t, p->members_count);
    if (!order || !h.at || !h.place)
        return false;
    for (int32_t i = 0; i < p->topics_count; i++)
        order[i] = &p->topics[i];
    qsort(order, (size_t)p->topics_count, sizeof(struct plan_topic *), compare_subscribers);
    bool moved = true;
    for (int32_t round = 0; moved && round <= BALANCE_ROUNDS; round++) {
        moved = round == 0;
        for (int32_t i = 0; i < p->topics_count; i++)
            moved = balance_topic(p, order[i], &h, round > 0) || moved;
    }
    return true;
}

static bool uniform(struct assignment_plan *p) {
    bool alike = true;
    for (int32_t i = 0; i < p->topics_count; i++)
        alike =
            alike && (p->topics[i].parts_count == 0 || p->topics[i].subscribers_count == p->members_count);
    keep_targets(p);
    if (!alike)
        return uniform_unlike(p);
    uniform_alike(p);
    return true;
}

/* --- range --------------------------------------------------------------------------------------------------------------------- */

static void range(struct assignment_plan *p) {
    for (int32_t i = 0; i < p->topics_count; i++) {
        const struct plan_topic *t = &p->topics[i];
        uint32_t at = t->first;
        for (int32_t j = 0; j < t->subscribers_count; j++) {
            int32_t share =
                t->parts_count / t->subscribers_count + (j < t->parts_count % t->subscribers_count);
            for (; share > 0; share--)
                give(p, at++, t->subscribers[j]);
        }
    }
}

/* --- targets ------------------------------------------------------------------------------------------------------------------- */

static bool targets_make(struct assignment_plan *p) {
    for (int32_t i = 0; i < p->members_count; i++) {
        p->targets[i].keys = counted_alloc(p->g->c, (size_t)p->loads[i] * sizeof(uint64_t));
        if (!p->targets[i].keys)
            return false;
    }
    for (int32_t i = 0; i < p->topics_count; i++) {
        for (int32_t part = 0; part < p->topics[i].parts_count; part++) {
            int32_t owner = p->owner[p->topics[i].first + (uint32_t)part];
            if (owner != NOBODY)
                p->targets[owner].keys[p->targets[owner].count++] = part_key(i, part);
        }
    }
    return true;
}

/* Members with different subscriptions cost 4 bytes for each pair of member and topic. */
#define PLAN_BYTES_MAX ((size_t)1 << 30)

bool consumer_assign(struct group *g) {
    struct assignment_plan p = {.g = g};
    arena_init(&p.arena, NULL, 0, PLAN_BYTES_MAX);
    bool ok = plan_make(&p);
    if (ok && consumer_assignor(g) == ASSIGNOR_RANGE)
        range(&p);
    else
        ok = ok && uniform(&p);
    ok = ok && targets_make(&p);
    for (int32_t i = 0; p.targets && i < p.members_count; i++) {
        struct partitions old = p.members[i]->target;
        if (ok)
            p.members[i]->target = p.targets[i];
        counted_free(g->c, ok ? old.keys : p.targets[i].keys);
    }
    arena_release(&p.arena);
    return ok;
}

/* --- names --------------------------------------------------------------------------------------------------------------------- */

struct str assignor_name(enum assignor assignor) {
    return assignor == ASSIGNOR_RANGE ? STR("range") : STR("uniform");
}

enum assignor assignor_named(struct str name) {
    for (enum assignor a = ASSIGNOR_UNIFORM; a <= ASSIGNOR_RANGE; a++) {
        if (str_equal(name, assignor_name(a)))
            return a;
    }
    return ASSIGNOR_NONE;
}

enum assignor consumer_assignor(const struct group *g) {
    int32_t range_votes = 0; /* minus those for uniform */
    for (size_t i = 0; i < g->members.count; i++) {
        enum assignor a = member_at(g, i)->assignor;
        range_votes += (a == ASSIGNOR_RANGE) - (a == ASSIGNOR_UNIFORM);
    }
    return range_votes > 0 ? ASSIGNOR_RANGE : ASSIGNOR_UNIFORM;
}
