#include "backend/iggy/fetch/reader_test.h"

#include "backend/iggy/pages/page_request.h"
#include "base/clock.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"
#include "testing/test.h"

static struct bridge_rig rig;
static struct reader reader;

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11}; /* fetches, polls */

static void open_with(uint32_t version, const char *topic, uint32_t partitions) {
    rig_open(&rig, (struct rig_options){.version = version});
    fake_add_topic(&rig.server, "kafka", topic, partitions);
}

static struct part_found read_at(int64_t offset) {
    return read_one(&rig, "t", 0, offset);
}

static void check_at(int64_t offset, enum status st, int64_t end, int64_t base, int32_t records) {
    struct part_found found = read_at(offset);
    CHECK_EQ(found.status, st);
    CHECK_EQ(found.end, end);
    CHECK_EQ(found.base, base);
    CHECK_EQ(found.records, records);
}

/* ---- offsets ---- */

TEST(messages_are_read_as_records_from_the_offset_on) { /* D2-10, D2-12, D2-22 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 3, .letter = 'a'});
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});
        check_at(0, ST_OK, 5, 0, 5);
        check_at(2, ST_OK, 5, 2, 3);
        check_at(4, ST_OK, 5, 4, 1);
        check_at(5, ST_OK, 5, -1, 0);
        rig_close(&rig);
    }
}

static void age_view(struct bridge_loop *l, void *arg) {
    struct topic_metadata *v = metadata_cached(l, STR("t"), NULL);
    if (v)
        v->requested_ms -= *(const int64_t *)arg;
}

/* Makes the cached metadata this much older. */
static void pass_ms(int64_t ms) {
    rig_run(&rig, age_view, &ms);
}

/* get_topic and polls return the same for no message and for one. */
TEST(an_empty_partition_ends_at_0_and_one_with_one_message_at_1) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        check_at(0, ST_OK, 0, -1, 0);
        /* D2-26: Iggy shows an empty partition also while it loads one */
        check_at(1, ST_UNAVAILABLE, -1, -1, 0);
        check_at(2, ST_UNAVAILABLE, -1, -1, 0);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.letter = 'a'});
        pass_ms(101);
        check_at(0, ST_OK, 1, 0, 1);
        check_at(1, ST_OK, 1, -1, 0);
        check_at(2, ST_UNAVAILABLE, -1, -1, 0);
        rig_close(&rig);
    }
}

TEST(an_offset_beyond_the_end_or_below_0_is_out_of_range) { /* D2-21, D2-26 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 3, .letter = 'a'});
        check_at(4, ST_OUT_OF_RANGE, -1, -1, 0);
        check_at(INT64_MAX, ST_OUT_OF_RANGE, -1, -1, 0);
        check_at(-1, ST_OUT_OF_RANGE, -1, -1, 0);
        rig_close(&rig);
    }
}

TEST(an_offset_below_the_oldest_message_is_out_of_range_unless_it_is_to_be_read) { /* D2-23, D2-24 */
    for (size_t v = 0; v < COUNT_OF(versions); v++)
        for (int below = 0; below <= 1; below++) {
            rig_prepare(&rig, (struct rig_options){.version = versions[v]});
            rig.settings.below_start = below ? BELOW_START_READ : BELOW_START_ERROR;
            rig_begin(&rig);
            fake_add_topic(&rig.server, "kafka", "t", 1);
            fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 9, .letter = 'a'});
            fake_trim(&rig.server, "t", 0, 4);
            if (below)
                check_at(1, ST_OK, 9, 4, 5);
            else
                check_at(1, ST_OUT_OF_RANGE, -1, -1, 0);
            check_at(4, ST_OK, 9, 4, 5);
            fake_trim(&rig.server, "t", 0, 9); /* nothing is kept */
            check_at(1, below ? ST_OK : ST_OUT_OF_RANGE, below ? 9 : -1, -1, 0);
            check_at(9, ST_OK, 9, -1, 0);
            check_at(10, ST_OUT_OF_RANGE, -1, -1, 0);
            rig_close(&rig);
        }
}

