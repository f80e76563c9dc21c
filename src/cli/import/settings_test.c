#include "cli/import/settings.h"

#include "testing/test.h"

#define NOW_MS  ((int64_t)1800000000000)
#define HOUR_MS ((int64_t)3600000)

static const struct record_shape usual = {.size_bytes = 100, .time_ms = NOW_MS, .has_key = true};

static struct arena new_arena(void) {
    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);
    return a;
}

static bool disturbs(const char *text, struct record_shape record) {
    struct arena a = new_arena();
    const struct topic_rules rules = settings_rules(settings_parse(&a, text));
    arena_release(&a);
    return settings_disturb(&rules, record, NOW_MS);
}

TEST(a_topics_own_settings_are_carried_unless_they_name_brokers) {
    CHECK(settings_is_carried(STR("segment.ms"), ORIGIN_TOPIC));
    CHECK(settings_is_carried(STR("unknown.to.this.version"), ORIGIN_TOPIC));
    CHECK(!settings_is_carried(STR("leader.replication.throttled.replicas"), ORIGIN_TOPIC));
    CHECK(!settings_is_carried(STR("follower.replication.throttled.replicas"), ORIGIN_TOPIC));
}

TEST(inherited_settings_are_carried_if_applications_would_notice_their_loss) {
    CHECK(settings_is_carried(STR("retention.ms"), ORIGIN_DEFAULT));
    CHECK(settings_is_carried(STR("retention.bytes"), ORIGIN_DEFAULT));
    CHECK(settings_is_carried(STR("cleanup.policy"), ORIGIN_DEFAULT));
    CHECK(settings_is_carried(STR("message.timestamp.type"), ORIGIN_DEFAULT));
    CHECK(settings_is_carried(STR("max.message.bytes"), ORIGIN_BROKER));
    CHECK(settings_is_carried(STR("message.timestamp.after.max.ms"), ORIGIN_BROKER));

    CHECK(!settings_is_carried(STR("max.message.bytes"), ORIGIN_DEFAULT));
    CHECK(!settings_is_carried(STR("min.insync.replicas"), ORIGIN_BROKER));
}

TEST(a_change_replaces_adds_or_removes_a_key_and_leaves_the_old_list) {
    struct arena a = new_arena();
    const struct setting_list old = settings_parse(&a, "a=1\nb=2\nc=3\n");
    const struct backend_setting changes[] = {
        {STR("b"), STR("")}, {STR("c"), STR_NULL}, {STR("d"), STR("4")}, {STR("e"), STR_NULL}};

    const struct setting_list changed = settings_with_all(&a, old, (struct setting_list){changes, 4});
    CHECK_TEXT(settings_text(&a, changed), "a=1\nb=\nd=4\n");
    CHECK_TEXT(settings_text(&a, old), "a=1\nb=2\nc=3\n");
    arena_release(&a);
}

TEST(the_text_of_a_list_does_not_depend_on_its_order_and_reads_back) {
    struct arena a = new_arena();
    const struct backend_setting items[] = {
        {STR("z"), STR("x=y")}, {STR("list"), STR("compact,\ndelete")}, {STR("empty"), STR("")}};

    const char *text = settings_text(&a, (struct setting_list){items, 3});
    CHECK_TEXT(text, "empty=\nlist=compact, delete\nz=x=y\n");
    CHECK(str_equal(setting_value(settings_parse(&a, text), STR("z")), STR("x=y")));
    CHECK_TEXT(settings_text(&a, settings_parse(&a, "z=x=y\n\nno sign\nempty=\nlist=compact, delete")), text);
    CHECK_TEXT(settings_text(&a, settings_parse(&a, "")), "");
    arena_release(&a);
}

TEST(append_time_and_small_batches_disturb_every_record) {
    CHECK(!disturbs("max.message.bytes=1048588\nmessage.timestamp.after.max.ms=3600000", usual));
    CHECK(disturbs("message.timestamp.type=LogAppendTime", usual));
    CHECK(disturbs("max.message.bytes=500000", usual));
}

TEST(other_rules_disturb_only_the_records_that_they_could_refuse) {
    CHECK(!disturbs("cleanup.policy=compact", usual));
    CHECK(disturbs("cleanup.policy=compact,delete", (struct record_shape){100, NOW_MS, false, 0}));
    CHECK(!disturbs("max.message.bytes=1000000", (struct record_shape){990000, NOW_MS, true, 0}));
    CHECK(disturbs("max.message.bytes=1000000", (struct record_shape){999990, NOW_MS, true, 0}));

    /* A record near a bound can be beyond it when it arrives. */
    const char *bounds = "message.timestamp.before.max.ms=3600000\nmessage.timestamp.after.max.ms=3600000";
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        CHECK(!disturbs(bounds, (struct record_shape){100, NOW_MS + sign * HOUR_MS / 2, true, 0}));
        CHECK(disturbs(bounds, (struct record_shape){100, NOW_MS + sign * (HOUR_MS - 1000), true, 0}));
    }
    CHECK(disturbs(bounds, (struct record_shape){100, INT64_MIN, true, 0}));
    CHECK(disturbs(bounds, (struct record_shape){100, INT64_MAX, true, 0}));
}

TEST(an_opened_topic_takes_every_record_and_expires_none_that_compaction_kept) {
    static const char *const lines[] = {"cleanup.policy=compact\n", "message.timestamp.type=LogAppendTime\n",
                                        "max.message.bytes=0\n", "message.timestamp.before.max.ms=0\n",
                                        "message.timestamp.after.max.ms=0\n"};
    const struct record_shape records[] = {
        {0, -1, false, 0}, {1000000000, 1, true, 0}, {100, INT64_MAX, false, 0}, {100, INT64_MIN, true, 0}};

    for (unsigned chosen = 0; chosen < 1U << COUNT_OF(lines); chosen++) {
        struct arena a = new_arena();
        struct setting_list closed = settings_parse(&a, "retention.ms=1000\nretention.bytes=2000");
        for (size_t i = 0; i < COUNT_OF(lines); i++)
            if (chosen >> i & 1)
                closed = settings_with_all(&a, closed, settings_parse(&a, lines[i]));

        const struct setting_list opened = settings_with_all(&a, closed, settings_to_open(&a, closed));
        const struct topic_rules rules = settings_rules(opened);
        for (size_t i = 0; i < COUNT_OF(records); i++)
            CHECK(!settings_disturb(&rules, records[i], NOW_MS));
        CHECK_EQ(settings_to_open(&a, opened).count, 0);

        const bool was_compacted = chosen & 1;
        CHECK_EQ(rules.retention_ms, was_compacted ? -1 : 1000);
        CHECK_EQ(rules.retention_bytes, was_compacted ? -1 : 2000);
        arena_release(&a);
    }
}
