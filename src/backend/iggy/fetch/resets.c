#include "backend/iggy/fetch/resets.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/clock.h"

struct kept_reset {
    struct reset_target target;
    int64_t added_us; /* monotonic */
};

struct cache_key consumer_key(struct str topic, int32_t partition, uint64_t connection) {
    const uint64_t all[] = {XXH3_64bits(topic.ptr, (size_t)topic.len), (uint64_t)partition, connection};
    const XXH128_hash_t hash = XXH3_128bits(all, sizeof all);
    return (struct cache_key){hash.low64, hash.high64};
}

void resets_add(struct fetch_loop *f, struct cache_key key, const struct position *position) {
    assert(position->is_reused);
    struct kept_reset *kept = cache_take(&f->resets, key, sizeof *kept, RESETS_MAX);
    if (!kept)
        return;

    kept->added_us = clock_us();
    kept->target = (struct reset_target){position->appended_us, INT64_MAX};
    if (position->appended_us != 0)
        return;

    /* Without a record, the time is that of another clock. So a lower end that the consumer has seen counts too. */
    kept->target.since_us = (uint64_t)(position->held_us + clock_wall_us() - kept->added_us);
    if (position->lowest < position->offset && (position->is_lost || position->lowest > 1))
        kept->target.offset_max = position->lowest;
}

void resets_add_start(struct fetch_loop *f, struct cache_key key, int64_t start) {
    assert(start > 0);
    struct kept_reset *kept = cache_take(&f->resets, key, sizeof *kept, RESETS_MAX);
    if (kept)
        *kept = (struct kept_reset){.target = {.since_us = 0, .offset_max = start}, .added_us = clock_us()};
}

bool resets_find(const struct fetch_loop *f, struct cache_key key, struct reset_target *out) {
    const struct kept_reset *kept = cache_find(&f->resets, key);
    if (!kept || clock_us() - kept->added_us > RESET_US_MAX)
        return false;

    *out = kept->target;
    return true;
}

void resets_remove(struct fetch_loop *f, struct cache_key key) {
    cache_remove(&f->resets, cache_find(&f->resets, key));
}
