#include "base/cache.h"

#include "base/mem.h"

#define HASH_NONFATAL_OOM          1
#define uthash_malloc(size)        mem_take(size)
#define uthash_free(ptr, size)     mem_free(ptr)
#define HASH_FUNCTION(key, len, h) ((h) = (unsigned)((const struct cache_key *)(key))->low)
#include <uthash.h>

struct cache_entry {
    struct cache_key key;
    UT_hash_handle hh;
    max_align_t value[];
};

static void entry_remove(struct cache *c, struct cache_entry *e) {
    assert(c->entries && (e == c->entries) == !e->hh.prev);
    HASH_DEL(c->entries, e);
    mem_free(e);
}

void *cache_find(const struct cache *c, struct cache_key key) {
    struct cache_entry *e;
    HASH_FIND(hh, c->entries, &key, sizeof key, e);
    return e ? e->value : NULL;
}

void *cache_take(struct cache *c, struct cache_key key, size_t size_bytes, unsigned count_max) {
    assert(count_max > 0);
    void *value = cache_find(c, key);
    if (value)
        return value;

    if (HASH_COUNT(c->entries) == count_max)
        entry_remove(c, c->entries);
    struct cache_entry *e = mem_take_zeroed(1, sizeof *e + size_bytes);
    if (!e)
        return NULL;

    e->key = key;
    HASH_ADD(hh, c->entries, key, sizeof key, e);
    if (e->hh.tbl)
        return e->value;
    mem_free(e);
    return NULL;
}

void cache_remove(struct cache *c, void *value) {
    if (value)
        entry_remove(c, container_of(value, struct cache_entry, value));
}

void cache_release(struct cache *c) {
    while (c->entries)
        entry_remove(c, c->entries);
}
