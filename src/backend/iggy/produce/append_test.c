#include <sched.h>
#include <unistd.h>

#include "backend/iggy/produce/lanes.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;

struct queued {
    int parts, converting, converted;
};

static void queued_count(struct bridge_loop *l, void *arg) {
    struct queued *q = arg;
    *q = (struct queued){0};
    for (struct link *bucket = l->producers->lanes; bucket < l->producers->lanes + LANE_BUCKETS; bucket++)
        for (struct link *i = bucket->next; i != bucket; i = i->next) {
            const struct lane *lane = container_of(i, struct lane, link);
            for (struct producer_part *p = lane_first(lane); p; p = lane_after(lane, &p->link)) {
                q->parts++;
                q->converting += p->conversion && p->conversion->phase == CONVERSION_RUNNING;
                q->converted += p->conversion && p->conversion->phase >= CONVERSION_DONE;
            }
        }
}

/* Waits until the lanes have so many parts and rest. Returns how many are converted. */
static int expect_queued(int count) {
    struct queued q = {0};
    for (int64_t end_ms = clock_ms() + RIG_WAIT_MS; q.parts != count || q.converting > 0; sched_yield()) {
        CHECK(clock_ms() < end_ms);
        rig_run(&rig, queued_count, &q);
    }
    return q.converted;
}

/* The server holds the first batch, and the others wait. All come on one connection, with one deadline. */
static void queue_up(struct rig_options options, struct turn *turns, const struct batch_want *wants,
                     int count) {
    rig_open(&rig, options);
    fake_add_topic(&rig.server, "kafka", "t", 2);
    fake_hold(&rig.server, IGGY_CMD_send_messages);

    int64_t deadline_ms = clock_ms() + RIG_WAIT_MS;
    for (int i = 0; i < count; i++) {
        append_of(&rig, &turns[i], "t", rig_batch(&rig, wants[i]));
        turns[i].append.deadline_ms = deadline_ms;
        turns[i].append.connection = 1;
        turns[i].append.overlaps = true;
        turn_begin(&rig, 0, &turns[i], start_append);
        fake_expect(&rig.server, IGGY_CMD_send_messages, 1);
    }
    expect_queued(count);
}

/* Answers the nth send, which must be the only one in flight. code 0: it is stored. */
static void answer_send(int nth, uint32_t code) {
    fake_expect(&rig.server, IGGY_CMD_send_messages, nth);
    fake_lock(&rig.server);
    CHECK_EQ(rig.server.held_count, 1);
    fake_decide(&rig.server, 0, code ? FAKE_REFUSED : FAKE_DONE, code);
    fake_unlock(&rig.server);
}

static void check_end(struct turn *turn, enum status st, int64_t base_offset) {
    turn_end(turn);
    CHECK_EQ(turn->append.parts[0].status, st);
    CHECK_EQ(turn->append.parts[0].base_offset, base_offset);
}

/* The stored message at an offset. time_us: its producer's time. */
static char letter_at(int64_t offset, uint64_t *time_us) {
    struct iggy_batch batch;
    struct iggy_messages_iter it;
    struct iggy_message m;
    const struct fake_stored *s = rig.server.stored;
    while (s->end <= (uint64_t)offset)
        s++;

    CHECK_EQ(iggy_batch_read((struct bytes){s->bytes, s->len}, true, &batch), ST_OK);
    iggy_messages_init(&it, &batch);
    do
        CHECK_EQ(iggy_messages_next(&it, &m), ST_OK);
    while (batch.base_offset + m.offset_delta < (uint64_t)offset);
    if (time_us)
        *time_us = batch.origin_timestamp_us + m.timestamp_delta_us;
    return (char)m.payload.ptr[0];
}

TEST(batches_are_sent_and_answered_with_their_offset) {
    struct turn turn;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    for (int i = 0; i < 3; i++) {
        append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.records_count = 5, .letter = 'a'}));
        turn_run(&rig, &turn, start_append);
        CHECK_EQ(turn.append.parts[0].status, ST_OK);
        CHECK_EQ(turn.append.parts[0].base_offset, 5 * i);
        CHECK_EQ(turn.append.parts[0].start_offset, -1); /* D1-21 */
    }
    CHECK_EQ(rig.server.sends[2].messages_count, 5);
    CHECK_EQ(rig.server.sends[2].incarnation, rig.server.topics[0].incarnation);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topic), 1);
    rig_close(&rig);
}

/* The work pool converts large batches, several at the same time. The loop converts small ones. */
TEST_COSTLY(batches_of_a_partition_are_sent_in_the_order_of_the_calls_whichever_is_converted_first) {
    enum { COUNT = 120 };
    static struct turn turns[COUNT];
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    for (int i = 0; i < COUNT; i++) {
        struct batch_want want = {.letter = (char)('!' + i % 90)};
        if (i % 3 == 0)
            want = (struct batch_want){.letter = want.letter, .value_len = 900, .records_count = 1000};
        if (i % 3 == 1)
            want = (struct batch_want){.letter = want.letter, .value_len = 500, .codec = CODEC_ZSTD};
        append_of(&rig, &turns[i], "t", rig_batch(&rig, want));
        turn_begin(&rig, 0, &turns[i], start_append);
    }
    for (int i = 0, offset = 0; i < COUNT; offset += i++ % 3 == 0 ? 1000 : 1) {
        check_end(&turns[i], ST_OK, offset);
        CHECK_EQ(letter_at(offset, NULL), '!' + i % 90);
    }
    rig_close(&rig);
}

static const struct batch_want plain[] = {{.letter = 'a'}, {.letter = 'b'}, {.letter = 'c'}};
static const struct batch_want numbered[] = {
    {.producer_id = 7}, {.producer_id = 7, .sequence = 1}, {.producer_id = 7, .sequence = 2}};

