#include "cli/import/verdict.h"

#include "testing/test.h"

static struct import_verdict judge(enum import_mode mode, const struct verdict_row *rows, size_t count) {
    return verdict_of(&(struct verdict_table){.mode = mode,
                                              .rows = rows,
                                              .rows_count = (int32_t)count,
                                              .copied_count = 7,
                                              .positions_set_count = 1,
                                              .elapsed_ms = 1500});
}

TEST(only_a_table_of_copied_and_excluded_rows_is_equal) {
    for (int n = 0; n < ROW_KINDS * ROW_STATES * ROW_STATES * 2; n++) {
        const enum verdict_state first = (enum verdict_state)(n % ROW_STATES),
                                 second = (enum verdict_state)(n / ROW_STATES % ROW_STATES);
        const int rest = n / ROW_STATES / ROW_STATES;
        const struct verdict_row rows[] = {
            {.kind = ROW_TOPIC, .state = first},
            {.kind = (enum verdict_kind)(rest / 2),
             .state = second,
             .errors_count = second >= ROW_BEHIND && rest % 2},
        };
        const enum verdict_state worst = first > second ? first : second;

        const struct import_verdict v = judge(IMPORT_VERIFY, rows, 2);
        CHECK_EQ(strstr(v.last_line, "Equal") != NULL, worst <= ROW_EXCLUDED);
        CHECK_TEXT(v.word, worst <= ROW_EXCLUDED ? "equal" : verdict_state_word(worst));
        CHECK_EQ(v.exit_code, worst >= ROW_BEHIND);
        CHECK_EQ(judge(IMPORT_FOLLOW, rows, 2).exit_code, worst >= ROW_BEHIND);
        CHECK_EQ(judge(IMPORT_COPY, rows, 2).exit_code, worst >= ROW_UNKNOWN);
        CHECK_EQ(judge(IMPORT_DRY_RUN, rows, 2).exit_code, worst >= ROW_UNKNOWN);
    }
}

TEST(a_stopped_partition_counts_in_the_lag_and_stands_in_the_status) {
    const struct verdict_row rows[] = {
        {.kind = ROW_TOPIC, .state = ROW_STOPPED},
        {.kind = ROW_PARTITION, .state = ROW_STOPPED, .lag = 5000, .errors_count = 1},
        {.kind = ROW_PARTITION, .state = ROW_BEHIND, .lag = 3},
        {.kind = ROW_GROUP, .state = ROW_BEHIND},
        {.kind = ROW_LIST, .state = ROW_UNKNOWN},
    };

    const struct import_verdict v = judge(IMPORT_FOLLOW, rows, COUNT_OF(rows));
    CHECK_EQ(v.lag, 5003);
    CHECK_TEXT(v.status, "lag at least 5003, 7 records copied; stopped: 1 partition of 1 topic; unknown: "
                         "which topics or groups to copy");
    CHECK_TEXT(v.last_line,
               "Copied 7 records and set 1 position in 1.5 s. Stopped: 1 partition of 1 topic. Unknown: "
               "which topics or groups to copy. Behind: 1 partition, 1 group. The lag is at least 5003.");
}

TEST(only_a_comparison_fails_for_a_restricted_user) {
    const struct verdict_row rows[] = {
        {.kind = ROW_TOPIC},
        {.kind = ROW_LIST, .state = ROW_UNKNOWN, .is_unproven = true, .is_restricted = true}};
    for (enum import_mode mode = IMPORT_COPY; mode <= IMPORT_DRY_RUN; mode++)
        CHECK_EQ(judge(mode, rows, 2).exit_code, mode == IMPORT_VERIFY);
}

TEST(an_unproven_list_stands_in_the_last_line_of_each_mode_and_has_its_own_code_in_a_comparison) {
    const struct verdict_row rows[] = {{.kind = ROW_TOPIC},
                                       {.kind = ROW_LIST, .state = ROW_UNKNOWN, .is_unproven = true}};

    for (enum import_mode mode = IMPORT_COPY; mode <= IMPORT_DRY_RUN; mode++) {
        const struct import_verdict v = judge(mode, rows, 2);
        CHECK_EQ(v.exit_code, mode == IMPORT_VERIFY ? 3 : 0);
        CHECK(strstr(v.last_line, "It is not proven") && !strstr(v.last_line, "Equal"));
        CHECK_TEXT(v.word, mode == IMPORT_DRY_RUN ? "previewed" : "unproven");
    }
}

TEST(an_accepted_gap_is_no_failure_but_not_equal) {
    const struct verdict_row rows[] = {{.kind = ROW_TOPIC},
                                       {.kind = ROW_PARTITION, .accepted = "a gap"},
                                       {.kind = ROW_GROUP, .state = ROW_EXCLUDED}};

    const struct import_verdict v = judge(IMPORT_VERIFY, rows, 3);
    CHECK_EQ(v.exit_code, 0);
    CHECK_TEXT(v.word, "accepted");
    CHECK_TEXT(v.last_line, "No difference in the records of 1 topic, and the positions of 0 groups, except "
                            "for 1 accepted gap or change. Excluded: 1 group.");
}

TEST(a_run_that_has_ended_early_says_so_first) {
    const struct verdict_row row = {.kind = ROW_RUN, .state = ROW_UNKNOWN, .errors_count = 1};
    const struct import_verdict copy = judge(IMPORT_COPY, &row, 1), verify = judge(IMPORT_VERIFY, &row, 1);

    CHECK_TEXT(copy.last_line, "Not finished: copied 7 records and set 1 position in 1.5 s.");
    CHECK_TEXT(verify.last_line, "Not verified: the comparison is incomplete.");
}
