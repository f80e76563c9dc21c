#include <limits.h>
#include <sys/param.h>

#include "backend/iggy/pages/page_cache_impl.h"
#include "base/mem.h"

#define CHUNK_OVERHEAD_BYTES 1024    /* more than its bookkeeping, to limit the number of chunks */
#define ALONE_US             1000000 /* after the last claim of another consumer */

/* A partition's writes stop entering the cache after this many bytes, until a consumer takes a chunk. */
#define WRITTEN_BYTES_MAX ((int64_t)4 << 20)

/* ---- partitions ---- */

struct cached_partition *cached_partition_take(struct page_cache *cache, struct cache_key key) {
    struct cached_partition *p = cache_take(&cache->partitions, key, sizeof *p, UINT_MAX);
    if (p && !link_in_list(&p->reads))
        list_init(&p->reads);
    return p;
}

void cached_partition_settle(struct page_cache *cache, struct cached_partition *p) {
    if (!p || p->chunks.count > 0 || !list_empty(&p->reads))
        return;

    sorted_release(&p->chunks);
    cache_remove(&cache->partitions, p);
}

static int compare_next(const void *offset, const void *chunk) {
    return *(const int64_t *)offset < ((const struct chunk *)chunk)->next ? -1 : 1;
}

/* The index of the first chunk that ends after the offset. */
static size_t place_of(const struct cached_partition *p, int64_t offset) {
    return sorted_place(&p->chunks, compare_next, &offset);
}

static struct chunk *chunk_at(const struct cached_partition *p, size_t place) {
    return place < p->chunks.count ? p->chunks.rows[place] : NULL;
}

/* Of overlapping chunks, the last one reaches furthest. */
struct chunk *cached_chunk(const struct cached_partition *p, const struct page_place *place, int64_t offset) {
    if (!p)
        return NULL;

    struct chunk *found = NULL;
    size_t at = place_of(p, offset);
    for (struct chunk *c = chunk_at(p, at); c && c->from <= offset; c = chunk_at(p, ++at))
        if (chunk_answers(c, offset) && c->read_us >= place->read_after_us)
            found = c;
    return found;
}

/* ---- adding and removing chunks ---- */

static int64_t chunk_cost(const struct chunk *c) {
    return (int64_t)c->batch.room + CHUNK_OVERHEAD_BYTES;
}

static void chunk_mark_read(struct page_cache *cache, struct chunk *c) {
    cache->unread_bytes -= link_in_list(&c->unread) ? chunk_cost(c) : 0;
    list_remove(&c->unread);
}

static void chunk_remove(struct page_cache *cache, struct chunk *c) {
    const size_t place = place_of(c->home, c->next - 1);
    assert(chunk_at(c->home, place) == c);
    sorted_take(&c->home->chunks, place, 1);

    chunk_mark_read(cache, c);
    list_remove(&c->age);
    cache->bytes -= chunk_cost(c);
    c->home = NULL;
    chunk_unref(c);
}

static void chunk_insert(struct page_cache *cache, struct cached_partition *p, struct chunk *c) {
    for (size_t at = place_of(p, c->from); chunk_at(p, at) && chunk_at(p, at)->from < c->next;) {
        struct chunk *old = chunk_at(p, at);
        if ((old->from <= c->from && old->next >= c->next) || (old->from >= c->from && old->next <= c->next))
            chunk_remove(cache, old);
        else
            at++;
    }

    atomic_fetch_add(&c->refs, 1);
    c->home = p;
    sorted_put(&p->chunks, place_of(p, c->next), c);
    list_push_tail(&cache->chunks, &c->age);
    list_push_tail(&cache->unread, &c->unread);
    p->lead_bytes += chunk_cost(c);
    cache->bytes += chunk_cost(c);
    cache->unread_bytes += chunk_cost(c);
    cache->peak_bytes = MAX(cache->peak_bytes, cache->bytes);
}

static void chunk_confirm(struct chunk *c, const struct shared_read *read, int64_t now_us) {
    c->asked_us = read->kind == SHARED_WAIT ? now_us : read->place.now_us;
    c->answered_us = now_us;
    c->shown_from = MAX(c->from, read->place.offset);
}

/*
 * A history that has ended does not return. So all that was shown since the probed chunk was read has its
 * history, and is still there up to the end. False: the probe has another message than the cache.
 */