TEST(waiting_batches_are_joined_and_keep_their_offsets_and_times) { /* G-7 */
    const struct batch_want wants[] = {
        {.letter = 'a', .records_count = 1},
        {.letter = 'b', .records_count = 3, .later_ms = 5000},
        {.letter = 'c', .records_count = 2, .later_ms = 7, .codec = CODEC_GZIP},
        {.letter = 'd', .records_count = 1, .later_ms = 4294974},
        {.letter = 'e', .records_count = 1, .later_ms = 4294975}};
    struct turn turns[COUNT_OF(wants)];
    uint64_t times_us[COUNT_OF(wants)];
    queue_up((struct rig_options){0}, turns, wants, COUNT_OF(wants));
    for (int nth = 1; nth <= 3; nth++)
        answer_send(nth, 0);

    for (int i = 0, offset = 0; i < (int)COUNT_OF(wants); offset += wants[i++].records_count) {
        check_end(&turns[i], ST_OK, offset);
        CHECK_EQ(letter_at(offset, &times_us[i]), wants[i].letter);
        CHECK_EQ(times_us[i] - times_us[0], wants[i].later_ms * 1000);
    }
    CHECK_EQ(rig.server.sends[1].messages_count, 6); /* e is too long after c for one batch of Iggy */
    rig_close(&rig);
}

TEST(a_batch_joins_a_write_that_leaves_it_half_of_its_time) { /* G-7 */
    const int64_t times_ms[] = {600000, 1000000, 1300000};
    struct turn first, turns[COUNT_OF(times_ms)];
    queue_up((struct rig_options){0}, &first, plain, 1);
    for (size_t i = 0; i < COUNT_OF(turns); i++) {
        append_of(&rig, &turns[i], "t", rig_batch(&rig, plain[i]));
        turns[i].append.deadline_ms = clock_ms() + times_ms[i];
        turn_begin(&rig, 0, &turns[i], start_append);
    }
    expect_queued(4);

    fake_let_go(&rig.server);
    check_end(&first, ST_OK, 0);
    for (int i = 0; i < (int)COUNT_OF(turns); i++)
        check_end(&turns[i], ST_OK, i + 1);
    CHECK_EQ(rig.server.sends[1].messages_count, 2);
    rig_close(&rig);
}

#define CONNECTION_WRITES 128 /* in flight */

/* Other partitions fill the connection. The batches for partition 0 then come one by one, each from its own client. */
static void queue_behind_full_connection(uint32_t version, struct turn *turns, const struct batch_want *wants,
                                         int count) {
    rig_open(&rig, (struct rig_options){.version = version});
    fake_add_topic(&rig.server, "kafka", "t", CONNECTION_WRITES + 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.producer_id = 7})), ST_OK);
    fake_hold(&rig.server, IGGY_CMD_send_messages);

    for (int i = 0; i < CONNECTION_WRITES + count; i++) {
        const bool fills = i < CONNECTION_WRITES;
        append_of(&rig, &turns[i], "t", rig_batch(&rig, fills ? plain[0] : wants[i - CONNECTION_WRITES]));
        turns[i].append.parts[0].partition = fills ? i + 1 : 0;
        turns[i].append.connection =
            (uint64_t)(CONNECTION_WRITES + count - 1 - i); /* the last has written before */
        turn_begin(&rig, 0, &turns[i], start_append);

        if (fills)
            fake_expect(&rig.server, IGGY_CMD_send_messages, i + 2);
        else
            expect_queued(i + 1);
    }
}

TEST(a_write_that_waits_for_its_connection_takes_the_batches_of_other_producers) { /* G-7 */
    const struct batch_want wants[] = {
        {.letter = 'x', .later_ms = 9}, {.letter = 'y'}, {.letter = 'z', .producer_id = 7, .sequence = 1}};
    static struct turn turns[CONNECTION_WRITES + COUNT_OF(wants)];

    for (int is_new = 0; is_new < 2; is_new++) {
        queue_behind_full_connection(is_new ? IGGY_0_12_2 : IGGY_0_11, turns, wants, COUNT_OF(wants));
        fake_let_go(&rig.server);
        for (int i = 0; i < (int)COUNT_OF(turns); i++)
            check_end(&turns[i], ST_OK, i < CONNECTION_WRITES ? 0 : i - CONNECTION_WRITES + 1);

        struct fake_stored *joined = &rig.server.stored[CONNECTION_WRITES + 1];
        struct iggy_batch batch;
        struct iggy_messages_iter it;
        struct iggy_message m;
        CHECK_EQ(iggy_batch_read((struct bytes){joined->bytes, joined->len}, true, &batch), ST_OK);
        CHECK_EQ(batch.messages_count, is_new ? 2 : 3); /* 0.12 checks the sequence numbers of z */

        iggy_messages_init(&it, &batch);
        for (uint32_t i = 0; i < batch.messages_count; i++) {
            CHECK_EQ(iggy_messages_next(&it, &m), ST_OK);
            CHECK_EQ(m.payload.ptr[0], wants[i].letter);
            CHECK_EQ(m.timestamp_delta_us, wants[i].later_ms * 1000);
        }
        rig_close(&rig);
    }
}

TEST(batches_with_sequence_numbers_are_joined_with_both_protocols) {
    const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_2};
    for (int v = 0; v < 2; v++) {
        struct turn turns[3];
        queue_up((struct rig_options){.version = versions[v]}, turns, numbered, 3);
        fake_let_go(&rig.server);
        for (int i = 0; i < 3; i++)
            check_end(&turns[i], ST_OK, i);
        CHECK_EQ(rig.server.sends_count, 2);
        rig_close(&rig);
    }
}

