#include <limits.h>
#include <unistd.h>

#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "net/loop.h"
#include "net/timer.h"
#include "testing/test.h"

static struct bridge_rig rig;

static void make(const char *name, int32_t partitions, struct backend_setting *settings, int32_t count) {
    struct backend_create_part part = {
        .topic = str_of(name), .partitions_count = partitions, .settings = settings, .settings_count = count};
    struct turn turn = {.create = {.parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_create);
    CHECK_EQ(part.status, ST_OK);
}

static struct backend_change change_of(const char *key, const char *value) {
    return (struct backend_change){
        .key = str_of(key), .value = value ? str_of(value) : STR_NULL, .before = STR_NULL};
}

/* The outcome; a text with it goes to *reason. */
static enum status configure(const char *topic, const struct backend_change *changes, int32_t count,
                             bool validate_only, const char **reason) {
    struct backend_configure_part part = {.topic = str_of(topic), .changes = changes, .changes_count = count};
    struct turn turn = {.configure = {.parts = &part, .parts_count = 1, .validate_only = validate_only}};
    turn_run(&rig, &turn, start_configure);
    if (reason)
        *reason = part.reason;
    return part.status;
}

static enum status configure_one(const char *topic, const char *key, const char *value) {
    const struct backend_change change = change_of(key, value);
    return configure(topic, &change, 1, false, NULL);
}

/* Whether the topic's setting is this now; NULL: not set. */
static bool setting_is(const char *topic, const char *key, const char *value) {
    struct backend_topics_part part = {.topic = str_of(topic)};
    struct turn turn = {.topics = {.with_settings = true, .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(part.status, ST_OK);
    for (int32_t i = 0; i < part.found.settings_count; i++)
        if (str_equal(part.found.settings[i].key, str_of(key)))
            return value && str_equal(part.found.settings[i].value, str_of(value));
    return !value;
}

static void check_retention(uint32_t version, uint32_t command) {
    rig_open(&rig, (struct rig_options){.version = version});
    make("t", 2, NULL, 0);
    CHECK_EQ(configure_one("t", "retention.ms", "8000"), ST_OK);
    CHECK(setting_is("t", "retention.ms", "8000"));
    CHECK_EQ(configure_one("t", "retention.bytes", "5000000000"), ST_OK);
    CHECK(setting_is("t", "retention.bytes", "5000000000")); /* of one of two partitions */
    CHECK(setting_is("t", "retention.ms", "8000"));          /* what isn't named stays */
    CHECK_EQ(configure_one("t", "retention.ms", NULL), ST_OK);
    CHECK(setting_is("t", "retention.ms", NULL));
    CHECK(setting_is("t", "retention.bytes", "5000000000"));
    CHECK_EQ(configure_one("t", "retention.bytes", "-1"), ST_OK);
    CHECK(setting_is("t", "retention.bytes", "-1"));
    CHECK_EQ(configure_one("t", "retention.bytes", NULL), ST_OK);
    CHECK(setting_is("t", "retention.bytes", NULL));
    CHECK_EQ(fake_seen(&rig.server, command), version < IGGY_0_12_0 ? 7 : 5); /* a removal takes two */
    rig_close(&rig);
}

TEST(retention_is_changed_by_update_resource) { /* D9-7, D9-10 */
    check_retention(IGGY_0_12_2, IGGY_CMD_update_resource);
}

TEST(retention_is_changed_by_update_topic_before_0_12) { /* D9-7, D9-10 */
    check_retention(IGGY_0_11, IGGY_CMD_update_topic);
}

/* D6-14 */
TEST(a_topic_that_becomes_compacted_keeps_everything_until_it_deletes_again) {
    const struct backend_change back[] = {change_of("cleanup.policy", "delete"),
                                          change_of("retention.ms", "9000")};
    rig_prepare(&rig, (struct rig_options){.version = IGGY_0_12_2});
    rig.settings.accept_compact = true;
    rig_begin(&rig);
    make("t", 2, NULL, 0);
    CHECK_EQ(configure_one("t", "retention.ms", "8000"), ST_OK);
    CHECK_EQ(configure_one("t", "cleanup.policy", "compact"), ST_OK);
    CHECK(setting_is("t", "retention.ms", "-1"));
    CHECK(setting_is("t", "cleanup.policy", "compact"));
    CHECK_EQ(configure_one("t", "retention.ms", "8000"), ST_OK);
    CHECK(setting_is("t", "retention.ms", "-1"));
    CHECK_EQ(configure("t", back, COUNT_OF(back), false, NULL), ST_OK);
    CHECK(setting_is("t", "retention.ms", "9000"));
    CHECK(setting_is("t", "cleanup.policy", NULL));
    rig_close(&rig);
}

/* D6-11 */
TEST(settings_that_iggy_does_not_have_send_no_request) {
    const struct backend_change changes[] = {change_of("cleanup.policy", "delete"),
                                             change_of("retention.bytes", NULL),
                                             change_of("retention.ms", NULL), change_of("segment.ms", "5")};
    rig_open(&rig, (struct rig_options){0});
    make("t", 1, NULL, 0);
    CHECK_EQ(configure("t", changes, COUNT_OF(changes), false, NULL), ST_OK);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_update_resource), 0);
    CHECK(setting_is("t", "cleanup.policy", NULL));
    rig_close(&rig);
}

/* The size of segments is settled by the creation: 1 MiB here. */
TEST(a_size_below_one_segment_becomes_one_segment) {
    struct backend_setting small[] = {{STR("retention.bytes"), STR("1048576")}};
    const struct backend_change smaller = change_of("retention.bytes", "1000000");
    const char *reason;
    rig_open(&rig, (struct rig_options){0});
    make("t", 1, small, 1);
    make("plain", 1, NULL, 0);
    CHECK_EQ(configure_one("t", "retention.bytes", "2000000"), ST_OK);
    CHECK_EQ(configure_one("t", "retention.bytes", "0"), ST_OK);
    CHECK(setting_is("t", "retention.bytes", "1048576"));
    fake_refuse(&rig.server, IGGY_CMD_update_resource, IGGY_ERR_INVALID_TOPIC_SIZE, 1);
    CHECK_EQ(configure("plain", &smaller, 1, false, &reason), ST_INVALID); /* a server that doesn't show it */
    CHECK(reason && strstr(reason, "retention.bytes"));
    rig_close(&rig);
}

TEST(validation_changes_nothing) { /* D9-8 */
    const struct backend_change change = change_of("retention.ms", "8000");
    rig_open(&rig, (struct rig_options){0});
    make("t", 1, NULL, 0);
    CHECK_EQ(configure("t", &change, 1, true, NULL), ST_OK);
    CHECK_EQ(configure("none", &change, 1, true, NULL), ST_NOT_FOUND);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_update_resource), 0);
    rig_close(&rig);
}

