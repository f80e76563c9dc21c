/* The expected assignments follow the rules of Apache's server 0.9. */
#include "iggy_server/assignment.h"

#include "base/mem.h"
#include "testing/test.h"

#define PARTITIONS_MAX 12
#define MEMBERS_MAX    6

struct fixture {
    struct iggy_assignment a;
    struct assignee members[MEMBERS_MAX];
    struct committed_offsets offsets;
    int64_t committed[PARTITIONS_MAX];
    int64_t now_ms;
    char text[256];
};

static int64_t fixture_read(const struct committed_offsets *offsets, uint32_t partition) {
    return container_of(offsets, const struct fixture, offsets)->committed[partition];
}

static void join(struct fixture *f, int member) {
    CHECK_EQ(assignment_join(&f->a, &f->members[member], &f->offsets, f->now_ms), ST_OK);
}

/* Member 0 has all partitions. */
static void fixture_init(struct fixture *f, uint32_t partitions_count) {
    *f = (struct fixture){.offsets = {fixture_read}, .now_ms = 1000};
    for (size_t i = 0; i < PARTITIONS_MAX; i++)
        f->committed[i] = -1;

    assignment_init(&f->a);
    CHECK_EQ(assignment_resize(&f->a, partitions_count), ST_OK);
    join(f, 0);
}

static void commit(struct fixture *f, uint32_t partition, int64_t offset) {
    f->committed[partition] = offset;
    assignment_note_commit(&f->a, partition, &f->offsets, f->now_ms);
}

/* The partitions of each member, such as "[0 1r][2]"; r: revoked. */
static const char *shown(struct fixture *f) {
    char *at = f->text;
    for (size_t i = 0; i < f->a.members.count; i++) {
        const struct assignee *m = f->a.members.rows[i];
        struct iggy_number list[PARTITIONS_MAX];
        const uint32_t count = assignment_list(&f->a, m, OWNERSHIP_COMMIT, list);

        *at++ = '[';
        for (uint32_t k = 0; k < count; k++)
            at += snprintf(at, 8, "%s%u%s", k ? " " : "", (unsigned)list[k].value,
                           assignment_ownership(&f->a, m, list[k].value) == OWNERSHIP_POLL ? "" : "r");
        *at++ = ']';
    }
    *at = '\0';
    return f->text;
}

TEST(a_new_member_takes_the_newest_partitions_of_those_with_too_many) {
    struct fixture f;
    static const char *const expected[] = {"[0 1 2 3][6 5 4]", "[0 1 2][6 5][3 4]", "[0 1][6 5][3 4][2]",
                                           "[0 1][6 5][3][2][4]"};
    fixture_init(&f, 7);
    for (int i = 0; i < (int)COUNT_OF(expected); i++) {
        join(&f, i + 1);
        CHECK_TEXT(shown(&f), expected[i]);
    }
    assignment_release(&f.a);
}

TEST(a_new_member_gets_the_lowest_free_id_and_its_place_in_the_round) {
    struct fixture f;
    fixture_init(&f, 3);
    join(&f, 1);
    join(&f, 2);
    assignment_leave(&f.a, &f.members[1]);
    CHECK_TEXT(shown(&f), "[0 2][1]");

    join(&f, 3);
    CHECK_EQ(f.members[3].id, 1);
    CHECK_TEXT(shown(&f), "[0][2][1]");
    CHECK_EQ(assignment_resize(&f.a, 5), ST_OK);
    CHECK_TEXT(shown(&f), "[0 3][1 4][2]");
    assignment_release(&f.a);
}

TEST(only_a_partition_with_uncommitted_messages_is_revoked_and_the_last_commit_moves_it) {
    struct fixture f;
    fixture_init(&f, 6);
    assignment_note_poll(&f.a, 5, 9, false);
    assignment_note_poll(&f.a, 5, 2, false); /* a look back */
    assignment_note_poll(&f.a, 4, 9, false);
    commit(&f, 4, 9);

    join(&f, 1);
    commit(&f, 5, 8);
    CHECK_TEXT(shown(&f), "[0 1 2 5r][4 3]");
    CHECK_EQ(f.a.generation, 2);

    commit(&f, 5, 9);
    CHECK_TEXT(shown(&f), "[0 1 2][4 3 5]");
    CHECK_EQ(f.a.generation, 3);
    assignment_release(&f.a);
}