TEST(a_joined_write_keeps_the_size_limit_and_leaves_out_bad_batches) {
    const struct batch_want fits = {.value_len = 20000};
    const struct batch_want wants[] = {fits, fits, fits, fits, {.value_len = 60000}, fits};
    struct turn turns[6];
    queue_up((struct rig_options){.send_bytes_max = 50000}, turns, wants, 6);
    fake_let_go(&rig.server);

    for (int i = 0; i < 4; i++)
        check_end(&turns[i], ST_OK, i);
    check_end(&turns[4], ST_TOO_BIG, -1);
    check_end(&turns[5], ST_OK, 4);
    CHECK_EQ(rig.server.sends[1].messages_count, 2);
    rig_close(&rig);
}

TEST(each_batch_of_a_refused_write_gets_its_own_result) {
    struct turn turns[3];
    queue_up((struct rig_options){0}, turns, plain, 3);
    answer_send(1, 0);
    answer_send(2, IGGY_ERR_INVALID_MESSAGES_SIZE);
    answer_send(3, IGGY_ERR_INVALID_MESSAGES_SIZE);
    answer_send(4, 0);

    check_end(&turns[0], ST_OK, 0);
    check_end(&turns[1], ST_TOO_BIG, -1);
    check_end(&turns[2], ST_OK, 1);
    rig_close(&rig);
}

TEST(a_joined_write_that_may_be_stored_is_not_sent_again_in_pieces) {
    struct turn turns[3];
    queue_up((struct rig_options){0}, turns, plain, 3);
    answer_send(1, 0);
    answer_send(2, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
    answer_send(3, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    answer_send(4, IGGY_ERR_HISTORY_UNAVAILABLE);

    check_end(&turns[0], ST_OK, 0);
    check_end(&turns[1], ST_TIMED_OUT, -1);
    check_end(&turns[2], ST_TIMED_OUT, -1);
    rig_close(&rig);
}

TEST(a_partition_with_a_backlog_leaves_memory_to_the_others) { /* D1-43 */
    enum { COUNT = 40 };
    static struct turn turns[COUNT], other;
    struct batch_want wants[COUNT];
    for (int i = 0; i < COUNT; i++)
        wants[i] = (struct batch_want){.value_len = 400000};
    queue_up((struct rig_options){0}, turns, wants, COUNT);
    CHECK_EQ(expect_queued(COUNT), 3);

    append_of(&rig, &other, "t", rig_batch(&rig, (struct batch_want){.codec = CODEC_ZSTD}));
    other.append.parts[0].partition = 1;
    turn_begin(&rig, 0, &other, start_append);
    fake_expect(&rig.server, IGGY_CMD_send_messages, 2);
    fake_let_go_last(&rig.server);
    check_end(&other, ST_OK, 0);

    fake_let_go(&rig.server);
    for (int i = 0; i < COUNT; i++)
        check_end(&turns[i], ST_OK, i);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 4 << 20);
    rig_close(&rig);
}

/* ---- with Iggy far away (G-7) ---- */

#define FAR_US  ((int64_t)400 * 1000 * 1000) /* no wait ends by its time within a test */
#define HOUR_MS ((int64_t)3600 * 1000)

static void set_round_trip(struct bridge_loop *l, void *us) {
    l->producers->round_trip_us_min = *(int64_t *)us;
}

static int64_t far_deadline_ms;

static void far_open(uint32_t version, int64_t round_trip_us, int64_t batch_bytes_max) {
    rig_open(&rig, (struct rig_options){.version = version, .batch_bytes_max = batch_bytes_max});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    rig_run(&rig, set_round_trip, &round_trip_us);
    far_deadline_ms = clock_ms() + HOUR_MS;
}

/* Begins the batch with this number, and waits until the lane has `queued` batches. */
static void far_begin(struct turn *turns, int number, int32_t value_len, int queued) {
    const struct batch_want want = {.producer_id = 7, .sequence = number, .value_len = value_len};
    append_of(&rig, &turns[number], "t", rig_batch(&rig, want));
    turns[number].append.deadline_ms = far_deadline_ms;
    turns[number].append.connection = 1;
    turn_begin(&rig, 0, &turns[number], start_append);
    fake_expect(&rig.server, IGGY_CMD_send_messages, 1); /* so that no batch joins the first one */
    expect_queued(queued);
}

/* The first of two batches is stored, and the second one is next. */
static void far_store_one_of_two(struct turn *turns, uint32_t version, int64_t round_trip_us) {
    far_open(version, round_trip_us, 0);
    far_begin(turns, 0, 1, 1);
    far_begin(turns, 1, 1, 2);
    answer_send(1, 0);
    check_end(&turns[0], ST_OK, 0);
}

static void check_five_share_a_write(uint32_t version) {
    struct turn turns[16];
    far_open(version, FAR_US, 0);
    for (int i = 0; i < 5; i++)
        far_begin(turns, i, 1, i + 1);
    answer_send(1, 0);
    check_end(&turns[0], ST_OK, 0);
    far_begin(turns, 5, 1, 5);

    for (int nth = 2, first = 1; nth <= 4; nth++, first += 5) {
        answer_send(nth, 0);
        for (int i = first; i < first + 5; i++)
            check_end(&turns[i], ST_OK, i);
        CHECK_EQ(rig.server.sends[nth - 1].messages_count, 5);

        for (int i = 0; nth < 4 && i < 5; i++)
            far_begin(turns, first + 5 + i, 1, i + 1);
    }
    rig_close(&rig);
}

TEST(five_requests_in_flight_take_one_round_trip) {
    check_five_share_a_write(IGGY_0_11);
    check_five_share_a_write(IGGY_0_12_2);
}

TEST(one_batch_at_a_time_never_lingers) {
    struct turn turns[3];
    far_open(IGGY_0_11, FAR_US, 0);
    for (int i = 0; i < 3; i++) {
        far_begin(turns, i, 1, 1);
        answer_send(i + 1, 0);
        check_end(&turns[i], ST_OK, i);
    }
    rig_close(&rig);
}

TEST(a_batch_leaves_when_the_expected_ones_do_not_come) {
    struct turn turns[2];
    far_store_one_of_two(turns, IGGY_0_11, 40000);
    answer_send(2, 0);
    check_end(&turns[1], ST_OK, 1);
    rig_close(&rig);
}

TEST(a_lane_lingers_again_after_waits_in_vain) { /* the lanes of one request must get into step */
    struct turn turns[8];
    int64_t round_trip_us = FAR_US;
    far_store_one_of_two(turns, IGGY_0_11, 40000);
    for (int i = 2; i < 5; i++) {
        fake_expect(&rig.server, IGGY_CMD_send_messages, i);
        far_begin(turns, i, 1, 2);
        if (i == 4)
            rig_run(&rig, set_round_trip, &round_trip_us);
        answer_send(i, 0);
        check_end(&turns[i - 1], ST_OK, i - 1);
    }

    far_begin(turns, 5, 1, 2);
    answer_send(5, 0);
    check_end(&turns[4], ST_OK, 4);
    CHECK_EQ(rig.server.sends[4].messages_count, 2);
    check_end(&turns[5], ST_OK, 5);
    rig_close(&rig);
}

static void forbid_joins(struct bridge_loop *l, void *) {
    l->bridge->settings.join_idempotent_batches = false;
}

static void read_linger_trip(struct bridge_loop *l, void *trip_ms) {
    const struct producer_call *call =
        container_of(l->producers->shared.calls.next, struct producer_call, link);
    *(int64_t *)trip_ms = call->parts[0].lane->linger.trip_ms;
}

TEST(a_slow_write_of_a_near_iggy_counts_as_a_round_trip) { /* G-35 */
    struct turn turns[2];
    int64_t trip_ms = 0;
    far_open(IGGY_0_12_2, 0, 0);
    far_begin(turns, 0, 1, 1);
    far_begin(turns, 1, 1, 2);

    usleep(5000); /* the sync */
    answer_send(1, 0);
    check_end(&turns[0], ST_OK, 0);
    rig_run(&rig, read_linger_trip, &trip_ms);
    CHECK(trip_ms >= 4);

    answer_send(2, 0);
    check_end(&turns[1], ST_OK, 1);
    rig_close(&rig);
}

TEST(a_batch_that_cannot_be_joined_or_has_little_time_does_not_linger) {
    struct turn turns[2];
    for (int i = 0; i < 2; i++) {
        far_open(i ? IGGY_0_11 : IGGY_0_12_2, i ? 2 * FAR_US : FAR_US, 0);
        rig_run(&rig, forbid_joins, NULL);
        far_begin(turns, 0, 1, 1);
        far_begin(turns, 1, 1, 2);
        answer_send(1, 0);
        check_end(&turns[0], ST_OK, 0);
        answer_send(2, 0);
        check_end(&turns[1], ST_OK, 1);
        rig_close(&rig);
    }
}

TEST(a_stop_ends_a_batch_that_lingers) { /* */
    struct turn turns[2];
    far_store_one_of_two(turns, IGGY_0_11, FAR_US);
    rig_stop(&rig);
    check_end(&turns[1], ST_UNAVAILABLE, -1);
    CHECK_EQ(rig.server.sends_count, 1);
    rig_close(&rig);
}

TEST(a_write_grows_with_the_round_trip_up_to_its_limit_and_then_does_not_linger) { /* G-7 */
    struct turn turns[5];
    far_open(IGGY_0_11, FAR_US, 4 << 20);
    for (int i = 0; i < 5; i++)
        far_begin(turns, i, 1000000, i + 1);
    answer_send(1, 0);
    answer_send(2, 0);

    for (int i = 0; i < 5; i++)
        check_end(&turns[i], ST_OK, i);
    CHECK_EQ(rig.server.sends[1].messages_count, 4);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 16 << 20);
    rig_close(&rig);
}

