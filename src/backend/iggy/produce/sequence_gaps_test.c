/* G-6 */
#include "backend/sequence_gaps.h"

#include "testing/test.h"
#include "wire/records.h"

struct numbered {
    struct scratch memory;
    struct backend_append_part part;
};

/* Ten records from a sequence number on, to partition 0 of "t". */
static struct backend_append_part *ten_from(struct numbered *n, int64_t producer_id, int16_t epoch,
                                            int32_t sequence) {
    struct batch_builder b;
    struct bytes made;
    CHECK_EQ(batch_builder_init(&b, &n->memory, 1000), ST_OK);
    for (int i = 0; i < 10; i++)
        CHECK_EQ(batch_builder_add(&b, 1000, -1, BYTES_NULL, BYTES_NULL, NULL, 0), ST_OK);
    b.producer_id = producer_id;
    b.producer_epoch = epoch;
    b.base_sequence = sequence;
    CHECK_EQ(batch_builder_finish(&b, 0, CODEC_NONE, NULL, &made), ST_OK);
    n->part = (struct backend_append_part){.topic = STR("t"), .records = made};
    return &n->part;
}

static struct numbered n;
static int64_t now_ms;
static bool is_cluster;

static void note(struct sequence_gaps *g, int32_t sequence, bool stored) {
    sequence_gaps_note(g, 1, ten_from(&n, 7, 0, sequence), stored, now_ms);
}

static bool before(struct sequence_gaps *g, int32_t sequence) {
    return sequence_gaps_before(g, 1, ten_from(&n, 7, 0, sequence), now_ms);
}

static struct sequence_gaps gaps;

static struct sequence_gaps *open_gaps(void) {
    CHECK(gaps.all == NULL);
    is_cluster = false;
    return &gaps;
}

static void close_gaps(void) {
    sequence_gaps_sweep(&gaps, INT64_MAX);
    scratch_release(&n.memory);
    n = (struct numbered){0};
}

/* The batch arrives and fails. Returns whether the gap has held it back. */
static bool fails(struct sequence_gaps *g, int32_t sequence) {
    sequence_gaps_arrive(g, 1, ten_from(&n, 7, 0, sequence), is_cluster);
    bool is_held = before(g, sequence);
    note(g, sequence, false);
    return is_held;
}

TEST(a_retry_that_begins_after_the_gap_shows_that_another_gateway_has_filled_it) {
    struct sequence_gaps *g = open_gaps();
    is_cluster = true;
    for (int retry = 0; retry < 3; retry++) {
        CHECK(!fails(g, 10));
        CHECK(fails(g, 20));
        CHECK(fails(g, 30));
    }

    CHECK(fails(g, 70));
    CHECK(fails(g, 80));
    CHECK(!fails(g, 70));
    CHECK(fails(g, 80));
    close_gaps();
}

static bool begins_retry(struct sequence_gaps *g, uint64_t connection, int32_t sequence) {
    sequence_gaps_arrive(g, connection, ten_from(&n, 7, 0, sequence), is_cluster);
    return sequence_gaps_begins_retry(g, connection, &n.part);
}

TEST(only_the_first_refused_batch_of_a_connection_begins_a_retry) { /* D1-49, G-29 */
    struct sequence_gaps *g = open_gaps();
    CHECK(!begins_retry(g, 1, 20));
    CHECK(!fails(g, 20));
    CHECK(fails(g, 30));

    CHECK(!begins_retry(g, 2, 20));
    CHECK(!begins_retry(g, 1, 30));
    CHECK(begins_retry(g, 1, 20));
    close_gaps();
}

TEST(retries_that_begin_with_the_same_later_batch_end_the_wait_for_that_batch_only) {
    struct sequence_gaps *g = open_gaps();
    CHECK(!fails(g, 10));
    CHECK(fails(g, 20)); /* the client gives up this one too */
    for (int attempt = 0; attempt < 10; attempt++) {
        CHECK_EQ(fails(g, 30), attempt < SEQUENCE_GAP_RETRIES);
        CHECK(fails(g, 40));
    }
    close_gaps();
}

