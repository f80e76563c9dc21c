/* Consumers share pages and requests, and get the answers that they would get alone. */
#include <unistd.h>

#include "backend/iggy/fetch/reader_test.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define LONG_MS 20000

static struct bridge_rig rig;
static struct reader readers[8];

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11};

static void write_now(struct fake_messages messages) {
    fake_lock(&rig.server);
    rig.server.now_us++;
    fake_unlock(&rig.server);
    fake_write(&rig.server, "t", 0, messages);
}

static void open_with(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version, .loops_count = 2});
    rig.server.message_bytes = 1050;
    fake_add_topic(&rig.server, "kafka", "t", 1);
    write_now((struct fake_messages){.count = 200, .len = 1000, .letter = 'a'});
}

static int reads(void) {
    return fake_seen(&rig.server, IGGY_CMD_fetch_messages) + fake_seen(&rig.server, IGGY_CMD_poll_messages);
}

/* Each reader has its own connection, and they alternate between the loops. */
static struct backend_read_part *reader_at(int number, int64_t offset) {
    reader_init(&readers[number], &rig, number % 2);
    readers[number].read.connection = (uint64_t)number + 1;
    return reader_add(&readers[number], "t", 0, offset);
}

static struct backend_read_part *read_at(int number, int64_t offset) {
    struct backend_read_part *p = reader_at(number, offset);
    reader_run(&readers[number]);
    return p;
}

static char letter_of(const struct backend_read_part *p, int32_t batch) {
    CHECK(batch >= 0 && batch < p->records_count);
    return (char)p->records[batch].ptr[p->records[batch].len - 10];
}

static void close_all(int count) {
    for (int i = 0; i < count; i++)
        reader_release(&readers[i]);
    rig_close(&rig);
}

TEST(a_later_consumer_costs_one_small_request_and_gets_the_same_memory) { /* D2-44 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        const struct backend_read_part *first = read_at(0, 0), *second = read_at(1, 0);
        CHECK_EQ(reads(), 2);
        CHECK_EQ(part_records(second), 200);
        CHECK(second->records_count > 1);
        for (int32_t i = 0; i < second->records_count; i++)
            CHECK(first->records[i].ptr == second->records[i].ptr);
        close_all(2);
    }
}

TEST(a_consumer_begins_and_ends_at_any_record_of_a_shared_page) { /* D2-12, D2-34 */
    open_with(IGGY_0_11);
    const struct backend_read_part *all = read_at(0, 0);
    for (int64_t offset = 0; offset < 200; offset += 7) {
        struct backend_read_part *p = reader_at(1, offset);
        p->bytes_max = 3500;
        reader_run(&readers[1]);
        CHECK_EQ(part_base(p), offset);
        CHECK(part_records(p) > 0 && p->bytes <= 3500);
        CHECK_EQ(part_last_delta(p), part_records(p) - 1);

        struct batch_report report;
        struct scratch unused = {0};
        const struct batch_limits limits = {INT32_MAX, INT32_MAX, INT64_MAX, 0, false, false};
        uint8_t copy[3500];
        memcpy(copy, p->records[0].ptr, (size_t)p->records[0].len);
        batch_assign(copy, 0, 0);
        CHECK_EQ(batch_check((struct bytes){copy, p->records[0].len}, &limits, &unused, &report), ST_OK);
        reader_release(&readers[1]);
    }
    CHECK_EQ(part_records(all), 200);
    close_all(1);
}

TEST(records_that_follow_a_shared_page_are_in_the_same_response) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        (void)read_at(0, 0);
        write_now((struct fake_messages){.count = 3, .len = 1000, .letter = 'b'});
        CHECK_EQ(part_records(read_at(1, 0)), 203);
        close_all(2);
    }
}

TEST(a_purge_that_only_the_messages_show_is_seen_at_once) { /* D2-45 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        (void)read_at(0, 0);
        fake_set_end(&rig.server, "t", 0, 0);
        write_now((struct fake_messages){.count = 200, .len = 1000, .letter = 'b'});

        const struct backend_read_part *p = read_at(1, 0);
        CHECK_EQ(part_records(p), 200);
        for (int32_t i = 0; i < p->records_count; i++)
            CHECK_EQ(letter_of(p, i), 'b');
        CHECK_EQ(letter_of(&readers[0].parts[0], 0), 'a'); /* a response keeps its records */
        close_all(2);
    }
}

TEST(a_consumer_that_has_seen_a_new_history_gets_nothing_of_the_old_one) { /* D2-45 */
    open_with(IGGY_0_11);
    (void)read_at(0, 100);
    fake_set_end(&rig.server, "t", 0, 0);
    write_now((struct fake_messages){.count = 200, .len = 1000, .letter = 'b'});

    reader_at(1, 99)->bytes_max = 1;
    reader_run(&readers[1]);
    CHECK_EQ(part_records(&readers[1].parts[0]), 1);
    reader_release(&readers[1]);
    CHECK_EQ(letter_of(read_at(1, 100), 0), 'b');
    close_all(2);
}