TEST(a_lookup_without_an_answer_delays_only_its_own_connection) {
    struct turn turn;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_add_topic(&rig.server, "kafka", "u", 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, plain[0])), ST_OK);

    fake_hold(&rig.server, IGGY_CMD_get_topic);
    append_of(&rig, &turn, "u", rig_batch(&rig, plain[1]));
    turn.append.connection = 1;
    turn_begin(&rig, 0, &turn, start_append);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, plain[2])), ST_OK);

    fake_let_go(&rig.server);
    check_end(&turn, ST_OK, 0);
    rig_close(&rig);
}

TEST(a_waiting_batch_ends_at_its_own_deadline) { /* D1-34 */
    struct turn first, second;
    queue_up((struct rig_options){0}, &first, plain, 1);
    append_of(&rig, &second, "t", rig_batch(&rig, plain[1]));
    second.append.deadline_ms = clock_ms() + 50;
    turn_begin(&rig, 0, &second, start_append);
    check_end(&second, ST_TIMED_OUT, -1);

    fake_let_go(&rig.server);
    check_end(&first, ST_OK, 0);
    CHECK_EQ(rig.server.sends_count, 1);
    rig_close(&rig);
}

static int32_t next_sequences[64]; /* by producer id */

/* The next batch of a producer. */
static struct bytes new_batch_of(int64_t id) {
    CHECK(id < (int64_t)COUNT_OF(next_sequences));
    return rig_batch(&rig,
                     (struct batch_want){.letter = 'a', .producer_id = id, .sequence = next_sequences[id]++});
}

static int conn_of(int64_t id) {
    CHECK_EQ(append_run(&rig, "t", new_batch_of(id)), ST_OK);
    return rig.server.sends[rig.server.sends_count - 1].conn;
}

