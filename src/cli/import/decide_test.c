#include "cli/import/decide.h"

#include <stdlib.h>

#include "testing/test.h"

#define LOG_RECORDS 24
#define KEYS        4

static unsigned short draws[3];

static int64_t draw(int64_t count) {
    return nrand48(draws) % count;
}

static void use_seed(uint64_t seed) {
    draws[0] = (unsigned short)seed;
    draws[1] = draws[2] = (unsigned short)(seed * 31);
}

/* ---- partitions ---- */

TEST(a_target_with_more_records_than_the_map_is_foreign) {
    const struct copy_progress p = {.source_next = 20, .planned = 10, .confirmed = 4};
    const struct log_bounds source = {0, 20};
    for (int64_t end = 0; end <= 10; end++)
        CHECK_EQ(decide_ends(&p, source, (struct log_bounds){0, end}), RESUME_GO_ON);

    CHECK_EQ(decide_ends(&p, source, (struct log_bounds){0, 11}), RESUME_FOREIGN_RECORDS);
    CHECK_EQ(decide_ends(&COPY_PROGRESS_NEW, source, (struct log_bounds){1, 1}), RESUME_FOREIGN_RECORDS);
    CHECK_EQ(decide_ends(&p, (struct log_bounds){0, 19}, (struct log_bounds){0, 10}), RESUME_SOURCE_SHORTER);
}

TEST(only_a_first_run_may_begin_after_deleted_records) {
    const struct copy_progress p = {.source_next = 20};
    CHECK_EQ(decide_start(&COPY_PROGRESS_NEW, (struct log_bounds){21, 30}), RESUME_GO_ON);
    CHECK_EQ(decide_start(&p, (struct log_bounds){20, 30}), RESUME_GO_ON);
    CHECK_EQ(decide_start(&p, (struct log_bounds){21, 30}), RESUME_SOURCE_DELETED);
}

TEST(doubt_covers_each_unconfirmed_record_and_one_more_or_all_after_a_loss) {
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        use_seed(seed);
        struct copy_progress p = {.planned = draw(10)};
        p.confirmed = draw(p.planned + 1);
        struct log_bounds target = {.end = draw(p.planned + 1)};
        target.start = draw(2) * draw(target.end + 1);

        const int64_t from = decide_doubt_start(&p, target);
        CHECK(from >= target.start && from <= target.end);
        for (int64_t offset = target.start; offset < target.end; offset++)
            CHECK_EQ(offset >= from, target.end < p.confirmed || offset + 1 >= p.confirmed);
    }
}

TEST(a_tombstone_can_be_lost_only_after_its_retention) {
    const struct copy_progress p = {.planned = 1, .whole_ms = 5000};
    CHECK(!decide_tombstone_risk(&p, 1000, 5999));
    CHECK(decide_tombstone_risk(&p, 1000, 6000));
    CHECK(!decide_tombstone_risk(&COPY_PROGRESS_NEW, 0, 6000));
}

/* ---- groups ---- */

TEST(killed_runs_never_look_like_a_client_and_no_run_undoes_a_client) {
    for (uint64_t seed = 1; seed <= 500; seed++) {
        use_seed(seed);
        struct position_memory memory = {OFFSET_NONE, OFFSET_NONE};
        int64_t current = OFFSET_NONE;

        for (int64_t runs = draw(12); runs > 0; runs--) {
            const int64_t wanted = draw(6), killed_after = draw(4);
            CHECK_EQ(decide_position(memory, current, wanted),
                     current == wanted ? POSITION_EQUAL : POSITION_TO_SET);

            if (killed_after >= 1)
                memory = (struct position_memory){current, wanted};
            if (killed_after >= 2)
                current = wanted;
            if (killed_after >= 3)
                memory.before = wanted;
        }
        CHECK_EQ(decide_position(memory, 6 + draw(3), draw(6)), POSITION_MOVED);
    }
}

/* ---- records ---- */

/* As a log's cleaner: below a random offset, only the last record of a key stays, and some tombstones go. */
static void compact(struct record_digest *log) {
    const int64_t cleaned_end = draw(LOG_RECORDS + 1), tombstones_end = draw(cleaned_end + 1);
    for (int64_t i = 0; i < cleaned_end; i++) {
        for (int64_t later = i + 1; later < cleaned_end; later++)
            log[i].exists &= log[later].key != log[i].key;
        log[i].exists &= log[i].has_value || i >= tombstones_end;
    }
}

/* As compare.c uses the verdicts. */
static bool is_equal(const struct record_digest *source, const struct record_digest *target) {
    bool is_open[KEYS] = {0};
    for (int i = 0; i < LOG_RECORDS; i++) {
        const struct record_pair pair = {.source = source[i], .target = target[i]};
        const enum record_verdict verdict = decide_record(&pair, (struct absence_rules){true, INT64_MIN});
        CHECK(verdict == RECORD_EQUAL || verdict == RECORD_REPLACED);
        if (source[i].exists || target[i].exists)
            is_open[source[i].key] = verdict == RECORD_REPLACED;
    }
    return !memchr(is_open, true, sizeof is_open);
}

