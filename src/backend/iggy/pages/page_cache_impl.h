/* What page_cache.c, which keeps the chunks, shares with shared_reads.c. The caller has the lock. */
#ifndef BACKEND_IGGY_PAGES_PAGE_CACHE_IMPL_H
#define BACKEND_IGGY_PAGES_PAGE_CACHE_IMPL_H

#include <pthread.h>

#include "backend/iggy/pages/page_cache.h"
#include "base/sorted.h"

/* Exists while it has chunks or reads. */
struct cached_partition {
    struct sorted chunks; /* may overlap, but none contains another */
    struct link reads;
    uint64_t consumer;          /* of the last claim */
    int64_t claim_us, other_us; /* of that claim, and of the last one of another consumer; 0: none */
    int64_t lead_bytes;         /* of the chunks that were stored since other_us was set */
    int64_t written_bytes;      /* of page_written, since a consumer has last taken a chunk near the end */
};

struct page_cache {
    pthread_mutex_t lock;
    struct cache partitions;
    struct link chunks, unread; /* oldest first; unread: no consumer has taken them yet */
    int64_t bytes, unread_bytes;
    int64_t planned_bytes; /* of the prefetches in flight */
    int64_t fresh_us;      /* of the last one that was wanted */
    int64_t peak_bytes;    /* since page_cache_expire has last reported a fall */
    struct link kept;      /* shared reads that have ended, oldest first */
};

/* Finds or adds a partition. NULL: no memory. */
MUST_USE struct cached_partition *cached_partition_take(struct page_cache *cache, struct cache_key key);

/* Frees the partition if it is empty. Takes NULL. */
void cached_partition_settle(struct page_cache *cache, struct cached_partition *p);

/* The chunk that answers this offset, whatever the needs of a consumer; or NULL. p may be NULL. */
struct chunk *cached_chunk(const struct cached_partition *p, const struct page_place *place, int64_t offset);

/* Moves the claim past the chunks that meet its needs and have room. False: no memory. */
MUST_USE bool cached_chunks_take(struct page_cache *cache, const struct cached_partition *p,
                                 struct page_claim *claim);

/* Stores the chunks of a read, or lets a probe confirm stored ones. False: no memory. */
MUST_USE bool cached_chunks_store(struct page_cache *cache, const struct shared_read *read, int64_t now_us);

/* The size of the chunks that follow each other from a place on, up to bytes_max. Sets the offset after them. */
int64_t cached_bytes(const struct cached_partition *p, const struct page_place *from, int64_t bytes_max,
                     int64_t *next_out);

/* Applies the limits of size and time. */
void page_cache_trim(struct page_cache *cache, int64_t now_us);

void shared_read_free(struct shared_read *read);
#endif
