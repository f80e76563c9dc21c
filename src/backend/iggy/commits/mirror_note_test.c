#include "backend/iggy/commits/mirror_note.h"

#include "testing/test.h"

#define STEPS  60
#define VALUES 40

/* One offset under commits, crashes, late writes and periods without CLUSTER. */
struct note_history {
    uint64_t random;
    struct mirror_note note;
    int64_t logged, mirrored;
    int64_t confirmed;          /* the last value of the mirror that the cluster has seen */
    int64_t unconfirmed[STEPS]; /* each may arrive at any time, also twice */
    int32_t unconfirmed_count;
};

static int32_t draw(struct note_history *h, int32_t count) {
    h->random = h->random * 6364136223846793005U + 1442695040888963407U;
    return (int32_t)((h->random >> 33) % (uint64_t)count);
}

static void mirror_write(struct note_history *h, bool crashes) {
    if (!note_is_due(&h->note, h->logged, true)) {
        CHECK_EQ(h->mirrored, h->logged);
        return;
    }

    note_announce(&h->note, h->logged, 0);
    if (crashes) {
        h->unconfirmed[h->unconfirmed_count++] = h->logged;
    } else {
        h->confirmed = h->mirrored = h->logged;
        note_confirm(&h->note, 0);
    }
}

/* Returns whether the commit had to be imported, by the rule in docs/internals/CLUSTER_LOG.md. */
static bool commit_while_off(struct note_history *h, int64_t value) {
    bool is_known = value == h->confirmed, has_below = false, has_above = false;
    for (int32_t i = 0; i < h->unconfirmed_count; i++) {
        is_known |= h->unconfirmed[i] == value;
        has_below |= h->unconfirmed[i] < value;
        has_above |= h->unconfirmed[i] > value;
    }
    bool is_covered = is_known || (h->unconfirmed_count > NOTE_DOUBTS_MAX && has_below && has_above);

    h->confirmed = h->mirrored = value;
    h->logged = note_import(&h->note, h->logged, value, INT64_MAX, 0);
    CHECK(is_covered || h->logged == value);
    return !is_covered;
}

TEST(a_mirror_note_keeps_the_last_commit_in_random_histories) {
    int imports = 0;
    for (uint64_t run = 0; run < 5000; run++) {
        struct note_history h = {test_number("SEED", 1) + run, NOTE_BLANK, NO_OFFSET, NO_OFFSET,
                                 .confirmed = NO_OFFSET};
        for (int step = 0; step < STEPS; step++) {
            int32_t action = draw(&h, 7);
            if (action < 2) {
                h.logged = draw(&h, VALUES) - 1;
            } else if (action < 4) {
                mirror_write(&h, action == 3);
            } else if (action == 4 && h.unconfirmed_count > 0) {
                h.mirrored = h.unconfirmed[draw(&h, h.unconfirmed_count)];
            } else if (action == 5) {
                imports += commit_while_off(&h, draw(&h, VALUES) - 1);
            } else { /* all gateways restart */
                CHECK_EQ(note_import(&h.note, h.logged, h.mirrored, INT64_MAX, 0), h.logged);
                h.confirmed = h.mirrored;
            }
        }
    }
    CHECK(imports > 10000);
}

TEST(a_mirror_note_of_a_deleted_offset_stays_while_a_write_may_arrive) {
    struct mirror_note n = NOTE_BLANK;
    note_announce(&n, 5, 0);
    note_announce(&n, NO_OFFSET, 0);
    note_confirm(&n, NOTE_DOUBT_MS);
    CHECK(!note_is_blank(&n) && !note_is_due(&n, NO_OFFSET, false));

    note_announce(&n, NO_OFFSET, NOTE_DOUBT_MS);
    note_confirm(&n, NOTE_DOUBT_MS + 1);
    CHECK(note_is_blank(&n));
}

TEST(a_mirror_that_has_lost_a_write_does_not_overrule_the_log) {
    enum { OFF_MS = 100, ON_MS = 200, LATER_MS = 300 };
    struct mirror_note imported = NOTE_BLANK;
    CHECK_EQ(note_import(&imported, NO_OFFSET, 10, OFF_MS, LATER_MS), 10);

    struct mirror_note written = imported, n = imported;
    CHECK_EQ(note_import(&n, 10, NO_OFFSET, OFF_MS, LATER_MS), 10);
    note_announce(&written, 20, ON_MS);
    note_confirm(&written, ON_MS);

    const int64_t left[] = {10, NO_OFFSET};
    for (size_t i = 0; i < COUNT_OF(left); i++) {
        n = written;
        CHECK_EQ(note_import(&n, 20, left[i], OFF_MS, LATER_MS), 20);
        CHECK(note_is_due(&n, 20, false));

        n = written;
        CHECK_EQ(note_import(&n, 20, left[i], LATER_MS, LATER_MS), left[i]);
    }
}

TEST(a_time_in_the_future_hides_no_commit_from_the_import) {
    enum { OFF_MS = 100, NOW_MS = 200, AHEAD_MS = 300, LATER_MS = 400 };
    struct mirror_note imported = NOTE_BLANK;
    CHECK_EQ(note_import(&imported, NO_OFFSET, 10, AHEAD_MS, NOW_MS), 10);
    CHECK(imported.doubted_wall_ms <= NOW_MS);

    struct mirror_note ahead = imported, n = imported;
    ahead.doubted_wall_ms = AHEAD_MS;
    const int64_t presents[] = {NOW_MS, LATER_MS};
    for (size_t i = 0; i < COUNT_OF(presents); i++) {
        n = imported;
        CHECK_EQ(note_import(&n, 10, 50, AHEAD_MS, presents[i]), 50);
        n = ahead;
        CHECK_EQ(note_import(&n, 10, 50, AHEAD_MS, presents[i]), 50);
        CHECK(n.doubted_wall_ms <= presents[i]);
    }

    n = ahead;
    CHECK_EQ(note_import(&n, 10, 50, OFF_MS, NOW_MS), 50);
}

TEST(an_override_beats_any_value_of_the_mirror_until_a_write_is_confirmed) {
    const int64_t values[] = {NO_OFFSET, 0, 5, 99, INT64_MAX};
    for (size_t i = 0; i < COUNT_OF(values); i++) {
        struct mirror_note note = {.settled = 5, .announced = NO_WRITE};
        note_override(&note, 0);
        CHECK(note_is_due(&note, NO_OFFSET, false));
        note_announce(&note, 7, 0);

        struct mirror_note imported = note;
        CHECK_EQ(note_import(&imported, 7, values[i], INT64_MAX, 0), 7);

        note_confirm(&note, 0);
        CHECK(!note_is_due(&note, 7, true));
        CHECK_EQ(note_import(&note, 7, values[i], INT64_MAX, 0), values[i]);
    }
}

TEST(doubts_from_before_and_during_an_override_outlast_it) {
    struct mirror_note note = NOTE_BLANK;
    for (int64_t value = 10; value <= 80; value += 10) {
        if (value == 60)
            note_override(&note, 0);
        note_announce(&note, value, 0);
    }
    CHECK(note_overrides(&note));
    note_confirm(&note, 0);

    for (int64_t value = 10; value < 80; value += 10)
        CHECK(note_doubts(&note, value));
    CHECK(!note_doubts(&note, 9) && !note_doubts(&note, 81));
}