TEST(an_empty_poll_below_the_end_is_not_the_end) { /* D2-25 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 9, .letter = 'a'});
        fake_mute(&rig.server, "t", 0, true);
        check_at(3, ST_UNAVAILABLE, -1, -1, 0);
        fake_mute(&rig.server, "t", 0, false);
        check_at(3, ST_OK, 9, 3, 6);
        rig_close(&rig);
    }
}

TEST(a_read_in_a_gap_returns_the_next_records) { /* D2-23 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 3, .letter = 'a'});
        fake_set_end(&rig.server, "t", 0, 65537);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});
        check_at(1, ST_OK, 65539, 1, 4);
        check_at(3, ST_OK, 65539, 65537, 2);
        check_at(65536, ST_OK, 65539, 65537, 2);
        fake_trim(&rig.server, "t", 0, 2);
        check_at(1, ST_OUT_OF_RANGE, -1, -1, 0);
        check_at(3, ST_OK, 65539, 65537, 2);
        rig_close(&rig);
    }
}

TEST(a_write_after_a_purge_resets_the_consumer_even_if_it_passes_its_offset) { /* D2-28 */
    open_with(IGGY_0_11, "t", 1);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.records_count = 5})), ST_OK);
    fake_set_end(&rig.server, "t", 0, 0);
    check_at(5, ST_OK, 5, -1, 0); /* the server may be loading the partition */
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.records_count = 6})), ST_OK);
    check_at(5, ST_OUT_OF_RANGE, -1, -1, 0);
    pass_ms(101);
    check_at(0, ST_OK, 6, 0, 6);
    check_at(5, ST_OK, 6, 5, 1);
    rig_close(&rig);
}

TEST(partitions_without_room_have_their_true_end_and_get_their_turn) { /* D2-29 */
    enum { PARTITIONS = 5 };
    unsigned served = 0;
    open_with(IGGY_0_12_2, "t", PARTITIONS + 1);
    CHECK_EQ(read_one(&rig, "t", PARTITIONS, 0).status, ST_OK); /* the cached metadata show no message */
    pass_ms(1);
    for (uint32_t i = 0; i < PARTITIONS; i++)
        fake_write(&rig.server, "t", i, (struct fake_messages){.count = 3, .len = 1000, .letter = 'a'});

    for (int round = 0; round < 30; round++) {
        reader_init(&reader, &rig, 0);
        reader.read.bytes_max = 1000;
        for (int32_t i = 0; i < PARTITIONS; i++)
            reader_add(&reader, "t", i, 0);
        reader_run(&reader);
        for (int32_t i = 0; i < PARTITIONS; i++) {
            CHECK_EQ(reader.parts[i].high_watermark, 3);
            served |= (unsigned)part_records(&reader.parts[i]) << i;
        }
        reader_release(&reader);
    }
    CHECK_EQ(served, (1U << PARTITIONS) - 1);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_poll_messages), 0); /* the counters show the ends */
    rig_close(&rig);
}

/* ---- missing topics and partitions ---- */

