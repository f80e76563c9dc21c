/* G-49, G-50. Each batch has RECORDS records, and is named by its number. */
#include <sched.h>

#include "backend/iggy/produce/lanes.h"
#include "backend/iggy/produce/tail_search.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define RECORDS 3
#define WAITING 3 /* batches behind a write in flight */

#define TURN_PAGES (TAIL_BYTES_MAX >> 18) /* that a search reads before it may pause */

static struct bridge_rig rig;
static uint64_t connection;

static void begin(struct turn *turn, int32_t number, struct batch_want want) {
    want.producer_id = want.producer_id ? want.producer_id : 7;
    want.records_count = want.records_count ? want.records_count : RECORDS;
    want.sequence = number * RECORDS;

    append_of(&rig, turn, "t", rig_batch(&rig, want));
    turn->append.connection = connection;
    turn->append.deadline_ms = clock_ms() + (int64_t)10 * RIG_WAIT_MS;
    turn_begin(&rig, 0, turn, start_append);
}

static void end(struct turn *turn, enum status st, int32_t offset) {
    turn_end(turn);
    CHECK_EQ(turn->append.parts[0].status, st);
    CHECK_EQ(turn->append.parts[0].base_offset, st ? -1 : offset);
}

/* On a new connection. */
static void retry(int32_t number, enum status st) {
    struct turn turn;
    connection++;
    begin(&turn, number, (struct batch_want){0});
    end(&turn, st, number * RECORDS);
}

static void count_converted(struct bridge_loop *l, void *count) {
    const struct link *calls = &l->producers->shared.calls;
    *(int *)count = 0;
    for (const struct link *i = calls->next; i != calls; i = i->next)
        *(int *)count += container_of(i, struct producer_call, link)->parts[0].conversion != NULL;
}

/* The server holds a write of this producer's batch, and the default producer's next batches wait behind it. */
static void queue(struct turn turns[1 + WAITING], int64_t producer_id, int32_t number, int32_t next) {
    const int sends = fake_seen(&rig.server, IGGY_CMD_send_messages);
    connection++;
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    begin(&turns[0], number, (struct batch_want){.producer_id = producer_id});
    fake_expect(&rig.server, IGGY_CMD_send_messages, sends + 1);

    for (int i = 0; i < WAITING; i++)
        begin(&turns[1 + i], next + i, (struct batch_want){0});
    for (int count = 0; count <= WAITING; sched_yield())
        rig_run(&rig, count_converted, &count);
}

static void open_with_topic(void) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);

    fake_lock(&rig.server);
    rig.server.checks_numbers = true;
    rig.server.message_bytes = 4 << 20; /* so a page has one message */
    fake_unlock(&rig.server);
}

static void decide(int nth, enum fake_fate fate, uint32_t code) {
    fake_expect(&rig.server, IGGY_CMD_send_messages, nth);
    fake_lock(&rig.server);
    fake_decide(&rig.server, 0, fate, code);
    fake_unlock(&rig.server);
}

/* Returns the number of writes. */
static int store_four(int32_t number) {
    struct turn turns[1 + WAITING];
    const int sends = fake_seen(&rig.server, IGGY_CMD_send_messages);
    queue(turns, 7, number, number + 1);
    fake_let_go(&rig.server);

    for (int i = 0; i <= WAITING; i++)
        end(&turns[i], ST_OK, (number + i) * RECORDS);
    return fake_seen(&rig.server, IGGY_CMD_send_messages) - sends;
}

/* Batch 0 is confirmed. The write of the batches 1 to 3 has no result. */
static void leave_join_in_doubt(enum fake_fate fate) {
    struct turn turns[1 + WAITING];
    open_with_topic();
    queue(turns, 7, 0, 1);
    decide(1, FAKE_DONE, 0);
    decide(2, fate, IGGY_ERR_REQUEST_TOO_OLD);

    for (int i = 0; i <= WAITING; i++)
        end(&turns[i], i == 0 ? ST_OK : ST_TIMED_OUT, 0);
    fake_let_go(&rig.server);
}

static void write_later(uint64_t later_us, uint32_t count) {
    fake_lock(&rig.server);
    rig.server.now_us += later_us;
    fake_unlock(&rig.server);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = count});
}

TEST(only_the_last_five_batches_of_joined_writes_get_their_offsets) {
    open_with_topic();
    CHECK_EQ(store_four(0) + store_four(4), 4);

    retry(2, ST_BAD_SEQUENCE);
    retry(3, ST_OK);
    retry(9, ST_BAD_SEQUENCE);
    retry(7, ST_OK);
    retry(8, ST_OK);
    rig_close(&rig);
}

