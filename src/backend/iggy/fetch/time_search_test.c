#include "backend/iggy/fetch/time_search.h"

#include <unistd.h>

#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "testing/test.h"

#define T0_MS         INT64_C(1700000000000)
#define GREATEST      INT64_MIN /* in place of a time */
#define MESSAGE_BYTES (32 << 10)
#define STRETCH_COUNT (STRETCH_BYTES / MESSAGE_BYTES)
#define COUNT         INT64_C(100) /* messages in several pages */
#define AHEAD_MS      1000

static struct bridge_rig rig;
static int64_t patience_ms;

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11};

/* The times count from T0_MS, and ascend by 1. Iggy's clock advances with each call. */
static void append_from(int64_t ms, int64_t count) {
    fake_lock(&rig.server);
    rig.server.now_us += 1000000;
    fake_unlock(&rig.server);

    for (int64_t i = 0; i < count; i++)
        fake_write(
            &rig.server, "t", 0,
            (struct fake_messages){.len = MESSAGE_BYTES, .time_us = (uint64_t)(T0_MS + ms + i) * 1000});
}

/* The time of each record is its offset, but one has AHEAD_MS. */
static void append_with_outlier(int64_t offset) {
    append_from(0, offset);
    append_from(AHEAD_MS, 1);
    append_from(offset + 1, COUNT - offset - 1);
}

static void open_with(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version, .loops_count = 3});
    fake_add_topic(&rig.server, "kafka", "t", 2);
    rig.server.message_bytes = MESSAGE_BYTES;
    patience_ms = RIG_WAIT_MS;
}

struct asked_time {
    struct turn turn;
    struct backend_offset_part part;
};

static void start_patiently(struct backend *b, struct turn *turn) {
    turn->offsets.deadline_ms = clock_ms() + patience_ms;
    backend_offsets(b, &turn->offsets);
}

static void ask_begin(struct asked_time *a, int loop, int32_t partition, int64_t ms) {
    a->part = (struct backend_offset_part){.topic = STR("t"),
                                           .partition = partition,
                                           .kind = ms == GREATEST ? OFFSET_MAX_TIME : OFFSET_BY_TIME,
                                           .timestamp_ms = ms == GREATEST ? 0 : T0_MS + ms};
    a->turn = (struct turn){.offsets = {.parts = &a->part, .parts_count = 1}};
    turn_begin(&rig, loop, &a->turn, start_patiently);
}

static struct backend_offset_part ask(int32_t partition, int64_t ms) {
    struct asked_time a;
    ask_begin(&a, 0, partition, ms);
    turn_end(&a.turn);
    return a.part;
}

static int64_t offset_at(int64_t ms) {
    const struct backend_offset_part part = ask(0, ms);
    CHECK_EQ(part.status, ST_OK);
    return part.offset;
}

static int64_t polled_count(void) {
    return (int64_t)fake_take_polled(&rig.server, "t");
}

TEST(a_second_time_search_reads_one_stretch_and_what_was_appended) { /* D3-7 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        append_with_outlier(70);
        CHECK_EQ(offset_at(AHEAD_MS + 1), -1);
        CHECK(polled_count() < COUNT + 10);

        for (int64_t ms = 0; ms <= COUNT; ms += 9) {
            CHECK_EQ(offset_at(ms), ms < 70 ? ms : 70);
            CHECK(polled_count() <= 1 + STRETCH_COUNT);
        }
        CHECK_EQ(offset_at(GREATEST), 70);
        CHECK(polled_count() <= 2 + STRETCH_COUNT);

        append_from(AHEAD_MS, 3);
        CHECK_EQ(offset_at(AHEAD_MS + 2), COUNT + 2);
        CHECK_EQ(polled_count(), 2 + 3);
        rig_close(&rig);
    }
}

TEST(time_searches_of_all_loops_share_one_scan) { /* D3-7 */
    struct asked_time asked[6];
    open_with(IGGY_0_12_2);
    append_from(0, COUNT);

    for (int i = 0; i < (int)COUNT_OF(asked); i++)
        ask_begin(&asked[i], i % rig.loops_count, 0, COUNT - 1 - i);
    for (int i = 0; i < (int)COUNT_OF(asked); i++) {
        turn_end(&asked[i].turn);
        CHECK_EQ(asked[i].part.offset, COUNT - 1 - i);
    }
    CHECK(polled_count() < 2 * COUNT);
    rig_close(&rig);
}

