/* What the user of a call may not do with a topic is not done. A source that the test controls says what that is. */
#include "access/access.h"
#include "backend/iggy/fetch/reader_test.h"
#include "base/clock.h"
#include "testing/test.h"

static struct bridge_rig rig;

/* ---- the user, who may do one thing with one topic ---- */

static struct {
    enum user_action action;
    uint32_t topic_id;
    bool unknown;
} right;

static enum status right_may(void *ctx, const struct access_user *user, enum user_action action,
                             uint32_t stream_id, uint32_t topic_id) {
    CHECK(ctx == &right && strcmp(user->name, "alice") == 0);
    if (right.unknown)
        return ST_UNAVAILABLE;
    return action == right.action && stream_id == 0 && topic_id == right.topic_id ? ST_OK : ST_DENIED;
}

static const struct access_source source = {.may = right_may};
static struct access_user alice = {.id = 7, .name = "alice"};

static void open_rig(uint32_t version) {
    const struct access_settings settings = {.source = &source, .ctx = &right, .checks_max = 1};
    rig_open(&rig, (struct rig_options){.version = version});
    fake_add_topic(&rig.server, "kafka", "other", 1);
    fake_add_topic(&rig.server, "kafka", "mine", 1);
    CHECK_EQ(access_new(&settings, &alice.access), ST_OK);
    right.unknown = false;
    right.topic_id = fake_topic_named(&rig.server, "mine")->id;
}

static void close_rig(void) {
    rig_close(&rig);
    access_free(alice.access);
}

/* ---- calls for one topic ---- */

static enum status describe(const char *topic) {
    struct backend_topics_part part = {.topic = str_of(topic)};
    struct turn turn = {.topics = {.user = &alice, .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_topics);
    return part.status;
}

static enum status append(const char *topic) {
    struct turn turn;
    append_of(&rig, &turn, topic, rig_batch(&rig, (struct batch_want){.letter = 'a'}));
    turn.append.user = &alice;
    turn_run(&rig, &turn, start_append);
    return turn.append.parts[0].status;
}

static enum status read_records(const char *topic) {
    static struct reader reader;
    reader_init(&reader, &rig, 0);
    reader.read.user = &alice;
    const struct backend_read_part *part = reader_add(&reader, topic, 0, 0);
    reader_run(&reader);
    enum status st = part->status;
    reader_release(&reader);
    return st;
}

static enum status find_end(const char *topic) {
    struct backend_offset_part part = {.topic = str_of(topic), .kind = OFFSET_LATEST};
    struct turn turn = {.offsets = {.user = &alice, .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_offsets);
    return part.status;
}

static enum status commit(const char *topic) {
    struct backend_commit_part part = {.topic = str_of(topic), .offset = 3};
    struct turn turn = {.commit = {.user = &alice, .group = STR("g"), .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_commit);
    return part.status;
}

static enum status committed(const char *topic) {
    struct backend_committed_part part = {.topic = str_of(topic)};
    struct turn turn = {.committed = {.user = &alice, .group = STR("g"), .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_committed);
    return part.status;
}

static enum status configure(const char *topic) {
    struct backend_configure_part part = {.topic = str_of(topic)};
    struct turn turn = {.configure = {.user = &alice, .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_configure);
    return part.status;
}

static enum status grow(const char *topic) {
    struct backend_grow_part part = {.topic = str_of(topic), .partitions_count = 5};
    struct turn turn = {.grow = {.user = &alice, .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_grow);
    return part.status;
}

static enum status delete_topic(const char *topic) {
    struct backend_delete_part part = {.topic = str_of(topic)};
    struct turn turn = {.delete_ = {.user = &alice, .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_delete);
    return part.status;
}

static const struct {
    const char *name;
    enum status (*run)(const char *topic);
    enum user_action needs;
} calls[] = {
    {"describe", describe, ACTION_DESCRIBE_TOPIC},
    {"append", append, ACTION_SEND},
    {"read", read_records, ACTION_POLL},
    {"offsets", find_end, ACTION_DESCRIBE_TOPIC},
    {"commit", commit, ACTION_POLL},
    {"committed", committed, ACTION_DESCRIBE_TOPIC},
    {"configure", configure, ACTION_MANAGE_TOPIC},
    {"grow", grow, ACTION_MANAGE_TOPIC},
    {"delete", delete_topic, ACTION_MANAGE_TOPIC},
};

static void check_calls(uint32_t version) {
    open_rig(version);
    for (size_t i = 0; i < COUNT_OF(calls); i++) {
        print_message("%s\n", calls[i].name);
        right.action = ACTION_MANAGE_SERVER;
        CHECK_EQ(calls[i].run("mine"), ST_DENIED);
        right.action = calls[i].needs;
        CHECK_EQ(calls[i].run("other"), ST_DENIED);
        CHECK_EQ(calls[i].run("missing"), ST_DENIED);
        right.unknown = true;
        CHECK_EQ(calls[i].run("mine"), ST_UNAVAILABLE);
        right.unknown = false;
        CHECK_EQ(calls[i].run("mine"), ST_OK);
    }
    close_rig();
}

TEST(each_call_needs_its_permission_on_the_topic) {
    check_calls(IGGY_NEWEST);
}

/* Offsets of groups are in a topic there. */
TEST(each_call_needs_its_permission_on_an_old_server) {
    check_calls(IGGY_0_11);
}

TEST(a_list_has_only_topics_that_the_user_may_see) {
    open_rig(IGGY_NEWEST);
    struct turn turn = {.topics = {.user = &alice, .all = true}};
    right.action = ACTION_DESCRIBE_TOPIC;
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(turn.topics.status, ST_OK);
    CHECK_EQ(turn.topics.topics_count, 1);
    CHECK(str_equal(turn.topics.topics[0].name, STR("mine")));
    close_rig();
}

TEST(creating_a_topic_needs_the_permission) {
    open_rig(IGGY_NEWEST);
    struct backend_create_part part = {.topic = STR("mine"), .partitions_count = 1};
    struct turn turn = {.create = {.user = &alice, .parts = &part, .parts_count = 1}};
    right.topic_id = ACCESS_NO_TOPIC;
    right.action = ACTION_DESCRIBE_TOPIC;
    turn_run(&rig, &turn, start_create);
    CHECK_EQ(part.status, ST_DENIED); /* not ST_EXISTS */

    struct backend_topics_part asked = {.topic = STR("new")};
    struct turn look = {
        .topics = {
            .user = &alice, .parts = &asked, .parts_count = 1, .create_max = 1, .partitions_default = 1}};
    turn_run(&rig, &look, start_topics);
    CHECK_EQ(asked.status, ST_DENIED);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_create_topic), 0);
    close_rig();
}
