#include "coordinator/saved_rig_test.h"

#include "coordinator/group.h"
#include "testing/test.h"

#define STATE_BYTES_MAX 16384

static const char *const names[] = {"g", "g0", "g1"};
static struct {
    uint8_t state[STATE_BYTES_MAX];
    int32_t len;
    bool is_changed;
} rows[COUNT_OF(names)];
static bool is_needed;

static void on_change(void *, struct str group) {
    for (size_t i = 0; i < COUNT_OF(names); i++)
        rows[i].is_changed |= str_equal(group, str_of(names[i]));
}

void saved_clear(struct rig *r) {
    memset(rows, 0, sizeof rows);
    is_needed = false;
    r->settings.changed = on_change;
}

void saved_answer(const struct group_call *call) {
    is_needed |= call->save_first.len > 0;
}

/* Valid until the next call. */
static struct bytes exported(const struct rig *r, size_t nth) {
    static alignas(max_align_t) uint8_t memory[STATE_BYTES_MAX];
    struct arena arena;
    struct bytes state;
    arena_init(&arena, memory, sizeof memory, 0);

    CHECK_EQ(coordinator_export(r->c, str_of(names[nth]), &arena, &state), ST_OK);
    return state.len > 0 ? state : (struct bytes){memory, 0};
}

int saved_sync(struct rig *r, bool anyway) {
    int count = 0;
    for (size_t i = 0; (is_needed || anyway) && i < COUNT_OF(names); i++) {
        if (!rows[i].is_changed)
            continue;

        struct bytes state = exported(r, i);
        memcpy(rows[i].state, state.ptr, (size_t)state.len);
        rows[i].len = state.len;
        rows[i].is_changed = false;
        count++;
    }
    is_needed = false;
    return count;
}

bool saved_is_current(struct rig *r) {
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        /* A classic group is not saved while it only collects members. */
        const struct group *g = group_find(r->c, str_of(names[i]));
        if (rows[i].is_changed ||
            (g && g->type == GROUP_CLASSIC && g->state <= GROUP_STATE_PREPARING_REBALANCE))
            continue;

        struct bytes state = exported(r, i);
        if (state.len != rows[i].len || memcmp(state.ptr, rows[i].state, (size_t)state.len) != 0)
            return false;
    }
    return true;
}

void saved_restart(struct rig *r) {
    saved_sync(r, false);
    coordinator_free(r->c);
    rig_start(r);

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        const struct bytes state = {rows[i].state, rows[i].len};
        rows[i].is_changed = false;
        if (state.len > 0)
            CHECK_EQ(coordinator_restore(r->c, str_of(names[i]), state, r->now), ST_OK);
    }
    CHECK(saved_is_current(r));
}

struct bytes saved_state(void) {
    return (struct bytes){rows[0].state, rows[0].len};
}