TEST(no_batch_passes_one_that_is_still_retried_in_whatever_order) {
    struct sequence_gaps *g = open_gaps();
    for (int attempt = 0; attempt < 10; attempt++) {
        CHECK(!fails(g, 10));
        for (int32_t sequence = 50; sequence > 10; sequence -= 10)
            CHECK(fails(g, sequence));
    }

    /* The embedded log reports only the result of the batch that a known producer must send next. */
    for (int attempt = 0; attempt < 10; attempt++) {
        note(g, 10, false);
        CHECK(fails(g, 20));
    }
    close_gaps();
}

TEST(batches_after_a_failed_one_wait_until_it_is_stored) {
    struct sequence_gaps *g = open_gaps();
    note(g, 0, true);
    CHECK(!before(g, 10));
    note(g, 20, false);
    note(g, 10, false); /* fails later than the one behind it */
    note(g, 30, false);
    CHECK(!before(g, 10));
    CHECK(before(g, 20));
    CHECK(before(g, 30));
    note(g, 0, true); /* once more: it fills nothing */
    CHECK(before(g, 20));
    note(g, 10, true);
    CHECK(!before(g, 20));
    CHECK(before(g, 30)); /* 20 has failed, too */
    note(g, 20, true);
    CHECK(!before(g, 30));
    CHECK(before(g, 40));
    note(g, 30, true);
    CHECK(!before(g, 40));
    CHECK(!before(g, 50));
    close_gaps();
}

TEST(a_batch_that_fails_again_is_missing_though_earlier_ones_are_stored) {
    struct sequence_gaps *g = open_gaps();
    note(g, 0, false);
    note(g, 10, false);
    note(g, 10, false);
    note(g, 0, true);
    CHECK(before(g, 20));
    close_gaps();
}

TEST(batches_before_a_stored_one_are_not_missing) {
    struct sequence_gaps *g = open_gaps();
    note(g, 10, false);
    note(g, 20, true); /* by a server that has looked at the numbers */
    CHECK(!before(g, 30));
    note(g, 40, false);
    note(g, 30, true);
    CHECK(before(g, 50));
    close_gaps();
}

TEST(a_newer_epoch_knows_nothing_of_failed_batches) {
    struct sequence_gaps *g = open_gaps();
    note(g, 10, false);
    CHECK(!sequence_gaps_before(g, 1, ten_from(&n, 7, 1, 20), now_ms));
    sequence_gaps_note(g, 1, ten_from(&n, 7, 1, 0), true, now_ms);
    CHECK(!before(g, 20));
    note(g, 10, false);
    sequence_gaps_note(g, 1, ten_from(&n, 7, 1, 0), false, now_ms);
    CHECK(sequence_gaps_before(g, 1, ten_from(&n, 7, 1, 10), now_ms));
    CHECK(!before(g, 20));
    close_gaps();
}

TEST(other_producers_partitions_and_topics_don_t_wait) {
    struct sequence_gaps *g = open_gaps();
    note(g, 10, false);
    CHECK(!sequence_gaps_before(g, 1, ten_from(&n, 8, 0, 20), now_ms));
    struct backend_append_part *part = ten_from(&n, 7, 0, 20);
    part->partition = 1;
    CHECK(!sequence_gaps_before(g, 1, part, now_ms));
    part->partition = 0;
    part->topic = STR("u");
    CHECK(!sequence_gaps_before(g, 1, part, now_ms));
    part->topic = STR_NULL;
    CHECK(!sequence_gaps_before(g, 1, part, now_ms));
    sequence_gaps_note(g, 1, part, false, now_ms);
    part = ten_from(&n, 7, 0, 30);
    part->topic = STR_NULL;
    CHECK(sequence_gaps_before(g, 1, part, now_ms));
    part->id.b[3] = 1;
    CHECK(!sequence_gaps_before(g, 1, part, now_ms));
    close_gaps();
}