static enum status look_up(struct str name, struct uuid id, struct backend_topic *out) {
    struct backend_topics_part part = {.topic = name, .id = id};
    struct turn turn = {.topics = {.parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_topics);
    *out = part.found;
    return part.status;
}

static struct uuid id_of(const char *topic) {
    struct backend_topic found;
    CHECK_EQ(look_up(str_of(topic), (struct uuid){{0}}, &found), ST_OK);
    return found.id;
}

static struct part_found read_by_id(struct uuid id, int32_t partition, int64_t offset) {
    reader_init(&reader, &rig, 0);
    struct backend_read_part *p = reader_add(&reader, "", partition, offset);
    p->topic = STR_NULL;
    p->id = id;
    reader_run(&reader);
    struct part_found found = {.status = p->status, .end = p->high_watermark, .base = part_base(p)};
    reader_release(&reader);
    return found;
}

TEST(topics_and_partitions_that_are_missing_are_not_found) { /* D2-20 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 2);
        CHECK_EQ(read_one(&rig, "t", 2, 0).status, ST_NOT_FOUND);
        CHECK_EQ(read_one(&rig, "t", -1, 0).status, ST_NOT_FOUND);
        CHECK_EQ(read_one(&rig, "u", 0, 0).status, ST_NOT_FOUND);
        CHECK_EQ(read_by_id((struct uuid){{1}}, 0, 0).status, ST_UNKNOWN_ID);
        struct uuid id = id_of("t");
        CHECK_EQ(read_by_id(id, 2, 0).status, ST_NOT_FOUND);
        fake_write(&rig.server, "t", 1, (struct fake_messages){.count = 3, .letter = 'a'});
        CHECK_EQ(read_by_id(id, 1, 1).base, 1);
        fake_remove_topic(&rig.server, "t");
        struct part_found found = {0};
        for (int i = 0; i < 2; i++) /* 0.11 has seen it less than 100 ms ago, but polls it */
            found = read_by_id(id, 1, 1);
        CHECK_EQ(found.status, ST_UNKNOWN_ID);
        CHECK_EQ(read_one(&rig, "t", 1, 1).status, ST_NOT_FOUND);
        rig_close(&rig);
    }
}

TEST(a_partition_that_was_added_since_the_last_lookup_is_found) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        check_at(0, ST_OK, 0, -1, 0);
        fake_grow(&rig.server, "t", 4);
        fake_write(&rig.server, "t", 3, (struct fake_messages){.letter = 'a'});
        CHECK_EQ(read_one(&rig, "t", 3, 0).records, 1);
        rig_close(&rig);
    }
}

TEST(a_recreated_topic_is_read_by_name_but_not_by_its_old_id) { /* 87 */
    open_with(IGGY_0_12_2, "t", 1);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 5, .letter = 'a'});
    check_at(3, ST_OK, 5, 3, 2);
    struct uuid id = id_of("t");
    fake_remove_topic(&rig.server, "t");
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});
    check_at(0, ST_OK, 2, 0, 2);
    check_at(3, ST_OUT_OF_RANGE, -1, -1, 0);
    CHECK_EQ(read_by_id(id, 0, 0).status, ST_UNKNOWN_ID);
    rig_close(&rig);
}

TEST(metadata_that_the_server_always_calls_outdated_are_refreshed_once) {
    open_with(IGGY_0_12_2, "t", 1);
    fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_NOT_PRIMARY);
    check_at(0, ST_UNAVAILABLE, -1, -1, 0);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_fetch_messages), 2);
    rig_close(&rig);
}

/* ---- errors ---- */

TEST(each_partition_has_its_own_error) { /* F */
    static const struct {
        uint32_t code;
        enum status status;
    } rows[] = {{0, ST_OK},
                {IGGY_ERR_UNAUTHORIZED, ST_DENIED},
                {IGGY_ERR_NOT_CONNECTED, ST_UNAVAILABLE},
                {IGGY_ERR_PARTITION_NOT_FOUND, ST_NOT_FOUND},
                {IGGY_ERR_INVALID_OFFSET, ST_REFUSED},
                {0, ST_OK}};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", COUNT_OF(rows));
        reader_init(&reader, &rig, 0);
        for (size_t i = 0; i < COUNT_OF(rows); i++) {
            fake_write(&rig.server, "t", (uint32_t)i, (struct fake_messages){.count = 2, .letter = 'a'});
            reader_add(&reader, "t", (int32_t)i, 1);
        }
        id_of("t");
        for (size_t i = 0; i < COUNT_OF(rows); i++)
            fake_refuse_part(&rig.server, "t", (uint32_t)i, rows[i].code);
        reader_run(&reader);
        for (size_t i = 0; i < COUNT_OF(rows); i++) {
            CHECK_EQ(reader.parts[i].status, rows[i].status);
            CHECK_EQ(reader.parts[i].high_watermark, rows[i].code ? -1 : 2);
            CHECK_EQ(part_records(&reader.parts[i]), rows[i].code ? 0 : 1);
        }
        reader_release(&reader);
        rig_close(&rig);
    }
}

