/* Consumers after a crash of the server. Only Iggy clients write, so the gateway sees no write's offset. */
#include "backend/iggy/fetch/reader_test.h"

#include "base/clock.h"
#include "testing/test.h"

#define GAP_END 65537

static struct bridge_rig rig;
static struct reader reader;

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11};

static void write_now(uint32_t count) {
    fake_lock(&rig.server);
    rig.server.now_us = (uint64_t)clock_wall_us();
    fake_unlock(&rig.server);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = count, .letter = 'a'});
}

static struct part_found fetch(uint64_t connection, int64_t offset, bool is_fenced) {
    reader_init(&reader, &rig, 0);
    reader.read.connection = connection;
    reader.read.is_immediate = true;
    struct backend_read_part *p = reader_add(&reader, "t", 0, offset);
    p->is_fenced = is_fenced;
    reader_run(&reader);

    const struct part_found found = {p->status, p->high_watermark, part_base(p), part_records(p)};
    CHECK(found.status || found.records > 0 || found.end == offset); /* D2-47 */
    reader_release(&reader);
    return found;
}

static struct part_found fetch_at(uint64_t connection, int64_t offset) {
    return fetch(connection, offset, false);
}

static void open_empty(uint32_t version) {
    rig_prepare(&rig, (struct rig_options){.version = version});
    rig.settings.beyond_end_ms = 0;
    rig_begin(&rig);
    fake_add_topic(&rig.server, "kafka", "t", 1);
}

/* Connection 1 has read 7 messages, and connection 2 all 10. Then the server keeps the first `kept`. */
static void open_and_crash(uint32_t version, uint64_t kept) {
    open_empty(version);
    write_now(7);
    CHECK_EQ(fetch_at(1, 0).records, 7);
    write_now(3);
    CHECK_EQ(fetch_at(2, 0).records, 10);

    /* The time of a lost connection has whole milliseconds. */
    const int64_t read_ms = clock_ms();
    fake_set_end(&rig.server, "t", 0, kept);
    fake_add_topic(&rig.server, "kafka", "other", 1);
    while (iggy_cluster_troubled_ms(rig.settings.cluster) <= read_ms) {
        fake_hang_up_all(&rig.server);
        (void)read_one(&rig, "other", 0, 1);
    }
}

TEST(a_consumer_continues_behind_a_gap_also_if_no_message_is_left) { /* D2-28 */
    for (size_t i = 0; i < 4 * COUNT_OF(versions); i++) {
        const bool sees_loss = i & 1;
        open_and_crash(versions[i / 4], i & 2 ? 7 : 0);
        for (uint64_t connection = 2; sees_loss && connection <= 3; connection++)
            CHECK_EQ(fetch_at(connection, 10).status, ST_OK);

        fake_set_end(&rig.server, "t", 0, GAP_END);
        write_now(2);
        CHECK_EQ(fetch_at(1, 7).base, GAP_END);
        CHECK_EQ(fetch_at(2, 10).base, GAP_END);
        CHECK(!sees_loss || fetch_at(3, 10).base == GAP_END);
        rig_close(&rig);
    }
}

TEST(only_a_consumer_beyond_the_kept_messages_is_reset_when_offsets_are_reused) { /* D2-28 */
    for (size_t i = 0; i < 4 * COUNT_OF(versions); i++) {
        const bool sees_loss = i & 1;
        open_and_crash(versions[i / 4], 7);
        for (uint64_t connection = 2; sees_loss && connection <= 3; connection++)
            CHECK_EQ(fetch_at(connection, 10).status, ST_OK);

        write_now(i & 2 ? 20 : 1);
        CHECK_EQ(fetch_at(2, 10).status, ST_OUT_OF_RANGE);
        CHECK(!sees_loss || fetch_at(3, 10).status == ST_OUT_OF_RANGE);
        CHECK_EQ(fetch_at(1, 7).base, 7);
        rig_close(&rig);
    }
}