TEST(a_new_connection_knows_nothing_of_failed_batches) {
    struct sequence_gaps *g = open_gaps();
    note(g, 10, false);
    CHECK(!sequence_gaps_before(g, 2, ten_from(&n, 7, 0, 20), now_ms));
    sequence_gaps_note(g, 2, ten_from(&n, 7, 0, 10), true, now_ms);
    CHECK(before(g, 20));
    close_gaps();
}

TEST(sequence_numbers_begin_again_after_the_greatest) {
    struct sequence_gaps *g = open_gaps();
    note(g, INT32_MAX - 4, false);
    CHECK(before(g, 5));
    CHECK(!before(g, INT32_MAX - 14));
    note(g, INT32_MAX - 4, true);
    CHECK(!before(g, 5));
    close_gaps();
}

TEST(batches_without_a_sequence_number_are_ignored) {
    struct sequence_gaps *g = open_gaps();
    sequence_gaps_note(g, 1, ten_from(&n, -1, -1, -1), false, now_ms);
    CHECK(!sequence_gaps_before(g, 1, ten_from(&n, -1, -1, -1), now_ms));
    struct backend_append_part none = {.topic = STR("t"), .records = BYTES_NULL};
    sequence_gaps_note(g, 1, &none, false, now_ms);
    note(g, 10, false);
    CHECK(!sequence_gaps_before(g, 1, &none, now_ms));
    close_gaps();
}

TEST(a_failed_batch_that_is_not_sent_again_expires) {
    struct sequence_gaps *g = open_gaps();
    now_ms = 1000;
    note(g, 10, false);
    now_ms += SEQUENCE_GAP_MS_MAX - 1;
    CHECK(before(g, 20));
    note(g, 20, false); /* refused for it: that keeps nothing missing */
    now_ms += 1;
    CHECK(!before(g, 20));
    note(g, 30, false);
    CHECK(!before(g, 20));
    CHECK(before(g, 40));
    now_ms += SEQUENCE_GAP_MS_MAX - 1;
    note(g, 30, false); /* has failed again */
    now_ms += SEQUENCE_GAP_MS_MAX - 1;
    CHECK(before(g, 40));
    close_gaps();
}

TEST_COSTLY(a_new_gap_replaces_the_oldest_when_there_are_too_many) {
    struct sequence_gaps *g = open_gaps();
    for (int64_t id = 0; id < SEQUENCE_GAPS_MAX; id++)
        sequence_gaps_note(g, 1, ten_from(&n, id, 0, 10), false, now_ms);
    CHECK(sequence_gaps_before(g, 1, ten_from(&n, 0, 0, 20), now_ms));
    for (int64_t id = SEQUENCE_GAPS_MAX; id < SEQUENCE_GAPS_MAX + 5; id++)
        sequence_gaps_note(g, 1, ten_from(&n, id, 0, 10), false, now_ms);
    CHECK_EQ(g->incomplete_until_ms, now_ms + SEQUENCE_GAP_MS_MAX);
    CHECK(sequence_gaps_before(g, 1, ten_from(&n, SEQUENCE_GAPS_MAX + 4, 0, 20), now_ms));
    CHECK(!sequence_gaps_before(g, 1, ten_from(&n, 0, 0, 20), now_ms));
    CHECK(!sequence_gaps_before(g, 1, ten_from(&n, 4, 0, 20), now_ms));
    CHECK(sequence_gaps_before(g, 1, ten_from(&n, 5, 0, 20), now_ms));
    for (int64_t id = 5; id < SEQUENCE_GAPS_MAX + 5; id++)
        sequence_gaps_note(g, 1, ten_from(&n, id, 0, 10), true, now_ms);
    for (int64_t id = 0; id < SEQUENCE_GAPS_MAX + 5; id++)
        CHECK(!sequence_gaps_before(g, 1, ten_from(&n, id, 0, 20), now_ms));
    close_gaps();
}