TEST(a_time_search_does_not_find_what_retention_has_removed) { /* D3-2, D3-7 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        append_with_outlier(17);
        CHECK_EQ(offset_at(GREATEST), 17);
        (void)polled_count();

        fake_trim(&rig.server, "t", 0, 18);
        CHECK_EQ(offset_at(GREATEST), COUNT - 1);
        CHECK(polled_count() <= 2 + 2 * STRETCH_COUNT);
        CHECK_EQ(offset_at(AHEAD_MS), -1);
        CHECK_EQ(offset_at(0), 18);

        append_from(0, 5);
        fake_trim(&rig.server, "t", 0, COUNT + 2);
        CHECK_EQ(offset_at(4), COUNT + 4);
        CHECK_EQ(offset_at(5), -1);
        rig_close(&rig);
    }
}

/* The partition is longer than before when the gateway looks again, so no end shows the loss. */
TEST(a_time_search_finds_the_new_records_at_reused_offsets_and_behind_a_gap) { /* D3-7 */
    static const struct {
        int64_t kept, gap, wanted_ms;
    } losses[] = {{0, 0, 90},        {40, 0, 90},     {40, 0, AHEAD_MS},
                  {40, 0, GREATEST}, {40, 65536, 90}, {99, 0, 100}};

    for (size_t i = 0; i < COUNT_OF(losses) * COUNT_OF(versions); i++) {
        auto loss = losses[i / COUNT_OF(versions)];
        open_with(versions[i % COUNT_OF(versions)]);
        append_from(0, COUNT);
        CHECK_EQ(offset_at(GREATEST), COUNT - 1);

        fake_set_end(&rig.server, "t", 0, (uint64_t)loss.kept);
        fake_set_end(&rig.server, "t", 0, (uint64_t)(loss.kept + loss.gap));
        append_from(AHEAD_MS, 1);
        append_from(loss.kept + 1, COUNT - loss.kept);
        CHECK_EQ(offset_at(loss.wanted_ms), loss.kept + loss.gap);
        rig_close(&rig);
    }
}

TEST(a_time_search_does_not_find_lost_records_or_those_of_a_deleted_topic) { /* D3-7 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        append_with_outlier(70);
        CHECK_EQ(offset_at(GREATEST), 70);
        fake_set_end(&rig.server, "t", 0, 50);
        CHECK_EQ(offset_at(GREATEST), 49);

        fake_remove_topic(&rig.server, "t");
        fake_add_topic(&rig.server, "kafka", "t", 2);
        append_with_outlier(3);
        CHECK_EQ(offset_at(40), 3);
        rig_close(&rig);
    }
}

TEST(a_time_search_fails_while_a_known_partition_looks_empty) { /* D3-7 */
    open_with(IGGY_0_11);
    append_from(0, COUNT);
    CHECK_EQ(offset_at(GREATEST), COUNT - 1);

    fake_set_end(&rig.server, "t", 0, 0);
    CHECK_EQ(ask(0, GREATEST).status, ST_UNAVAILABLE);
    CHECK_EQ(ask(0, 50).status, ST_UNAVAILABLE);
    rig_close(&rig);
}

/* The first poll is still held when the search has timed out. Returns the number of polls until then. */
static int time_out_after(int64_t wait_ms) {
    open_with(IGGY_0_11);
    append_from(0, COUNT);
    CHECK_EQ(ask(1, 0).status, ST_OK);

    patience_ms = wait_ms;
    fake_hold(&rig.server, IGGY_CMD_poll_messages);
    CHECK_EQ(ask(0, COUNT).status, ST_TIMED_OUT);
    patience_ms = RIG_WAIT_MS;
    return fake_polls_count(&rig.server);
}

TEST(the_scan_of_a_time_search_outlasts_its_request) { /* D3-5 */
    const int before = time_out_after(1000);
    fake_let_go(&rig.server);
    fake_expect(&rig.server, IGGY_CMD_poll_messages, before + 1);

    CHECK_EQ(offset_at(COUNT - 1), COUNT - 1);
    CHECK(polled_count() < 2 * COUNT);
    rig_close(&rig);
}

TEST(the_scan_of_a_time_search_stops_when_nobody_asks) { /* D3-5 */
    (void)time_out_after(50);
    usleep(200 * 1000); /* longer than the 100 ms for which the scan outlasts this request */
    fake_let_go(&rig.server);

    CHECK_EQ(offset_at(0), 0);
    usleep(100 * 1000); /* to show that no further poll is sent */
    CHECK(polled_count() <= 2);
    rig_close(&rig);
}

TEST(a_time_search_without_a_request_ends_with_the_backend) {
    (void)time_out_after(200);
    rig_close(&rig);
}