TEST(a_joined_write_has_one_producer_and_follows_its_confirmed_batch) {
    struct turn turns[1 + WAITING];
    open_with_topic();
    queue(turns, 8, 0, 0);
    fake_let_go(&rig.server);

    for (int i = 0; i <= WAITING; i++)
        end(&turns[i], ST_OK, i * RECORDS);
    CHECK_EQ(rig.server.sends[1].messages_count, RECORDS);
    CHECK_EQ(rig.server.sends[2].messages_count, 2 * RECORDS);
    CHECK_EQ(rig.server.sends[2].producer.base_sequence, RECORDS);
    rig_close(&rig);
}

TEST(each_batch_of_a_refused_joined_write_is_looked_up) {
    struct turn turns[1 + WAITING];
    open_with_topic();
    queue(turns, 7, 0, 1);
    decide(1, FAKE_DONE, 0);

    /* The server has the whole write, but refuses it, as after a first attempt with other ends. */
    decide(2, FAKE_UNCERTAIN, IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER);
    fake_let_go(&rig.server);
    for (int i = 0; i <= WAITING; i++)
        end(&turns[i], ST_OK, i * RECORDS);
    CHECK_EQ(rig.server.sends_count, 2);
    rig_close(&rig);
}

TEST(a_joined_write_without_an_offset_gets_those_of_the_log) {
    struct turn turns[1 + WAITING];
    open_with_topic();
    queue(turns, 7, 0, 1);
    decide(1, FAKE_DONE, 0);

    fake_lock(&rig.server);
    rig.server.forgets_offset = true;
    fake_unlock(&rig.server);
    fake_let_go(&rig.server);
    for (int i = 0; i <= WAITING; i++)
        end(&turns[i], ST_OK, i * RECORDS);
    rig_close(&rig);
}

TEST(the_retry_of_a_joined_write_that_has_not_committed_is_repeated) {
    leave_join_in_doubt(FAKE_REFUSED);
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER, 2);

    retry(1, ST_TIMED_OUT);
    retry(1, ST_TIMED_OUT);
    retry(1, ST_OK);
    rig_close(&rig);
}

TEST(a_search_after_a_refusal_reads_again_what_an_earlier_one_has_read) {
    struct turn turn;
    leave_join_in_doubt(FAKE_REFUSED);
    write_later(0, 10);
    metadata_invalidate(rig.bridge, STR("t"));

    /* Each search must reach batch 0 behind those pages, or batch 1 would look like a gap. */
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER, 2);
    retry(1, ST_TIMED_OUT);
    retry(1, ST_TIMED_OUT);

    connection++;
    begin(&turn, 1, (struct batch_want){0});
    end(&turn, ST_OK, RECORDS + 10);
    rig_close(&rig);
}

TEST(a_joined_batch_is_found_at_once_behind_five_minutes_of_any_size_or_few_pages_of_any_age) {
    for (int is_late = 0; is_late < 2; is_late++) {
        leave_join_in_doubt(FAKE_UNCERTAIN);
        write_later(0, is_late ? 10 : 2 * TURN_PAGES);
        write_later(is_late ? 100 * TAIL_AGE_US : TAIL_AGE_US, 2);
        metadata_invalidate(rig.bridge, STR("t"));

        retry(1, ST_OK);
        rig_close(&rig);
    }
}

/* A search reads these messages in three turns. */
static void write_for_hours(void) {
    for (int i = 0; i < 5; i++)
        write_later(10 * TAIL_AGE_US, TURN_PAGES / 2);
    metadata_invalidate(rig.bridge, STR("t"));
}

TEST(a_long_search_pauses_and_each_retry_continues_it) {
    for (int restarts = 0; restarts < 2; restarts++) {
        leave_join_in_doubt(FAKE_UNCERTAIN);
        write_for_hours();
        if (restarts)
            rig_restart(&rig, IGGY_NEWEST);

        const int before = fake_polls_count(&rig.server);
        retry(1, ST_TIMED_OUT);
        retry(1, ST_TIMED_OUT);
        for (int32_t number = 1; number <= WAITING; number++)
            retry(number, ST_OK);
        CHECK(fake_polls_count(&rig.server) - before < 3 * TURN_PAGES);
        rig_close(&rig);
    }
}

TEST(a_gap_is_refused_only_when_the_search_has_reached_its_producer) {
    leave_join_in_doubt(FAKE_UNCERTAIN);
    write_for_hours();

    retry(5, ST_TIMED_OUT);
    retry(5, ST_TIMED_OUT);
    retry(5, ST_BAD_SEQUENCE);
    rig_close(&rig);
}

