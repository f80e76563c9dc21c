#include "backend/embedded/producer_states.h"

#include "base/mem.h"
#include "testing/test.h"

/* Ten messages, at ten times the sequence. */
static struct numbered_batch from(uint64_t id, int32_t epoch, uint32_t sequence) {
    return (struct numbered_batch){.producer_id = id,
                                   .producer_epoch = epoch,
                                   .base_sequence = sequence,
                                   .count = 10,
                                   .base_offset = (int64_t)sequence * 10};
}

/* As the writer does it, for a write that succeeds. */
static enum status store_at(struct producer_states *ps, struct numbered_batch batch, struct producer_time now,
                            int64_t *offset) {
    struct producer_undo undo;
    enum status st = producer_states_check(ps, &batch, offset);
    if (!st)
        st = producer_states_add(ps, &batch, now, &undo);
    producer_states_trim(ps);
    return st;
}

static enum status ten(struct producer_states *ps, struct numbered_batch batch, int64_t *offset) {
    return store_at(ps, batch, (struct producer_time){0}, offset);
}

static bool knows(const struct producer_states *ps, uint64_t id) {
    const struct numbered_batch first = from(id, 0, 0);
    return producer_states_reach(ps, &first);
}

static struct numbered_batch kafka(int32_t epoch, uint32_t sequence, int32_t count) {
    struct numbered_batch batch = from(1, epoch, sequence);
    batch.count = count;
    batch.kafka = true;
    return batch;
}

TEST(batches_in_a_row_are_new_and_the_same_again_is_not) {
    struct producer_states ps = {0};
    int64_t offset = -7;
    for (uint32_t i = 0; i < 8; i++)
        CHECK_EQ(ten(&ps, from(1, 0, i * 10), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 0, 70), &offset), ST_EXISTS);
    CHECK_EQ(offset, 700);
    CHECK_EQ(ten(&ps, from(1, 0, 30), &offset), ST_EXISTS);
    CHECK_EQ(offset, 300);
    CHECK_EQ(ten(&ps, from(1, 0, 20), &offset), ST_BAD_SEQUENCE); /* before the last five batches */
    CHECK_EQ(ten(&ps, from(1, 0, 65), &offset), ST_BAD_SEQUENCE); /* parts of two kept batches */
    CHECK_EQ(ten(&ps, from(1, 0, 80), &offset), ST_OK);
    producer_states_release(&ps);
}

TEST(a_gap_and_an_overlap_are_out_of_order) {
    struct producer_states ps = {0};
    int64_t offset;
    CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 0, 20), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, from(1, 0, 5), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, from(1, 0, 10), &offset), ST_OK);
    producer_states_release(&ps);
}

TEST(a_newer_epoch_begins_anew_and_fences_the_older_one) {
    struct producer_states ps = {0};
    int64_t offset;
    CHECK_EQ(ten(&ps, from(1, 3, 0), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 4, 10), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, from(1, 4, 0), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 3, 10), &offset), ST_FENCED);
    CHECK_EQ(ten(&ps, from(1, 4, 0), &offset), ST_EXISTS);
    CHECK_EQ(ten(&ps, from(1, 4, 10), &offset), ST_OK);
    producer_states_release(&ps);
}

TEST(sequences_begin_again_after_the_greatest) {
    struct producer_states ps = {0};
    struct numbered_batch first = from(1, 0, 0);
    int64_t offset;
    first.count = INT32_MAX - 4;
    CHECK_EQ(ten(&ps, first, &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 0, (uint32_t)INT32_MAX - 4), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 0, 5), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 0, (uint32_t)INT32_MAX - 4), &offset), ST_EXISTS);
    producer_states_release(&ps);
}

/* Batches 1 to 4 are lost on their way, 5 is not. */
TEST(a_producer_that_is_not_known_begins_at_its_beginning) {
    struct producer_states ps = {0};
    int64_t offset;
    CHECK_EQ(ten(&ps, from(1, 0, 50), &offset), ST_UNKNOWN_PRODUCER);
    CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_OK);
    producer_states_release(&ps);
}

/* D1-13, as Apache Kafka does. */
TEST(of_kafka_the_last_five_batches_are_known_and_older_ones_out_of_order) {
    struct producer_states ps = {0};
    int64_t offset = -7;
    for (uint32_t i = 0; i < 7; i++)
        CHECK_EQ(ten(&ps, kafka(0, i * 10, 10), &offset), ST_OK);
    for (uint32_t i = 2; i < 7; i++) {
        CHECK_EQ(ten(&ps, kafka(0, i * 10, 10), &offset), ST_EXISTS);
        CHECK_EQ(offset, (int64_t)i * 100);
    }
    CHECK_EQ(ten(&ps, kafka(0, 10, 10), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, kafka(0, 60, 5), &offset), ST_BAD_SEQUENCE); /* a part of one */
    CHECK_EQ(ten(&ps, kafka(0, 80, 10), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, kafka(0, 70, 10), &offset), ST_OK);
    producer_states_release(&ps);
}

