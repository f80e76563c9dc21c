/* D18-4 */
#include "backend/iggy/produce/seen_producers.h"

#include "testing/test.h"
#include "wire/records.h"

static const struct uuid topic = {{1}};

/* Notes a batch of two records. */
static void note(struct seen_producers *s, int32_t partition, int64_t id, int32_t sequence) {
    struct scratch memory = {0};
    struct batch_builder b;
    struct backend_append_part part = {.partition = partition, .append_ms = -1};
    CHECK_EQ(batch_builder_init(&b, &memory, 1000), ST_OK);
    for (int i = 0; i < 2; i++)
        CHECK_EQ(batch_builder_add(&b, 1000, -1, BYTES_NULL, BYTES_NULL, NULL, 0), ST_OK);
    b.producer_id = id;
    b.base_sequence = sequence;
    CHECK_EQ(batch_builder_finish(&b, 0, CODEC_NONE, NULL, &part.records), ST_OK);

    struct seen_batch seen;
    CHECK(seen_batch_of(STR("t"), STR(""), &part, &seen));
    seen_producers_note(s, &seen, &topic, &part);
    scratch_release(&memory);
}

TEST(the_longest_inactive_producer_is_removed_at_the_limit) {
    struct seen_producers *s;
    CHECK_EQ(seen_producers_new(&s), ST_OK);
    note(s, 1, 0, INT32_MAX - 2);
    note(s, 1, 5, 0);
    note(s, 1, 0, INT32_MAX);
    for (int64_t id = 0; id < SEEN_PRODUCERS_MAX - 1; id++)
        note(s, 2, id, 0);

    struct arena a;
    struct backend_producers_part part = {.partition = 1};
    arena_init(&a, NULL, 0, (size_t)1 << 20);
    CHECK_EQ(seen_producers_list(s, STR("t"), &topic, &a, &part), ST_OK);
    CHECK_EQ(part.producers_count, 1);
    CHECK_EQ(part.producers->id, 0);
    CHECK_EQ(part.producers->last_sequence, 0); /* the sequence after INT32_MAX */

    arena_release(&a);
    seen_producers_free(s);
}

static enum attempt_verdict begin(struct seen_producers *s, struct seen_batch *b, int64_t id,
                                  uint64_t principal) {
    struct written_batch first;
    *b = (struct seen_batch){.key = {.id = id, .principal = principal},
                             .attempt = {.range.count = 1, .writer = b}};
    return seen_producers_begin(s, b, NULL, &first);
}

TEST(a_producer_with_a_write_in_flight_stays_at_the_limit) {
    struct seen_producers *s;
    struct seen_batch first, retry;
    CHECK_EQ(seen_producers_new(&s), ST_OK);
    for (int64_t id = 0; id <= SEEN_PRODUCERS_MAX; id++)
        CHECK_EQ(begin(s, &first, id, 0), ATTEMPT_WRITE);

    CHECK_EQ(begin(s, &retry, 0, 0), ATTEMPT_WAIT);
    CHECK_EQ(begin(s, &retry, SEEN_PRODUCERS_MAX, 0), ATTEMPT_WRITE);
    seen_producers_free(s);
}

/* The first batch of a pair, which does not have sequence 0. */
static enum attempt_verdict arrive(struct seen_producers *s, int64_t id, int64_t now_ms) {
    struct written_batch first;
    struct seen_batch b = {
        .key.id = id, .attempt = {{5, 1, 0}, .writer = s, .may_overtake = true}, .now_ms = now_ms};
    const enum attempt_verdict verdict = seen_producers_begin(s, &b, NULL, &first);
    seen_producers_cancel(s, &b);
    return verdict;
}

TEST(a_new_pair_is_not_refused_while_active_ones_are_removed) {
    struct seen_producers *s;
    CHECK_EQ(seen_producers_new(&s), ST_OK);
    for (int64_t id = 0; id < SEEN_PRODUCERS_MAX; id++)
        CHECK_EQ(arrive(s, id, 1), ATTEMPT_EARLY);

    CHECK_EQ(arrive(s, SEEN_PRODUCERS_MAX, SEEN_ACTIVE_MS), ATTEMPT_WRITE);
    CHECK_EQ(arrive(s, SEEN_PRODUCERS_MAX + 1, SEEN_ACTIVE_MS + 1), ATTEMPT_EARLY);
    seen_producers_free(s);
}

TEST(a_batch_of_another_principal_is_no_retry) {
    struct seen_producers *s;
    struct seen_batch b;
    CHECK_EQ(seen_producers_new(&s), ST_OK);
    CHECK_EQ(begin(s, &b, 7, 1), ATTEMPT_WRITE);
    seen_producers_note(s, &b, &topic, &(struct backend_append_part){0});

    CHECK_EQ(begin(s, &b, 7, 2), ATTEMPT_WRITE);
    CHECK_EQ(begin(s, &b, 7, 1), ATTEMPT_REPEATED);
    seen_producers_free(s);
}

TEST_OOM(seen_producers_without_memory) {
    struct seen_producers *s = NULL;
    const enum status st = seen_producers_new(&s);
    CHECK_EQ(st, s ? ST_OK : ST_NO_MEMORY);
    seen_producers_free(s);
}
