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
