/* Quiet topics: how often each is read alone, and what a topic costs for which no wait is left. */
#include "backend/iggy/fetch/lookups.h"

#include <sys/param.h>
#include <unistd.h>

#include "backend/iggy/fetch/fetch_loop.h"
#include "backend/iggy/fetch/reader_test.h"
#include "backend/iggy/metadata/shared_listing.h"
#include "backend/iggy/pages/page_request.h"
#include "base/clock.h"
#include "base/le.h"
#include "iggy/errors.h"
#include "net/loop.h"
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

static void fetch_until_listings(int count) {
    const int64_t deadline_ms = clock_ms() + RIG_WAIT_MS;
    while (fake_seen(&rig.server, IGGY_CMD_get_topics) < count) {
        CHECK(clock_ms() < deadline_ms);
        fetch_without_records(5);
    }
}

static void close_all(void) {
    reader_release(&reader);
    rig_close(&rig);
}

TEST(a_quiet_topic_without_a_wait_is_not_fetched_and_gets_a_wait_after_a_message) { /* D2-97, D2-98 */
    open_without_waits();
    const int before = fetches();
    fetch_until_listings(2);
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

/* All counters and listings from before the write are at least so old afterwards. */
static void write_and_let_age(int64_t age_ms) {
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2, .letter = 'b'});

    const int64_t until_ms = clock_ms() + age_ms;
    while (clock_ms() <= until_ms)
        usleep(10000);
}

static void check_counters_are_too_old(int64_t age_ms, bool comes_back) {
    open_without_waits();
    write_and_let_age(age_ms);

    const struct backend_read_part *p = fetch_begin(5);
    reader.read.comes_back = comes_back;
    reader_run(&reader);
    CHECK_EQ(part_records(p), 2);
    close_all();
}

TEST(old_counters_do_not_hide_a_message_of_a_topic_without_a_wait) { /* D2-97 */
    check_counters_are_too_old(END_FRESH_US / 1000, true);
    check_counters_are_too_old(METADATA_FRESH_MS, false);
}

static int requests(void) {
    return fetches() + fake_seen(&rig.server, IGGY_CMD_get_topic) +
           fake_seen(&rig.server, IGGY_CMD_get_topics);
}

TEST(a_round_does_not_wait_for_the_counters_that_its_watch_will_read) { /* D2-97 */
    const int64_t began_ms = clock_ms();
    open_without_waits();
    write_and_let_age(2 * METADATA_FRESH_MS);

    /* On a slow machine, the counters can be too old. */
    const int before = requests();
    const struct backend_read_part *p = fetch_begin(5);
    reader_run(&reader);
    CHECK_EQ(p->status, ST_OK);
    CHECK(requests() == before || clock_ms() - began_ms >= END_FRESH_US / 1000);

    if (part_records(p) == 0) {
        CHECK_EQ(reader_watch(&reader, 1, LONG_MS), ST_OK);
        reader_run(&reader);
    }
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

/* ---- topics that no listing serves ---- */

/* before: of fetches, while the listing still served the topic. */
static void check_gets_a_wait(int before) {
    const int64_t deadline_ms = clock_ms() + RIG_WAIT_MS / 4; /* within the pause after a failed listing */
    do
        fetch_without_records(5);
    while (fetches() == before && clock_ms() < deadline_ms);

    CHECK(fetches() > before);
    fake_expect_waiting(&rig.server, 1);
    close_all();
}

TEST(a_quiet_topic_gets_a_wait_after_a_listing_has_failed) { /* D2-98 */
    open_without_waits();
    const int before = fetches();
    fake_refuse(&rig.server, IGGY_CMD_get_topics, IGGY_ERR_UNAUTHORIZED, INT32_MAX);
    fetch_until_listings(fake_seen(&rig.server, IGGY_CMD_get_topics) + 1);
    check_gets_a_wait(before);
}

static void loop_list_many_topics(struct bridge_loop *l, void *) {
    l->fetch->listed_count = 30000;
}

TEST(a_quiet_topic_gets_a_wait_if_too_few_topics_are_read_for_a_listing) { /* D2-98 */
    open_without_waits();
    rig_run(&rig, loop_list_many_topics, NULL);
    check_gets_a_wait(fetches());
}

/* ---- lookups that time out ---- */

static struct fresh_lookup lookup;
static sem_t looked_up;

static void on_looked_up(struct op *) {
    metadata_unref(lookup.topic.metadata);
    sem_post(&looked_up);
}

static void look_up_briefly(struct bridge_loop *l, void *) {
    const int64_t now_ms = loop_now_ms(l->loop);
    struct topic_metadata *m = metadata_cached(l, STR("t"), NULL);
    m->requested_ms -= METADATA_FRESH_MS;
    m->growth = GROWTH_NONE;
    m->lacks_wait = true;

    lookup = (struct fresh_lookup){
        .topic = {.name = STR("t"), .newer_than_ms = now_ms - 1, .deadline_ms = now_ms + SHORT_MS}};
    CHECK(!fresh_look_up(l, &lookup, on_looked_up));
}

/* Whether the loop stops listing after a lookup has waited in vain for a list of another loop, or its own. */
static bool timeout_pauses_listings(bool follows) {
    struct listing_member stalled = {0};
    int64_t due_ms;
    rig_open(&rig, (struct rig_options){0});
    rig.bridge->waits_count = 1000;
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(read_one(&rig, "t", 0, 0).status, ST_OK);

    struct shared_listing *shared = rig.bridge->shared_listing;
    fake_hold(&rig.server, IGGY_CMD_get_topics);
    if (follows)
        CHECK_EQ(shared_listing_next(shared, &stalled, true, clock_ms() + RIG_WAIT_MS, &due_ms),
                 LISTING_READ);

    sem_init(&looked_up, 0, 0);
    rig_run(&rig, look_up_briefly, NULL);
    while (sem_wait(&looked_up) != 0)
        continue;
    sem_destroy(&looked_up);
    CHECK_EQ(lookup.listing.op.status, ST_TIMED_OUT);
    const bool pauses = rig.bridge->per_loop[0].fetch->list_after_ms > 0;

    shared_listing_end(shared, &stalled, NULL);
    fake_let_go(&rig.server);
    rig_close(&rig);
    return pauses;
}

TEST(a_stalled_reader_does_not_make_its_followers_stop_listing) { /* D2-95 */
    CHECK(!timeout_pauses_listings(true));
    CHECK(timeout_pauses_listings(false));
}
