#include "backend/iggy/pages/empty_page.h"

#include "testing/test.h"

#define OFFSET 50
#define END    60
#define NONE   (-1)

/* What the server would answer to each request. */
struct answers {
    int64_t start; /* NONE: the poll for the first message is empty */
    bool has_last;
    uint64_t messages_count;
    int64_t counted_end; /* 0: END */
};

/* requests: a letter for each one, in their order: First, Last, Counters. */
static void check_cause(struct empty_page e, struct answers a, const char *requests,
                        enum empty_verdict cause) {
    const struct partition_metadata counters = {.messages_count = a.messages_count,
                                                .current_offset =
                                                    (uint64_t)(a.counted_end ? a.counted_end : END) - 1};
    e.offset = OFFSET;
    e.end = e.end ? e.end : END;

    for (const char *request = requests; *request; request++) {
        if (*request == 'F') {
            CHECK_EQ(empty_page_explain(&e), EMPTY_ASK_FIRST);
            e.first = a.start == NONE ? PROBE_EMPTY : PROBE_HAS_MESSAGE;
            e.start = a.start;
        } else if (*request == 'L') {
            CHECK_EQ(empty_page_explain(&e), EMPTY_ASK_LAST);
            e.last = a.has_last ? PROBE_HAS_MESSAGE : PROBE_EMPTY;
        } else {
            CHECK_EQ(empty_page_explain(&e), EMPTY_ASK_COUNTERS);
            e.counters = &counters;
        }
    }
    CHECK_EQ(empty_page_explain(&e), cause);
}

static const struct empty_page plain = {0};

TEST(an_empty_page_before_the_first_message_is_below_the_start) { /* D2-23 */
    check_cause(plain, (struct answers){.start = OFFSET + 1}, "F", EMPTY_BELOW_START);
}

TEST(an_empty_page_at_the_first_message_is_a_failed_read) {
    check_cause(plain, (struct answers){.start = OFFSET}, "F", EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_has_expired_only_if_the_counters_have_passed_it_and_keep_nothing) {
    check_cause(plain, (struct answers){.start = NONE, .counted_end = OFFSET + 1}, "FC", EMPTY_EXPIRED);
    check_cause(plain, (struct answers){.start = NONE, .counted_end = OFFSET}, "FC", EMPTY_UNEXPLAINED);
    check_cause(plain, (struct answers){.start = NONE, .messages_count = 1}, "FC", EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_has_expired_if_it_held_the_only_message_so_far) {
    struct partition_metadata counters = {0};
    const struct empty_page e = {.offset = 0, .end = 1, .first = PROBE_EMPTY, .counters = &counters};
    CHECK_EQ(empty_page_explain(&e), EMPTY_EXPIRED);

    counters.messages_count = 1;
    CHECK_EQ(empty_page_explain(&e), EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_before_a_readable_last_message_is_a_failed_read) {
    check_cause(plain, (struct answers){.start = 10, .has_last = true}, "FL", EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_shows_a_false_end_only_if_all_counted_messages_fit_below_it) { /* D2-25 */
    check_cause(plain, (struct answers){.start = 10, .messages_count = OFFSET - 10}, "FLC", EMPTY_FALSE_END);
    check_cause(plain, (struct answers){.start = 10, .messages_count = OFFSET - 9}, "FLC", EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_of_a_replica_that_may_lag_shows_no_false_end) {
    check_cause((struct empty_page){.may_lag = true}, (struct answers){.start = 10}, "FL", EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_is_unexplained_if_the_end_has_fallen_to_it_meanwhile) {
    check_cause((struct empty_page){.end = OFFSET}, (struct answers){.start = 10}, "F", EMPTY_UNEXPLAINED);
}

TEST(an_empty_page_needs_no_request_for_counters_that_are_loaded) {
    const struct partition_metadata counters = {.messages_count = OFFSET, .current_offset = END - 1};
    check_cause((struct empty_page){.counters = &counters}, (struct answers){.start = 0}, "FL",
                EMPTY_FALSE_END);
}

TEST(an_empty_page_of_a_server_that_reports_faults_needs_no_request) {
    check_cause((struct empty_page){.reports_faults = true}, (struct answers){0}, "", EMPTY_FALSE_END);
}
