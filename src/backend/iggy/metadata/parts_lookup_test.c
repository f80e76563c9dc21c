#include "backend/iggy/metadata/parts_lookup.h"

#include "backend/iggy/testing/bridge_rig_test.h"
#include "base/clock.h"
#include "testing/test.h"

#define MANY (3 * PARTS_LOOKUPS_MAX)

static struct bridge_rig rig;
static struct parts_lookup lookup;
static sem_t ended;

static void begin(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "a", 2);
    fake_add_topic(&rig.server, "kafka", "b", 1);
}

static void on_done(struct op *) {
    sem_post(&ended);
}

static void start_on_loop(struct bridge_loop *l, void *) {
    parts_look_up(l, &lookup, on_done);
}

static void start(struct backend_part *parts, int32_t count, struct topic_metadata **topics,
                  int64_t wait_ms) {
    sem_init(&ended, 0, 0);
    lookup = (struct parts_lookup){.parts = parts,
                                   .part_bytes = sizeof *parts,
                                   .parts_count = count,
                                   .deadline_ms = clock_ms() + wait_ms,
                                   .topics = topics};
    rig_run(&rig, start_on_loop, NULL);
}

static void finish(void) {
    while (sem_wait(&ended) != 0)
        continue;
    sem_destroy(&ended);
}

static void run(struct backend_part *parts, int32_t count) {
    start(parts, count, NULL, RIG_WAIT_MS);
    finish();
}

static void unref_topics(struct bridge_loop *, void *) {
    for (int32_t i = 0; i < lookup.parts_count; i++)
        metadata_unref(lookup.topics[i]);
}

static void name_many(struct backend_part parts[MANY]) {
    for (int32_t i = 0; i < MANY; i++)
        parts[i] = (struct backend_part){.topic = arena_printf(&rig.made, "missing-%d", i)};
}

TEST(each_part_gets_its_topic_or_a_status) {
    struct backend_part parts[] = {
        {.topic = STR("a"), .partition = 1},  {.topic = STR("a"), .status = ST_TOO_BIG},
        {.topic = STR("a"), .partition = 2},  {.topic = STR("a"), .partition = 0},
        {.topic = STR("b"), .partition = -1}, {.topic = STR("missing")},
        {.topic = STR_NULL, .id = {{1}}},     {.topic = STR("b")}};
    const enum status expected[] = {ST_OK,        ST_TOO_BIG,   ST_NOT_FOUND,  ST_OK,
                                    ST_NOT_FOUND, ST_NOT_FOUND, ST_UNKNOWN_ID, ST_OK};
    struct topic_metadata *topics[COUNT_OF(parts)] = {0};
    begin();

    start(parts, COUNT_OF(parts), topics, RIG_WAIT_MS);
    finish();
    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        CHECK_EQ(parts[i].status, expected[i]);
        CHECK_EQ(topics[i] != NULL, expected[i] == ST_OK);
        CHECK(!topics[i] || str_equal(topics[i]->name, parts[i].topic));
        CHECK(!topics[i] || uuid_equal(&topics[i]->facts.id, &parts[i].id));
    }

    rig_run(&rig, unref_topics, NULL);
    rig_close(&rig);
}

TEST(a_call_without_parts_ends) {
    begin();
    run(NULL, 0);
    CHECK_EQ(lookup.op.status, ST_OK);
    rig_close(&rig);
}

TEST(a_partition_that_is_newer_than_the_cache_is_found) {
    struct backend_part old = {.topic = STR("b")}, added = {.topic = STR("b"), .partition = 1};
    begin();
    run(&old, 1);

    fake_lock(&rig.server);
    fake_topic_named(&rig.server, "b")->partitions_count = 2;
    fake_unlock(&rig.server);
    run(&added, 1);
    CHECK_EQ(added.status, ST_OK);
    rig_close(&rig);
}

TEST(lookups_of_different_topics_overlap_up_to_the_limit) {
    struct backend_part parts[MANY], other = {.topic = STR("a")};
    begin();
    name_many(parts);
    run(&other, 1);
    const int before = fake_seen(&rig.server, IGGY_CMD_get_topic);

    fake_hold(&rig.server, IGGY_CMD_get_topic);
    start(parts, MANY, NULL, RIG_WAIT_MS);
    fake_expect(&rig.server, IGGY_CMD_get_topic, before + PARTS_LOOKUPS_MAX);
    struct turn later = {.topics.all = true};
    turn_run(&rig, &later, start_topics);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topic), before + PARTS_LOOKUPS_MAX);

    fake_let_go(&rig.server);
    finish();
    for (int32_t i = 0; i < MANY; i++)
        CHECK_EQ(parts[i].status, ST_NOT_FOUND);
    rig_close(&rig);
}

TEST(no_lookup_begins_after_the_deadline) {
    struct backend_part parts[MANY];
    begin();
    name_many(parts);

    fake_hold(&rig.server, IGGY_CMD_get_topic);
    start(parts, MANY, NULL, 0);
    finish();
    for (int32_t i = 0; i < MANY; i++)
        CHECK_EQ(parts[i].status, i < PARTS_LOOKUPS_MAX ? ST_TIMED_OUT : ST_UNAVAILABLE);
    fake_let_go(&rig.server);
    rig_close(&rig);
}