static bool probe_confirms(const struct shared_read *read, int64_t now_us) {
    const struct chunk *seen = read->chunks.all[0];
    struct chunk *c = cached_chunk(read->home, &read->place, read->place.offset);
    if (!c || seen->base != MAX(c->base, read->place.offset) || seen->oldest_us < c->oldest_us ||
        seen->oldest_us > c->newest_us || c->next > read->shown_end)
        return false;

    const int64_t read_us = c->read_us;
    for (int32_t i = 0; i < CLAIM_CHUNKS_MAX && c && c->next <= read->shown_end; i++) {
        if (c->read_us != read_us && c->asked_us < read_us)
            break;
        chunk_confirm(c, read, now_us);
        c = cached_chunk(read->home, &read->place, c->next);
    }
    return true;
}

bool cached_chunks_store(struct page_cache *cache, const struct shared_read *read, int64_t now_us) {
    if (read->chunks.count == 0 || (read->kind == SHARED_PROBE && probe_confirms(read, now_us)))
        return true;
    if (sorted_reserve(&read->home->chunks, (size_t)read->chunks.count))
        return false;

    for (int32_t i = 0; i < read->chunks.count; i++) {
        struct chunk *c = read->chunks.all[i];
        c->read_us = read->arrived_us;
        chunk_confirm(c, read, now_us);
        chunk_insert(cache, read->home, c);
    }
    return true;
}

/* A consumer that has not asked while its partition filled the cache has left, or is too slow to share. */
static bool partition_has_one_reader(const struct cached_partition *p, int64_t now_us) {
    return now_us - p->other_us > ALONE_US || p->lead_bytes > PAGE_CACHE_BYTES_MAX;
}

void page_passed(struct page_cache *cache, const struct page_place *place, int64_t from_offset) {
    pthread_mutex_lock(&cache->lock);
    struct cached_partition *p = cache_find(&cache->partitions, place->key);
    if (p && partition_has_one_reader(p, place->now_us)) {
        size_t at = place_of(p, from_offset);
        while (at > 0 && chunk_at(p, at - 1)->is_written)
            chunk_remove(cache, chunk_at(p, --at));

        for (struct chunk *c; (c = chunk_at(p, at)) && c->is_backlog && c->next <= place->offset;)
            chunk_remove(cache, c);
        cached_partition_settle(cache, p);
    }
    pthread_mutex_unlock(&cache->lock);
}

void page_cache_trim(struct page_cache *cache, int64_t now_us) {
    while (!list_empty(&cache->chunks)) {
        struct chunk *c = container_of(cache->chunks.next, struct chunk, age);
        struct cached_partition *p = c->home;
        if (cache->bytes <= PAGE_CACHE_BYTES_MAX && now_us - c->read_us <= PAGE_CACHE_US)
            break;
        chunk_remove(cache, c);
        cached_partition_settle(cache, p);
    }

    /* The consumer of a chunk that has waited this long has paused or left. */
    while (!list_empty(&cache->unread)) {
        struct chunk *c = container_of(cache->unread.next, struct chunk, unread);
        if (now_us - c->read_us <= cache->fresh_us)
            break;
        chunk_mark_read(cache, c);
    }

    while (!list_empty(&cache->kept)) {
        struct shared_read *read = container_of(cache->kept.next, struct shared_read, kept);
        struct cached_partition *p = read->home;
        if (now_us - read->ended_us <= LATE_ANSWER_US)
            break;
        shared_read_free(read);
        cached_partition_settle(cache, p);
    }
}

bool page_cache_expire(struct page_cache *cache, int64_t now_us, bool *has_shrunk_out) {
    pthread_mutex_lock(&cache->lock);
    page_cache_trim(cache, now_us);
    *has_shrunk_out = cache->peak_bytes > PAGE_CACHE_BYTES_MAX / 2 && cache->bytes < cache->peak_bytes / 4;
    if (*has_shrunk_out)
        cache->peak_bytes = cache->bytes;

    const bool has_more = !list_empty(&cache->chunks) || !list_empty(&cache->kept);
    pthread_mutex_unlock(&cache->lock);
    return has_more;
}

/* ---- writes ---- */