TEST(each_part_has_its_own_status) {
    const struct backend_change change = change_of("retention.ms", "8000");
    rig_open(&rig, (struct rig_options){0});
    make("t", 1, NULL, 0);
    make("u", 1, NULL, 0);
    struct backend_configure_part parts[] = {
        {.topic = STR("t"), .changes = &change, .changes_count = 1},
        {.topic = STR("none"), .changes = &change, .changes_count = 1},
        {.topic = STR("bad"), .changes = &change, .changes_count = 1, .status = ST_BAD_NAME},
        {.topic = STR("u"), .changes = &change, .changes_count = 1}};
    struct turn turn = {.configure = {.parts = parts, .parts_count = 4}};
    fake_refuse(&rig.server, IGGY_CMD_update_resource, IGGY_ERR_UNAUTHORIZED, 1);
    turn_run(&rig, &turn, start_configure);
    CHECK_EQ(parts[0].status, ST_DENIED);
    CHECK_EQ(parts[1].status, ST_NOT_FOUND);
    CHECK_EQ(parts[2].status, ST_BAD_NAME);
    CHECK_EQ(parts[3].status, ST_OK);
    rig_close(&rig);
}

/* ---- options of new topics, and more partitions ---- */

static bool has_option(const char *topic, const char *key) {
    fake_lock(&rig.server);
    const struct fake_topic *t = fake_topic_named(&rig.server, topic);
    bool has = memmem(t->options, (size_t)t->options_len, key, strlen(key)) != NULL;
    fake_unlock(&rig.server);
    return has;
}

TEST(a_persisted_topic_gets_both_durabilities) { /* D6-11 */
    rig_prepare(&rig, (struct rig_options){.version = IGGY_0_11});
    rig.settings.durability = DURABILITY_PERSISTED;
    rig_begin(&rig);
    make("t", 1, NULL, 0);
    CHECK(has_option("t", "consumer_offset_durability") && setting_is("t", "flush.messages", "1"));
    rig_close(&rig);
}

TEST(segment_bytes_becomes_the_next_lower_size_that_iggy_allows) { /* D6-11 */
    const char *sizes[][2] = {{"1048576", "1048576"}, {"5000000", "4999680"}, {"2147483647", "1073741824"}};
    rig_open(&rig, (struct rig_options){0});
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        make(sizes[i][0], 1, &(struct backend_setting){STR("segment.bytes"), str_of(sizes[i][0])}, 1);
        CHECK(setting_is(sizes[i][0], "segment.bytes", sizes[i][1]));
    }
    rig_close(&rig);
}

