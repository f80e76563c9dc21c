/* The latest offset of each key, for one pass of compaction. One thread at a time. */
#ifndef BACKEND_EMBEDDED_KEY_MAP_H
#define BACKEND_EMBEDDED_KEY_MAP_H

#include "base/base.h"

#define KEY_MAP_TABLES    32
#define KEY_MAP_BYTES_MIN 4096
#define KEY_MAP_BYTES_MAX ((int64_t)1 << 40)

/* Stands for a key. Keys with the same 128 bits count as equal. */
struct key_hash {
    uint64_t low, high;
};

/* A secret seed keeps clients from choosing keys that collide. */
struct key_hash key_hash_of(struct bytes key, uint64_t seed);

struct key_table {
    struct key_entry *entries; /* owned */
    uint32_t count, room;
};

/* The keys are spread over tables that grow one at a time, so that growing needs little extra memory. */
struct key_map {
    struct key_table tables[KEY_MAP_TABLES];
    uint32_t room_max; /* entries of one table */
    int64_t bytes;     /* of all tables now */
};

/* An empty map without memory. It grows to at most bytes_max, which holds a key for each 30 bytes. */
void key_map_init(struct key_map *m, int64_t bytes_max);
void key_map_release(struct key_map *m); /* returns the memory to the system */

/* offset >= 0. ST_OVER_BUDGET: the key is new, and the map is full; ST_NO_MEMORY. */
MUST_USE enum status key_map_put(struct key_map *m, struct key_hash key, int64_t offset);

/* The offset that was put last; -1: the key is unknown. */
int64_t key_map_get(const struct key_map *m, struct key_hash key);

/* Start to load the key's entry into the processor's cache, for a put or get that follows soon. */
void key_map_prefetch(const struct key_map *m, struct key_hash key);
#endif