/* The connection of a producer's batch that comes while the server holds one of the shared session. */
static int conn_in_a_queue(int64_t id) {
    struct turn turns[2];
    const int seen = fake_seen(&rig.server, IGGY_CMD_send_messages);
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    for (int i = 0; i < 2; i++) {
        append_of(&rig, &turns[i], "t", new_batch_of(i * id));
        turn_begin(&rig, 0, &turns[i], start_append);
        fake_expect(&rig.server, IGGY_CMD_send_messages, seen + 1);
    }

    expect_queued(2);
    fake_let_go(&rig.server);
    for (int i = 0; i < 2; i++)
        check_end(&turns[i], ST_OK, seen + i);
    return rig.server.sends[seen + 1].conn;
}

/* Lets a producer wait for the shared session until it has its own. */
static int own_conn_of(int64_t id) {
    const int shared = conn_of(0);
    int conn = shared;
    for (int64_t end_ms = clock_ms() + RIG_WAIT_MS; conn == shared; usleep(10000)) {
        CHECK(clock_ms() < end_ms);
        conn = conn_in_a_queue(id);
    }
    return conn;
}

/* G-1 */
TEST(a_producer_gets_a_session_of_its_own_only_after_it_has_waited_for_the_shared_one) {
    rig_open(&rig, (struct rig_options){.sessions = 8});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    const int shared = conn_of(0), conns_count = rig.server.serials;
    for (int64_t id = 1; id <= 20; id++)
        CHECK_EQ(conn_of(id), shared);
    CHECK_EQ(rig.server.serials, conns_count);
    CHECK_EQ(conn_in_a_queue(7), shared);

    const int seven = own_conn_of(7), eight = own_conn_of(8);
    CHECK(seven != eight && conn_of(7) == seven && conn_of(8) == eight && conn_of(0) == shared);
    rig_close(&rig);
}

TEST(a_producer_whose_connection_is_lost_goes_on_in_the_shared_session) {
    next_sequences[7] = 0;
    rig_open(&rig, (struct rig_options){.sessions = 8, .version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    const int shared = conn_of(0);
    own_conn_of(7);

    fake_refuse(&rig.server, IGGY_CMD_send_messages, 0, 1);
    const struct bytes batch = new_batch_of(7);
    CHECK_EQ(append_run(&rig, "t", batch), ST_TIMED_OUT);
    CHECK_EQ(append_run(&rig, "t", batch), ST_OK);
    CHECK_EQ(rig.server.sends[rig.server.sends_count - 1].conn, shared);
    rig_close(&rig);
}

static void age_producers(struct bridge_loop *l, void *arg) {
    const int64_t *ids = arg;
    for (; *ids; ids++)
        producer_take(l, *ids)->used_ms -= PRODUCER_UNUSED_MS + 1;
}

static void take_producer(struct bridge_loop *l, void *id) {
    *(int64_t *)id = producer_take(l, *(int64_t *)id)->id;
}

static bool may_have_session(int64_t id) {
    rig_run(&rig, take_producer, &id);
    return id != PRODUCER_NONE;
}

/* G-2 */
TEST(a_new_producer_replaces_the_least_recently_used_one_or_shares) {
    rig_open(&rig, (struct rig_options){.sessions = 2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    int shared = conn_of(0), one = own_conn_of(1), two = own_conn_of(2);
    CHECK(one != two);
    CHECK(!may_have_session(3)); /* both were used just now */
    int64_t unused[] = {2, 1, 0};
    rig_run(&rig, age_producers, unused);
    CHECK(may_have_session(3));
    CHECK_EQ(conn_of(1), one); /* it was used after 2 */
    CHECK_EQ(conn_of(2), shared);
    rig_close(&rig);
}

/* G-2, G-3 */
TEST(a_new_producer_continues_the_session_of_an_unused_one) {
    for (int32_t sessions = 1; sessions <= 2; sessions++) {
        next_sequences[4] = next_sequences[5] = 0;
        rig_open(&rig, (struct rig_options){.sessions = sessions});
        fake_add_topic(&rig.server, "kafka", "t", 1);
        const int own = own_conn_of(4);

        rig_run(&rig, age_producers, (int64_t[]){4, 0});
        CHECK_EQ(conn_of(5), own);
        CHECK_EQ(conn_of(4), conn_of(0));
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_logout), 0);
        rig_close(&rig);
    }
}

static void sweep_after_idle_time(struct bridge_loop *l, void *is_open) {
    struct producers *ps = l->producers;
    ps->shared.used_ms -= l->bridge->settings.produce_session_idle_ms + 1;
    ps->sweep.fire(&ps->sweep);
    *(bool *)is_open = ps->shared.writer != NULL;
}

/* G-3 */
TEST(an_unused_shared_session_ends_only_with_protocol_0_11) {
    static const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_2};
    for (size_t i = 0; i < COUNT_OF(versions); i++) {
        bool is_open;
        rig_open(&rig, (struct rig_options){.version = versions[i]});
        fake_add_topic(&rig.server, "kafka", "t", 1);
        (void)conn_of(0);

        rig_run(&rig, sweep_after_idle_time, &is_open);
        CHECK_EQ(is_open, versions[i] != IGGY_0_11);
        rig_close(&rig);
    }
}

TEST(with_0_11_a_crowd_shares_the_lanes_that_join_batches) {
    rig_open(&rig, (struct rig_options){.sessions = 256, .version = IGGY_0_11});
    for (int64_t id = 1; id <= 20; id++)
        CHECK_EQ(may_have_session(id), id <= 8);
    rig_close(&rig);
}

TEST(without_sessions_all_producers_share_one_connection) { /* G-4 */
    rig_open(&rig, (struct rig_options){.sessions = 0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(conn_of(1), conn_of(2));
    CHECK_EQ(conn_of(0), conn_of(2));
    rig_close(&rig);
}

/* Reference 15.9 */
TEST(id_epoch_and_sequence_are_sent_if_the_server_supports_them) {
    struct bytes batch;
    rig_open(&rig, (struct rig_options){.version = IGGY_0_12_2, .sessions = 1});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    batch = rig_batch(&rig, (struct batch_want){.letter = 'a', .producer_id = 9, .sequence = 17});
    CHECK_EQ(append_run(&rig, "t", batch), ST_OK);
    CHECK(rig.server.sends[0].producer.present);
    CHECK_EQ(rig.server.sends[0].producer.id, 9);
    CHECK_EQ(rig.server.sends[0].producer.base_sequence, 17);
    rig_close(&rig);
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11, .sessions = 1});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    batch = rig_batch(&rig, (struct batch_want){.letter = 'a', .producer_id = 9, .sequence = 17});
    CHECK_EQ(append_run(&rig, "t", batch), ST_TIMED_OUT); /* G-29 */
    CHECK_EQ(append_run(&rig, "t", batch), ST_OK);
    CHECK(!rig.server.sends[0].producer.present);
    rig_close(&rig);
}

TEST(a_duplicate_is_stored_and_its_offset_is_not_known) { /* D1-21 */
    struct turn turn;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    rig.server.forgets_offset = true;
    append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'}));
    turn_run(&rig, &turn, start_append);
    CHECK_EQ(turn.append.parts[0].status, ST_OK);
    CHECK_EQ(turn.append.parts[0].base_offset, -1);
    rig_close(&rig);
}

/* F */
TEST(refused_sends_say_why) {
    static const struct {
        uint32_t code;
        enum status status;
    } rows[] = {
        {IGGY_ERR_RESOURCE_NOT_FOUND, ST_NOT_FOUND},
        {IGGY_ERR_UNAUTHORIZED, ST_DENIED},
        {IGGY_ERR_TRANSIENT_NOT_COMMITTED, ST_TIMED_OUT},
        {IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER, ST_BAD_SEQUENCE},
        {IGGY_ERR_PRODUCER_EPOCH_FENCED, ST_FENCED},
        {IGGY_ERR_PRODUCER_UNKNOWN, ST_REFUSED},
        {IGGY_ERR_TOO_BIG_MESSAGE_PAYLOAD, ST_TOO_BIG},
        {IGGY_ERR_REQUEST_ALREADY_APPLIED, ST_OK},
        {IGGY_ERR_CANNOT_APPEND_MESSAGE, ST_IO},
        {IGGY_ERR_INVALID_COMMAND, ST_REFUSED},
        {IGGY_ERR_INVALID_BATCH_CHECKSUM, ST_UNAVAILABLE},
    };
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        fake_refuse(&rig.server, IGGY_CMD_send_messages, rows[i].code, 1);
        CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), rows[i].status);
    }
    rig_close(&rig);
}