/* Lets one command fail while 2 partitions become 8. retention: of one partition afterwards. */
static void check_growth(uint32_t command, uint32_t code, enum status st, const char *retention) {
    struct backend_grow_part part = {.topic = STR("t"), .partitions_count = 8};
    struct turn turn = {.grow = {.parts = &part, .parts_count = 1}};
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    make("t", 2, &(struct backend_setting){STR("retention.bytes"), STR("2000000")}, 1);
    fake_refuse(&rig.server, command, code, 1);

    turn_run(&rig, &turn, start_grow);
    CHECK_EQ(part.status, st);
    CHECK(setting_is("t", "retention.bytes", retention));
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_create_partitions), command != IGGY_CMD_update_topic);
    rig_close(&rig);
}

TEST(more_partitions_never_lower_the_limit_of_one) { /* D8-2 */
    check_growth(0, 0, ST_OK, "2000000");
    check_growth(IGGY_CMD_update_topic, IGGY_ERR_UNAUTHORIZED, ST_DENIED, "2000000");
    check_growth(IGGY_CMD_create_partitions, IGGY_ERR_PARTITION_RESIZE_DISABLED, ST_POLICY, "2000000");
    check_growth(IGGY_CMD_create_partitions, 0, ST_TIMED_OUT, "8000000"); /* they may still be added */
}

TEST(a_repeated_growth_keeps_a_limit_that_was_changed_between_its_attempts) {
    static const _Atomic bool never;
    struct backend_grow_part part = {.topic = STR("t"), .partitions_count = 8};
    struct turn turn = {.grow = {.parts = &part, .parts_count = 1, .waits_unless = &never}};
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    make("t", 2, &(struct backend_setting){STR("retention.bytes"), STR("2000000")}, 1);

    fake_refuse(&rig.server, IGGY_CMD_create_partitions, IGGY_ERR_NOT_CONNECTED, INT_MAX);
    turn_begin(&rig, 0, &turn, start_grow);
    fake_expect(&rig.server, IGGY_CMD_create_partitions, 1);
    CHECK_EQ(configure_one("t", "retention.bytes", "-1"), ST_OK);
    fake_refuse(&rig.server, IGGY_CMD_create_partitions, 0, 0);

    turn_end(&turn);
    CHECK_EQ(part.status, ST_OK);
    CHECK(setting_is("t", "retention.bytes", "-1"));
    rig_close(&rig);
}

static void start_short_growth(struct backend *b, struct turn *turn) {
    turn->grow.deadline_ms = clock_ms() + 5000;
    backend_grow(b, &turn->grow);
}

struct stall {
    struct timer timer;
    int64_t until_ms;
};

/* A loop polls after its timers. So it reads these answers before it sees that a deadline has passed. */
static void stall_on_timer(struct timer *timer) {
    fake_let_go(&rig.server);
    while (clock_ms() <= container_of(timer, struct stall, timer)->until_ms)
        usleep(10000);
}

static void stall_begin(struct bridge_loop *l, void *arg) {
    struct stall *stall = arg;
    CHECK_EQ(timer_set(loop_timers(l->loop), &stall->timer, stall_on_timer, 0), ST_OK);
}

TEST_COSTLY(partitions_that_are_seen_after_the_deadline_do_not_confirm_a_lost_request) { /* D8-3 */
    struct backend_grow_part part = {.topic = STR("t"), .partitions_count = 8};
    struct turn turn = {.grow = {.parts = &part, .parts_count = 1}};
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    make("t", 2, NULL, 0);

    fake_hold(&rig.server, IGGY_CMD_create_partitions);
    turn_begin(&rig, 0, &turn, start_short_growth);
    fake_expect(&rig.server, IGGY_CMD_create_partitions, 1);

    const int lookups_count = fake_seen(&rig.server, IGGY_CMD_get_topic);
    fake_lock(&rig.server);
    rig.server.hold = IGGY_CMD_get_topic;
    fake_decide(&rig.server, 0, FAKE_UNHEARD, 0);
    fake_unlock(&rig.server);
    fake_hang_up_all(&rig.server);
    fake_expect(&rig.server, IGGY_CMD_get_topic, lookups_count + 1);

    struct stall stall = {.until_ms = turn.grow.deadline_ms + 10};
    rig_run(&rig, stall_begin, &stall);
    turn_end(&turn);
    CHECK_EQ(part.status, ST_TIMED_OUT);
    rig_close(&rig);
}