TEST(each_revocation_ends_after_its_own_timeout) {
    struct fixture f;
    fixture_init(&f, 3);
    for (uint32_t i = 0; i < 3; i++)
        assignment_note_poll(&f.a, i, 0, false);
    join(&f, 1);
    f.now_ms += 10;
    join(&f, 2);

    assignment_expire(&f.a, 1000 + ASSIGNMENT_REVOCATION_MS - 1);
    CHECK_TEXT(shown(&f), "[0 1r 2r][][]");
    assignment_expire(&f.a, 1000 + ASSIGNMENT_REVOCATION_MS);
    CHECK_TEXT(shown(&f), "[0 1r][2][]");
    assignment_expire(&f.a, 1010 + ASSIGNMENT_REVOCATION_MS);
    CHECK_TEXT(shown(&f), "[0][2][1]");
    assignment_release(&f.a);
}

TEST(a_revocation_of_prefetched_messages_lasts_only_while_commits_come) {
    struct fixture f;
    fixture_init(&f, 6);
    assignment_note_poll(&f.a, 5, 99, false);
    assignment_note_poll(&f.a, 4, 99, true);
    assignment_note_poll(&f.a, 3, 99, true);
    join(&f, 1);

    const int64_t start_ms = f.now_ms;
    for (; f.now_ms < start_ms + ASSIGNMENT_REVOCATION_MS; f.now_ms += 1000) {
        assignment_expire(&f.a, f.now_ms);
        const bool has_moved = f.now_ms >= start_ms + ASSIGNMENT_PREFETCHED_MS;
        CHECK_TEXT(shown(&f), has_moved ? "[0 1 2 4r 5r][3]" : "[0 1 2 3r 4r 5r][]");
        commit(&f, 4, f.committed[4] + 1);
    }

    assignment_expire(&f.a, f.now_ms);
    CHECK_TEXT(shown(&f), "[0 1 2][3 5 4]");
    assignment_release(&f.a);
}

TEST(a_leave_of_the_owner_or_of_the_successor_ends_a_revocation) {
    for (int leaver = 0; leaver < 2; leaver++) {
        struct fixture f;
        fixture_init(&f, 2);
        assignment_note_poll(&f.a, 1, 0, false);
        join(&f, 1);
        CHECK_TEXT(shown(&f), "[0 1r][]");

        assignment_leave(&f.a, &f.members[leaver]);
        CHECK_TEXT(shown(&f), "[0 1]");
        assignment_expire(&f.a, INT64_MAX);
        CHECK_TEXT(shown(&f), "[0 1]");
        assignment_release(&f.a);
    }
}

TEST(an_assignment_that_cannot_grow_stays_as_it_is) {
    struct fixture f;
    fixture_init(&f, 2);
    mem_fail_at(1);
    CHECK_EQ(assignment_resize(&f.a, 3), ST_NO_MEMORY);
    CHECK_TEXT(shown(&f), "[0 1]");

    mem_fail_at(1);
    CHECK_EQ(assignment_resize(&f.a, 1), ST_OK);
    CHECK_TEXT(shown(&f), "[0]");
    mem_fail_at(0);
    assignment_release(&f.a);
}

static void check_one_owner_each(const struct fixture *f) {
    for (uint32_t p = 0; p < f->a.partitions_count; p++) {
        int owners = 0;
        for (size_t i = 0; i < f->a.members.count; i++)
            owners += assignment_ownership(&f->a, f->a.members.rows[i], p) != OWNERSHIP_NONE;
        CHECK_EQ(owners, f->a.members.count > 0);
    }
}

TEST(each_partition_has_one_owner_after_any_sequence_of_events) {
    struct fixture f;
    bool joined[MEMBERS_MAX] = {true};
    uint64_t dice = 1;
    fixture_init(&f, PARTITIONS_MAX);

    for (int step = 0; step < 20000; step++) {
        dice = dice * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        const int event = (int)(dice >> 60), member = (int)((dice >> 32) % MEMBERS_MAX);
        const uint32_t partition = (uint32_t)(dice >> 44) % PARTITIONS_MAX;
        struct assignee *m = &f.members[member];

        if (!joined[member]) {
            join(&f, member);
            joined[member] = true;
        } else if (event < 3) {
            assignment_leave(&f.a, m);
            joined[member] = false;
        } else if (event == 3) {
            CHECK_EQ(assignment_resize(&f.a, partition), ST_OK);
        } else if (event == 4) {
            assignment_expire(&f.a, f.now_ms += ASSIGNMENT_REVOCATION_MS / 2);
        } else if (event < 7) {
            commit(&f, partition, step);
        } else if (assignment_ownership(&f.a, m, partition) == OWNERSHIP_POLL) {
            assignment_note_poll(&f.a, partition, step, step % 2);
        }

        check_one_owner_each(&f);
        shown(&f); /* assignment_list asserts the members' counters */
    }
    assignment_release(&f.a);
}
