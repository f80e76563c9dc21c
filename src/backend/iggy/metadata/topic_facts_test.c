#include "backend/iggy/metadata/topic_facts.h"

#include "base/arena.h"
#include "testing/test.h"

TEST(an_expiry_below_a_millisecond_is_a_retention_of_0) {
    const struct {
        uint64_t us;
        struct str ms;
    } rows[] = {{1, STR("0")}, {999, STR("0")}, {1000, STR("1")}};
    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        const struct topic_facts facts = {.message_expiry_us = rows[i].us, .expiry_is_set = true};
        struct backend_topic topic = {0};
        CHECK_EQ(topic_facts_settings(&facts, false, &arena, &topic), ST_OK);

        CHECK_EQ(topic.settings_count, 1);
        CHECK(str_equal(topic.settings[0].value, rows[i].ms));
    }
    arena_release(&arena);
}

TEST(an_expiry_that_iggy_0_9_could_only_lift_counts_as_removed) {
    const struct topic_rules removed = {.deletes = true, .retention_ms = RETENTION_OF_IGGY};
    struct topic_facts facts = {.message_expiry_us = IGGY_NEVER, .expiry_is_set = true};
    CHECK(!topic_expiry_follows(&facts, &removed));

    facts.keeps_options = true;
    CHECK(topic_expiry_follows(&facts, &removed));
    facts.message_expiry_us = 1000;
    CHECK(!topic_expiry_follows(&facts, &removed));
}