/* Otherwise the client would take the records before the second batch for deleted, and go on somewhere else. */
TEST(a_malformed_first_batch_is_an_error_and_not_a_gap) {
    uint8_t bytes[2 * (IGGY_BATCH_HEADER_BYTES + IGGY_MESSAGE_HEADER_BYTES + 1)];
    struct page_head head;
    struct request_part part = {0};
    for (size_t i = 0; i < 2; i++) {
        struct iggy_batch_builder b = {0};
        struct iggy_batch batch;
        struct bytes built;
        uint8_t *payload;
        CHECK_EQ(iggy_batch_builder_init(&b, 1, 0), ST_OK);
        CHECK_EQ(iggy_batch_builder_add(&b, NULL, 1, 1, 0, &payload), ST_OK);
        *payload = 'a';
        iggy_batch_builder_finish(&b, &built);
        CHECK_EQ(iggy_batch_read(built, true, &batch), ST_OK);
        CHECK_EQ(built.len, (int32_t)sizeof bytes / 2);
        memcpy(bytes + i * sizeof bytes / 2, built.ptr, sizeof bytes / 2);
        batch.base_offset = i;
        iggy_batch_write_header(bytes + i * sizeof bytes / 2, &batch);
        iggy_batch_builder_release(&b);
    }
    const struct message_page page = {.messages = {bytes, sizeof bytes}, .count = 2, .last_offset = 1};
    CHECK(page_head(&page, &head));
    bytes[IGGY_BATCH_HEADER_BYTES + IGGY_MESSAGE_HEADER_BYTES - 1] = 1; /* is always 0 */
    request_part_answer(&part, &page);
    CHECK_EQ(part.status, ST_REFUSED);
}

TEST(a_read_survives_a_lost_connection) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'a'});
        fake_refuse(&rig.server,
                    versions[v] == IGGY_0_12_2 ? IGGY_CMD_fetch_messages : IGGY_CMD_poll_messages, 0, 1);
        check_at(0, ST_OK, 2, 0, 2);
        rig_close(&rig);
    }
}

TEST(a_read_ends_with_its_deadline_whatever_the_server_does) { /* D2-30 */
    static const uint32_t silent[] = {IGGY_CMD_get_topic, IGGY_CMD_fetch_messages, IGGY_CMD_poll_messages};
    for (size_t v = 0; v < COUNT_OF(versions); v++)
        for (size_t i = 0; i < COUNT_OF(silent); i++) {
            open_with(versions[v], "t", 1);
            fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'a'});
            fake_hold(&rig.server, silent[i]);
            reader_init(&reader, &rig, 0);
            bool used = (silent[i] == IGGY_CMD_get_topic) ||
                        (versions[v] == IGGY_0_12_2) == (silent[i] == IGGY_CMD_fetch_messages);
            if (used)
                reader.patience_ms = 100;
            reader_add(&reader, "t", 0, 0);
            reader_run(&reader);
            CHECK_EQ(reader.parts[0].status, used ? ST_UNAVAILABLE : ST_OK);
            reader_release(&reader);
            rig_close(&rig);
        }
}

TEST(a_refused_login_has_its_own_status) {
    open_with(IGGY_0_12_2, "t", 1);
    fake_lock(&rig.server);
    rig.server.password = "changed";
    fake_unlock(&rig.server);
    CHECK_EQ(read_at(0).status, ST_LOGIN_REFUSED);
    rig_close(&rig);
}

