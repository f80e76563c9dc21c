/* What the server's list of changes saves, and that nothing is missed by it. */
#include "backend/iggy/testing/bridge_rig_test.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;

static void begin(bool shows_changes) {
    rig_open(&rig, (struct rig_options){0});
    rig.server.shows_changes = shows_changes;
    fake_add_topic(&rig.server, "kafka", "a", 1);
    fake_add_topic(&rig.server, "kafka", "b", 1);
}

static int asked_for_changes(void) {
    return fake_seen(&rig.server, IGGY_CMD_get_metadata_changes);
}

/* What Metadata brings: all topics, and "a" by name. */
struct seen {
    int32_t topics_count, partitions_count;
    enum status status;
};

static struct seen look(void) {
    struct backend_topics_part part = {.topic = STR("a")};
    struct turn turn = {.topics = {.all = true, .parts = &part, .parts_count = 1}};
    arena_release(&rig.arenas[0]); /* on a fast machine a test looks more than 100,000 times */
    arena_init(&rig.arenas[0], NULL, 0, 1 << 20);
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(turn.topics.status, ST_OK);
    return (struct seen){turn.topics.topics_count, part.found.partitions_count, part.status};
}

/* Look until the server was asked for changes `times` times more: what was seen by the last look. */
static struct seen look_until_asked(int times) {
    struct seen seen;
    int before = asked_for_changes();
    do
        seen = look();
    while (asked_for_changes() < before + times);
    return seen;
}

static int read_again(void) {
    return fake_seen(&rig.server, IGGY_CMD_get_topic) + fake_seen(&rig.server, IGGY_CMD_get_topics);
}

TEST(topics_are_not_read_again_while_nothing_has_changed) {
    begin(true);
    look_until_asked(3); /* the cursor, and what was read after it came */
    int before = read_again();
    CHECK_EQ(look_until_asked(5).topics_count, 2);
    CHECK_EQ(read_again(), before);
    rig_close(&rig);
}

TEST(a_change_by_an_iggy_client_is_seen_by_the_next_request) {
    begin(true);
    look_until_asked(3);
    for (int32_t i = 3; i < 6; i++) {
        char name[] = {(char)('a' + i), 0};
        fake_add_topic(&rig.server, "kafka", name, 1);
        CHECK_EQ(look_until_asked(1).topics_count, i);
        look_until_asked(2);
    }
    fake_lock(&rig.server);
    fake_topic_named(&rig.server, "a")->partitions_count = 7;
    rig.server.changes++;
    fake_unlock(&rig.server);
    CHECK_EQ(look_until_asked(1).partitions_count, 7);
    look_until_asked(2);
    fake_remove_topic(&rig.server, "a");
    CHECK_EQ(look_until_asked(1).status, ST_NOT_FOUND);
    rig_close(&rig);
}

TEST(a_feed_that_begins_again_hides_no_change) {
    begin(true);
    look_until_asked(3);
    fake_add_topic(&rig.server, "kafka", "c", 1);
    fake_lock(&rig.server);
    rig.server.changes_log++;
    rig.server.changes = 1;
    fake_unlock(&rig.server);
    CHECK_EQ(look_until_asked(1).topics_count, 3);
    look_until_asked(3);
    int before = read_again();
    look_until_asked(2);
    CHECK_EQ(read_again(), before);
    rig_close(&rig);
}

TEST(without_permission_for_the_feed_topics_are_read_again) {
    begin(false);
    look_until_asked(1);
    for (int before = read_again(); read_again() < before + 5;)
        CHECK_EQ(look().topics_count, 2);
    CHECK_EQ(asked_for_changes(), 1);
    rig_close(&rig);
}