TEST(of_kafka_any_first_batch_of_an_unknown_producer_is_taken) {
    struct producer_states ps = {0};
    int64_t offset;
    CHECK_EQ(ten(&ps, kafka(3, 2147483640, 10), &offset), ST_OK);
    CHECK_EQ(ten(&ps, kafka(3, 4, 1), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, kafka(3, 2, 1), &offset), ST_OK);
    CHECK_EQ(ten(&ps, kafka(3, 2147483640, 10), &offset), ST_EXISTS);
    CHECK_EQ(ten(&ps, kafka(2, 3, 1), &offset), ST_FENCED);
    CHECK_EQ(ten(&ps, kafka(4, 3, 1), &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(ten(&ps, kafka(7, 0, 1), &offset), ST_OK);
    producer_states_release(&ps);
}

TEST(only_so_many_are_remembered) {
    struct producer_states ps = {0};
    int64_t offset;
    for (uint64_t id = 0; id <= PRODUCER_STATES_MAX; id++)
        CHECK_EQ(ten(&ps, from(id, 0, 0), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_EXISTS);
    CHECK_EQ(ten(&ps, from(0, 0, 0), &offset), ST_OK); /* the first was forgotten */
    producer_states_release(&ps);
}

TEST(without_memory_a_batch_is_refused_and_its_retry_is_new) {
    for (int64_t nth = 1; nth <= 3; nth++) {
        struct producer_states ps = {0};
        int64_t offset;
        mem_fail_at(nth);
        CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_NO_MEMORY);
        mem_fail_at(0);
        CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_OK);
        producer_states_release(&ps);
    }
}

TEST(only_a_kafka_producer_from_before_a_gap_may_skip_sequence_numbers) {
    struct producer_states ps = {.gap_end = 50};
    int64_t offset;
    CHECK_EQ(ten(&ps, kafka(0, 0, 10), &offset), ST_OK);
    const struct numbered_batch later = kafka(0, 30, 10);
    CHECK(!producer_states_reach(&ps, &later));

    CHECK_EQ(ten(&ps, kafka(0, 0, 10), &offset), ST_EXISTS);
    CHECK_EQ(ten(&ps, later, &offset), ST_OK);
    CHECK_EQ(ten(&ps, kafka(0, 50, 10), &offset), ST_BAD_SEQUENCE);

    CHECK_EQ(ten(&ps, from(2, 0, 0), &offset), ST_OK);
    CHECK_EQ(ten(&ps, from(2, 0, 30), &offset), ST_UNKNOWN_PRODUCER);
    CHECK_EQ(ten(&ps, from(2, 0, 10), &offset), ST_OK);
    producer_states_release(&ps);
}

/* ---- as bytes ---- */

struct encoded {
    uint8_t *ptr; /* owned */
    size_t len;
};

static struct encoded encoded_of(const struct producer_states *ps) {
    struct encoded made;
    CHECK_EQ(producer_states_encode(ps, &made.ptr, &made.len), ST_OK);
    return made;
}

/* Frees `expected`. */
static void check_encoded(const struct producer_states *ps, struct encoded expected) {
    const struct encoded now = encoded_of(ps);
    CHECK_EQ(now.len, expected.len);
    CHECK_MEM(now.ptr, expected.ptr, now.len);
    mem_free(now.ptr);
    mem_free(expected.ptr);
}

TEST(an_undo_restores_the_states_before_a_write) {
    struct producer_states ps = {0};
    int64_t offset;
    for (uint32_t i = 0; i < 6; i++)
        CHECK_EQ(ten(&ps, from(1, 0, i * 10), &offset), ST_OK);
    const struct encoded before = encoded_of(&ps);

    const struct numbered_batch batches[] = {from(1, 0, 60), from(2, 0, 0), from(1, 1, 0), from(2, 0, 10)};
    struct producer_undo undos[COUNT_OF(batches)];
    for (size_t i = 0; i < COUNT_OF(batches); i++)
        CHECK_EQ(producer_states_add(&ps, &batches[i], (struct producer_time){5, 5}, &undos[i]), ST_OK);
    producer_states_undo(&ps, undos, COUNT_OF(undos));

    check_encoded(&ps, before);
    producer_states_release(&ps);
}

static const char golden[] = "\1\0\0\0\2\0\0\0\7\0\0\0\0\0\0\0"       /* version, producers, gap_end */
                             "\2\0\0\0\0\0\0\0\0\0\0\0\1\0\0\0"       /* id, epoch, batches */
                             "\0\0\0\0\0\0\0\0\x11\0\0\0\0\0\0\0"     /* timestamp, append */
                             "\0\0\0\0\x0a\0\0\0\0\0\0\0\0\0\0\0"     /* sequence, count, offset */
                             "\1\0\0\0\0\0\0\0\3\0\0\0\2\0\0\0"       /* the second producer */
                             "\x44\0\0\0\0\0\0\0\x33\0\0\0\0\0\0\0"   /* its times */
                             "\x0a\0\0\0\x0a\0\0\0\x64\0\0\0\0\0\0\0" /* its newest batch */
                             "\0\0\0\0\x0a\0\0\0\0\0\0\0\0\0\0\0";
#define GOLDEN_BYTES ((int32_t)sizeof golden - 1)

static enum status decode(struct producer_states *ps, const void *bytes, int32_t len) {
    return producer_states_decode(ps, (struct bytes){bytes, len}, 0);
}

TEST(states_have_golden_bytes_with_the_longest_inactive_producer_first) {
    struct producer_states ps = {.gap_end = 7};
    struct numbered_batch last = from(1, 3, 10);
    int64_t offset;
    last.timestamp_ms = 0x44;
    CHECK_EQ(ten(&ps, from(1, 3, 0), &offset), ST_OK);
    CHECK_EQ(store_at(&ps, from(2, 0, 0), (struct producer_time){0x11, 1}, &offset), ST_OK);
    CHECK_EQ(store_at(&ps, last, (struct producer_time){0x33, 2}, &offset), ST_OK);

    const struct encoded made = encoded_of(&ps);
    CHECK_EQ(made.len, GOLDEN_BYTES);
    CHECK_MEM(made.ptr, golden, GOLDEN_BYTES);
    producer_states_release(&ps);

    CHECK_EQ(decode(&ps, golden, GOLDEN_BYTES), ST_OK);
    check_encoded(&ps, made);
    CHECK_EQ(ten(&ps, last, &offset), ST_EXISTS);
    CHECK_EQ(offset, 100);
    producer_states_release(&ps);
}

TEST(every_cut_of_the_states_and_every_impossible_field_is_refused) {
    struct producer_states ps = {0};
    for (int32_t len = 0; len <= GOLDEN_BYTES + 1; len++)
        if (len != GOLDEN_BYTES)
            CHECK_EQ(decode(&ps, golden, len), ST_CORRUPT);

    /* The version, the number of producers, two numbers of batches, and an id that is there twice. */
    const uint8_t changes[][2] = {{0, 2}, {4, 3}, {28, 0}, {28, 6}, {64, 2}};
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        uint8_t changed[sizeof golden];
        memcpy(changed, golden, sizeof golden);
        changed[changes[i][0]] = changes[i][1];
        CHECK_EQ(decode(&ps, changed, GOLDEN_BYTES), ST_CORRUPT);
        CHECK(!ps.by_id && ps.gap_end == 0);
    }
}