TEST(records_that_were_read_before_a_lost_connection_are_read_again) { /* D2-45 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        write_now((struct fake_messages){.count = 10, .len = 1000, .letter = 'b'});
        (void)read_at(0, 0);
        for (const int64_t read_ms = clock_ms(); clock_ms() <= read_ms + 1;) /* trouble is timed in ms */
            continue;

        fake_set_end(&rig.server, "t", 0, 200);
        write_now((struct fake_messages){.count = 10, .len = 1000, .letter = 'c'});
        const int64_t troubled_ms = iggy_cluster_troubled_ms(rig.settings.cluster), lost_ms = clock_ms();
        fake_hang_up_all(&rig.server);
        while (iggy_cluster_troubled_ms(rig.settings.cluster) == troubled_ms) /* another loop notices it */
            CHECK(clock_ms() < lost_ms + RIG_WAIT_MS);

        const struct backend_read_part *p = read_at(2, 0);
        CHECK_EQ(part_records(p), 210);
        CHECK_EQ(letter_of(p, p->records_count - 1), 'c');
        reader_release(&readers[2]);
        close_all(1);
    }
}

TEST(a_withdrawn_right_of_the_gateway_is_seen_at_once) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        (void)read_at(0, 0);
        fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_UNAUTHORIZED);
        CHECK_EQ(read_at(1, 0)->status, ST_DENIED);
        close_all(2);
    }
}

TEST(waiting_consumers_of_all_loops_share_one_read) { /* D2-42, D2-44 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        for (int i = 0; i < (int)COUNT_OF(readers); i++) {
            reader_at(i, 200);
            readers[i].read.comes_back = true;
            reader_run(&readers[i]);
            reader_watch_begin(&readers[i], 1, LONG_MS);
        }
        if (v == 0)
            fake_expect_waiting(&rig.server, 1);

        write_now((struct fake_messages){.count = 3, .len = 1000, .letter = 'b'});
        for (size_t i = 0; i < COUNT_OF(readers); i++)
            CHECK_EQ(reader_watch_end(&readers[i]), ST_OK);

        /* With FetchMessages the page is there already, and needs a probe only if it is old by now. */
        const int before = reads();
        fake_hold(&rig.server, v == 0 ? IGGY_CMD_fetch_messages : IGGY_CMD_poll_messages);
        const int64_t began_ms = clock_ms();
        for (size_t i = 0; i < COUNT_OF(readers); i++)
            reader_begin(&readers[i]);
        fake_let_go(&rig.server);
        for (size_t i = 0; i < COUNT_OF(readers); i++) {
            reader_end(&readers[i]);
            CHECK_EQ(part_records(&readers[i].parts[0]), 3);
        }
        CHECK(reads() - before <= 1 + (clock_ms() - began_ms) / METADATA_FRESH_MS);
        close_all(COUNT_OF(readers));
    }
}

TEST(a_failing_partition_leaves_the_response_to_the_others) {
    open_with(IGGY_0_11);
    fake_grow(&rig.server, "t", 2);
    fake_write(&rig.server, "t", 1, (struct fake_messages){.count = 2, .letter = 'b'});
    fake_mute(&rig.server, "t", 0, true);
    reader_at(0, 0);
    reader_add(&readers[0], "t", 1, 0);
    readers[0].read.bytes_max = 10000;
    reader_run(&readers[0]);
    CHECK_EQ(readers[0].parts[0].status, ST_UNAVAILABLE);

    reader_run(&readers[0]);
    CHECK_EQ(part_records(&readers[0].parts[1]), 2);
    close_all(1);
}

TEST(a_fetch_that_has_waited_for_many_bytes_gets_more_than_the_shared_page) { /* D2-2 */
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        (void)read_at(0, 0);
        write_now((struct fake_messages){.count = 200, .len = 1000, .letter = 'b'});

        struct backend_read_part *p = reader_at(1, 0);
        p->bytes_max = 380000;
        reader_run(&readers[1]);
        CHECK_EQ(reader_watch(&readers[1], 250000, LONG_MS), ST_OK);
        reader_run(&readers[1]);
        CHECK(p->bytes >= 250000);
        close_all(2);
    }
}

TEST(a_poll_follows_the_size_of_the_last_page) { /* D2-31 */
    open_with(IGGY_0_11);
    rig.server.message_bytes = 100;
    reader_at(0, 0)->bytes_max = 1000; /* ten messages by the average, and one in fact */
    reader_run(&readers[0]);
    reader_release(&readers[0]);

    rig.server.poll_count_max = 16; /* the server hangs up on a poll for more */
    const int64_t troubled_ms = iggy_cluster_troubled_ms(rig.bridge->settings.cluster);
    for (int64_t offset = 1; offset < 200; reader_release(&readers[0])) {
        struct backend_read_part *p = reader_at(0, offset);
        p->bytes_max = 10000;
        reader_run(&readers[0]);
        CHECK_EQ(part_base(p), offset);
        offset += part_records(p);
    }
    CHECK_EQ(iggy_cluster_troubled_ms(rig.bridge->settings.cluster), troubled_ms);
    close_all(0);
}