TEST(a_send_to_a_partition_with_a_new_history_is_repeated_once) {
    struct turn turn;
    rig_open(&rig, (struct rig_options){.version = IGGY_0_12_2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    fake_lock(&rig.server);
    rig.server.topics[0].incarnation = 5555;
    fake_unlock(&rig.server);
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_HISTORY_UNAVAILABLE, 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'b'})), ST_OK);
    CHECK_EQ(rig.server.sends_count, 2);
    CHECK_EQ(rig.server.sends[1].incarnation, 5555);
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_HISTORY_UNAVAILABLE, 2);
    append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.letter = 'c'}));
    turn_run(&rig, &turn, start_append);
    CHECK_EQ(turn.append.parts[0].status, ST_UNAVAILABLE);
    CHECK_EQ(rig.server.sends_count, 2);
    rig_close(&rig);
}

TEST(a_repeated_send_keeps_its_order) {
    struct turn turns[3];
    queue_up((struct rig_options){.version = IGGY_0_12_2}, turns, plain, 3);
    answer_send(1, IGGY_ERR_HISTORY_UNAVAILABLE);
    answer_send(2, 0);
    answer_send(3, IGGY_ERR_HISTORY_UNAVAILABLE);
    fake_let_go(&rig.server);
    for (int i = 0; i < 3; i++)
        check_end(&turns[i], ST_OK, i);
    rig_close(&rig);
}

TEST(a_send_is_not_repeated_if_its_topic_is_gone_and_its_lane_goes_on) {
    struct turn turns[2];
    queue_up((struct rig_options){.version = IGGY_0_12_2}, turns, plain, 2);
    fake_remove_topic(&rig.server, "t");
    answer_send(1, IGGY_ERR_HISTORY_UNAVAILABLE);
    fake_let_go(&rig.server);

    check_end(&turns[0], ST_NOT_FOUND, -1);
    check_end(&turns[1], ST_NOT_FOUND, -1);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 2); /* one for each batch */
    rig_close(&rig);
}

/* Only protocol 0.11 has this search, and only 0.12 the first error. The gateway does not rely on that. */
TEST(a_repeated_send_without_a_result_is_acknowledged_only_if_iggy_has_it) { /* G-28 */
    for (int is_stored = 0; is_stored < 2; is_stored++) {
        struct turn turn;
        queue_up((struct rig_options){.version = IGGY_0_11}, &turn, plain, 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10});
        answer_send(1, IGGY_ERR_HISTORY_UNAVAILABLE);

        fake_expect(&rig.server, IGGY_CMD_send_messages, 2);
        fake_lock(&rig.server);
        fake_decide(&rig.server, 0, is_stored ? FAKE_UNCERTAIN : FAKE_REFUSED,
                    IGGY_ERR_TRANSIENT_NOT_COMMITTED);
        fake_unlock(&rig.server);

        check_end(&turn, is_stored ? ST_OK : ST_TIMED_OUT, is_stored ? 10 : -1);
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 2);
        rig_close(&rig);
    }
}

