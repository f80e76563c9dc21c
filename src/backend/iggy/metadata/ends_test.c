#include "backend/iggy/metadata/ends.h"

#include "base/mem.h"
#include "testing/test.h"

#define SECOND_US INT64_C(1000000)
#define WAIT_US   (30 * SECOND_US)

static struct ends *ends;
static struct topic_metadata *topic;
static int64_t now_us;
static struct position positions[4]; /* by connection */

/* A request and its answer, after all earlier ones. */
static int64_t report(struct end_report r) {
    r.asked_us = r.asked_us ? r.asked_us : ++now_us;
    r.now_us = ++now_us;
    return ends_report(ends, topic, 0, &r);
}
#define REPORT(...) report((struct end_report){__VA_ARGS__})

static enum status read_at(uint64_t connection, int64_t offset, int64_t shown) {
    struct position *position = &positions[connection];
    if (position->offset != offset)
        position_init(position, offset, ++now_us);

    const struct end_reader reader = {position, .is_ahead = offset > shown, .now_us = ++now_us,
                                      .wait_us = WAIT_US};
    return ends_check(ends, topic, 0, &reader);
}

static void open_with_end(int64_t end) {
    CHECK_EQ(ends_new(&ends), ST_OK);
    topic = mem_take_zeroed(1, sizeof *topic + sizeof topic->partitions[0]);
    *topic = (struct topic_metadata){.name = STR("t"), .facts.id = {{1}}, .partitions_count = 1};
    now_us = SECOND_US;
    memset(positions, 0, sizeof positions);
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
    static const struct end_report proofs[] = {{END_WRITE, .end = 3}, {END_COPY, .end = 3, .appended_us = 8}};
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
        CHECK_EQ(read_at(1, 10, 0), ST_OK);
        CHECK_EQ(read_at(2, 11, 0), ST_UNAVAILABLE);

        CHECK_EQ(REPORT(sources[i], .end = 10), 10); /* it was only loading */
        CHECK_EQ(read_at(1, 10, 10), ST_OK);
        close_all();
    }
}

TEST(an_end_that_a_primary_has_denied_is_not_reported) { /* D2-100 */
    open_with_end(1500);
    topic->version = IGGY_0_12_2;
    CHECK_EQ(REPORT(END_PRIMARY, .end = 5), 1500);
    CHECK(ends_get(ends, topic, 0).is_denied && ends_get(ends, topic, 0).reported == 5);

    CHECK_EQ(REPORT(END_PRIMARY, .end = 1500), 1500); /* the other one was deposed */
    CHECK(!ends_get(ends, topic, 0).is_denied && ends_get(ends, topic, 0).reported == 1500);

    topic->partitions[0].current_offset = 1599;
    topic->requested_ms = now_us / 1000;
    CHECK_EQ(REPORT(END_PRIMARY, .end = 1550), 1600);
    CHECK(!ends_get(ends, topic, 0).is_denied && ends_get(ends, topic, 0).reported == 1600);

    now_us += 2 * SECOND_US; /* the counters are no longer news */
    CHECK_EQ(REPORT(END_PRIMARY, .end = 1550), 1600);
    CHECK(ends_get(ends, topic, 0).is_denied && ends_get(ends, topic, 0).reported == 1550);
    close_all();
}

TEST(a_lower_end_counts_at_once_after_the_primary_has_taken_a_write) { /* D2-64 */
    open_with_end(1500);
    const int64_t asked_us = ++now_us;
    CHECK_EQ(REPORT(END_MAYBE_REPEAT, .end = 5), 1500);
    CHECK_EQ(REPORT(END_PRIMARY, asked_us, .end = 0), 1500);
    CHECK_EQ(REPORT(END_PRIMARY, .end = 5), 5);
    close_all();

    open_with_end(1500);
    CHECK_EQ(REPORT(END_MAYBE_REPEAT, .end = 5), 1500); /* a true repeat */
    CHECK_EQ(REPORT(END_PRIMARY, .end = 1500), 1500);
    CHECK_EQ(REPORT(END_PRIMARY, .end = 5), 1500);
    close_all();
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

TEST(the_oldest_offset_beyond_an_end_is_forgotten_at_the_limit) {
    open_with_end(5);
    for (int64_t offset = 9; offset <= 9 + BEYOND_END_MAX; offset++)
        CHECK_EQ(read_at(0, offset, 5), ST_UNAVAILABLE);
    now_us += 2 * WAIT_US;
    CHECK_EQ(read_at(1, 9 + BEYOND_END_MAX, 5), ST_OUT_OF_RANGE);
    CHECK_EQ(read_at(2, 9, 5), ST_UNAVAILABLE);
    close_all();
}

TEST(after_a_loss_the_next_write_decides_however_late_it_comes) { /* D2-28 */
    for (int has_gap = 0; has_gap <= 1; has_gap++) {
        open_with_end(703);
        for (int i = 0; i < 1000; i++, now_us += SECOND_US) {
            CHECK_EQ(REPORT(END_ONLY_NODE, .end = 700), 700);
            CHECK_EQ(read_at(1, 703, 700), ST_OK);
            CHECK_EQ(read_at(2, 700, 700), ST_OK);
        }

        const int64_t first = has_gap ? 65537 : 700;
        CHECK_EQ(REPORT(END_WRITE, .first = first, .end = first + 5), first + 5);
        CHECK_EQ(REPORT(END_WRITE, .first = first + 5, .end = first + 9), first + 9);
        CHECK_EQ(read_at(1, 703, first + 9), has_gap ? ST_OK : ST_OUT_OF_RANGE);
        CHECK_EQ(read_at(2, 700, first + 9), ST_OK);
        close_all();
    }
}

TEST(a_consumer_that_has_read_the_new_log_before_the_proof_arrives_is_not_reset) {
    open_with_end(10);
    const int64_t asked_us = ++now_us;
    CHECK_EQ(read_at(1, 5, 5), ST_OK);
    CHECK_EQ(REPORT(END_WRITE, asked_us, .end = 5), 5);
    CHECK_EQ(read_at(1, 5, 5), ST_OK);
    close_all();
}

TEST(clients_that_connect_again_are_reset_but_can_come_back_to_the_end) {
    for (int64_t end = 10; end <= 20; end += 10) {
        open_with_end(0);
        CHECK_EQ(read_at(1, 10, 0), ST_UNAVAILABLE);
        CHECK_EQ(REPORT(END_WRITE, .end = end), end);

        for (uint64_t connection = 2; connection <= 3; connection++) {
            position_init(&positions[connection], 10, ++now_us);
            ends_resume_position(ends, topic, 0, &positions[connection]);
            CHECK_EQ(read_at(connection, 10, end), connection == 2 || end > 10 ? ST_OUT_OF_RANGE : ST_OK);
        }
        close_all();
    }
}

TEST(an_end_without_its_messages_is_lowered_until_one_is_read) { /* D2-25 */
    open_with_end(105);
    CHECK_EQ(REPORT(END_MISSING, .first = 100, .end = 105), 105);

    now_us += END_MISSING_US;
    CHECK_EQ(REPORT(END_MISSING, .first = 103, .end = 105), 103);
    CHECK_EQ(REPORT(END_MISSING, .first = 100, .end = 105), 100);
    CHECK_EQ(REPORT(END_ONLY_NODE, .first = 99, .end = 105, .appended_us = 7), 100);
    CHECK_EQ(read_at(1, 105, 100), ST_OK);

    CHECK_EQ(REPORT(END_ONLY_NODE, .first = 100, .end = 105, .appended_us = 7), 105);
    close_all();
}