bool page_is_wanted(struct page_cache *cache, const struct page_place *place, bool is_watched) {
    pthread_mutex_lock(&cache->lock);
    const struct cached_partition *p = cache_find(&cache->partitions, place->key);
    const bool is_wanted = (!p || p->written_bytes < WRITTEN_BYTES_MAX) &&
                           (is_watched || cached_chunk(p, place, place->offset - 1));
    pthread_mutex_unlock(&cache->lock);
    return is_wanted;
}

void page_written(struct page_cache *cache, const struct page_place *place, const struct chunk_list *chunks,
                  int64_t now_us) {
    assert(chunks->count > 0 && chunks->all[0]->base == place->offset);
    struct shared_read read = {.place = *place, .chunks = *chunks, .arrived_us = now_us};

    pthread_mutex_lock(&cache->lock);
    read.home = cached_partition_take(cache, place->key);
    if (read.home && cached_chunks_store(cache, &read, now_us)) {
        for (int32_t i = 0; i < chunks->count; i++) {
            chunks->all[i]->is_written = true;
            read.home->written_bytes += chunk_cost(chunks->all[i]);
        }
    }

    cached_partition_settle(cache, read.home);
    page_cache_trim(cache, now_us);
    pthread_mutex_unlock(&cache->lock);
}

/* ---- reading chunks ---- */

/* An estimate, if the offset is inside. A batch has less than 2^31 offsets. */
static int64_t chunk_bytes_from(const struct chunk *c, int64_t offset) {
    return chunk_plain_bytes(c) * (c->next - MAX(offset, c->base)) / (c->next - c->base);
}

/* A chunk that is older than the consumer's last record belongs to a history that has ended. */
static bool chunk_meets(const struct chunk *c, int64_t offset, const struct page_needs *needs) {
    return offset >= c->shown_from && c->answered_us >= needs->answered_after_us &&
           (c->asked_us >= needs->asked_after_us || (needs->continues && c->newest_us >= needs->appended_us));
}

bool cached_chunks_take(struct page_cache *cache, const struct cached_partition *p,
                        struct page_claim *claim) {
    struct page_place *at = &claim->place;
    while (claim->chunks.count == 0 || (claim->room_bytes > 0 && claim->chunks.count < CLAIM_CHUNKS_MAX)) {
        struct chunk *c = cached_chunk(p, at, at->offset);
        if (!c || !chunk_meets(c, at->offset, &claim->needs))
            break;
        if (!chunk_list_add(&claim->chunks, c))
            return false;

        chunk_mark_read(cache, c);
        if (!c->is_backlog)
            c->home->written_bytes = 0;
        claim->room_bytes -= chunk_bytes_from(c, at->offset);
        claim->needs.appended_us = c->newest_us;
        claim->size.message_bytes = c->message_bytes;
        at->offset = c->next;
    }
    return true;
}

int64_t cached_bytes(const struct cached_partition *p, const struct page_place *from, int64_t bytes_max,
                     int64_t *next_out) {
    int64_t bytes = 0, offset = from->offset;
    for (int32_t i = 0; i < CLAIM_CHUNKS_MAX && bytes < bytes_max; i++) {
        const struct chunk *c = cached_chunk(p, from, offset);
        if (!c)
            break;

        bytes += chunk_bytes_from(c, offset);
        offset = c->next;
    }
    *next_out = offset;
    return bytes;
}

int64_t page_count_bytes(struct page_cache *cache, struct page_place *at, int64_t bytes_max) {
    pthread_mutex_lock(&cache->lock);
    const int64_t bytes = cached_bytes(cache_find(&cache->partitions, at->key), at, bytes_max, &at->offset);
    pthread_mutex_unlock(&cache->lock);
    return bytes;
}

/* ---- life ---- */

enum status page_cache_new(struct page_cache **out) {
    struct page_cache *cache = mem_take_zeroed(1, sizeof *cache);
    if (!cache)
        return ST_NO_MEMORY;

    pthread_mutex_init(&cache->lock, NULL);
    list_init(&cache->chunks);
    list_init(&cache->unread);
    list_init(&cache->kept);
    cache->fresh_us = PAGE_FRESH_US;
    *out = cache;
    return ST_OK;
}

void page_cache_free(struct page_cache *cache) {
    if (!cache)
        return;

    page_cache_trim(cache, INT64_MAX);
    assert(cache->bytes == 0 && cache->unread_bytes == 0 && cache->planned_bytes == 0);
    cache_release(&cache->partitions);
    pthread_mutex_destroy(&cache->lock);
    mem_free(cache);
}
