/* The map and its file, against an array that has each copied offset. */
#include "cli/import/offset_map.h"

#include <stdlib.h>

#include "cli/import/state.h"
#include "testing/test.h"

#define RECORDS_MAX 200

struct map_model {
    unsigned short draws[3];
    char path[300];
    struct import_state *state;

    int64_t source[RECORDS_MAX]; /* the offsets of its records */
    int64_t committed_count;     /* of them in the file */
};

static int64_t draw(struct map_model *m, int64_t count) {
    return nrand48(m->draws) % count;
}

static void reopen(struct map_model *m) {
    state_close(m->state);
    CHECK(!state_open(m->path, STATE_WRITE, &m->state));
}

static void plan_more(struct map_model *m, struct state_partition *p, int64_t count) {
    struct offset_range last = state_range_at_target(m->state, p->id, INT64_MAX), closed;
    state_save_partition(m->state, "t", 0, p);

    for (int64_t i = 0; i < RECORDS_MAX && count > 0; i++) {
        if (m->source[i] < p->progress.source_next)
            continue;

        if (offset_range_append(&last, m->source[i], &closed))
            state_save_range(m->state, p->id, closed);
        p->progress.source_next = m->source[i] + 1;
        count--;
    }

    if (last.count > 0)
        state_save_range(m->state, p->id, last);
    p->progress.planned = last.target + last.count;
    state_save_partition(m->state, "t", 0, p);
}

static void check_map(const struct map_model *m, const struct state_partition *p) {
    CHECK_EQ(p->progress.planned, m->committed_count);
    for (int64_t i = 0; i < m->committed_count; i++)
        CHECK_EQ(offset_range_source(state_range_at_target(m->state, p->id, i), i), m->source[i]);

    for (int64_t offset = 0, before = 0; offset < m->source[RECORDS_MAX - 1] + 3; offset++) {
        const struct offset_range range = state_range_at_source(m->state, p->id, offset);
        const bool is_copied = before < m->committed_count && m->source[before] == offset;
        CHECK_EQ(offset_range_position(range, offset), before);
        CHECK_EQ(offset_range_has_source(range, offset), is_copied);
        before += is_copied;
    }
}

TEST_COSTLY(the_map_follows_random_plans_kills_and_cuts) {
    const char *folder = test_dir();
    for (uint64_t seed = 1; seed <= test_number("IMPORT_HISTORIES", 12); seed++) {
        struct map_model m = {.draws = {(unsigned short)seed, 1, 2}};
        snprintf(m.path, sizeof m.path, "%s/%" PRIu64, folder, seed);
        const int64_t gap_chance = 1 + draw(&m, 12);
        for (int64_t i = 0, next = draw(&m, 2) * 7; i < RECORDS_MAX; i++) {
            m.source[i] = next;
            next += 1 + (draw(&m, gap_chance) == 0 ? draw(&m, 4) : 0);
        }
        reopen(&m);

        for (int step = 0; step < 12; step++) {
            struct state_partition p = state_partition(m.state, "t", 0);
            check_map(&m, &p);

            /* The target has lost confirmed records, or has some or all of the others. */
            const int64_t least = draw(&m, 6) == 0 ? 0 : p.progress.confirmed;
            const int64_t landed = least + draw(&m, p.progress.planned - least + 1);
            state_cut(m.state, &p, landed);
            CHECK_EQ(p.progress.confirmed, landed);

            const int64_t more = draw(&m, 80);
            plan_more(&m, &p, more);
            if (draw(&m, 4) > 0) {
                state_commit(m.state);
                m.committed_count = landed + more < RECORDS_MAX ? landed + more : RECORDS_MAX;
            }
            reopen(&m);
        }
        state_close(m.state);
    }
}

TEST(records_without_gaps_need_one_range) {
    struct offset_range last = {0}, closed;
    for (int64_t offset = 5; offset < 1000; offset++)
        CHECK(!offset_range_append(&last, offset, &closed));

    CHECK(offset_range_append(&last, INT64_MAX - 1, &closed));
    CHECK(closed.source == 5 && closed.target == 0 && closed.count == 995);
    CHECK_EQ(offset_range_position(last, INT64_MAX), 996);
}