TEST(old_metadata_serve_for_30_s_but_do_not_prove_the_end) { /* D2-51 */
    open_with(IGGY_0_11, "t", 1);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'a'});
    check_at(2, ST_OK, 2, -1, 0);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_poll_messages), 0);
    pass_ms(25000);
    fake_refuse(&rig.server, IGGY_CMD_get_topic, IGGY_ERR_NOT_CONNECTED, 100);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 3, .letter = 'b'});
    check_at(2, ST_OK, 5, 2, 3);
    pass_ms(25000);
    CHECK_EQ(read_at(2).status, ST_UNAVAILABLE);
    rig_close(&rig);
}

TEST(known_topics_stay_known_while_the_server_is_away) { /* as a broker answers from what it knows */
    struct backend_topic found;
    open_with(IGGY_0_12_2, "t", 3);
    struct uuid id = id_of("t");
    fake_refuse(&rig.server, IGGY_CMD_get_topic, IGGY_ERR_NOT_CONNECTED, 100);
    pass_ms(3600000);
    CHECK_EQ(look_up(STR("t"), id, &found), ST_OK);
    CHECK_EQ(found.partitions_count, 3);
    CHECK_EQ(look_up(STR_NULL, id, &found), ST_OK);
    CHECK(str_equal(found.name, STR("t")));
    CHECK_EQ(look_up(STR("u"), id, &found), ST_UNAVAILABLE);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topic), 4);
    rig_close(&rig);
}

/* ---- limits ---- */

TEST(records_respect_the_limit_of_bytes_but_the_first_always_comes) { /* D2-33, D2-34 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 3);
        for (uint32_t i = 0; i < 3; i++)
            for (int k = 0; k < 3; k++)
                fake_write(&rig.server, "t", i,
                           (struct fake_messages){.count = 3, .len = 1000, .letter = 'a'});
        rig.server.message_bytes = 1100;
        reader_init(&reader, &rig, 0);
        for (int32_t i = 0; i < 3; i++)
            reader_add(&reader, "t", i, 0);
        reader.parts[0].bytes_max = 2500;
        reader.read.bytes_max = 6000;
        reader_run(&reader);
        CHECK_EQ(part_records(&reader.parts[0]), 2);
        CHECK(part_records(&reader.parts[1]) >= 2);
        CHECK(reader.read.bytes <= 6000);
        for (int32_t i = 0; i < 3; i++)
            CHECK_EQ(reader.parts[i].high_watermark, 9);
        reader_release(&reader);

        reader_init(&reader, &rig, 0);
        for (int32_t i = 0; i < 3; i++)
            reader_add(&reader, "t", i, 0);
        reader.read.bytes_max = 1;
        reader.read.connection = 1; /* a new one begins with its own order */
        reader_run(&reader);
        CHECK_EQ(part_records(&reader.parts[0]), 1);
        CHECK_EQ(reader.read.bytes, reader.parts[0].bytes);
        for (int32_t i = 0; i < 3; i++)
            CHECK_EQ(reader.parts[i].status, ST_OK);
        reader_release(&reader);
        rig_close(&rig);
    }
}

TEST(room_that_a_small_page_leaves_is_filled_within_the_limit) { /* D2-47 */
    enum { PARTITIONS = 20 };
    open_with(IGGY_0_11, "t", PARTITIONS);
    rig.server.message_bytes = 10000;
    reader_init(&reader, &rig, 0);
    reader.read.bytes_max = 10000;
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        fake_write(&rig.server, "t", i, (struct fake_messages){.len = i ? 9000 : 1, .letter = 'a'});
        reader_add(&reader, "t", (int32_t)i, 0);
    }

    reader_run(&reader);
    for (int i = 0; i < PARTITIONS; i++) {
        CHECK_EQ(reader.parts[i].status, ST_OK);
        CHECK_EQ(part_records(&reader.parts[i]), i < 2);
    }
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_poll_messages), 2);
    reader_release(&reader);
    rig_close(&rig);
}