TEST(a_topic_deleted_under_a_producer_is_not_found_and_may_come_back) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    fake_remove_topic(&rig.server, "t");
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_NOT_FOUND);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_NOT_FOUND);
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    rig_close(&rig);
}

TEST(partitions_that_do_not_exist_are_not_found) { /* D1-4 */
    struct turn turn;
    const int32_t bad[] = {-1, 2, INT32_MAX};
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 2);
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'}));
        turn.append.parts[0].partition = bad[i];
        turn_run(&rig, &turn, start_append);
        CHECK_EQ(turn.append.parts[0].status, ST_NOT_FOUND);
    }
    CHECK_EQ(rig.server.sends_count, 0);
    rig_close(&rig);
}

TEST(bad_batches_are_refused_with_a_reason_and_do_not_stop_the_next) { /* D1-15 */
    struct turn turn;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    append_of(&rig, &turn, "t", (struct bytes){(const uint8_t *)"garbage", 7});
    turn_run(&rig, &turn, start_append);
    CHECK_EQ(turn.append.parts[0].status, ST_BAD_RECORD);
    CHECK(turn.append.parts[0].reason != NULL);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    rig_close(&rig);
}

/* D1-30, D1-40 */
TEST(batches_over_the_limit_of_the_server_or_the_partition_are_refused) {
    struct turn turn;
    rig_open(&rig, (struct rig_options){.batch_bytes_max = 100000, .send_bytes_max = 50000});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.letter = 'a', .value_len = 60000}));
    turn_run(&rig, &turn, start_append);
    CHECK_EQ(turn.append.parts[0].status, ST_TOO_BIG);
    CHECK_TEXT(turn.append.parts[0].reason,
               "The records are larger than one send to the Iggy server may be (IGGY_MAX_MESSAGE_SIZE).");
    struct bytes large =
        rig_batch(&rig, (struct batch_want){.letter = 'a', .value_len = 200000, .codec = CODEC_GZIP});
    CHECK_EQ(append_run(&rig, "t", large), ST_TOO_BIG);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a', .value_len = 40000})),
             ST_OK);
    rig_close(&rig);
}

/* D1-33, D1-41: after the memory of eight batches, the rest of the request is refused. */
TEST(parts_after_the_limit_of_a_request_are_refused) {
    enum { COUNT = 12 };
    struct turn turn = {.append = {.parts_count = COUNT}};
    struct backend_append_part parts[COUNT];
    rig_open(&rig, (struct rig_options){.batch_bytes_max = 70000});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    for (int i = 0; i < COUNT; i++)
        parts[i] = (struct backend_append_part){
            .topic = STR("t"),
            .records = rig_batch(&rig, (struct batch_want){.letter = 'a', .value_len = 60000})};
    turn.append.parts = parts;
    turn_run(&rig, &turn, start_append);
    for (int i = 0; i < COUNT; i++)
        CHECK_EQ(parts[i].status, i < 9 ? ST_OK : ST_OVER_BUDGET);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 4 * 70000);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding_small), 70000);
    rig_close(&rig);
}

static void take_all(struct bridge_loop *l, void *) {
    CHECK(budget_try(l->bridge->decoding, 4 << 20));
}

/* D1-34, D1-43, D1-44 */
TEST(large_batches_wait_for_memory_and_small_ones_of_other_producers_pass) {
    struct turn large;
    rig_open(&rig, (struct rig_options){.sessions = 2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    rig_run(&rig, take_all, NULL);
    append_of(&rig, &large, "t",
              rig_batch(&rig, (struct batch_want){.letter = 'a', .value_len = 200000, .producer_id = 1}));
    large.append.deadline_ms = clock_ms() + 300;
    turn_begin(&rig, 0, &large, start_append);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'b', .producer_id = 2})),
             ST_OK);
    turn_end(&large);
    CHECK_EQ(large.append.parts[0].status, ST_TIMED_OUT);
    CHECK_EQ(rig.server.sends_count, 1);
    budget_give(rig.bridge->decoding, 4 << 20);
    rig_close(&rig);
}

static const struct batch_want packed = {.letter = 's', .value_len = 60000, .codec = CODEC_ZSTD};

TEST(a_compressed_batch_of_usual_size_needs_a_sixteenth_of_the_largest_one) { /* D1-43 */
    const int64_t taken = (4 << 20) - (1 << 20) / 16;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK(budget_try(rig.bridge->decoding, taken));

    for (enum codec codec = CODEC_GZIP; codec <= CODEC_ZSTD; codec++) {
        struct batch_want want = packed;
        want.codec = codec;
        CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, want)), ST_OK);
    }

    budget_give(rig.bridge->decoding, taken);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 4 << 20);
    rig_close(&rig);
}

TEST(compressed_batches_keep_their_order_and_errors_whatever_they_inflate_to) { /* D1-40, D1-43 */
    const struct batch_want large = {.letter = 'l', .value_len = 100000, .codec = CODEC_GZIP};
    const struct batch_want bomb = {.letter = 'b', .value_len = 8 << 20, .codec = CODEC_ZSTD};
    const struct batch_want wants[] = {large, packed, large, packed, bomb, packed};
    struct turn turns[6];
    queue_up((struct rig_options){0}, turns, wants, 6);
    fake_let_go(&rig.server);

    for (int i = 0; i < 4; i++) {
        check_end(&turns[i], ST_OK, i);
        CHECK_EQ(letter_at(i, NULL), wants[i].letter);
    }
    check_end(&turns[4], ST_TOO_BIG, -1);
    CHECK_TEXT(turns[4].append.parts[0].reason, "The records are larger than is allowed for a partition.");
    check_end(&turns[5], ST_OK, 4);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 4 << 20);
    rig_close(&rig);
}

