#include "backend/iggy/fetch/reader_test.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/pages/page_cache.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define PAGE_BYTES 100000
#define BUDGET     (INT64_C(1) << 30) /* the rig's */
#define TRIES_MAX  200 /* after a pause of 100 ms between two reads, the sequence begins again */

static struct bridge_rig rig;
static struct reader reader;

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11};

static uint32_t command_of(uint32_t version) {
    return version >= IGGY_0_12_0 ? IGGY_CMD_fetch_messages : IGGY_CMD_poll_messages;
}

static void write_messages(char letter) {
    for (int i = 0; i < 100; i++)
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10, .len = 1000, .letter = letter});
    fake_write(&rig.server, "t", 1, (struct fake_messages){.letter = 'z'});
}

static void open_with(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version});
    rig.server.message_bytes = 1100;
    fake_add_topic(&rig.server, "kafka", "t", 2);
    write_messages('a');
}

struct page {
    enum status status;
    int64_t base;
    int32_t records;
    char letter;
};

/* The value of the first record consists of one letter. Less than 100 bytes stand before it. */
static struct page read_page_of(int32_t partition, int64_t offset) {
    reader_init(&reader, &rig, 0);
    struct backend_read_part *p = reader_add(&reader, "t", partition, offset);
    p->bytes_max = PAGE_BYTES;
    reader_run(&reader);
    struct page page = {.status = p->status, .base = part_base(p), .records = part_records(p)};
    if (page.records > 0)
        page.letter = (char)p->records[0].ptr[p->records[0].len / 2];
    reader_release(&reader);
    return page;
}

static struct page read_page(int64_t offset) {
    return read_page_of(0, offset);
}

/* Reads two pages. The request for the third one has reached the server then, because the server has answered a later request. */
static int64_t read_two(int64_t offset) {
    for (int i = 0; i < 2; i++) {
        struct page page = read_page(offset);
        CHECK_EQ(page.status, ST_OK);
        CHECK_EQ(page.base, offset);
        CHECK(page.records > 0);
        offset += page.records;
    }
    CHECK_EQ(read_page_of(1, 0).records, 1);
    return offset;
}

/* The third page comes although the server no longer returns messages. */
static struct page read_prefetched(void) {
    struct page page = {.records = 0};
    for (int i = 0; i < TRIES_MAX && page.records == 0; i++) {
        fake_mute(&rig.server, "t", 0, false);
        int64_t offset = read_two(0);
        fake_mute(&rig.server, "t", 0, true);
        page = read_page(offset);
        CHECK(page.records == 0 || page.base == offset);
    }
    fake_mute(&rig.server, "t", 0, false);
    return page;
}

TEST(the_third_page_is_prefetched) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        struct page page = read_prefetched();
        CHECK(page.records > 0);
        CHECK_EQ(page.letter, 'a');
        rig_close(&rig);
    }
}

enum { TURNS = 6 };

/* The response has room only for the first partition. Returns the number of its records. */
static int32_t read_turn(int64_t offsets[TURNS], int32_t first) {
    reader_init(&reader, &rig, 0);
    reader.read.bytes_max = PAGE_BYTES;
    for (int32_t i = first; i < first + TURNS; i++)
        reader_add(&reader, "t", i % TURNS, offsets[i % TURNS]);
    reader_run(&reader);

    const int32_t records = part_records(&reader.parts[0]);
    CHECK(records == 0 || part_base(&reader.parts[0]) == offsets[first]);
    offsets[first] += records;
    reader_release(&reader);
    return records;
}

TEST(the_partition_whose_turn_comes_next_is_prefetched) { /* D2-71 */
    int32_t records = 0;
    for (int i = 0; i < TRIES_MAX && records == 0; i++) {
        rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
        rig.server.message_bytes = 1100;
        fake_add_topic(&rig.server, "kafka", "t", TURNS + 1);
        for (uint32_t n = 0; n < 30 * (TURNS + 1); n++)
            fake_write(&rig.server, "t", n / 30, (struct fake_messages){.count = 10, .len = 1000});

        int64_t offsets[TURNS] = {0};
        for (int32_t first = 0; first < TURNS; first++)
            CHECK(read_turn(offsets, first) > 0);

        /* The server answers this request after the prefetches. */
        CHECK(read_page_of(TURNS, 0).records > 0);
        CHECK(fake_seen(&rig.server, IGGY_CMD_poll_messages) <= TURNS + PAGES_AHEAD + 1);

        fake_mute(&rig.server, "t", 0, true);
        records = read_turn(offsets, 0);
        rig_close(&rig);
    }
    CHECK(records > 0);
}

