#include "mapping/message_id.h"

#include <pthread.h>

#include "testing/test.h"

static void *take_one(void *out) {
    *(struct message_ids *)out = message_ids_take(1);
    return NULL;
}

TEST(each_thread_has_its_own_range_of_ids) {
    struct message_ids ids[2];
    for (size_t i = 0; i < COUNT_OF(ids); i++) {
        pthread_t thread;
        CHECK_EQ(pthread_create(&thread, NULL, take_one, &ids[i]), 0);
        CHECK_EQ(pthread_join(thread, NULL), 0);
    }

    CHECK(ids[0].high != ids[1].high && ids[0].low != ids[1].low);
}

TEST(a_range_of_ids_begins_after_the_one_before) {
    const struct iggy_u128 after = message_id_at(message_ids_take(1000), 1000, 0);
    const struct iggy_u128 next = message_id_at(message_ids_take(1), 0, 0);
    CHECK_MEM(next.b, after.b, sizeof next.b);
}

TEST(an_id_is_not_zero_where_both_halves_wrap) {
    const struct iggy_u128 id = message_id_at((struct message_ids){UINT64_MAX, 1}, 1, -1);
    CHECK(!iggy_u128_is_zero(&id));
}

TEST(each_user_epoch_partition_and_producer_has_its_own_key) {
    const uint64_t keys[] = {message_producer(1, STR("a"), 7, 0),
                             message_producer(2, STR("a"), 7, 0),
                             message_producer(1, STR("b"), 7, 0),
                             message_producer(1, STR("a"), 8, 0),
                             message_producer(1, STR("a"), 7 + (INT64_C(1) << 47), 0),
                             message_producer(1, STR("a"), 7, 1)};
    for (size_t i = 1; i < COUNT_OF(keys); i++)
        CHECK(keys[i] != keys[0]);
}

static bool run_add(struct message_run *run, const char *body, uint64_t attempt, uint32_t sequence,
                    int64_t offset) {
    const uint8_t *bytes = (const uint8_t *)body;
    const struct iggy_message m = {
        .id = message_id_of(MESSAGE_PRODUCER_TAG | 5, attempt, sequence, sequence == 0),
        .payload = {bytes, 1},
        .headers = {bytes + 1, (int32_t)strlen(body) - 1}};
    return message_run_add(run, &m, offset);
}

TEST(a_run_has_the_consecutive_messages_of_one_attempt_also_where_the_sequence_wraps) {
    static const struct {
        uint64_t attempt;
        int64_t offset;
        int32_t count;
    } cases[] = {{1, 11, 2}, {2, 11, 1}, {1 + (UINT64_C(1) << 42), 11, 1}, {1, 12, 1}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct message_run run = {0};
        CHECK(!run_add(&run, "akafka.v", 1, INT32_MAX, 10));
        CHECK(run_add(&run, "bkafka.v", cases[i].attempt, 0, cases[i].offset));
        CHECK_EQ(run.count, cases[i].count);
        CHECK_EQ(run.producer, MESSAGE_PRODUCER_TAG | 5);
    }
}

TEST(a_message_of_an_iggy_client_ends_no_batch_whatever_its_id) {
    struct message_run run = {0};
    CHECK(!run_add(&run, "a", 1, 0, 0));
}

TEST(no_attempt_is_taken_for_an_alias) {
    const struct iggy_u128 id = message_id_of(MESSAGE_PRODUCER_TAG | 5, MESSAGE_ALIAS_TAG << 32 | 9, 3, true);
    CHECK_EQ(message_id_alias(&id), 0);
}

/* MAPPING.md has these bits. */
TEST(an_alias_replaces_only_the_attempt_of_an_id) {
    struct iggy_batch_builder builder = {0}, *one = &builder;
    struct iggy_batch batch;
    struct bytes bytes;
    uint8_t *body;
    const struct iggy_u128 id = message_id_of(MESSAGE_PRODUCER_TAG | 5, UINT64_C(0x123fedcba98), 3, true);
    CHECK_EQ(iggy_batch_builder_init(&builder, 1, 0), ST_OK);
    CHECK_EQ(iggy_batch_builder_add(&builder, &id, 1, 1, 0, &body), ST_OK);
    *body = 'a';
    iggy_batch_builder_finish(&builder, &bytes);

    message_ids_set_alias(&builder, 0x1234);
    CHECK_EQ(iggy_batch_builders_join(&one, 1), 1);
    CHECK_EQ(iggy_batch_read(bytes, false, &batch), ST_OK);
    CHECK_EQ(iggy_batch_check(&batch, true), ST_OK);
    struct message_run run = message_run_of(&batch);
    CHECK_EQ(le_get64(run.id.b), UINT64_C(0x0000123480000003));
    CHECK_EQ(le_get64(run.id.b + 8), UINT64_C(0x4bff800000000005));
    CHECK_EQ(message_id_alias(&run.id), 0x1234);

    message_ids_set_alias(&builder, 0);
    run = message_run_of(&batch);
    CHECK_EQ(le_get32(run.id.b), 0x80000003);
    CHECK_EQ(message_id_alias(&run.id), 0);
    iggy_batch_builder_release(&builder);
}