TEST_OOM(states_are_decoded_whole_or_not_at_all) {
    struct producer_states ps = {0};
    const enum status st = decode(&ps, golden, GOLDEN_BYTES);
    CHECK(st == ST_OK ? knows(&ps, 1) && knows(&ps, 2) : st == ST_NO_MEMORY && !ps.by_id);
    producer_states_release(&ps);
}

/* ---- expiry (D18-4) ---- */

#define YEAR_MS (365 * PRODUCER_EXPIRY_MS)

static bool stays(struct producer_states *ps, int64_t wall_ms, int64_t monotonic_ms) {
    producer_states_expire(ps, (struct producer_time){wall_ms, monotonic_ms});
    return knows(ps, 1);
}

TEST(a_producer_expires_a_day_after_its_last_append_whatever_its_timestamps_are) {
    struct producer_states ps = {0};
    struct numbered_batch batch = from(1, 0, 10);
    int64_t offset;
    batch.timestamp_ms = YEAR_MS;
    CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_OK);
    CHECK_EQ(store_at(&ps, batch, (struct producer_time){1, 1}, &offset), ST_OK);

    CHECK(stays(&ps, PRODUCER_EXPIRY_MS, PRODUCER_EXPIRY_MS));
    CHECK(!stays(&ps, PRODUCER_EXPIRY_MS + 1, PRODUCER_EXPIRY_MS + 1));
    CHECK(!ps.by_id);
}

TEST(a_jump_of_the_wall_clock_neither_expires_an_active_producer_nor_keeps_one) {
    struct producer_states ps = {0};
    int64_t offset;
    CHECK_EQ(ten(&ps, from(1, 0, 0), &offset), ST_OK);
    CHECK(stays(&ps, YEAR_MS, PRODUCER_ACTIVE_MS - 1));
    CHECK(!stays(&ps, YEAR_MS, PRODUCER_ACTIVE_MS));

    CHECK_EQ(store_at(&ps, from(1, 0, 0), (struct producer_time){YEAR_MS, 0}, &offset), ST_OK);
    CHECK(stays(&ps, 0, PRODUCER_ACTIVE_MS));
    CHECK(!stays(&ps, PRODUCER_EXPIRY_MS, PRODUCER_EXPIRY_MS));
}

TEST(beyond_the_usual_number_only_active_producers_stay) {
    struct producer_states ps = {0};
    int64_t offset;
    for (uint64_t id = 0; id < PRODUCER_STATES_KEPT + 2; id++)
        CHECK_EQ(ten(&ps, from(id, 0, 0), &offset), ST_OK);

    CHECK(stays(&ps, 0, PRODUCER_ACTIVE_MS - 1) && knows(&ps, 0));
    CHECK(!stays(&ps, 0, PRODUCER_ACTIVE_MS) && !knows(&ps, 0) && knows(&ps, 2));
    producer_states_release(&ps);
}