/* The last batch gets spare memory and then grows, because a message is larger than its record. */
TEST(a_batch_that_outgrows_its_trial_gets_the_memory_of_later_ones) { /* D1-43 */
    const int64_t taken = (3 << 20) - 400000;
    const struct batch_want wants[] = {plain[0],
                                       {.letter = 'l', .value_len = 100000, .codec = CODEC_ZSTD},
                                       {.letter = 'm', .records_count = 4000, .value_len = 50}};
    struct turn turns[3];
    queue_up((struct rig_options){0}, turns, wants, 1);
    CHECK(budget_try(rig.bridge->decoding, taken));

    for (int i = 1; i < 3; i++) {
        append_of(&rig, &turns[i], "t", rig_batch(&rig, wants[i]));
        turns[i].append.deadline_ms = turns[0].append.deadline_ms;
    }
    turns[1].append.parts_count = 2;
    turns[1].append.parts =
        (struct backend_append_part[]){turns[1].append.parts[0], turns[2].append.parts[0]};
    turn_begin(&rig, 0, &turns[1], start_append);
    CHECK_EQ(expect_queued(3), 2);
    CHECK(budget_free_bytes(rig.bridge->decoding) < 1 << 20);

    fake_let_go(&rig.server);
    check_end(&turns[0], ST_OK, 0);
    check_end(&turns[1], ST_OK, 1);
    CHECK_EQ(turns[1].append.parts[1].base_offset, 2);
    budget_give(rig.bridge->decoding, taken);
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 4 << 20);
    rig_close(&rig);
}

/* Trials do not count towards the limit, or no batch would get its own error. */
TEST(a_request_full_of_bombs_is_cut_off_at_its_limit) { /* D1-41 */
    enum { COUNT = 300 };
    static struct backend_append_part parts[COUNT];
    struct turn turn = {.append = {.parts = parts, .parts_count = COUNT, .zstd_allowed = true}};
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 4);
    const struct bytes bomb = rig_batch(&rig, (struct batch_want){.value_len = 2 << 20, .codec = CODEC_ZSTD});
    for (int i = 0; i < COUNT; i++)
        parts[i] = (struct backend_append_part){.topic = STR("t"), .partition = i % 4, .records = bomb};
    turn_run(&rig, &turn, start_append);

    int inflated = 0;
    for (int i = 0; i < COUNT; i++) {
        CHECK(parts[i].status == ST_TOO_BIG || parts[i].status == ST_OVER_BUDGET);
        inflated += parts[i].status == ST_TOO_BIG;
    }
    CHECK(inflated >= 9 && inflated <= 12); /* four can run at once */
    CHECK_EQ(budget_free_bytes(rig.bridge->decoding), 4 << 20);
    rig_close(&rig);
}

TEST(a_send_without_an_answer_ends_with_the_request_and_may_have_landed) { /* D1-34 */
    struct turn turn;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'}));
    turn.append.deadline_ms = clock_ms() + 200;
    turn_run(&rig, &turn, start_append);
    CHECK_EQ(turn.append.parts[0].status, ST_TIMED_OUT);
    rig_close(&rig);
}

TEST(a_connection_lost_in_a_send_leaves_its_outcome_open) { /* F, D1-34 */
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_refuse(&rig.server, IGGY_CMD_send_messages, 0, 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_TIMED_OUT);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    rig_close(&rig);
}

TEST(batches_behind_a_failed_one_are_not_sent) { /* G-6, G-8 */
    for (int has_numbers = 0; has_numbers < 2; has_numbers++) {
        struct turn turns[3];
        queue_up((struct rig_options){.version = IGGY_0_11}, turns, has_numbers ? numbered : plain, 3);
        fake_hang_up_all(&rig.server);
        for (int i = 0; i < 3; i++)
            check_end(&turns[i], i == 0 || has_numbers ? ST_TIMED_OUT : ST_UNAVAILABLE, -1);
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 1);
        rig_close(&rig);
    }
}

TEST(an_idempotent_producer_may_repeat_a_write_whose_outcome_is_forgotten) {
    struct turn turn;
    queue_up((struct rig_options){0}, &turn, numbered, 1);
    answer_send(1, IGGY_ERR_REQUEST_TOO_OLD);
    check_end(&turn, ST_TIMED_OUT, -1);
    rig_close(&rig);
}

TEST(a_resumed_session_sends_again_and_stores_once) { /* 0.12 */
    rig_open(&rig, (struct rig_options){.version = IGGY_0_12_2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_refuse(&rig.server, IGGY_CMD_send_messages, 0, 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    CHECK_EQ(rig.server.sends_count, 1);
    rig_close(&rig);
}

TEST(appends_are_unavailable_without_a_server) { /* D1-33 */
    struct turn turn;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_lock(&rig.server);
    rig.server.password = "changed";
    fake_unlock(&rig.server);
    append_of(&rig, &turn, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'}));
    turn_run(&rig, &turn, start_append);
    CHECK_EQ(turn.append.parts[0].status, ST_LOGIN_REFUSED);
    rig_close(&rig);
}

TEST(a_stop_ends_sends_in_flight_and_waiting_ones) { /* */
    struct turn turns[3];
    queue_up((struct rig_options){0}, turns, plain, 3);
    rig_stop(&rig);
    for (int i = 0; i < 3; i++)
        check_end(&turns[i], i == 0 ? ST_TIMED_OUT : ST_UNAVAILABLE, -1);
    fake_expect_conns(&rig.server, 0);
    rig_close(&rig);
}
