/* Quiet topics: how often each is read alone, and what a topic costs for which no wait is left. */
#include "backend/iggy/fetch/lookups.h"

#include <sys/param.h>

#include "backend/iggy/fetch/reader_test.h"
#include "base/le.h"
#include "testing/test.h"

#define LONG_MS  20000
#define SHORT_MS 20

/* ---- topics that are read alone ---- */

struct rereads {
    int32_t most_in_a_second;
    int64_t age_ms_max;
};

/* Ten minutes in which a listing confirms the topics each second. They were all read at the beginning. */
static struct rereads rereads_of(int32_t topics_count, enum topic_growth growth) {
    enum { SECONDS = 600, BEGAN_MS = 1000000 };
    int32_t counts[SECONDS] = {0};
    struct rereads found = {0};

    for (int32_t i = 0; i < topics_count; i++) {
        struct topic_metadata m = {.requested_ms = BEGAN_MS, .growth = growth};
        le_set32(m.facts.id.b + 12, (uint32_t)i * 2654435761U);

        for (int second = 0; second < SECONDS; second++) {
            const int64_t now_ms = BEGAN_MS + (int64_t)1000 * second;
            found.age_ms_max = MAX(found.age_ms_max, now_ms - m.requested_ms);
            if (topic_is_due(&m, topics_count, now_ms)) {
                m.requested_ms = now_ms;
                counts[second]++;
                found.most_in_a_second = MAX(found.most_in_a_second, counts[second]);
            }
            m.listed_ms = now_ms;
        }
    }
    return found;
}

TEST(thousands_of_quiet_topics_are_read_alone_at_an_even_rate) { /* D2-96 */
    const struct rereads found = rereads_of(3000, GROWTH_NONE);
    CHECK(found.most_in_a_second <= 30);
    CHECK_EQ(found.age_ms_max, 160000);

    CHECK_EQ(rereads_of(7000, GROWTH_NONE).age_ms_max, 300000);
}

TEST(few_topics_written_ones_and_unwatched_ones_are_read_after_20_seconds) { /* D2-96 */
    CHECK_EQ(rereads_of(400, GROWTH_NONE).age_ms_max, 21000);
    CHECK_EQ(rereads_of(500, GROWTH_APPENDS).age_ms_max, 21000);

    const struct topic_metadata unwatched = {.requested_ms = 1, .listed_ms = 1000, .growth = GROWTH_NONE};
    CHECK(!topic_is_due(&unwatched, 3000, 21000));
    CHECK(topic_is_due(&unwatched, 3000, 21001));
}

/* ---- topics without a wait ---- */

static struct bridge_rig rig;
static struct reader reader;

static int fetches(void) {
    return fake_seen(&rig.server, IGGY_CMD_fetch_messages);
}

static struct backend_read_part *fetch_begin(int64_t offset) {
    reader_init(&reader, &rig, 0);
    reader.read.comes_back = true;
    return reader_add(&reader, "t", 0, offset);
}

static void fetch_without_records(int64_t offset) {
    const struct backend_read_part *p = fetch_begin(offset);
    reader_run(&reader);
    CHECK_EQ(reader_watch(&reader, 1, SHORT_MS), ST_TIMED_OUT);

    reader_run(&reader);
    CHECK_EQ(p->status, ST_OK);
    CHECK_EQ(p->high_watermark, offset);
    CHECK_EQ(reader.read.bytes, 0);
    reader_release(&reader);
}

/* Other consumers have all waits for quiet topics. A first Fetch has found the end of topic t at 5. */
static void open_without_waits(void) {
    rig_open(&rig, (struct rig_options){0});
    rig.bridge->waits_count = 1000;
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 5, .letter = 'a'});
    fetch_without_records(5);
}

static void close_all(void) {
    reader_release(&reader);
    rig_close(&rig);
}

TEST(a_quiet_topic_without_a_wait_is_not_fetched_and_gets_a_wait_after_a_message) { /* D2-97, D2-98 */
    open_without_waits();
    const int before = fetches();
    while (fake_seen(&rig.server, IGGY_CMD_get_topics) < 2)
        fetch_without_records(5);
    CHECK_EQ(fetches(), before);

    const struct backend_read_part *p = fetch_begin(5);
    reader_run(&reader);
    reader_watch_begin(&reader, 1, LONG_MS / 2);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});
    CHECK_EQ(reader_watch_end(&reader), ST_OK);
    reader_run(&reader);
    CHECK_EQ(part_records(p), 2);
    reader_release(&reader);

    fetch_without_records(7);
    fake_expect_waiting(&rig.server, 1);
    close_all();
}

static void metadata_grow_old(struct bridge_loop *l, void *unused) {
    struct topic_metadata *m = metadata_cached(l, STR("t"), NULL);
    (void)unused;
    m->requested_ms -= 2 * METADATA_FRESH_MS;
    m->listed_ms = 0;
}

TEST(old_counters_do_not_hide_a_message_of_a_topic_without_a_wait) { /* D2-97 */
    open_without_waits();
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});
    rig_run(&rig, metadata_grow_old, NULL);

    const struct backend_read_part *p = fetch_begin(5);
    reader_run(&reader);
    CHECK_EQ(part_records(p), 2);
    close_all();
}

TEST(a_fetch_that_does_not_wait_asks_for_a_topic_without_a_wait) { /* D2-48 */
    open_without_waits();
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});

    const struct backend_read_part *p = fetch_begin(5);
    reader.read.comes_back = false;
    reader.read.is_immediate = true;
    reader_run(&reader);
    CHECK_EQ(part_records(p), 2);
    close_all();
}
