/* FETCH_BELOW_START=auto (D2-79). */
#include "backend/iggy/fetch/reader_test.h"
#include "testing/test.h"

#define START 65537

static struct bridge_rig rig;

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11};

/* The topic "t" has two messages from START on. key NULL: it has no setting. */
static void open_with_gap(uint32_t version, int32_t replicas_count, const char *key, const char *value) {
    rig_prepare(&rig, (struct rig_options){.version = version});
    rig.settings.below_start = BELOW_START_AUTO;
    rig_begin(&rig);

    struct backend_setting setting = {key ? str_of(key) : STR_NULL, key ? str_of(value) : STR_NULL};
    struct backend_create_part part = {.topic = STR("t"),
                                       .partitions_count = 1,
                                       .replicas_count = replicas_count,
                                       .settings = &setting,
                                       .settings_count = key != NULL};
    struct turn turn = {.create = {.parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_create);
    CHECK_EQ(part.status, ST_OK);

    fake_set_end(&rig.server, "t", 0, START);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'a'});
}

static void check_at(int64_t offset, enum status st) {
    const struct counter *counter = &rig.bridge->per_loop[0].metrics.fetches_below_start;
    const int64_t count_before = counter_get(counter);

    const struct part_found found = read_one(&rig, "t", 0, offset);
    CHECK_EQ(found.status, st);
    CHECK_EQ(found.base, st ? -1 : START);
    CHECK_EQ(counter_get(counter) - count_before, !st && offset < START);
}

TEST(without_retention_every_offset_below_the_start_gets_the_first_record) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_gap(versions[v], 1, NULL, NULL);
        check_at(0, ST_OK);
        check_at(900, ST_OK);
        check_at(START, ST_OK);
        check_at(-1, ST_OUT_OF_RANGE);
        rig_close(&rig);
    }
}

/* The page that offset 0 has got is in the cache when the second consumer asks. */
TEST(with_retention_only_offset_0_gets_the_first_record) {
    const char *const keys[] = {"retention.ms", "retention.bytes"};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        for (size_t k = 0; k < COUNT_OF(keys); k++) {
            open_with_gap(versions[v], 1, keys[k], "5000000");
            check_at(0, ST_OK);
            check_at(900, ST_OUT_OF_RANGE);
            check_at(0, ST_OK);
            rig_close(&rig);
        }
    }
}

static int64_t latest_of(uint64_t connection) {
    struct backend_offset_part part = {.topic = STR("t"), .kind = OFFSET_LATEST};
    struct turn turn = {.offsets = {.parts = &part, .parts_count = 1, .connection = connection}};
    turn_run(&rig, &turn, start_offsets);
    CHECK_EQ(part.status, ST_OK);
    return part.offset;
}

static int64_t latest_after_fetch(uint64_t connection, int64_t offset, enum status st) {
    static struct reader reader;
    reader_init(&reader, &rig, 0);
    reader.read.connection = connection;
    const struct backend_read_part *part = reader_add(&reader, "t", 0, offset);

    reader_run(&reader);
    CHECK_EQ(part->status, st);
    reader_release(&reader);
    return latest_of(connection);
}

TEST(the_end_is_true_after_retention_has_overtaken_a_consumer) { /* D2-79, D3-1 */
    const char *const keys[] = {"retention.ms", "retention.bytes"};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        for (size_t k = 0; k < COUNT_OF(keys); k++) {
            open_with_gap(versions[v], 1, keys[k], "5000000");
            fake_trim(&rig.server, "t", 0, START + 1);
            CHECK_EQ(latest_after_fetch(1, 900, ST_OUT_OF_RANGE), START + 2);
            CHECK_EQ(latest_after_fetch(1, START, ST_OUT_OF_RANGE), START + 2);
            rig_close(&rig);
        }
    }
}

TEST(the_end_is_true_again_when_retention_passes_the_gap_during_a_reset) { /* D2-79, D3-1 */
    open_with_gap(IGGY_0_11, 1, "retention.ms", "5000000");
    CHECK_EQ(latest_after_fetch(1, 900, ST_OUT_OF_RANGE), START);

    fake_trim(&rig.server, "t", 0, START + 1);
    CHECK_EQ(latest_of(1), START + 2);
    fake_trim(&rig.server, "t", 0, START + 2);
    CHECK_EQ(latest_of(1), START + 2);
    rig_close(&rig);
}

TEST(only_the_reset_behind_the_gap_of_a_crash_finds_the_first_record) { /* D2-54 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_gap(versions[v], 1, "retention.ms", "5000000");
        CHECK_EQ(latest_after_fetch(1, 900, ST_OUT_OF_RANGE), START);
        CHECK_EQ(latest_of(2), START + 2);
        CHECK_EQ(latest_after_fetch(1, START, ST_OK), START + 2);
        CHECK_EQ(latest_after_fetch(0, 900, ST_OUT_OF_RANGE), START + 2); /* the console */

        rig.settings.below_start = BELOW_START_ERROR;
        rig_restart(&rig, versions[v]);
        CHECK_EQ(latest_after_fetch(1, 900, ST_OUT_OF_RANGE), START + 2);
        rig_close(&rig);
    }
}

TEST(a_cached_page_is_cut_at_the_start_and_at_the_consumers_limit) {
    static struct reader reader;
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_gap(versions[v], 1, NULL, NULL);
        check_at(START, ST_OK);

        for (int64_t start = START; start < START + 2; start++) {
            fake_trim(&rig.server, "t", 0, (uint64_t)start);
            reader_init(&reader, &rig, 0);
            struct backend_read_part *part = reader_add(&reader, "t", 0, 0);
            part->bytes_max = 1;

            reader_run(&reader);
            CHECK_EQ(part_base(part), start);
            CHECK_EQ(part_records(part), 1);
            reader_release(&reader);
        }
        rig_close(&rig);
    }
}

TEST(a_partition_with_several_replicas_has_no_gap_at_its_start) {
    open_with_gap(IGGY_0_12_2, 3, NULL, NULL);
    check_at(0, ST_OUT_OF_RANGE);
    CHECK_EQ(latest_after_fetch(1, 900, ST_OUT_OF_RANGE), START + 2);
    rig_close(&rig);
}

TEST(a_persisted_partition_has_a_gap_at_its_start_only_before_iggy_0_10) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_gap(versions[v], 1, "flush.messages", "1");
        check_at(0, versions[v] == IGGY_0_12_2 ? ST_OUT_OF_RANGE : ST_OK);
        rig_close(&rig);
    }
}
