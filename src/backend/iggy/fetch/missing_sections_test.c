/* Partitions that Iggy leaves out of a response, although they have messages and the response is small. */
#include "backend/iggy/fetch/reader_test.h"
#include "testing/test.h"

static struct bridge_rig rig;
static struct reader reader;

static void open_with(uint32_t partitions_count, uint32_t sections_max) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", partitions_count);
    fake_lock(&rig.server);
    rig.server.sections_max = sections_max;
    fake_unlock(&rig.server);
}

static void write_to_each(int32_t partitions_count) {
    for (int32_t i = 0; i < partitions_count; i++)
        fake_write(&rig.server, "t", (uint32_t)i, (struct fake_messages){.letter = 'a'});
}

static void fetch_all(int32_t partitions_count, bool is_immediate) {
    reader_init(&reader, &rig, 0);
    reader.read.is_immediate = is_immediate;
    for (int32_t i = 0; i < partitions_count; i++)
        reader_add(&reader, "t", i, 0);
    reader_run(&reader);
}

static void check_each_has_one_record(void) {
    for (int32_t i = 0; i < reader.read.parts_count; i++) {
        CHECK_EQ(reader.parts[i].status, ST_OK);
        CHECK_EQ(reader.parts[i].high_watermark, 1);
        CHECK_EQ(part_records(&reader.parts[i]), 1);
    }
    reader_release(&reader);
}

TEST(a_small_response_has_the_records_of_more_partitions_than_iggy_reads_at_once) { /* D2-47 */
    open_with(300, 0);
    write_to_each(300);
    fetch_all(300, false);
    check_each_has_one_record();
    CHECK(fake_seen(&rig.server, IGGY_CMD_fetch_messages) <= 10);
    CHECK_EQ(fake_polls_count(&rig.server), 0);
    rig_close(&rig);
}

TEST(a_small_response_has_all_records_if_iggy_sends_each_alone) { /* D2-47 */
    open_with(6, 1);
    write_to_each(6);
    fetch_all(6, false);
    check_each_has_one_record();
    rig_close(&rig);
}

/* Iggy would send each first message alone, which takes a round trip for each partition. */
TEST(the_probes_for_several_kept_pages_have_room_for_their_messages) { /* D2-45 */
    enum { MESSAGE_BYTES = 1000 };
    open_with(2, 0);
    fake_lock(&rig.server);
    rig.server.message_bytes = IGGY_MESSAGE_HEADER_BYTES + MESSAGE_BYTES;
    fake_unlock(&rig.server);
    for (uint32_t i = 0; i < 2; i++)
        fake_write(&rig.server, "t", i, (struct fake_messages){.len = MESSAGE_BYTES, .letter = 'a'});

    for (int i = 0; i < 2; i++) {
        fetch_all(2, true);
        check_each_has_one_record();
    }
    fake_lock(&rig.server);
    const uint32_t limit = rig.server.fetch_partition_bytes;
    fake_unlock(&rig.server);
    CHECK(limit > IGGY_BATCH_HEADER_BYTES + IGGY_MESSAGE_HEADER_BYTES + MESSAGE_BYTES &&
          limit < 4 * MESSAGE_BYTES);
    rig_close(&rig);
}

TEST(a_fetch_without_a_wait_finds_other_writers_in_partitions_without_a_section) { /* D2-48 */
    open_with(6, 1);
    fetch_all(6, true);
    CHECK_EQ(reader.read.bytes, 0);
    reader_release(&reader);

    write_to_each(6);
    fetch_all(6, true);
    check_each_has_one_record();
    CHECK_EQ(fake_polls_count(&rig.server), 0);
    rig_close(&rig);
}

/* With several shards, Iggy's wait can overlook an acknowledged write to a partition of another shard. */
TEST(a_fetch_without_a_wait_finds_a_record_that_a_wait_has_left_out) { /* D2-48 */
    open_with(2, 1);
    reader_init(&reader, &rig, 0);
    reader.read.comes_back = true;
    reader_add(&reader, "t", 0, 0);
    reader_add(&reader, "t", 1, 0);
    reader_run(&reader);

    const int fetches = fake_seen(&rig.server, IGGY_CMD_fetch_messages);
    fake_hold(&rig.server, IGGY_CMD_fetch_messages);
    reader_watch_begin(&reader, 1, RIG_WAIT_MS);
    fake_expect(&rig.server, IGGY_CMD_fetch_messages, fetches + 1);
    write_to_each(2);
    fake_let_go(&rig.server);
    CHECK_EQ(reader_watch_end(&reader), ST_OK);
    reader_release(&reader);

    fetch_all(2, true);
    check_each_has_one_record();
    rig_close(&rig);
}

TEST(polls_show_the_ends_of_partitions_without_a_section_if_the_counters_do_not_come) { /* D2-48 */
    open_with(3, 1);
    fetch_all(3, true);
    reader_release(&reader);

    write_to_each(3);
    fake_hold(&rig.server, IGGY_CMD_get_topic);
    fetch_all(3, true);
    check_each_has_one_record();
    fake_let_go(&rig.server);
    rig_close(&rig);
}
