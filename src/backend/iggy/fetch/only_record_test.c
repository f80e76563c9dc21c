/* A partition whose only record has expired. Its counters and its polls look like those of a new one (D3-8). */
#include "backend/iggy/fetch/reader_test.h"
#include "testing/test.h"

static struct bridge_rig rig;

static void open_with_record(void) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.letter = 'a'});
}

static int64_t offset_of(enum backend_offset_kind kind) {
    struct backend_offset_part part = {.topic = STR("t"), .kind = kind};
    struct turn turn = {.offsets = {.parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_offsets);
    CHECK_EQ(part.status, ST_OK);
    return part.offset;
}

TEST(start_and_end_are_1_after_the_only_record_has_expired) {
    for (int i = 0; i < 4; i++) {
        const bool has_seen_record = i / 2;
        open_with_record();
        if (has_seen_record)
            CHECK_EQ(read_one(&rig, "t", 0, 0).records, 1);

        fake_trim(&rig.server, "t", 0, 1);
        CHECK_EQ(offset_of(i % 2 ? OFFSET_LATEST : OFFSET_EARLIEST), 1);
        CHECK_EQ(offset_of(OFFSET_BY_TIME), -1);
        rig_close(&rig);
    }
}

TEST(a_consumer_behind_the_expired_only_record_is_at_the_end) {
    open_with_record();
    fake_trim(&rig.server, "t", 0, 1);
    const struct part_found found = read_one(&rig, "t", 0, 1);
    CHECK_EQ(found.status, ST_OK);
    CHECK_EQ(found.end, 1);

    fake_write(&rig.server, "t", 0, (struct fake_messages){.letter = 'b'});
    CHECK_EQ(read_one(&rig, "t", 0, 1).base, 1);
    rig_close(&rig);
}

TEST(a_consumer_at_the_expired_only_record_is_out_of_range) { /* D2-23 */
    open_with_record();
    fake_trim(&rig.server, "t", 0, 1);
    CHECK_EQ(read_one(&rig, "t", 0, 0).status, ST_OUT_OF_RANGE);
    rig_close(&rig);
}

TEST(the_end_behind_a_kept_only_record_costs_one_read) {
    open_with_record();
    CHECK_EQ(offset_of(OFFSET_LATEST), 1);
    CHECK_EQ(fake_polls_count(&rig.server) + fake_seen(&rig.server, IGGY_CMD_fetch_messages), 1);
    rig_close(&rig);
}

TEST(the_end_of_a_new_partition_costs_one_read) {
    enum { PARTITIONS = 100 };
    static struct backend_offset_part parts[PARTITIONS];
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", PARTITIONS);
    for (int32_t i = 0; i < PARTITIONS; i++)
        parts[i] = (struct backend_offset_part){.topic = STR("t"), .partition = i, .kind = OFFSET_LATEST};

    struct turn turn = {.offsets = {.parts = parts, .parts_count = PARTITIONS}};
    turn_run(&rig, &turn, start_offsets);
    for (int32_t i = 0; i < PARTITIONS; i++)
        CHECK(parts[i].status == ST_OK && parts[i].offset == 0);
    CHECK_EQ(fake_polls_count(&rig.server) + fake_seen(&rig.server, IGGY_CMD_fetch_messages), PARTITIONS);
    rig_close(&rig);
}
