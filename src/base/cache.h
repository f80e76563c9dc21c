/*
 * A hash table of limited size: when it is full, a new entry replaces the oldest one. Keys are hashes. The
 * table owns its entries, which own nothing. Calls must not overlap.
 */
#ifndef BASE_CACHE_H
#define BASE_CACHE_H

#include "base/base.h"

struct cache_key {
    uint64_t low, high; /* the bits of low are evenly spread */
};

/* Zeroed memory is an empty table. */
struct cache {
    struct cache_entry *entries;
};

/* The value of a key, valid until the table changes. NULL: the table does not have the key. */
void *cache_find(const struct cache *c, struct cache_key key);

/* As cache_find, but adds a missing key with a zeroed value of size_bytes. NULL: no memory. */
MUST_USE void *cache_take(struct cache *c, struct cache_key key, size_t size_bytes, unsigned count_max);

void cache_remove(struct cache *c, void *value); /* takes NULL */
void cache_release(struct cache *c);             /* leaves an empty table */
#endif
