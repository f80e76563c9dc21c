/* On a single server, one partition whose reads get no response (D2-29). */
#include "backend/iggy/fetch/reader_test.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;
static struct reader reader;

static void write_to(const char *topic, uint32_t partition) {
    fake_write(&rig.server, topic, partition, (struct fake_messages){.letter = 'a'});
}

/* Partition 0 of t has a record, and does not answer. */
static void open_all(void) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 3);
    fake_add_topic(&rig.server, "kafka", "u", 1);
    write_to("t", 0);
    fake_lock(&rig.server);
    fake_topic_named(&rig.server, "t")->unanswered[0] = true;
    fake_unlock(&rig.server);
}

static void close_all(void) {
    reader_release(&reader);
    rig_close(&rig);
}

static void fetch_t(int64_t offset_of_1) {
    reader_init(&reader, &rig, 0);
    reader.read.connection = 1;
    reader_add(&reader, "t", 0, 0);
    reader_add(&reader, "t", 1, offset_of_1);
    reader_add(&reader, "t", 2, 0);
    reader_run(&reader);
}

TEST(the_other_partitions_of_a_topic_are_served_beside_one_that_does_not_answer) {
    open_all();
    write_to("t", 1);
    fetch_t(0);
    CHECK_EQ(reader.parts[0].status, ST_UNAVAILABLE);
    CHECK_EQ(part_records(&reader.parts[1]), 1);
    CHECK(reader.parts[2].status == ST_OK && reader.parts[2].high_watermark == 0);
    reader_release(&reader);

    /* The next Fetch finds the first read still under way, and names only the other partitions. */
    const int fetches = fake_seen(&rig.server, IGGY_CMD_fetch_messages);
    write_to("t", 1);
    fetch_t(1);
    CHECK_EQ(reader.parts[0].status, ST_UNAVAILABLE);
    CHECK_EQ(part_base(&reader.parts[1]), 1);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_fetch_messages), fetches + 1);
    close_all();
}

/* Without the rule, the round would last until the read has failed, and the next round would send another. */
TEST(another_topic_is_served_while_the_read_of_a_partition_is_still_unanswered) {
    open_all();
    write_to("u", 0);
    reader_init(&reader, &rig, 0);
    reader_add(&reader, "t", 0, 0);
    reader_add(&reader, "u", 0, 0);
    for (int round = 0; round < 2; round++) {
        reader_run(&reader);
        CHECK_EQ(reader.parts[0].status, ST_UNAVAILABLE);
        CHECK_EQ(part_records(&reader.parts[1]), 1);
    }
    CHECK(fake_seen(&rig.server, IGGY_CMD_fetch_messages) <= 3); /* one for t, and one for u in each round */
    close_all();
}

/* ---- waits at the server ---- */

#define WAIT_MS 20000 /* less than Iggy would wait */

static void wait_begin(const char *const *topics, int count) {
    reader_init(&reader, &rig, 0);
    reader.read.comes_back = true;
    for (int i = 0; i < 2 * count; i++)
        reader_add(&reader, topics[i / 2], i % 2, 0);
    reader_run(&reader);
    reader_watch_begin(&reader, 1, WAIT_MS);
    fake_expect_waiting(&rig.server, count);
}

static void open_waiting(int count) {
    static const char *const topics[] = {"t", "a", "b", "c", "d", "e", "f", "g"};
    rig_open(&rig, (struct rig_options){0});
    for (int i = 0; i < count; i++)
        fake_add_topic(&rig.server, "kafka", topics[i], 2);
    wait_begin(topics, count);
}

/* The read of partition 0 ends Iggy's wait and hangs. Partition 1 is then read without waiting for it again. */
static void check_wait_passes_partition(void) {
    fake_lock(&rig.server);
    fake_topic_named(&rig.server, "t")->unanswered[0] = true;
    fake_unlock(&rig.server);
    write_to("t", 0);
    write_to("t", 1);
    CHECK_EQ(reader_watch_end(&reader), ST_OK);

    const int fetches = fake_seen(&rig.server, IGGY_CMD_fetch_messages);
    reader_run(&reader);
    CHECK_EQ(reader.parts[0].status, ST_UNAVAILABLE);
    CHECK(fake_seen(&rig.server, IGGY_CMD_fetch_messages) <= fetches + 2);

    /* The counters may have come between the two writes. */
    if (reader.read.bytes == 0) {
        CHECK_EQ(reader_watch(&reader, 1, WAIT_MS), ST_OK);
        reader_run(&reader);
    }
    CHECK_EQ(part_records(&reader.parts[1]), 1);
    close_all();
}

TEST(a_partition_that_does_not_answer_hides_no_record_from_a_wait) {
    open_waiting(1);
    check_wait_passes_partition();
}

TEST(one_listing_checks_the_waits_for_many_topics) {
    open_waiting(8);
    fake_expect(&rig.server, IGGY_CMD_get_topics, 1);
    const int lookups = fake_seen(&rig.server, IGGY_CMD_get_topic);
    fake_expect(&rig.server, IGGY_CMD_get_topics, 3);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topic), lookups);
    check_wait_passes_partition();
}

TEST(waits_are_checked_without_the_permission_to_list_topics) {
    open_waiting(8);
    fake_refuse(&rig.server, IGGY_CMD_get_topics, IGGY_ERR_UNAUTHORIZED, INT32_MAX);
    check_wait_passes_partition();
}

TEST(a_wait_and_the_gateway_can_end_while_its_check_is_under_way) {
    for (int count = 1; count <= 8; count += 7) {
        const uint32_t command = count == 1 ? IGGY_CMD_get_topic : IGGY_CMD_get_topics;
        open_waiting(count);
        const int seen = fake_seen(&rig.server, command);
        fake_hold(&rig.server, command);
        fake_expect(&rig.server, command, seen + 1);
        write_to("t", 1);
        CHECK_EQ(reader_watch_end(&reader), ST_OK);
        close_all();
    }
}
