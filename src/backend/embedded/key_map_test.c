#include "backend/embedded/key_map.h"

#include "testing/test.h"

static struct key_hash key_of(int64_t number) {
    return key_hash_of((struct bytes){(const uint8_t *)&number, sizeof number}, 7);
}

TEST(the_key_map_of_compaction_grows_with_its_keys_up_to_its_limit) {
    const int64_t limit = 2 << 20;
    struct key_map m;
    key_map_init(&m, limit);
    CHECK_EQ(key_map_get(&m, key_of(0)), -1);
    CHECK_EQ(m.bytes, 0);

    int64_t count = 0;
    for (; key_map_put(&m, key_of(count), count) == ST_OK; count++)
        CHECK(m.bytes <= limit && m.bytes <= (128 << 10) + 66 * count);
    CHECK(count > limit / 32);
    CHECK_EQ(key_map_put(&m, key_of(count), count), ST_OVER_BUDGET);
    CHECK_EQ(key_map_get(&m, key_of(count)), -1);

    for (int64_t i = 0; i < count; i++) {
        CHECK_EQ(key_map_get(&m, key_of(i)), i);
        CHECK_EQ(key_map_put(&m, key_of(i), count + i), ST_OK);
        CHECK_EQ(key_map_get(&m, key_of(i)), count + i);
    }

    key_map_release(&m);
    CHECK_EQ(m.bytes, 0);
}