TEST(one_listing_stands_for_many_quiet_topics) { /* D2-46 */
    enum { TOPICS = 40, TICKS = 4 };
    static char names[TOPICS][16];
    open_with(IGGY_0_11);
    reader_at(0, 200);
    for (int i = 0; i < TOPICS; i++) {
        (void)snprintf(names[i], sizeof names[i], "m%d", i);
        fake_add_topic(&rig.server, "kafka", names[i], 1);
        reader_add(&readers[0], names[i], 0, 0);
    }
    reader_run(&readers[0]);

    const int listings = fake_seen(&rig.server, IGGY_CMD_get_topics) + 2;
    reader_watch_begin(&readers[0], 1, LONG_MS / 2); /* ends before each topic is read again anyway */
    fake_expect(&rig.server, IGGY_CMD_get_topics, listings);
    const int looks = fake_seen(&rig.server, IGGY_CMD_get_topic);
    fake_expect(&rig.server, IGGY_CMD_get_topics, listings + TICKS);
    CHECK(fake_seen(&rig.server, IGGY_CMD_get_topic) - looks < TOPICS);

    fake_write(&rig.server, names[TOPICS - 1], 0, (struct fake_messages){.letter = 'b'});
    CHECK_EQ(reader_watch_end(&readers[0]), ST_OK);
    reader_run(&readers[0]);
    CHECK_EQ(part_records(&readers[0].parts[TOPICS]), 1);

    reader_release(&readers[0]);
    readers[0].parts[TOPICS].offset = 1;
    reader_run(&readers[0]);
    reader_watch_begin(&readers[0], 1, LONG_MS);
    fake_remove_topic(&rig.server, names[TOPICS - 2]);
    CHECK_EQ(reader_watch_end(&readers[0]), ST_OK);
    close_all(1);
}

static void topic_is_listed(struct bridge_loop *l, void *is_listed) {
    const struct topic_metadata *m = metadata_cached(l, STR("t"), NULL);
    *(bool *)is_listed = m && m->growth == GROWTH_APPENDS && m->listed_ms > m->requested_ms;
}

/*
 * A listing has confirmed a write of the gateway to "t". Returns the end, at which reader 0 waits.
 * *began_ms_out: a time before the last three listings.
 */
static int64_t wait_at_listed_topic(int64_t *began_ms_out) {
    static char names[10][16];
    open_with(IGGY_0_11);
    reader_init(&readers[1], &rig, 0);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        (void)snprintf(names[i], sizeof names[i], "m%zu", i);
        fake_add_topic(&rig.server, "kafka", names[i], 1);
        reader_add(&readers[1], names[i], 0, 0);
    }
    reader_run(&readers[1]);
    reader_watch_begin(&readers[1], 1, (int64_t)3 * LONG_MS);

    for (int64_t end = 200;; end++) {
        CHECK(end < 250);
        reader_at(0, end);
        readers[0].read.comes_back = true;
        reader_run(&readers[0]);
        *began_ms_out = clock_ms();
        reader_watch_begin(&readers[0], 1, LONG_MS / 2);
        fake_expect(&rig.server, IGGY_CMD_get_topics, fake_seen(&rig.server, IGGY_CMD_get_topics) + 3);

        bool is_listed = false;
        rig_run(&rig, topic_is_listed, &is_listed);
        if (is_listed)
            return end;

        CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'b'})), ST_OK);
        CHECK_EQ(reader_watch_end(&readers[0]), ST_OK);
        reader_release(&readers[0]);
    }
}

/* Whether the next listing is answered in time. The request for the one after it shows that. */
static bool listing_ends_before(int64_t deadline_ms) {
    const int listings = fake_seen(&rig.server, IGGY_CMD_get_topics) + 2;
    while (fake_seen(&rig.server, IGGY_CMD_get_topics) < listings && clock_ms() < deadline_ms)
        usleep(5000);
    return clock_ms() < deadline_ms;
}

/* After a stall of a second, the gateway reads topics alone again. Such an attempt shows nothing. */
TEST(another_writer_of_a_listed_topic_costs_no_further_round_trip) { /* D2-46 */
    bool is_in_time = false;
    for (int attempt = 0; !is_in_time; attempt++) {
        CHECK(attempt < 20);
        int64_t began_ms;
        const int64_t end = wait_at_listed_topic(&began_ms);
        fake_hold(&rig.server, IGGY_CMD_get_topic);
        write_now((struct fake_messages){.len = 100, .letter = 'c'});

        is_in_time = listing_ends_before(began_ms + 1000);
        if (!is_in_time)
            fake_let_go(&rig.server);

        CHECK_EQ(reader_watch_end(&readers[0]), ST_OK);
        reader_run(&readers[0]);
        CHECK_EQ(part_base(&readers[0].parts[0]), end);
        CHECK_EQ(letter_of(&readers[0].parts[0], 0), 'c');

        fake_let_go(&rig.server);
        reader_cancel(&readers[1]);
        CHECK_EQ(reader_watch_end(&readers[1]), ST_CANCELED);
        close_all(2);
    }
}
