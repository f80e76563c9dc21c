#include "base/cache.h"

#include "testing/test.h"

TEST(a_full_cache_drops_its_oldest_entry) {
    enum { ROOM = 3 };
    struct cache c = {0};
    for (uint64_t i = 0; i <= ROOM; i++) {
        uint64_t *value = cache_take(&c, (struct cache_key){.high = i}, sizeof *value, ROOM);
        CHECK(value && *value == 0);
        *value = i;
    }
    CHECK(!cache_find(&c, (struct cache_key){0}));

    uint64_t *oldest = cache_take(&c, (struct cache_key){.high = 1}, sizeof *oldest, ROOM);
    CHECK(oldest && *oldest == 1);
    cache_remove(&c, oldest);
    CHECK(!cache_find(&c, (struct cache_key){.high = 1}));
    CHECK(cache_find(&c, (struct cache_key){.high = 2}));

    cache_release(&c);
    CHECK(!cache_find(&c, (struct cache_key){.high = ROOM}));
}
