#include "backend/iggy/groups/last_commits.h"

#define XXH_INLINE_ALL
#include <pthread.h>
#include <xxhash.h>

#include "base/mem.h"
#include "base/random.h"

constexpr unsigned LAST_COMMITS_MAX = 250'000; /* about 100 bytes each */
constexpr size_t GROUP_BUCKETS = 1024;

struct last_entry {
    uint64_t number; /* of the last change that has begun */
    int64_t offset;  /* -1 until that change is confirmed */
};

struct last_commits {
    uint64_t seed; /* so that clients cannot choose keys that collide */
    pthread_mutex_t lock;
    struct cache entries; /* struct last_entry */
    uint64_t changes_count;

    /* changes_count at the last deletion. Groups share a bucket, so that deleted groups need no memory. */
    uint64_t forgotten[GROUP_BUCKETS];
};

static uint64_t group_hash(const struct last_commits *all, struct str group) {
    assert(group.len >= 0);
    return XXH3_64bits_withSeed(group.ptr, (size_t)group.len, all->seed);
}

int64_t last_commits_begin(struct last_commits *all, struct str group, const struct uuid *topic,
                           int32_t partition, struct last_commit *out) {
    const uint64_t hash = group_hash(all, group);
    const XXH128_hash_t key = XXH3_128bits_withSeed(topic->b, sizeof topic->b, hash + (uint32_t)partition);
    int64_t offset = -1;

    pthread_mutex_lock(&all->lock);
    *out = (struct last_commit){{key.low64, key.high64}, ++all->changes_count};
    struct last_entry *e = cache_take(&all->entries, out->key, sizeof *e, LAST_COMMITS_MAX);
    if (e && e->number > all->forgotten[hash % GROUP_BUCKETS])
        offset = e->offset;
    if (e)
        *e = (struct last_entry){out->number, -1};
    pthread_mutex_unlock(&all->lock);

    return offset;
}

void last_commits_confirm(struct last_commits *all, const struct last_commit *change, int64_t offset) {
    assert(change->number > 0 && offset >= 0);

    pthread_mutex_lock(&all->lock);
    struct last_entry *e = cache_find(&all->entries, change->key);
    if (e && e->number == change->number)
        e->offset = offset;
    pthread_mutex_unlock(&all->lock);
}

void last_commits_forget(struct last_commits *all, struct str group) {
    const uint64_t hash = group_hash(all, group);

    pthread_mutex_lock(&all->lock);
    all->forgotten[hash % GROUP_BUCKETS] = all->changes_count;
    pthread_mutex_unlock(&all->lock);
}

enum status last_commits_new(struct last_commits **out) {
    struct last_commits *all = mem_take_zeroed(1, sizeof *all);
    if (!all)
        return ST_NO_MEMORY;

    random_fill(&all->seed, sizeof all->seed);
    pthread_mutex_init(&all->lock, nullptr);
    *out = all;
    return ST_OK;
}

void last_commits_free(struct last_commits *all) {
    if (!all)
        return;

    cache_release(&all->entries);
    pthread_mutex_destroy(&all->lock);
    mem_free(all);
}