/* The first three pages need two slices on the loop. The fourth is too large for a slice. */
TEST(pages_are_converted_in_slices_and_in_the_work_pool) {
    static const uint32_t counts[] = {600, 600, 600, 2000, 10};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", COUNT_OF(counts));
        rig.server.message_bytes = 1100;
        reader_init(&reader, &rig, 0);
        reader.read.bytes_max = 16 << 20;
        for (uint32_t i = 0; i < COUNT_OF(counts); i++) {
            const struct fake_messages messages = {.count = counts[i], .len = 1000, .letter = 'a'};
            fake_write(&rig.server, "t", i, messages);
            reader_add(&reader, "t", (int32_t)i, 1)->bytes_max = 4 << 20;
        }

        for (int round = 0; round < 2; round++) {
            reader_run(&reader);
            for (uint32_t i = 0; i < COUNT_OF(counts); i++) {
                CHECK_EQ(part_base(&reader.parts[i]), 1);
                CHECK_EQ(part_records(&reader.parts[i]), counts[i] - 1);
            }
        }
        reader_release(&reader);
        rig_close(&rig);
    }
}

/* A poll of 0.11 limits the number of messages, not the bytes. */
TEST(a_page_that_is_too_large_is_truncated) { /* D2-80 */
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11, .response_bytes_max = 4096});
    fake_add_topic(&rig.server, "kafka", "t", 2);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 1000, .letter = 'a'});
    fake_write(&rig.server, "t", 1, (struct fake_messages){.count = 1000, .letter = 'a'});
    reader_init(&reader, &rig, 0);
    reader_add(&reader, "t", 0, 10);
    reader_add(&reader, "t", 1, 900);
    reader_run(&reader);
    CHECK(part_records(&reader.parts[0]) >= 1);
    CHECK(part_records(&reader.parts[1]) >= 1);
    CHECK(part_records(&reader.parts[0]) < 100);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_poll_messages), 2);
    reader_release(&reader);
    rig_close(&rig);
}

TEST(metadata_that_is_too_large_fails_without_a_new_connection) { /* D2-80 */
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11, .response_bytes_max = 4096});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_add_topic(&rig.server, "kafka", "wide", 500);

    CHECK_EQ(read_one(&rig, "wide", 0, 0).status, ST_UNAVAILABLE);
    CHECK_EQ(read_at(0).status, ST_OK);
    CHECK_EQ(counter_get(&rig.bridge->per_loop[0].metrics.clients.reconnects), 0);
    rig_close(&rig);
}

TEST(a_message_that_cannot_be_a_record_ends_the_batch_and_stops_the_partition) { /* D2-35, H-15 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'a'});
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b', .no_record = true});
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'c'});
        check_at(0, ST_OK, 6, 0, 2);
        check_at(2, ST_UNMAPPABLE, -1, -1, 0);
        check_at(4, ST_OK, 6, 4, 2);
        rig_close(&rig);
    }
}

TEST(a_message_that_cannot_be_a_record_can_be_skipped) { /* H-15 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        rig_prepare(&rig, (struct rig_options){.version = versions[v]});
        rig.settings.skip_unmappable = true;
        rig_begin(&rig);
        fake_add_topic(&rig.server, "kafka", "t", 1);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'a'});
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b', .no_record = true});
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'c'});
        check_at(0, ST_OK, 6, 0, 4);
        check_at(3, ST_OK, 6, 3, 2);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 1, .letter = 'b', .no_record = true});
        pass_ms(101);
        check_at(6, ST_OK, 7, 6, 0); /* a batch without a record, so that readers go on behind it */
        rig_close(&rig);
    }
}

/* ---- many partitions ---- */

