/* Offsets by topic id and by name, while the metadata of a loop are missing or outdated (D2-50, D12-1). */
#include "backend/iggy/metadata/topic_names.h"

#include "backend/iggy/testing/bridge_rig_test.h"
#include "iggy/errors.h"
#include "testing/test.h"

static const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_2};
static struct bridge_rig rig;

static void begin(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version, .loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "a", 1);
    fake_add_topic(&rig.server, "kafka", "b", 1);
}

/* As Metadata does, on the first loop. */
static struct uuid id_of(const char *name) {
    struct backend_topics_part part = {.topic = str_of(name)};
    struct turn turn = {.topics = {.parts = &part, .parts_count = 1, .with_settings = true}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(part.status, ST_OK);
    return part.found.id;
}

/* As an Iggy client or another gateway does it. */
static void recreate(const char *name) {
    fake_remove_topic(&rig.server, name);
    fake_add_topic(&rig.server, "kafka", name, 1);
}

static enum status commit(int loop, struct str name, struct uuid id, int64_t offset) {
    struct backend_commit_part part = {.topic = name, .id = id, .offset = offset};
    struct turn turn = {.commit = {.group = STR("g"), .parts = &part, .parts_count = 1}};
    turn_begin(&rig, loop, &turn, start_commit);
    turn_end(&turn);
    return part.status;
}

static struct backend_committed_part fetch(struct str name, struct uuid id) {
    struct backend_committed_part part = {.topic = name, .id = id};
    struct turn turn = {.committed = {.group = STR("g"), .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_committed);
    return part;
}

TEST(a_commit_with_an_id_from_another_loop_lists_no_topics) {
    for (size_t i = 0; i < COUNT_OF(versions); i++) {
        begin(versions[i]);
        const struct uuid id = id_of("a");
        const int listings = fake_seen(&rig.server, IGGY_CMD_get_topics);
        CHECK_EQ(commit(1, STR_NULL, id, 5), ST_OK);
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topics), listings);
        CHECK_EQ(fetch(STR("a"), (struct uuid){}).offset, 5);
        rig_close(&rig);
    }
}

TEST(after_a_start_one_listing_finds_all_ids_for_all_loops) {
    begin(IGGY_0_12_2);
    const struct uuid a = id_of("a"), b = id_of("b");
    rig_restart(&rig, IGGY_0_12_2);

    const int listings = fake_seen(&rig.server, IGGY_CMD_get_topics);
    CHECK_EQ(commit(0, STR_NULL, a, 5), ST_OK);
    CHECK_EQ(commit(0, STR_NULL, b, 6), ST_OK);
    CHECK_EQ(commit(1, STR_NULL, a, 7), ST_OK);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topics), listings + 1);
    rig_close(&rig);
}

TEST(without_the_right_to_list_an_id_is_unknown_until_its_name_is_looked_up) {
    begin(IGGY_0_12_2);
    const struct uuid id = id_of("a");
    rig_restart(&rig, IGGY_0_12_2);
    fake_refuse(&rig.server, IGGY_CMD_get_topics, IGGY_ERR_UNAUTHORIZED, 1000);
    CHECK_EQ(commit(1, STR_NULL, id, 5), ST_UNKNOWN_ID);

    id_of("a");
    CHECK_EQ(commit(1, STR_NULL, id, 5), ST_OK);
    CHECK_EQ(fetch(STR_NULL, id).offset, 5);
    rig_close(&rig);
}

TEST(a_commit_by_name_reaches_a_topic_that_was_just_recreated) {
    for (size_t i = 0; i < COUNT_OF(versions); i++) {
        begin(versions[i]);
        CHECK_EQ(commit(0, STR("a"), (struct uuid){}, 50), ST_OK);
        recreate("a");
        CHECK_EQ(commit(0, STR("a"), (struct uuid){}, 3), ST_OK);
        CHECK_EQ(fetch(STR("a"), (struct uuid){}).offset, 3);
        rig_close(&rig);
    }
}

TEST(the_id_of_a_topic_that_was_just_recreated_reads_no_offset_of_the_new_one) {
    for (size_t i = 0; i < COUNT_OF(versions); i++) {
        begin(versions[i]);
        const struct uuid old = id_of("a");
        recreate("a");
        CHECK_EQ(commit(1, STR("a"), (struct uuid){}, 3), ST_OK);
        CHECK_EQ(fetch(STR_NULL, old).status, ST_UNKNOWN_ID);

        /* The fake server would refuse that read, but our listener would answer it. */
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_consumer_offset), 0);
        rig_close(&rig);
    }
}

TEST(a_renamed_topic_has_its_new_name_and_the_oldest_name_makes_room) {
    struct topic_names *names;
    char text[IGGY_NAME_BYTES_MAX];
    const struct uuid first = {.b[15] = 1};
    CHECK_EQ(topic_names_new(&names), ST_OK);
    topic_names_put(names, &first, STR("a"));
    topic_names_put(names, &first, STR("a-name-that-is-longer"));
    CHECK(str_equal(topic_names_find(names, &first, text), STR("a-name-that-is-longer")));

    struct uuid id = {};
    for (int32_t i = 0; i < SHARED_NAMES_MAX; i++) {
        memcpy(id.b, &i, sizeof i);
        topic_names_put(names, &id, STR("b"));
    }
    CHECK_EQ(topic_names_find(names, &first, text).len, -1);
    CHECK(str_equal(topic_names_find(names, &id, text), STR("b")));

    topic_names_remove(names, &id);
    CHECK_EQ(topic_names_find(names, &id, text).len, -1);
    topic_names_free(names);
}
