/* Requests that wait at the server from one Fetch of a client to the next. */
#include "backend/iggy/fetch/reader_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define LONG_MS  20000
#define SHORT_MS 50

static struct bridge_rig rig;
static struct reader reader;

static void open_all(void) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 2);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 5, .letter = 'a'});
}

static void close_all(void) {
    reader_release(&reader);
    rig_close(&rig);
}

static int fetches(void) {
    return fake_seen(&rig.server, IGGY_CMD_fetch_messages);
}

/* A client's Fetch at the end of topic t, which finds nothing. */
static void fetch_begin_of_t(void) {
    reader_init(&reader, &rig, 0);
    reader.read.comes_back = true;
    reader_add(&reader, "t", 0, 5);
    reader_add(&reader, "t", 1, 0);
    reader_run(&reader);
    CHECK_EQ(reader.parts[0].status, ST_OK);
    CHECK_EQ(reader.parts[0].high_watermark, 5);
    CHECK_EQ(reader.parts[1].high_watermark, 0);
    CHECK_EQ(reader.read.bytes, 0);
}

static void fetch_without_records(void) {
    fetch_begin_of_t();
    CHECK_EQ(reader_watch(&reader, 1, SHORT_MS), ST_TIMED_OUT);
    reader_run(&reader);
    CHECK_EQ(reader.read.bytes, 0);
    reader_release(&reader);
}

TEST(a_client_that_asks_again_and_again_waits_with_one_request) {
    open_all();
    for (int i = 0; i < 5; i++)
        fetch_without_records();
    CHECK_EQ(fetches(), 2); /* the first look, and the wait */
    fetch_begin_of_t();
    reader_watch_begin(&reader, 1, LONG_MS);
    fake_write(&rig.server, "t", 1, (struct fake_messages){.count = 3, .letter = 'b'});
    CHECK_EQ(reader_watch_end(&reader), ST_OK);
    reader_run(&reader);
    CHECK_EQ(part_records(&reader.parts[1]), 3);
    CHECK_EQ(fetches(), 2);
    close_all();
}

TEST(messages_between_two_fetches_are_found_by_the_second) {
    open_all();
    fetch_without_records();
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});
    reader_init(&reader, &rig, 0);
    reader.read.comes_back = true;
    reader_add(&reader, "t", 0, 5);
    reader_add(&reader, "t", 1, 0);
    reader_run(&reader);
    if (reader.read.bytes == 0) { /* the answer is under way */
        CHECK_EQ(reader_watch(&reader, 1, LONG_MS), ST_OK);
        reader_run(&reader);
    }
    CHECK_EQ(part_records(&reader.parts[0]), 2);
    close_all();
}

TEST(a_client_that_does_not_come_back_leaves_no_request_behind) {
    open_all();
    fetch_without_records();
    fake_expect_waiting(&rig.server, 1);
    fake_expect_cancels(&rig.server, 1);
    fake_expect_waiting(&rig.server, 0);
    fetch_without_records();
    fake_expect(&rig.server, IGGY_CMD_fetch_messages, 4);
    CHECK_EQ(fetches(), 4);
    fetch_begin_of_t();
    close_all();
}

TEST(of_many_topics_only_the_one_with_new_messages_is_asked_again) {
    enum { TOPICS = 30 };
    static char names[TOPICS][16];
    open_all();
    for (int i = 0; i < TOPICS; i++) {
        snprintf(names[i], sizeof names[i], "m%d", i);
        fake_add_topic(&rig.server, "kafka", names[i], 1);
    }
    int64_t written_ms = 0;
    for (int round = 0, before = 0; round < 3; round++) {
        reader_init(&reader, &rig, 0);
        reader.read.comes_back = true;
        for (int i = 0; i < TOPICS; i++)
            reader_add(&reader, names[i], 0, i == 7 ? 2 * round : 0);
        reader_run(&reader);
        CHECK_EQ(reader.read.bytes, 0);
        int asked = fetches(); /* the topic is asked at once only if its last answer is old by now */
        CHECK(round == 0 ? asked == TOPICS : asked - before <= (clock_ms() - written_ms >= 100));
        reader_watch_begin(&reader, 1, LONG_MS);
        before = asked + (round == 0 ? TOPICS : 1);
        fake_expect(&rig.server, IGGY_CMD_fetch_messages, before);
        written_ms = clock_ms();
        fake_write(&rig.server, names[7], 0, (struct fake_messages){.count = 2, .letter = 'b'});
        CHECK_EQ(reader_watch_end(&reader), ST_OK);
        reader_run(&reader);
        CHECK_EQ(part_records(&reader.parts[7]), 2);
        CHECK(fetches() - before <= (clock_ms() - written_ms >= 100));
        before = fetches();
        reader_release(&reader);
    }
    int looks = fake_seen(&rig.server, IGGY_CMD_get_topic);
    CHECK_EQ(looks, TOPICS);
    rig_close(&rig);
}

TEST(a_deleted_topic_ends_a_long_wait) { /* D2-41 */
    open_all();
    fetch_without_records();
    fetch_begin_of_t();
    reader_watch_begin(&reader, 1, LONG_MS);
    fake_remove_topic(&rig.server, "t");
    CHECK_EQ(reader_watch_end(&reader), ST_OK);
    reader_run(&reader);
    CHECK_EQ(reader.parts[0].status, ST_NOT_FOUND);
    close_all();
}

TEST(a_lost_connection_ends_a_long_wait_and_the_next_one_begins) {
    open_all();
    fetch_without_records();
    fetch_begin_of_t();
    reader_watch_begin(&reader, 1, LONG_MS);
    fake_hang_up_all(&rig.server);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.letter = 'b'});
    do {
        CHECK_EQ(reader_watch_end(&reader), ST_OK);
        reader_run(&reader);
        if (reader.read.bytes == 0)
            reader_watch_begin(&reader, 1, LONG_MS);
    } while (reader.read.bytes == 0);
    CHECK_EQ(part_records(&reader.parts[0]), 1);
    close_all();
}

TEST(a_wait_that_the_server_has_refused_is_ended_and_the_partition_is_asked) {
    open_all();
    fetch_begin_of_t();
    fake_refuse(&rig.server, IGGY_CMD_fetch_messages, IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED, 1);
    reader_watch_begin(&reader, 1, LONG_MS);
    CHECK_EQ(reader_watch_end(&reader), ST_OK);

    int before = fetches();
    reader_run(&reader);
    CHECK_EQ(fetches(), before + 1);
    CHECK_EQ(reader.parts[0].high_watermark, 5);
    close_all();
}

static void fetch_without_memory(void) {
    reader_run(&reader);
    (void)reader_watch(&reader, 1, 30);
    reader_run(&reader);
    reader_release(&reader);
}

TEST(a_long_wait_survives_any_failed_allocation) {
    open_all();
    reader_init(&reader, &rig, 0);
    reader.read.comes_back = true;
    reader_add(&reader, "t", 0, 5);
    test_oom(fetch_without_memory);
    fetch_begin_of_t();
    close_all();
}

TEST(a_stop_ends_waits_with_and_without_a_client) { /* */
    open_all();
    fetch_without_records();
    fake_expect_waiting(&rig.server, 1);
    rig_close(&rig);
    open_all();
    fetch_begin_of_t();
    reader_watch_begin(&reader, 1, (int64_t)2 * LONG_MS);
    fake_expect_waiting(&rig.server, 1);
    rig_stop(&rig);
    CHECK_EQ(reader_watch_end(&reader), ST_OK);
    close_all();
}
