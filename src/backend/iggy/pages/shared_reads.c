/* The part of page_cache.h about reads that are under way, and the claims that wait for them. */
#include <sys/param.h>

#include "backend/iggy/pages/page_cache_impl.h"
#include "base/mem.h"
#include "net/loop.h"

#define MESSAGES_MAX     ((int64_t)1 << 20) /* of one read */
#define UNREAD_BYTES_MAX (PAGE_CACHE_BYTES_MAX / 2)

/* ---- reads ---- */

static struct shared_read *read_new(struct cached_partition *p, const struct page_place *place,
                                    const struct page_size *size, enum shared_kind kind) {
    struct shared_read *read = p ? mem_take_zeroed(1, sizeof *read) : NULL;
    if (!read)
        return NULL;

    read->count = kind == SHARED_PAGE ? size->bytes / MAX(size->message_bytes, 1) : 1;
    if (size->only_known && place->offset < place->end)
        read->count = MIN(read->count, place->end - place->offset);
    read->count = MIN(MAX(read->count, 1), MESSAGES_MAX);

    read->place = *place;
    read->size = *size;
    read->kind = kind;
    read->home = p;
    list_init(&read->claims);
    list_push_tail(&p->reads, &read->link);
    return read;
}

void shared_read_free(struct shared_read *read) {
    assert(list_empty(&read->claims) && !link_in_list(&read->request_link));
    list_remove(&read->link);
    list_remove(&read->kept);
    chunk_list_release(&read->chunks);
    mem_free(read);
}

/* The next read at this offset, or the first one for NULL. p may be NULL. */
static struct shared_read *read_next(const struct cached_partition *p, const struct shared_read *after,
                                     int64_t offset) {
    if (!p)
        return NULL;

    for (struct link *l = after ? after->link.next : p->reads.next; l != &p->reads; l = l->next)
        if (container_of(l, struct shared_read, link)->place.offset == offset)
            return container_of(l, struct shared_read, link);
    return NULL;
}

static struct shared_read *read_under_way(const struct cached_partition *p, int64_t offset,
                                          enum shared_kind kind) {
    struct shared_read *read = read_next(p, NULL, offset);
    while (read && (read->kind != kind || read->ended_us != 0))
        read = read_next(p, read, offset);
    return read;
}

bool shared_read_is_wanted(struct page_cache *cache, const struct shared_read *read, int64_t after_us) {
    pthread_mutex_lock(&cache->lock);
    const bool is_wanted = !list_empty(&read->claims) || read->left_us > after_us;
    pthread_mutex_unlock(&cache->lock);
    return is_wanted;
}

/* Moves the place past what is there or planned. False: that is enough, or its end cannot be foreseen. */
static bool ahead_has_room(const struct cached_partition *p, struct page_place *at,
                           const struct page_size *size) {
    int64_t left_bytes = size->bytes * size->pages_count - size->bytes / 2; /* a page may be a little short */
    for (;;) {
        left_bytes -= cached_bytes(p, at, left_bytes, &at->offset);
        if (left_bytes <= 0 || at->offset >= at->end || read_under_way(p, at->offset, SHARED_WAIT))
            return false;

        const struct shared_read *read = read_under_way(p, at->offset, SHARED_PAGE);
        if (!read || !read->is_planned || read->count >= at->end - at->offset)
            return !read;
        left_bytes -= read->size.bytes;
        at->offset += read->count;
    }
}

/* More would be removed before a consumer takes it. */
static bool cache_has_room(const struct page_cache *cache, int64_t page_bytes) {
    return cache->unread_bytes < UNREAD_BYTES_MAX &&
           cache->unread_bytes + cache->planned_bytes + page_bytes <= PAGE_CACHE_BYTES_MAX;
}

struct shared_read *page_read_ahead(struct page_cache *cache, const struct page_place *from,
                                    const struct page_size *size) {
    struct shared_read *read = NULL;
    struct page_place at = *from;
    assert(size->pages_count >= 1 && size->pages_count <= PAGES_AHEAD);

    pthread_mutex_lock(&cache->lock);
    cache->fresh_us = size->fresh_us;
    struct cached_partition *p = cached_partition_take(cache, from->key);
    if (cache_has_room(cache, size->bytes) && ahead_has_room(p, &at, size))
        read = read_new(p, &at, size, SHARED_PAGE);
    if (read) {
        read->is_planned = true;
        cache->planned_bytes += size->bytes;
    }
    cached_partition_settle(cache, p);
    pthread_mutex_unlock(&cache->lock);
    return read;
}

/* ---- claims ---- */

static bool claim_is_met(const struct page_claim *claim) {
    return claim->chunks.count > 0 &&
           (claim->place.offset >= claim->place.end || claim->chunks.count >= CLAIM_CHUNKS_MAX ||
            claim->room_bytes <= claim->spare_bytes);
}

static bool claim_accepts(const struct page_claim *claim, const struct shared_read *read) {
    if (read->ended_us != 0)
        return read->place.now_us >= claim->since_us;
    if (read->kind == SHARED_WAIT)
        return claim->comes_back && claim->place.offset < claim->place.end;

    if (!read->size.is_alone && (claim->size.is_alone || (claim->size.needs_end && !read->size.needs_end)))
        return false;

    const bool is_recent = read->place.now_us >= claim->needs.asked_after_us;
    const bool is_share = read->size.is_alone && !read->is_planned; /* another one may be as late */
    const bool is_small = read->kind == SHARED_PAGE && !is_share && read->size.bytes < claim->size.bytes / 2;
    return (is_recent || claim->needs.continues) && (claim->comes_back || !is_small);
}