TEST(the_late_retry_of_a_forgotten_producer_is_found) {
    leave_join_in_doubt(FAKE_UNCERTAIN);
    write_for_hours();
    fake_lock(&rig.server);
    rig.server.producers_count = 0;
    fake_unlock(&rig.server);

    retry(2, ST_TIMED_OUT);
    retry(2, ST_TIMED_OUT);
    retry(2, ST_OK);
    rig_close(&rig);
}

TEST(a_joined_batch_that_iggy_lacks_is_not_acknowledged) {
    struct turn turn;
    open_with_topic();
    store_four(0);
    begin(&turn, 2, (struct batch_want){.letter = 'x'});
    end(&turn, ST_BAD_SEQUENCE, 0);
    begin(&turn, 2, (struct batch_want){.records_count = 2 * RECORDS});
    end(&turn, ST_BAD_SEQUENCE, 0);

    retry(2, ST_OK);
    fake_set_end(&rig.server, "t", 0, RECORDS);
    write_later(0, 20);
    retry(2, ST_BAD_SEQUENCE);
    rig_close(&rig);
}

TEST(a_failed_read_lets_the_client_repeat_a_joined_batch) {
    leave_join_in_doubt(FAKE_UNCERTAIN);
    fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_TIERED_READ_FAILED);
    retry(1, ST_UNAVAILABLE);

    fake_refuse_part(&rig.server, "t", 0, 0);
    retry(1, ST_OK);
    rig_close(&rig);
}

TEST(nothing_is_joined_without_a_successful_poll) {
    const uint32_t codes[] = {IGGY_ERR_UNAUTHORIZED, IGGY_ERR_NOT_CONNECTED};
    for (size_t i = 0; i < COUNT_OF(codes); i++) {
        open_with_topic();
        fake_refuse_part(&rig.server, "t", 0, codes[i]);
        CHECK_EQ(store_four(0), 4);
        rig_close(&rig);
    }
}

TEST(nothing_is_joined_after_a_denied_poll_and_the_next_search_begins_again) {
    leave_join_in_doubt(FAKE_UNCERTAIN);
    fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_UNAUTHORIZED);
    retry(3, ST_BAD_SEQUENCE);
    CHECK_EQ(store_four(4), 4);

    fake_refuse_part(&rig.server, "t", 0, 0);
    retry(3, ST_OK);
    CHECK_EQ(store_four(8), 2);
    rig_close(&rig);
}

TEST(the_search_for_a_joined_batch_serves_the_retry_after_a_timeout) {
    struct last_batches l = {0};
    const struct partition_tail tail = {.end = 1000, .end_us = 2};
    struct batch_attempt a = {.sequence = 5, .count = 1, .arrived_us = 1, .refused_us = 1};
    last_batches_searched(&l, &(struct last_batches){0},
                          &(struct refused_search){{0, 900}, .last_sequence = 5});

    CHECK_EQ(last_batches_explain(&l, &tail, &a), ATTEMPT_READ_TAIL);
    CHECK_EQ(a.wanted.from, 900);
    a.sequence = 4;
    CHECK_EQ(last_batches_explain(&l, &tail, &a), ATTEMPT_READ_TAIL);
    CHECK_EQ(a.wanted.from, 0);
}

/* A batch of an alias has no reach once Iggy has refused that alias too, but each retry begins with one. */
TEST(a_search_continues_with_its_own_reach) {
    struct last_batches l = {0};
    const struct partition_tail tail = {.end = 1000, .end_us = 4};
    struct batch_attempt a = {
        .sequence = 5, .count = 1, .arrived_us = 3, .refused_us = 3, .reach_wall_us = 9};
    last_batches_searched(&l, &(struct last_batches){0},
                          &(struct refused_search){{400, 900}, {0, 400}, 5, .ended_us = 2});

    CHECK_EQ(last_batches_explain(&l, &tail, &a), ATTEMPT_READ_TAIL);
    CHECK(a.resumes && a.wanted.until == 400 && a.wanted_wall_us == 0);

    last_batches_searched(&l, &(struct last_batches){0},
                          &(struct refused_search){{0, 400}, .last_sequence = 5, .has_resumed = true});
    CHECK_EQ(last_batches_explain(&l, &tail, &a), ATTEMPT_READ_TAIL);
    CHECK(!a.resumes && a.wanted.from == 900 && a.wanted_wall_us == 0);
}
