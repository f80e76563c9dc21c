/* G-64. Each batch has RECORDS records, and is named by its number. */
#include "backend/iggy/produce/aliases.h"

#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/produce/last_batches.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define RECORDS 3

static struct bridge_rig rig;
static uint64_t connection = 1;

static void begin(struct turn *turn, int32_t number, struct batch_want want) {
    want.producer_id = 7;
    want.records_count = RECORDS;
    want.sequence = number * RECORDS;

    append_of(&rig, turn, "t", rig_batch(&rig, want));
    turn->append.connection = connection;
    turn->append.deadline_ms = clock_ms() + RIG_WAIT_MS;
    turn_begin(&rig, 0, turn, start_append);
}

/* offset -1: it gets REQUEST_TIMED_OUT. */
static void send_as(int32_t number, struct batch_want want, int64_t offset) {
    struct turn turn;
    begin(&turn, number, want);
    turn_end(&turn);

    CHECK_EQ(turn.append.parts[0].status, offset < 0 ? ST_TIMED_OUT : ST_OK);
    CHECK_EQ(turn.append.parts[0].base_offset, offset);
}

static void send_batch(int32_t number, int64_t offset) {
    send_as(number, (struct batch_want){0}, offset);
}

static void forget(void) {
    fake_lock(&rig.server);
    rig.server.producers_count = 0;
    fake_unlock(&rig.server);
}

static void open_empty(void) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);

    fake_lock(&rig.server);
    rig.server.checks_numbers = true;
    fake_unlock(&rig.server);
}

/* Iggy has the batches 0 and 1. */
static void open_and_forget(void) {
    open_empty();
    send_batch(0, 0);
    send_batch(1, 3);
    forget();
}

static struct iggy_producer stamp_of(int write) {
    fake_lock(&rig.server);
    CHECK(write < rig.server.sends_count);
    const struct iggy_producer stamp = rig.server.sends[write].producer;
    fake_unlock(&rig.server);
    return stamp;
}

static int requests_count(void) {
    return fake_seen(&rig.server, IGGY_CMD_send_messages) + fake_polls_count(&rig.server);
}

TEST(a_forgotten_producer_continues_and_then_costs_one_request_for_each_batch) {
    open_and_forget();
    send_batch(2, 6);

    const int before = requests_count();
    send_batch(3, 9);
    send_batch(4, 12);
    CHECK_EQ(requests_count() - before, 2);

    forget();
    send_batch(5, 15);
    rig_close(&rig);
}

TEST(the_retry_of_a_forgotten_producer_gets_its_offset) {
    for (int restarts = 0; restarts < 2; restarts++) {
        open_and_forget();
        if (restarts)
            rig_restart(&rig, IGGY_NEWEST);
        send_batch(1, 3);
        send_batch(2, 6);

        forget();
        send_batch(2, 6);
        send_batch(3, 9);
        rig_close(&rig);
    }
}

TEST(a_restarted_gateway_continues_the_alias_of_the_log) {
    open_and_forget();
    send_batch(2, 6);
    rig_restart(&rig, IGGY_NEWEST);
    send_batch(3, 9);

    CHECK(stamp_of(2).id != stamp_of(1).id);
    CHECK_EQ(stamp_of(3).id, stamp_of(2).id);
    CHECK_EQ(stamp_of(3).base_sequence, RECORDS);
    rig_close(&rig);
}

TEST(a_producer_continues_in_a_recreated_topic) {
    open_and_forget();
    fake_remove_topic(&rig.server, "t");
    fake_add_topic(&rig.server, "kafka", "t", 1);
    metadata_invalidate(rig.bridge, STR("t"));

    send_batch(2, 0);
    send_batch(3, 3);
    rig_close(&rig);
}

TEST(a_search_in_a_topic_that_another_gateway_has_recreated_is_not_refused_again) {
    struct turn turn;
    open_and_forget();
    fake_remove_topic(&rig.server, "t");
    fake_add_topic(&rig.server, "kafka", "t", 1);

    begin(&turn, 2, (struct batch_want){0});
    turn_end(&turn);
    CHECK_EQ(turn.append.parts[0].status, ST_UNAVAILABLE);
    send_batch(2, 0);
    rig_close(&rig);
}

TEST(an_unknown_producer_begins_with_any_sequence) {
    open_empty();
    send_batch(40, 0);
    send_batch(40, 0);
    send_batch(41, 3);
    rig_close(&rig);
}

