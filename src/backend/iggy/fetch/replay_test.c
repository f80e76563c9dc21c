/* A gateway that starts while Iggy replays its logs, and first gets counters that are too low (D2-64). */
#include "backend/iggy/fetch/reader_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define PARTITIONS 3
#define END        6 /* of each partition */
#define LOW_END    2

static struct bridge_rig rig;
static struct reader reader;

static void show_end(uint64_t end) {
    fake_lock(&rig.server);
    for (int i = 0; i < PARTITIONS; i++)
        fake_topic_named(&rig.server, "t")->next_offset[i] = end;
    fake_unlock(&rig.server);
}

static void open_in_replay(void) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", PARTITIONS);
    for (uint32_t i = 0; i < PARTITIONS; i++)
        fake_write(&rig.server, "t", i, (struct fake_messages){.count = END, .len = 1000, .letter = 'a'});
    show_end(LOW_END);
    fake_hold(&rig.server, IGGY_CMD_delete_consumer_offset);
}

/* Once the gateway has its counters, and has sent its probing writes. */
static void end_replay(void) {
    fake_expect(&rig.server, IGGY_CMD_delete_consumer_offset, PARTITIONS);
    show_end(END);
    fake_let_go(&rig.server);
}

static void check_watermarks(int64_t offset, int64_t bytes_max) {
    reader_init(&reader, &rig, 0);
    reader.read.bytes_max = bytes_max;
    for (int32_t i = 0; i < PARTITIONS; i++)
        reader_add(&reader, "t", i, offset);
    reader_begin(&reader);
    end_replay();
    reader_end(&reader);

    for (int32_t i = 0; i < PARTITIONS; i++) {
        CHECK_EQ(reader.parts[i].status, ST_OK);
        CHECK_EQ(reader.parts[i].high_watermark, END);
    }
    CHECK_EQ(fake_polls_count(&rig.server), offset == END ? PARTITIONS : 0);
    reader_release(&reader);
    rig_close(&rig);
}

TEST(no_watermark_of_a_full_response_comes_from_the_counters_of_a_replay) {
    static const int64_t offsets[] = {0, LOW_END};
    for (size_t i = 0; i < COUNT_OF(offsets); i++) {
        open_in_replay();
        check_watermarks(offsets[i], 1000);
    }
}

TEST(a_consumer_beyond_the_counters_of_a_replay_is_at_the_end) {
    open_in_replay();
    check_watermarks(END, 1000);
}

static void start_usage(struct backend *b, struct turn *turn) {
    turn->usage.deadline_ms = clock_ms() + RIG_WAIT_MS;
    backend_usage(b, &turn->usage);
}

TEST(the_usage_shows_no_end_from_a_replay) {
    open_in_replay();
    struct turn turn = {.usage = {.arena = &rig.made, .all = true}};
    turn_begin(&rig, 0, &turn, start_usage);
    end_replay();
    turn_end(&turn);
    CHECK_EQ(turn.usage.status, ST_OK);
    CHECK_EQ(turn.usage.topics[0].records, PARTITIONS * END);

    const int polls = fake_polls_count(&rig.server);
    turn_run(&rig, &turn, start_usage);
    CHECK_EQ(turn.usage.topics[0].partitions[0].end, END);
    CHECK_EQ(fake_polls_count(&rig.server), polls);
    rig_close(&rig);
}

TEST(the_usage_shows_no_counters_from_the_replay_after_a_restart) {
    open_in_replay();
    struct turn turn = {.usage = {.arena = &rig.made, .all = true}};
    turn_begin(&rig, 0, &turn, start_usage);
    end_replay();
    turn_end(&turn);

    /* Another writer adds a record to each partition, and Iggy restarts. */
    for (uint32_t i = 0; i < PARTITIONS; i++)
        fake_write(&rig.server, "t", i, (struct fake_messages){.len = 1000, .letter = 'b'});
    show_end(LOW_END);
    const int probes = fake_seen(&rig.server, IGGY_CMD_delete_consumer_offset);
    fake_hold(&rig.server, IGGY_CMD_delete_consumer_offset);
    fake_hang_up_all(&rig.server);

    turn_begin(&rig, 0, &turn, start_usage);
    fake_expect(&rig.server, IGGY_CMD_delete_consumer_offset, probes + PARTITIONS);
    show_end(END + 1);
    fake_let_go(&rig.server);
    turn_end(&turn);
    CHECK_EQ(turn.usage.status, ST_OK);
    CHECK_EQ(turn.usage.topics[0].records, PARTITIONS * (END + 1));
    rig_close(&rig);
}

TEST(the_usage_fails_while_a_replay_lasts) {
    open_in_replay();
    fake_refuse(&rig.server, IGGY_CMD_delete_consumer_offset, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, INT32_MAX);
    fake_let_go(&rig.server);
    struct turn turn = {.usage = {.arena = &rig.made, .all = true}};
    turn_run(&rig, &turn, start_usage);
    CHECK_EQ(turn.usage.status, ST_UNAVAILABLE);
    rig_close(&rig);
}

TEST(the_usage_shows_the_end_behind_an_expired_only_record) { /* D3-8 */
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 2);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.letter = 'a'});
    fake_trim(&rig.server, "t", 0, 1);

    struct turn turn = {.usage = {.arena = &rig.made, .all = true}};
    turn_run(&rig, &turn, start_usage);
    const struct backend_topic_usage *t = turn.usage.topics;
    CHECK(t->partitions[0].start == 1 && t->partitions[0].end == 1 && t->partitions[1].end == 0);
    CHECK_EQ(t->records, 0);
    rig_close(&rig);
}
