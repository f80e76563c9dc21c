/* What the hash tables of sequence_gaps.c and record_gaps.c share. */
#ifndef BACKEND_GAP_TABLE_H
#define BACKEND_GAP_TABLE_H

#include "backend/backend.h"
#include "base/mem.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define HASH_NONFATAL_OOM          1
#define uthash_malloc(size)        mem_take(size)
#define uthash_free(ptr, size)     mem_free(ptr)
#define HASH_FUNCTION(key, len, h) ((h) = (unsigned)XXH3_64bits(key, len))
#include <uthash.h>

/* What one producer sends to one partition on one connection. It has no padding. */
struct gap_key {
    uint64_t connection, topic_hash;
    int64_t producer_id, partition;
};

static inline struct gap_key gap_key_of(uint64_t connection, int64_t producer_id,
                                        const struct backend_append_part *part) {
    uint64_t topic_hash = part->topic.len < 0 ? XXH3_64bits_withSeed(part->id.b, sizeof part->id.b, 1)
                                              : XXH3_64bits(part->topic.ptr, (size_t)part->topic.len);
    return (struct gap_key){connection, topic_hash, producer_id, part->partition};
}
#endif