TEST(a_forgotten_producer_skips_a_batch_only_when_it_insists) {
    open_and_forget();
    send_batch(3, -1);
    send_batch(2, 6);
    send_batch(3, 9);

    send_batch(5, -1);
    send_batch(5, 12);
    rig_close(&rig);
}

TEST(no_batch_overtakes_the_first_of_its_epoch_or_one_that_a_recreated_topic_lacks) {
    open_and_forget();
    send_batch(2, 6);
    send_as(1, (struct batch_want){.epoch = 1}, -1);
    send_as(0, (struct batch_want){.epoch = 1}, 9);
    send_as(1, (struct batch_want){.epoch = 1}, 12);

    fake_remove_topic(&rig.server, "t");
    fake_add_topic(&rig.server, "kafka", "t", 1);
    metadata_invalidate(rig.bridge, STR("t"));
    send_as(3, (struct batch_want){.epoch = 1}, -1);
    send_as(2, (struct batch_want){.epoch = 1}, 0);
    rig_close(&rig);
}

TEST(other_records_with_the_first_sequence_of_an_alias_are_not_acknowledged) {
    struct turn turn;
    open_and_forget();
    send_batch(2, 6);

    begin(&turn, 2, (struct batch_want){.letter = 'x'});
    turn_end(&turn);
    CHECK_EQ(turn.append.parts[0].status, ST_BAD_SEQUENCE);
    rig_close(&rig);
}

TEST(an_old_batch_of_a_closed_connection_is_not_stored_under_a_new_alias) {
    open_and_forget();
    for (int32_t number = 2; number < 9; number++)
        send_batch(number, (int64_t)number * RECORDS);

    connection++;
    send_batch(2, -1);
    rig_close(&rig);
}

TEST(an_alias_ends_with_the_epoch_of_its_producer) {
    open_and_forget();
    send_batch(2, 6);
    send_as(0, (struct batch_want){.epoch = 1}, 9);

    forget();
    send_batch(3, -1);
    rig_close(&rig);
}

TEST(a_server_that_knows_no_producer_at_all_gets_a_retry_later) {
    open_and_forget();
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_PRODUCER_UNKNOWN, 2);
    send_batch(2, -1);
    send_batch(2, 6);

    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_PRODUCER_UNKNOWN, 1);
    send_as(0, (struct batch_want){.epoch = 1}, -1);
    rig_close(&rig);
}

TEST(the_search_for_a_forgotten_producer_ends_at_the_reach_of_its_batch) {
    open_and_forget();
    for (int i = 0; i < 50; i++)
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 1000});
    rig_restart(&rig, IGGY_NEWEST);

    send_as(2, (struct batch_want){.later_ms = REACH_MS + 1}, 50006);
    CHECK(fake_take_polled(&rig.server, "t") < 5000);
    send_batch(1, 3); /* an older batch has a longer reach */
    rig_close(&rig);
}

TEST(an_idle_producer_gets_its_alias_only_from_a_search) {
    struct last_batches l = {0};
    struct batch_attempt a = {.sequence = 5, .count = 1, .connection = 1, .term = 1, .now_us = 1, .alias = 5};
    last_batches_stamped(&l, &a, 0);

    a.sequence = 6;
    a.now_us = ALIAS_IDLE_US;
    CHECK_EQ(last_batches_alias(&l, &a), 5);
    a.now_us++;
    CHECK_EQ(last_batches_alias(&l, &a), 0);
}

TEST(an_alias_ends_before_the_sequence_returns_to_its_start) {
    CHECK_EQ(alias_continue(0, ALIAS_RECORDS_MAX + 5), 0);
    CHECK_EQ(alias_continue(5, ALIAS_RECORDS_MAX + 4), 5);
    CHECK_EQ(alias_continue(5, ALIAS_RECORDS_MAX + 5), ALIAS_RECORDS_MAX + 5);
    CHECK_EQ(alias_continue(INT32_MAX, 7), INT32_MAX);
}

/* The id is from Python's xxhash. */
TEST(all_releases_give_an_alias_the_same_stamp) {
    const struct iggy_producer own = {.present = true, .id = 7, .epoch = 2, .base_sequence = 4};
    const struct iggy_producer stamp = alias_stamp(own, UINT64_C(0x4800000000000005), INT32_MAX);

    CHECK_EQ(stamp.id, UINT64_C(0x6db40de9b83e5675));
    CHECK_EQ(stamp.epoch, 2);
    CHECK_EQ(stamp.base_sequence, 5);
}