/* Each read of partition 1 sends one request. Meanwhile, the prefetched pages of partition 0 arrive. */
TEST(reading_ahead_stops_when_the_consumer_pauses) { /* D2-44 */
    enum { OTHER_READS = 10 };
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        (void)read_two(0);
        for (int i = 1; i < OTHER_READS; i++)
            CHECK_EQ(read_page_of(1, 0).records, 1);

        CHECK(fake_seen(&rig.server, command_of(versions[v])) <= 2 + PAGES_AHEAD + OTHER_READS);
        rig_close(&rig);
    }
}

TEST(all_pages_come_in_order_to_the_end) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        for (int64_t offset = 0; offset < 1000;) {
            struct page page = read_page(offset);
            CHECK_EQ(page.status, ST_OK);
            CHECK_EQ(page.base, offset);
            CHECK(page.records > 0);
            offset += page.records;
        }
        CHECK_EQ(read_page(1000).status, ST_OK);
        CHECK_EQ(read_page(1000).records, 0);
        rig_close(&rig);
    }
}

TEST(small_pages_do_not_continue_when_the_consumer_has_more_room) {
    open_with(IGGY_0_11);
    for (int64_t offset = 0; offset < 3; offset++) {
        reader_init(&reader, &rig, 0);
        reader_add(&reader, "t", 0, offset)->bytes_max = 2000;
        reader_run(&reader);
        CHECK_EQ(part_records(&reader.parts[0]), 1);
        reader_release(&reader);
    }
    CHECK(read_page(3).records > 50);
    rig_close(&rig);
}

/* Each read sends one request. */
TEST(random_reads_are_not_prefetched) {
    static const int64_t offsets[] = {500, 0, 700, 100, 300, 0, 600, 2};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        for (size_t i = 0; i < COUNT_OF(offsets); i++)
            CHECK_EQ(read_page(offsets[i]).base, offsets[i]);
        CHECK_EQ(fake_seen(&rig.server, command_of(versions[v])), COUNT_OF(offsets));
        rig_close(&rig);
    }
}

static void forget_topic(struct bridge_loop *l, void *) {
    metadata_invalidate(l->bridge, STR("t"));
}

TEST(a_recreated_topic_is_not_answered_from_prefetched_pages) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        int64_t offset = read_two(0);
        fake_remove_topic(&rig.server, "t");
        fake_add_topic(&rig.server, "kafka", "t", 2);
        write_messages('b');
        rig_run(&rig, forget_topic, NULL);
        CHECK_EQ(read_page(offset).status, ST_OUT_OF_RANGE); /* D2-28 */
        CHECK_EQ(read_page(offset).letter, 'b');
        rig_close(&rig);
    }
}

/* The prefetch is refused, or its connection is lost: the read requests the page itself. */
TEST(a_page_whose_prefetch_failed_is_requested_again) {
    static const uint32_t codes[] = {IGGY_ERR_TOPIC_ID_NOT_FOUND, 0};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        for (size_t c = 0; c < COUNT_OF(codes); c++) {
            open_with(versions[v]);
            int64_t offset = read_page(0).records;
            offset += read_page(offset).records;
            fake_refuse(&rig.server, command_of(versions[v]), codes[c], 1);
            struct page page = read_page(offset);
            for (int i = 0; i < TRIES_MAX && page.status; i++)
                page = read_page(offset);
            CHECK_EQ(page.status, ST_OK);
            CHECK_EQ(page.base, offset);
            rig_close(&rig);
        }
    }
}

static void note_free(struct bridge_loop *, void *arg) {
    *(int64_t *)arg = budget_free_bytes(rig.budget);
}

TEST(pages_that_no_read_claims_are_released) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        int64_t free_bytes = 0;
        open_with(versions[v]);
        (void)read_two(0);
        while (free_bytes != BUDGET) /* the test binary's time limit ends what doesn't end */
            rig_run(&rig, note_free, &free_bytes);
        rig_close(&rig);
    }
}

TEST(requests_in_flight_end_when_the_bridge_stops) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        int64_t offset = read_page(0).records;
        fake_hold(&rig.server, command_of(versions[v]));
        reader_init(&reader, &rig, 0);
        reader_add(&reader, "t", 0, offset)->bytes_max = PAGE_BYTES;
        reader_begin(&reader);
        fake_expect(&rig.server, command_of(versions[v]), 2);
        fake_let_go(&rig.server);
        reader_end(&reader);
        reader_release(&reader);
        rig_close(&rig);
    }
}

static void read_without_memory(void) {
    for (int64_t offset = 0; offset < 400;) {
        struct page page = read_page(offset);
        CHECK(page.status == ST_OK || page.status == ST_UNAVAILABLE || page.status == ST_LOGIN_REFUSED);
        CHECK(page.records == 0 || page.base == offset);
        if (page.records == 0)
            return;
        offset += page.records;
    }
}

TEST(prefetching_survives_any_failed_allocation) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        test_oom(read_without_memory);
        CHECK(read_page(0).records > 0);
        rig_close(&rig);
    }
}
