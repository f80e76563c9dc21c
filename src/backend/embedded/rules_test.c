#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "testing/test.h"

#define ROUNDS 20

static struct rig rig;

static enum status default_set(const char *key, const char *value) {
    const struct backend_change change = {.key = str_of(key), .value = str_of(value)};
    return defaults_update(embedded_of(rig.backend), &change, 1);
}

static int64_t retention_in(struct str stream) {
    struct embedded *b = embedded_of(rig.backend);
    struct topic *t = store_topic_find(b->store, stream, STR("t"));
    const int64_t ms = rules_of_topic(b, t).retention_ms;
    topic_unref(t);
    return ms;
}

TEST(a_default_holds_neither_for_other_streams_nor_for_other_nodes) {
    rig_open(&rig, test_dir(), false);
    struct store *store = embedded_store(rig.backend);
    make_topic(&rig, "t", 1);
    CHECK_EQ(store_stream_ensure(store, STR("other")), ST_OK);
    CHECK_EQ(
        store_topic_create(store, &(struct store_topic_new){.stream = STR("other"), .name = STR("t")}, NULL),
        ST_OK);

    CHECK_EQ(default_set("retention.ms", "5"), ST_OK);
    CHECK_EQ(default_set("10/retention.ms", "6"), ST_OK);
    CHECK_EQ(retention_in(embedded_stream(rig.backend)), 5);
    CHECK_EQ(default_set("0/retention.ms", "7"), ST_OK);
    CHECK_EQ(retention_in(embedded_stream(rig.backend)), 7);
    CHECK_EQ(retention_in(STR("other")), -1);
    rig_close(&rig);
}

TEST(defaults_stay_as_they_are_if_one_change_was_made_from_an_old_value) {
    const struct backend_change changes[] = {{.key = STR("retention.ms"), .value = STR("5")},
                                             {STR(TOPIC_KEY_POLICY), STR("compact"), true, STR_NULL}};
    struct setting_list list;
    rig_open(&rig, test_dir(), false);
    CHECK_EQ(default_set(TOPIC_KEY_POLICY, "delete"), ST_OK);

    CHECK_EQ(defaults_update(embedded_of(rig.backend), changes, 2), ST_AGAIN);
    CHECK_EQ(backend_defaults(rig.backend, &rig.arena, &list), ST_OK);
    CHECK(list.count == 1 && str_equal(list.items[0].value, STR("delete")));
    rig_close(&rig);
}

TEST(no_default_is_lost_beside_other_changes_and_appends) {
    rig_open(&rig, test_dir(), false);
    make_topic(&rig, "t", 1);

    for (int i = 0; i < ROUNDS; i++) {
        const struct str value = arena_printf(&rig.arena, "%d", (1 << 20) + i);
        const struct backend_change change = {.key = STR("segment.bytes"), .value = value};
        struct backend_configure_part part = {.is_defaults = true, .changes = &change, .changes_count = 1};
        struct backend_configure call = {
            .parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
        struct turn turn;
        turn_start(&turn, &rig, 1, &call.op, &call, begin_configure);
        if (i % 2)
            CHECK_EQ(append_records(&rig, "t", 0, 1, 10, TIMESTAMP_MS), i / 2);
        CHECK_EQ(default_set("segment.ms", value.ptr), ST_OK);
        turn_wait(&turn);

        struct setting_list list;
        CHECK_EQ(backend_defaults(rig.backend, &rig.arena, &list), ST_OK);
        CHECK(str_equal(setting_value(list, STR("segment.bytes")), value));
        CHECK(str_equal(setting_value(list, STR("segment.ms")), value));
    }
    rig_close(&rig);
}