static void claim_join(struct page_claim *claim, struct shared_read *read) {
    assert(!claim->read && read->ended_us == 0);
    claim->read = read;
    list_push_tail(&read->claims, &claim->link);
}

static enum claim_result claim_fail(struct page_claim *claim) {
    claim->outcome = (struct page_outcome){.status = ST_NO_MEMORY};
    return CLAIM_ANSWERED;
}

static enum claim_result claim_serve(struct page_cache *cache, struct cached_partition *p,
                                     struct page_claim *claim, struct link *led) {
    const struct page_place *at = &claim->place;
    if (p->consumer != claim->consumer) {
        p->other_us = p->claim_us;
        p->lead_bytes = 0;
    }
    p->consumer = claim->consumer;
    p->claim_us = at->now_us;

    if (!cached_chunks_take(cache, p, claim))
        return claim_fail(claim);
    if (claim_is_met(claim) ||
        (claim->trusts_waits && at->offset == at->end && read_under_way(p, at->offset, SHARED_WAIT)))
        return CLAIM_SERVED;

    struct shared_read *read = read_next(p, NULL, at->offset);
    while (read && !claim_accepts(claim, read))
        read = read_next(p, read, at->offset);
    if (read && read->ended_us != 0) {
        claim->outcome = read->outcome;
        return CLAIM_ANSWERED;
    }

    if (!read) {
        struct page_size size = claim->size;
        size.bytes = MIN(size.bytes, claim->room_bytes);
        read = read_new(p, at, &size, cached_chunk(p, at, at->offset) ? SHARED_PROBE : SHARED_PAGE);
        if (!read)
            return claim_fail(claim);
        list_push_tail(led, &read->request_link);
    }
    claim_join(claim, read);
    return CLAIM_WAITS;
}

enum claim_result page_claim(struct page_cache *cache, struct page_claim *claim, struct link *led) {
    claim->is_listening = false;
    pthread_mutex_lock(&cache->lock);
    struct cached_partition *p = cached_partition_take(cache, claim->place.key);
    const enum claim_result result = p ? claim_serve(cache, p, claim, led) : claim_fail(claim);
    cached_partition_settle(cache, p);
    pthread_mutex_unlock(&cache->lock);
    return result;
}

bool page_listen(struct page_cache *cache, struct page_claim *claim, struct link *led) {
    claim->is_listening = true;
    pthread_mutex_lock(&cache->lock);
    struct cached_partition *p = cached_partition_take(cache, claim->place.key);
    struct shared_read *read = read_under_way(p, claim->place.offset, SHARED_WAIT);
    if (!read && led) {
        read = read_new(p, &claim->place, &claim->size, SHARED_WAIT);
        if (read)
            list_push_tail(led, &read->request_link);
    }

    if (read)
        claim_join(claim, read);
    cached_partition_settle(cache, p);
    pthread_mutex_unlock(&cache->lock);
    return read != NULL;
}

bool page_leave(struct page_cache *cache, struct page_claim *claim, int64_t now_us) {
    pthread_mutex_lock(&cache->lock);
    struct shared_read *read = claim->read;
    if (read) {
        read->left_us = now_us;
        list_remove(&claim->link);
        claim->read = NULL;
    }
    pthread_mutex_unlock(&cache->lock);
    return read != NULL;
}

/* ---- the end of a read ---- */

/* A claim that came after the request may know of a later write, so it does not accept "nothing". */
static void claim_answer(struct page_cache *cache, struct page_claim *claim, const struct shared_read *read) {
    claim->read = NULL;
    claim->outcome = read->outcome;
    if (claim->is_listening)
        return;

    const int32_t count_before = claim->chunks.count;
    claim->place.read_after_us = MAX(claim->place.read_after_us, read->place.read_after_us);
    if (read->chunks.count > 0 && !cached_chunks_take(cache, read->home, claim))
        claim->outcome.status = ST_NO_MEMORY;
    claim->place.end = MAX(claim->place.end, read->outcome.end);

    if (claim->chunks.count == count_before)
        claim->is_open = read->kind == SHARED_WAIT || read->place.now_us < claim->since_us;
    else
        claim->is_open = read->kind == SHARED_PROBE && !claim_is_met(claim);
}

void shared_reads_end(struct page_cache *cache, struct link *reads, int64_t now_us) {
    struct link answered;
    list_init(&answered);

    pthread_mutex_lock(&cache->lock);
    for (struct link *l; (l = list_pop_head(reads));) {
        struct shared_read *read = container_of(l, struct shared_read, request_link);
        struct cached_partition *p = read->home;
        cache->planned_bytes -= read->is_planned ? read->size.bytes : 0;
        read->place.read_after_us = MAX(read->place.read_after_us, read->doubt_us);
        if (!cached_chunks_store(cache, read, now_us))
            read->outcome.status = ST_NO_MEMORY;

        for (struct link *at = read->claims.next; at != &read->claims; at = at->next)
            claim_answer(cache, container_of(at, struct page_claim, link), read);
        list_move_all(&answered, &read->claims);

        read->ended_us = now_us;
        if (read->left_us != 0 && read->kind != SHARED_WAIT && read->chunks.count == 0)
            list_push_tail(&cache->kept, &read->kept);
        else
            shared_read_free(read);
        cached_partition_settle(cache, p);
    }
    page_cache_trim(cache, now_us);
    pthread_mutex_unlock(&cache->lock);

    for (struct link *l; (l = list_pop_head(&answered));)
        loop_post(&container_of(l, struct page_claim, link)->op);
}