/* Whether a consumer of each side would build the same table. */
static bool has_same_table(const struct record_digest *source, const struct record_digest *target) {
    uint64_t tables[2][KEYS] = {{0}};
    for (int i = 0; i < LOG_RECORDS; i++) {
        if (source[i].exists)
            tables[0][source[i].key] = source[i].value;
        if (target[i].exists)
            tables[1][target[i].key] = target[i].value;
    }
    return memcmp(tables[0], tables[1], sizeof tables[0]) == 0;
}

TEST(compacted_sides_are_equal_and_a_lost_record_is_found_if_it_changes_a_table) {
    int found_count = 0;
    for (uint64_t seed = 1; seed <= 3000; seed++) {
        struct record_digest source[LOG_RECORDS], target[LOG_RECORDS];
        use_seed(seed);
        for (int i = 0; i < LOG_RECORDS; i++) {
            const bool has_value = draw(3) > 0;
            source[i] = target[i] = (struct record_digest){.key = (uint64_t)draw(KEYS),
                                                           .value = has_value ? (uint64_t)i + 1 : 0,
                                                           .exists = true,
                                                           .has_key = true,
                                                           .has_value = has_value};
        }
        compact(source);
        compact(target);
        CHECK(is_equal(source, target));

        /* One side loses a value, or the source removes a tombstone that the target never gets. */
        const int64_t lost = draw(LOG_RECORDS);
        if (source[lost].has_value) {
            (draw(2) ? source : target)[lost].exists = false;
        } else {
            target[lost].exists = false;
            for (int64_t i = 0; i <= lost; i++)
                source[i].exists &= source[i].key != source[lost].key;
        }
        if (!has_same_table(source, target)) {
            CHECK(!is_equal(source, target));
            found_count++;
        }
    }
    CHECK(found_count > 100);
}

TEST(each_part_of_a_record_is_compared) {
    const struct record_digest record = {1, 2, 3, 4, true, true, true};
    const struct {
        struct record_digest target;
        enum record_verdict verdict;
    } cases[] = {
        {record, RECORD_EQUAL},
        {{9, 2, 3, 4, true, true, true}, RECORD_OTHER_KEY},
        {{1, 2, 3, 4, true, false, true}, RECORD_OTHER_KEY},
        {{1, 9, 3, 4, true, true, true}, RECORD_OTHER_VALUE},
        {{1, 2, 3, 4, true, true, false}, RECORD_OTHER_VALUE},
        {{1, 2, 9, 4, true, true, true}, RECORD_OTHER_HEADERS},
        {{1, 2, 3, 9, true, true, true}, RECORD_OTHER_TIME},
        {{0}, RECORD_ONLY_ON_SOURCE},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct record_pair pair = {.source = record, .target = cases[i].target};
        CHECK_EQ(decide_record(&pair, (struct absence_rules){false, INT64_MAX}), cases[i].verdict);
    }
}

TEST(the_target_may_lack_only_records_that_its_retention_can_have_deleted) {
    const struct record_digest record = {.time_ms = 100, .exists = true};
    const struct record_pair trimmed = {.source = record, .is_below_target_start = true};
    CHECK_EQ(decide_record(&trimmed, (struct absence_rules){false, 101}), RECORD_EXPIRED);
    CHECK_EQ(decide_record(&trimmed, (struct absence_rules){false, 100}), RECORD_ONLY_ON_SOURCE);

    struct record_pair kept = {.target = record};
    CHECK_EQ(decide_record(&kept, (struct absence_rules){0}), RECORD_ONLY_ON_TARGET);
    kept.is_below_source_start = true;
    CHECK_EQ(decide_record(&kept, (struct absence_rules){0}), RECORD_EQUAL);
}

TEST(a_size_limit_is_raised_only_if_it_is_too_small_and_then_leaves_room) {
    CHECK_EQ(decide_size_limit(1000, 1000), 1000);
    CHECK_EQ(decide_size_limit(INT64_MAX, 1000), INT64_MAX);
    CHECK_EQ(decide_size_limit(0, 1), 1 << 20);
    CHECK_EQ(decide_size_limit(1000, 80 << 20), 101 << 20);
}

TEST(verified_records_are_skipped_unless_something_puts_them_in_doubt) {
    const struct copy_progress sound = {0}, doubtful = {.needs_check = true};
    const struct log_bounds target = {20, 100};

    CHECK_EQ(decide_verify_start(&sound, target, 90, INT64_MAX), 89);
    CHECK_EQ(decide_verify_start(&sound, target, 0, INT64_MAX), 0);
    CHECK_EQ(decide_verify_start(&sound, target, 90, 15), 15);
    CHECK_EQ(decide_verify_start(&sound, target, 101, INT64_MAX), 0);
    CHECK_EQ(decide_verify_start(&doubtful, target, 90, INT64_MAX), 0);
}

TEST(iggy_stores_times_that_fit_into_microseconds) {
    CHECK(record_time_fits_iggy(-1) && record_time_fits_iggy(18446744073709551));
    CHECK(!record_time_fits_iggy(-2) && !record_time_fits_iggy(18446744073709552));
}
