#include "cluster/shares.h"

struct share_plan {
    const struct roster_row *const *live;
    int32_t count;
    int32_t loads[CLUSTER_GATEWAYS_MAX];
    int32_t holders[CLUSTER_SLOTS];
};

static bool can_take(const struct share_plan *p, int32_t gateway, int32_t slot) {
    return gateway >= 0 && !(p->live[gateway]->refused & slot_bit(slot));
}

static void give(struct share_plan *p, int32_t slot, int32_t gateway) {
    if (p->holders[slot] >= 0)
        p->loads[p->holders[slot]]--;
    if (gateway >= 0)
        p->loads[gateway]++;
    p->holders[slot] = gateway;
}

static int32_t least_loaded(const struct share_plan *p, int32_t slot) {
    int32_t best = -1;
    for (int32_t i = 0; i < p->count; i++)
        if (can_take(p, i, slot) && (best < 0 || p->loads[i] < p->loads[best]))
            best = i;
    return best;
}

/* With the takers in order, the plan stays the same when one of them announces its part. */
static void sort_takers(struct share_plan *p, uint16_t vacant) {
    for (int32_t a = 0; a < CLUSTER_SLOTS; a++)
        for (int32_t b = a + 1; b < CLUSTER_SLOTS && (vacant & slot_bit(a)); b++) {
            int32_t first = p->holders[a], second = p->holders[b];
            if ((vacant & slot_bit(b)) && first > second && can_take(p, first, b) && can_take(p, second, a)) {
                p->holders[a] = second;
                p->holders[b] = first;
            }
        }
}

/* Moves a slot across the greatest difference of loads. False: no move improves the plan. */
static bool move_one(struct share_plan *p, uint16_t vacant) {
    int32_t best = -1, best_difference = 1;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        int32_t from = p->holders[slot], to = least_loaded(p, slot);
        if (!(vacant & slot_bit(slot)) && from >= 0 && to >= 0 &&
            p->loads[from] - p->loads[to] > best_difference) {
            best = slot;
            best_difference = p->loads[from] - p->loads[to];
        }
    }

    if (best >= 0)
        give(p, best, least_loaded(p, best));
    return best >= 0;
}

void shares_plan(const struct roster_row *const *live, int32_t count, uint16_t vacant,
                 int32_t out[CLUSTER_SLOTS]) {
    assert(count >= 1 && count <= CLUSTER_GATEWAYS_MAX);
    struct share_plan p = {.live = live, .count = count};
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        p.holders[slot] = -1;
        for (int32_t i = 0; i < count; i++)
            if (live[i]->held & slot_bit(slot))
                give(&p, slot, i);
    }

    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        if (vacant & slot_bit(slot))
            give(&p, slot, least_loaded(&p, slot));
    sort_takers(&p, vacant);

    while (move_one(&p, vacant))
        continue;
    memcpy(out, p.holders, sizeof p.holders);
}
