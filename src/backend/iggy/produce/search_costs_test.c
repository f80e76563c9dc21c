/* G-65, G-66: what a search reads, and on which session. */
#include "backend/iggy/produce/last_batches.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define OTHERS     50000 /* messages behind the producer's batches */
#define PAGE_COUNT 3000  /* more than a first page has */
#define PARTITIONS 40

static struct bridge_rig rig;

static void begin(struct turn *turn, int32_t partition, struct batch_want want) {
    append_of(&rig, turn, "t", rig_batch(&rig, want));
    turn->append.parts[0].partition = partition;
    turn->append.connection = 1;
    turn->append.deadline_ms = clock_ms() + RIG_WAIT_MS;
    turn_begin(&rig, 0, turn, start_append);
}

static void end(struct turn *turn, enum status st, int64_t offset) {
    turn_end(turn);
    CHECK_EQ(turn->append.parts[0].status, st);
    CHECK_EQ(turn->append.parts[0].base_offset, offset);
}

static void send_batch(int64_t producer_id, int32_t sequence, int64_t later_ms, enum status st,
                       int64_t offset) {
    struct turn turn;
    begin(&turn, 0,
          (struct batch_want){.producer_id = producer_id, .sequence = sequence, .later_ms = later_ms});
    end(&turn, st, offset);
}

/* The producers 7 and 8 have the offsets 0 to 2, and the gateway has restarted since. */
static void open_with_others(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_lock(&rig.server);
    rig.server.checks_numbers = true;
    fake_unlock(&rig.server);

    send_batch(7, 0, 0, ST_OK, 0);
    send_batch(8, 0, 0, ST_OK, 1);
    send_batch(8, 1, 0, ST_OK, 2);
    for (int i = 0; i < OTHERS / 1000; i++)
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 1000});

    rig_restart(&rig, version);
    fake_take_polled(&rig.server, "t");
}

TEST(a_new_batch_is_not_sought_among_old_messages_but_an_old_retry_is) {
    open_with_others(IGGY_0_11);
    send_batch(7, 1, REACH_MS + 1, ST_TIMED_OUT, -1);
    send_batch(7, 1, REACH_MS + 1, ST_OK, OTHERS + 3);
    CHECK(fake_take_polled(&rig.server, "t") < PAGE_COUNT);

    send_batch(8, 1, REACH_MS, ST_OK, 2);
    rig_close(&rig);
}

TEST(a_search_reads_the_newer_messages_and_ends_at_the_first_old_one) {
    open_with_others(IGGY_0_11);
    fake_lock(&rig.server);
    rig.server.now_us += 1000;
    fake_unlock(&rig.server);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = PAGE_COUNT});

    send_batch(7, 1, REACH_MS + 1, ST_TIMED_OUT, -1);
    const uint64_t count = fake_take_polled(&rig.server, "t");
    CHECK(count > PAGE_COUNT && count < OTHERS / 2);
    rig_close(&rig);
}

TEST(a_timestamp_in_the_future_or_none_gives_no_reach) {
    const int64_t now_ms = INT64_C(1700000000000);
    CHECK_EQ(reach_of(now_ms + FUTURE_MS_MAX, now_ms), (now_ms + FUTURE_MS_MAX - REACH_MS) * 1000);
    CHECK_EQ(reach_of(now_ms + FUTURE_MS_MAX + 1, now_ms), 0);
    CHECK_EQ(reach_of(INT64_MAX, now_ms), 0);
    CHECK_EQ(reach_of(-1, now_ms), 0);
}

TEST(one_search_without_a_reach_serves_all_batches_behind_a_gap) {
    open_with_others(IGGY_0_12_2);
    for (int32_t sequence = 2; sequence < 7; sequence++) {
        struct turn turn;
        append_of(
            &rig, &turn, "t",
            rig_batch(&rig, (struct batch_want){.producer_id = 7, .sequence = sequence, .later_ms = 60000}));
        turn.append.connection = (uint64_t)sequence;
        turn_begin(&rig, 0, &turn, start_append);
        end(&turn, ST_BAD_SEQUENCE, -1);
    }

    const uint64_t count = fake_take_polled(&rig.server, "t");
    CHECK(count > OTHERS && count < OTHERS + PAGE_COUNT);
    rig_close(&rig);
}

TEST(a_search_with_0_12_goes_around_a_corrupt_batch_and_waits_for_a_passing_fault) {
    open_with_others(IGGY_0_12_2);
    fake_lock(&rig.server);
    rig.server.producers_count = 0;
    fake_unlock(&rig.server);

    fake_refuse(&rig.server, IGGY_CMD_poll_messages_deferred, IGGY_ERR_TIERED_READ_FAILED, 1);
    send_batch(8, 1, 0, ST_UNAVAILABLE, -1);

    fake_refuse(&rig.server, IGGY_CMD_poll_messages_deferred, IGGY_ERR_INVALID_SIZE_BYTES, 1);
    fake_corrupt(&rig.server, "t", 0, OTHERS, true);
    send_batch(8, 1, 0, ST_OK, 2);
    rig_close(&rig);
}

TEST(searches_have_a_limit_of_pages_in_flight_and_no_write_shares_their_connection) {
    static struct turn turns[PARTITIONS];
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "t", PARTITIONS);
    for (int32_t i = 0; i < PARTITIONS; i++)
        fake_write(&rig.server, "t", (uint32_t)i, (struct fake_messages){.count = 2});

    fake_hold(&rig.server, IGGY_CMD_poll_messages);
    const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
    for (int32_t i = 0; i < PARTITIONS; i++)
        begin(&turns[i], i, (struct batch_want){.producer_id = 7, .sequence = 5});
    fake_expect(&rig.server, IGGY_CMD_poll_messages, polls + 32);

    fake_add_topic(&rig.server, "kafka", "other", 1);
    CHECK_EQ(append_run(&rig, "other", rig_batch(&rig, (struct batch_want){0})), ST_OK);
    fake_lock(&rig.server);
    CHECK_EQ(rig.server.held_count, 32);
    for (int i = 0; i < rig.server.held_count; i++)
        CHECK(rig.server.conns[rig.server.held[i].conn].serial != rig.server.sends[0].conn);
    fake_unlock(&rig.server);

    fake_let_go(&rig.server);
    for (int32_t i = 0; i < PARTITIONS; i++)
        end(&turns[i], ST_TIMED_OUT, -1);
    rig_close(&rig);
}

TEST(a_search_needs_no_login_after_a_change_of_the_password) {
    open_with_others(IGGY_0_11);
    send_batch(0, 0, 0, ST_OK, OTHERS + 3);
    fake_lock(&rig.server);
    rig.server.password = "changed";
    fake_unlock(&rig.server);

    send_batch(8, 1, 0, ST_OK, 2);
    rig_close(&rig);
}
