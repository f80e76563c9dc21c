/* D18-4 */
#include "backend/iggy/produce/seen_producers.h"

#include "testing/test.h"

static const struct uuid topic = {{1}};

static struct seen_key key_of(uint64_t producer) {
    return (struct seen_key){seen_partition_key(STR("t"), 0), producer};
}

/* Producer 1 has been inactive longest. */
static struct seen_producers *full_table(void) {
    struct seen_producers *s = NULL;
    CHECK_EQ(seen_producers_new(&s), ST_OK);
    for (uint64_t producer = 1; producer <= SEEN_PRODUCERS_MAX; producer++)
        CHECK(seen_take(s, key_of(producer), 0, true));
    return s;
}

TEST(an_issued_id_counts_only_in_its_term_and_among_the_newest) { /* G-41 */
    struct seen_producers *s = NULL;
    CHECK_EQ(seen_producers_new(&s), ST_OK);
    for (int64_t id = 0; id <= ISSUED_IDS_MAX; id++)
        seen_issue(s, id, 1);
    CHECK(seen_was_issued(s, 1, 1) && seen_was_issued(s, ISSUED_IDS_MAX, 1));
    CHECK(!seen_was_issued(s, 0, 1) && !seen_was_issued(s, 1, 2));

    seen_issue(s, 0, 2);
    CHECK(seen_was_issued(s, 0, 2) && !seen_was_issued(s, 1, 2));
    seen_producers_free(s);
}

TEST(the_longest_inactive_producer_without_a_write_is_removed_at_the_limit) {
    struct seen_producers *s = full_table();
    seen_find(s, key_of(1))->uses_count++;
    CHECK(seen_take(s, key_of(2), 0, true));
    CHECK(seen_take(s, key_of(SEEN_PRODUCERS_MAX + 1), SEEN_ACTIVE_MS, false));

    for (uint64_t producer = 1; producer < 5; producer++)
        CHECK_EQ(seen_find(s, key_of(producer)) == NULL, producer == 3);
    CHECK_EQ(s->crowded_until_ms, 0);
    seen_producers_free(s);
}

TEST(only_a_write_replaces_an_active_producer) {
    struct seen_producers *s = full_table();
    CHECK(!seen_take(s, key_of(SEEN_PRODUCERS_MAX + 1), 1, false));
    CHECK(seen_take(s, key_of(SEEN_PRODUCERS_MAX + 1), 1, true));

    CHECK_EQ(s->rows.count, SEEN_PRODUCERS_MAX);
    CHECK_EQ(s->crowded_until_ms, 1 + SEEN_ACTIVE_MS);
    seen_producers_free(s);
}

TEST(a_producer_is_listed_once_with_its_last_write) {
    struct seen_producers *s = full_table();
    const int32_t epochs[] = {0, 2, 1};
    for (size_t i = 0; i < COUNT_OF(epochs); i++) {
        struct seen_row *row = seen_find(s, key_of(i + 1));
        row->topic_id = topic;
        row->stored_us = 1 + epochs[i];
        row->producer = (struct backend_producer){.id = 7, .epoch = epochs[i]};
    }

    struct arena a;
    struct backend_producers_part part = {0};
    arena_init(&a, NULL, 0, (size_t)4 << 20);
    CHECK_EQ(seen_producers_list(s, STR("t"), &topic, &a, &part), ST_OK);
    CHECK_EQ(part.producers_count, 1);
    CHECK_EQ(part.producers->epoch, 2);

    arena_release(&a);
    seen_producers_free(s);
}

TEST_OOM(seen_producers_without_memory) {
    struct seen_producers *s = NULL;
    const enum status st = seen_producers_new(&s);
    CHECK_EQ(st, s ? ST_OK : ST_NO_MEMORY);
    seen_producers_free(s);
}