TEST(thousands_of_partitions_are_read_at_once) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 2500);
        for (uint32_t i = 0; i < 2500; i += 500)
            fake_write(&rig.server, "t", i, (struct fake_messages){.count = 2, .letter = 'a'});
        reader_init(&reader, &rig, 0);
        for (int32_t i = 0; i < 2500; i++)
            reader_add(&reader, "t", i, 0);
        reader_run(&reader);
        for (int32_t i = 0; i < 2500; i++) {
            CHECK_EQ(reader.parts[i].status, ST_OK);
            CHECK_EQ(reader.parts[i].high_watermark, i % 500 ? 0 : 2);
            CHECK_EQ(part_records(&reader.parts[i]), i % 500 ? 0 : 2);
        }
        reader_release(&reader);
        bool fetches = versions[v] == IGGY_0_12_2;
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_fetch_messages), fetches ? 3 : 0);
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_poll_messages),
                 fetches ? 0 : 5); /* what has nothing isn't polled */

        /* The first counters may be from a replay, so each FetchMessages can be followed by newer ones. */
        CHECK(fake_seen(&rig.server, IGGY_CMD_get_topic) <= (fetches ? 4 : 1));
        rig_close(&rig);
    }
}

TEST(topics_of_one_read_are_requested_at_the_same_time) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        rig_open(&rig, (struct rig_options){.version = versions[v], .mapped = "mapped"});
        reader_init(&reader, &rig, 0);
        const char *names[] = {"a", "b", "c", "d", "e", "f", "place"};
        for (size_t i = 0; i < COUNT_OF(names); i++) {
            fake_add_topic(&rig.server, i < 6 ? "kafka" : "other", names[i], 1);
            fake_write(&rig.server, names[i], 0,
                       (struct fake_messages){.count = (uint32_t)i + 1, .letter = 'a'});
            reader_add(&reader, i < 6 ? names[i] : "mapped", 0, 0);
        }
        reader_add(&reader, "missing", 0, 0);
        reader_run(&reader);
        for (size_t i = 0; i < COUNT_OF(names); i++)
            CHECK_EQ(part_records(&reader.parts[i]), i + 1);
        CHECK_EQ(reader.parts[COUNT_OF(names)].status, ST_NOT_FOUND);
        reader_release(&reader);
        rig_close(&rig);
    }
}

TEST(a_read_that_never_began_can_be_released_and_an_empty_one_ends) {
    open_with(IGGY_0_12_2, "t", 1);
    reader_init(&reader, &rig, 0);
    reader_release(&reader);
    reader_run(&reader);
    CHECK_EQ(reader.read.bytes, 0);
    reader_release(&reader);
    rig_close(&rig);
}

/* ---- without memory ---- */

static void read_without_memory(void) {
    for (int i = 0; i < 3; i++)
        reader.parts[i].status = ST_CORRUPT;
    reader_run(&reader);
    for (int i = 0; i < 3; i++) {
        const struct backend_read_part *p = &reader.parts[i];
        CHECK(p->status == ST_OK || p->status == ST_UNAVAILABLE || p->status == ST_LOGIN_REFUSED);
        if (p->status == ST_OK)
            (void)part_records(p);
    }
    reader_release(&reader);
}

TEST(a_read_survives_any_failed_allocation) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "t", 2);
        fake_add_topic(&rig.server, "kafka", "u", 1);
        for (uint32_t i = 0; i < 2; i++)
            fake_write(&rig.server, "t", i, (struct fake_messages){.count = 500, .len = 100, .letter = 'a'});
        reader_init(&reader, &rig, 0);
        reader_add(&reader, "t", 0, 0);
        reader_add(&reader, "t", 1, 0);
        reader_add(&reader, "u", 0, 0);
        test_oom(read_without_memory);
        reader_run(&reader);
        CHECK_EQ(part_records(&reader.parts[0]), 500);
        CHECK_EQ(part_records(&reader.parts[1]), 500);
        reader_release(&reader);
        rig_close(&rig);
    }
}
