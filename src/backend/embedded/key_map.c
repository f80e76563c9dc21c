/* Open addressing with linear probing. Tables are mapped, because the heap would keep their memory. */
#include "backend/embedded/key_map.h"

#include <sys/mman.h>
#include <xxhash.h>

#define ROOM_MIN 170 /* entries in one page */

struct key_entry {
    struct key_hash key;
    int64_t next_offset; /* the offset plus 1; 0: the entry is free */
};

struct key_hash key_hash_of(struct bytes key, uint64_t seed) {
    assert(key.len >= 0);
    XXH128_hash_t hash = XXH3_128bits_withSeed(key.ptr, (size_t)key.len, seed);
    return (struct key_hash){hash.low64, hash.high64};
}

static size_t table_bytes(const struct key_table *t) {
    return t->room * sizeof *t->entries;
}

static size_t table_home(const struct key_table *t, struct key_hash key) {
    return ((key.low >> 32) * t->room) >> 32;
}

/* The key's entry, or the free entry for the key. */
static struct key_entry *table_find(const struct key_table *t, struct key_hash key) {
    assert(t->count < t->room);
    for (size_t i = table_home(t, key);; i = i + 1 < t->room ? i + 1 : 0) {
        struct key_entry *e = &t->entries[i];
        if (e->next_offset == 0 || (e->key.low == key.low && e->key.high == key.high))
            return e;
    }
}

static void table_release(struct key_map *m, struct key_table *t) {
    if (t->entries)
        munmap(t->entries, table_bytes(t));
    m->bytes -= (int64_t)table_bytes(t);
    *t = (struct key_table){0};
}

static enum status table_grow(struct key_map *m, struct key_table *t) {
    uint32_t room = t->room > 0 ? 2 * t->room : ROOM_MIN;
    struct key_table grown = {.count = t->count, .room = room < m->room_max ? room : m->room_max};
    grown.entries = mmap(NULL, table_bytes(&grown), PROT_READ | PROT_WRITE,
                         MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    if (grown.entries == MAP_FAILED)
        return ST_NO_MEMORY;

    for (uint32_t i = 0; i < t->room; i++)
        if (t->entries[i].next_offset != 0)
            *table_find(&grown, t->entries[i].key) = t->entries[i];

    table_release(m, t);
    *t = grown;
    m->bytes += (int64_t)table_bytes(t);
    return ST_OK;
}

void key_map_init(struct key_map *m, int64_t bytes_max) {
    assert(bytes_max >= KEY_MAP_BYTES_MIN && bytes_max <= KEY_MAP_BYTES_MAX);
    size_t table_bytes_max = (size_t)bytes_max / (KEY_MAP_TABLES + 1); /* a growing table exists twice */
    *m = (struct key_map){.room_max = (uint32_t)(table_bytes_max / sizeof(struct key_entry))};
}

void key_map_release(struct key_map *m) {
    for (int i = 0; i < KEY_MAP_TABLES; i++)
        table_release(m, &m->tables[i]);
}

enum status key_map_put(struct key_map *m, struct key_hash key, int64_t offset) {
    assert(offset >= 0);
    struct key_table *t = &m->tables[key.high % KEY_MAP_TABLES];
    if (t->count >= t->room / 4 * 3 && t->room < m->room_max && table_grow(m, t))
        return ST_NO_MEMORY;

    struct key_entry *e = table_find(t, key);
    if (e->next_offset == 0) {
        if (t->count >= (uint64_t)t->room * 5 / 6)
            return ST_OVER_BUDGET;
        t->count++;
    }
    *e = (struct key_entry){key, offset + 1};
    return ST_OK;
}

int64_t key_map_get(const struct key_map *m, struct key_hash key) {
    const struct key_table *t = &m->tables[key.high % KEY_MAP_TABLES];
    return t->entries ? table_find(t, key)->next_offset - 1 : -1;
}

void key_map_prefetch(const struct key_map *m, struct key_hash key) {
    const struct key_table *t = &m->tables[key.high % KEY_MAP_TABLES];
    if (!t->entries)
        return;

    const struct key_entry *home = &t->entries[table_home(t, key)];
    __builtin_prefetch(home);
    __builtin_prefetch(home + 1); /* an entry may span two cache lines */
}