TEST(retention_after_a_lost_connection_is_no_gap) { /* D2-23 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_and_crash(versions[v], 10);
        write_now(20);
        fake_trim(&rig.server, "t", 0, 29);
        CHECK_EQ(fetch_at(2, 10).status, ST_OUT_OF_RANGE);
        rig_close(&rig);
    }
}

TEST(a_reset_is_told_once_but_not_to_a_fenced_fetch) {
    open_and_crash(IGGY_0_11, 7);
    write_now(20);
    CHECK_EQ(fetch(2, 10, true).status, ST_OUT_OF_RANGE);
    CHECK_EQ(fetch_at(2, 10).status, ST_OUT_OF_RANGE);
    CHECK_EQ(fetch_at(2, 10).base, 10);
    rig_close(&rig);
}

/* A Fetch of four partitions: the first ones from 0, the others from 10. Returns the number of resets. */
static int count_resets(int32_t moved_count) {
    int count = 0;
    reader_init(&reader, &rig, 0);
    reader.read.is_immediate = true;
    for (int32_t i = 0; i < 4; i++)
        reader_add(&reader, "t", i, i < moved_count ? 0 : 10);

    reader_run(&reader);
    for (int32_t i = 0; i < 4; i++)
        count += reader.parts[i].status == ST_OUT_OF_RANGE;
    reader_release(&reader);
    return count;
}

TEST(resets_are_repeated_while_the_client_follows_one_in_each_response) { /* D2-28 */
    open_empty(IGGY_0_11);
    fake_grow(&rig.server, "t", 4);
    CHECK_EQ(count_resets(0), 0);

    write_now(20);
    for (uint32_t i = 1; i < 4; i++)
        fake_write(&rig.server, "t", i, (struct fake_messages){.count = 20, .letter = 'a'});
    for (int32_t moved_count = 0; moved_count <= 2; moved_count++)
        CHECK_EQ(count_resets(moved_count), 4 - moved_count);

    CHECK_EQ(count_resets(2), 2);
    CHECK_EQ(count_resets(2), 0);
    rig_close(&rig);
}

TEST(a_consumer_of_a_topic_that_was_recreated_before_the_start_is_reset) { /* D2-28 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_empty(versions[v]);
        CHECK_EQ(fetch_at(1, 10).status, ST_UNAVAILABLE);
        write_now(20);
        CHECK_EQ(fetch_at(1, 10).status, ST_OUT_OF_RANGE);
        rig_close(&rig);
    }
}

TEST(a_consumer_is_not_reset_by_a_server_that_was_only_loading) { /* D2-26 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_empty(versions[v]);
        const int64_t before_us = clock_wall_us();
        CHECK_EQ(fetch_at(1, 10).status, ST_UNAVAILABLE);

        fake_lock(&rig.server);
        rig.server.now_us = (uint64_t)before_us - 1000000;
        fake_unlock(&rig.server);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10, .letter = 'a'});
        write_now(5);
        CHECK_EQ(fetch_at(1, 10).records, 5);
        rig_close(&rig);
    }
}

TEST(a_consumer_that_has_paused_while_its_topic_was_recreated_and_filled_is_reset) { /* D2-28 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_empty(versions[v]);
        write_now(10);
        CHECK_EQ(fetch_at(1, 10).status, ST_OK);

        fake_remove_topic(&rig.server, "t");
        fake_add_topic(&rig.server, "kafka", "t", 1);
        write_now(20);
        CHECK_EQ(fetch_at(1, 10).status, ST_OUT_OF_RANGE);
        CHECK_EQ(fetch_at(2, 10).records, 10);
        rig_close(&rig);
    }
}

TEST(a_fetch_without_a_wait_shows_each_earlier_write_of_another_client) { /* D2-48 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_empty(versions[v]);
        for (int64_t offset = 0; offset < 20; offset++) {
            CHECK_EQ(fetch_at(1, offset).end, offset);
            write_now(1);
            CHECK_EQ(fetch_at(1, offset).base, offset);
        }
        rig_close(&rig);
    }
}
