#include "backend/iggy/metadata/ends.h"

#include "base/mem.h"
#include "testing/test.h"

#define SECOND_US INT64_C(1000000)
#define WAIT_US   (30 * SECOND_US)

static struct ends *ends;
static struct topic_metadata *topic;
static int64_t now_us;

/* A request and its answer, after all earlier ones. */
static int64_t report(struct end_report r) {
    r.asked_us = r.asked_us ? r.asked_us : ++now_us;
    r.now_us = ++now_us;
    return ends_report(ends, topic, 0, &r);
}
#define REPORT(...) report((struct end_report){__VA_ARGS__})

static enum status read_at(uint64_t connection, int64_t offset, int64_t shown) {
    const struct end_reader reader = {
        1, connection, offset, .is_ahead = offset > shown, .now_us = ++now_us, .wait_us = WAIT_US};
    return ends_check(ends, topic, 0, &reader);
}

static void open_with_end(int64_t end) {
    CHECK_EQ(ends_new(&ends), ST_OK);
    topic = mem_take_zeroed(1, sizeof *topic + sizeof topic->partitions[0]);
    *topic = (struct topic_metadata){.name = STR("t"), .facts.id = {{1}}, .partitions_count = 1};
    now_us = SECOND_US;
    CHECK_EQ(REPORT(END_WRITE, .end = end), end);
}

static void close_all(void) {
    ends_free(ends);
    mem_free(topic);
}

TEST(a_late_copy_neither_lowers_an_end_nor_resets_a_consumer) { /* D2-28 */
    open_with_end(10);
    for (int i = 0; i < 200; i++, now_us += SECOND_US) {
        CHECK_EQ(REPORT(END_COPY, .end = 5, .first = 4, .appended_us = 7), 10);
        CHECK_EQ(read_at(1, 10, 5), ST_OK);
    }
    close_all();
}

TEST(answers_that_were_overtaken_or_repeated_prove_nothing) {
    open_with_end(10);
    int64_t asked_us = ++now_us;
    CHECK_EQ(REPORT(END_WRITE, .first = 15, .end = 20), 20);
    CHECK_EQ(REPORT(END_WRITE, asked_us, .first = 10, .end = 15), 20);
    CHECK_EQ(REPORT(END_ONLY_NODE, asked_us, .end = 10), 20);
    CHECK_EQ(REPORT(END_MAYBE_REPEAT, .first = 10, .end = 15), 20);
    CHECK_EQ(REPORT(END_SILENCE, .end = 99), 20);
    close_all();
}

TEST(each_proof_of_a_new_history_lowers_the_end_and_resets_who_waited) { /* D2-28 */
    static const struct end_report proofs[] = {
        {END_WRITE, .end = 3}, {END_ONLY_NODE, .end = 3}, {END_COPY, .end = 3, .appended_us = 8}};
    for (size_t i = 0; i < COUNT_OF(proofs); i++) {
        open_with_end(10);
        CHECK_EQ(REPORT(END_COPY, .end = 10, .first = 9, .appended_us = 7), 10);
        CHECK_EQ(read_at(1, 10, 0), ST_OK);
        int64_t asked_us = ++now_us;
        topic->partitions[0].current_offset = 9;

        CHECK_EQ(report(proofs[i]), 3);
        CHECK_EQ(REPORT(END_COPY, asked_us, .end = 10), 3); /* old answers and old metadata do not count */
        CHECK_EQ(read_at(3, 10, 3), ST_OUT_OF_RANGE);
        CHECK_EQ(REPORT(END_WRITE, .first = 3, .end = 12), 12);
        CHECK_EQ(read_at(1, 10, 12), ST_OUT_OF_RANGE);
        CHECK_EQ(read_at(2, 10, 12), ST_OK);
        close_all();
    }
}

TEST(a_write_below_the_offset_of_a_waiting_consumer_shows_a_loss_before_the_start) { /* D2-28 */
    open_with_end(100);
    CHECK_EQ(read_at(1, 500, 100), ST_UNAVAILABLE);
    CHECK_EQ(read_at(2, 110, 100), ST_UNAVAILABLE); /* it has read from another gateway */
    CHECK_EQ(REPORT(END_WRITE, .first = 110, .end = 600), 600);
    CHECK_EQ(read_at(1, 500, 600), ST_OUT_OF_RANGE);
    CHECK_EQ(read_at(2, 110, 600), ST_OK);
    close_all();
}

TEST(a_lower_end_counts_when_it_has_lasted) {
    static const enum end_source sources[] = {END_ONLY_NODE, END_PRIMARY, END_COPY};
    for (size_t i = 0; i < COUNT_OF(sources); i++) {
        open_with_end(10);
        CHECK_EQ(REPORT(sources[i], .end = 0), 10);
        now_us += (sources[i] == END_COPY ? END_COPY_US : END_PRIMARY_US) - SECOND_US;
        CHECK_EQ(REPORT(sources[i], .end = 0), 10);
        now_us += SECOND_US;
        CHECK_EQ(REPORT(sources[i], .end = 0), 0);
        CHECK_EQ(read_at(1, 10, 0), ST_UNAVAILABLE);

        CHECK_EQ(REPORT(sources[i], .end = 10), 10); /* it was only loading */
        CHECK_EQ(read_at(1, 10, 10), ST_OK);
        close_all();
    }
}

TEST(each_connection_waits_beyond_the_end_and_an_empty_partition_never_resets) { /* D2-26 */
    for (int64_t end = 0; end <= 2; end++) {
        enum status last = end > 1 ? ST_OUT_OF_RANGE : ST_UNAVAILABLE;
        open_with_end(end);
        CHECK_EQ(read_at(1, 9, end), ST_UNAVAILABLE);
        now_us += WAIT_US - SECOND_US;
        CHECK_EQ(read_at(1, 9, end), ST_UNAVAILABLE);
        now_us += SECOND_US;
        CHECK_EQ(read_at(1, 9, end), last);
        CHECK_EQ(read_at(2, 9, end), ST_UNAVAILABLE);

        CHECK_EQ(read_at(1, 0, end), ST_OK);
        CHECK_EQ(read_at(1, 9, end), ST_UNAVAILABLE);
        now_us += WAIT_US;
        CHECK_EQ(read_at(3, 9, end), last); /* a client that connects again for each try */
        close_all();
    }
}

TEST(old_metadata_do_not_bring_back_the_end_of_a_deleted_topic) {
    open_with_end(10);
    for (uint8_t i = 0; i < 3; i++) {
        bool is_old = i == 1;
        topic->facts.id.b[0] = is_old ? 1 : 2;
        topic->requested_ms = is_old ? 0 : 1000;
        topic->partitions[0].current_offset = is_old ? 9 : 2;
        CHECK_EQ(ends_get(ends, topic, 0).offset, is_old ? 10 : 3);
    }
    close_all();
}

TEST(the_oldest_reader_beyond_an_end_is_forgotten_at_the_limit) {
    open_with_end(5);
    for (uint64_t connection = 0; connection <= BEYOND_END_MAX; connection++)
        CHECK_EQ(read_at(connection, 9, 5), ST_UNAVAILABLE);
    now_us += WAIT_US;
    CHECK_EQ(read_at(BEYOND_END_MAX, 9, 5), ST_OUT_OF_RANGE);
    CHECK_EQ(read_at(0, 9, 5), ST_UNAVAILABLE);
    close_all();
}
