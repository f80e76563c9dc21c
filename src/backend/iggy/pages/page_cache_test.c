/* Which pages of a backlog the cache keeps, and how many it plans. The tests set the time. */
#include "backend/iggy/pages/page_cache.h"

#include "base/mem.h"
#include "testing/test.h"

#define NOW_US       ((int64_t)10000000)
#define CACHE_CHUNKS (PAGE_CACHE_BYTES_MAX / CHUNK_BYTES_MAX)

static struct page_cache *cache;

static struct page_place place_at(int64_t offset) {
    return (struct page_place){.offset = offset, .end = INT32_MAX, .now_us = NOW_US};
}

/* One record that fills a chunk. It has no reference yet. */
static struct chunk *chunk_of(int64_t offset) {
    struct chunk *c = mem_take_zeroed(1, sizeof *c);
    CHECK(c && !scratch_reserve(&c->batch, CHUNK_BYTES_MAX));
    c->batch.len = CHUNK_BYTES_MAX;
    c->from = c->base = offset;
    c->next = c->base + 1;
    return c;
}

/* Iggy answers the only read of the list with such a chunk. */
static void answer(struct link *led) {
    struct shared_read *read = container_of(led->next, struct shared_read, request_link);
    struct chunk *c = chunk_of(read->place.offset);
    c->is_backlog = true;

    CHECK(chunk_list_add(&read->chunks, c));
    read->arrived_us = NOW_US;
    shared_reads_end(cache, led, NOW_US);
}

/* Returns whether the record is still there after the consumer has got it. */
static bool is_kept_after(uint64_t consumer, int64_t offset) {
    struct page_claim claim = {.place = place_at(offset), .consumer = consumer};
    struct link led;
    list_init(&led);
    if (page_claim(cache, &claim, &led) == CLAIM_WAITS) {
        CHECK(page_leave(cache, &claim, NOW_US));
        answer(&led);
    }
    chunk_list_release(&claim.chunks);

    struct page_place place = place_at(offset + 1);
    page_passed(cache, &place, offset);
    place.offset = offset;
    return page_count_bytes(cache, &place, 1) > 0;
}

TEST(a_backlog_is_kept_only_while_another_consumer_keeps_up) { /* D2-44 */
    CHECK_EQ(page_cache_new(&cache), ST_OK);
    CHECK(!is_kept_after(1, 0));

    /* The first consumer asks, and its request stays under way. */
    struct page_claim first = {.place = place_at(0), .consumer = 1};
    struct link led;
    list_init(&led);
    CHECK_EQ(page_claim(cache, &first, &led), CLAIM_WAITS);
    CHECK(page_leave(cache, &first, NOW_US));

    int64_t offset = 1;
    for (; offset < 2 * CACHE_CHUNKS; offset++)
        CHECK(is_kept_after(2, offset) && is_kept_after(1, offset));

    int64_t kept_count = 0;
    for (; offset < 4 * CACHE_CHUNKS; offset++)
        kept_count += is_kept_after(2, offset);
    CHECK(kept_count > CACHE_CHUNKS / 4 && kept_count <= CACHE_CHUNKS);
    CHECK(is_kept_after(1, offset));

    answer(&led);
    page_cache_free(cache);
}

/* Plans a page of another partition, and adds it to `led`. False: the cache has no room for it. */
static bool plans(struct link *led, int64_t bytes, int64_t fresh_us) {
    static uint64_t partition;
    struct page_place place = place_at(0);
    place.key.low = ++partition;

    const struct page_size size = {.bytes = bytes, .pages_count = 1, .fresh_us = fresh_us};
    struct shared_read *read = page_read_ahead(cache, &place, &size);
    if (read)
        list_push_tail(led, &read->request_link);
    return read != NULL;
}

TEST(no_more_is_read_ahead_than_the_cache_holds) { /* D2-44 */
    struct link led;
    list_init(&led);
    CHECK_EQ(page_cache_new(&cache), ST_OK);

    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 4; i++)
            CHECK(plans(&led, PAGE_CACHE_BYTES_MAX / 4, PAGE_FRESH_US));
        CHECK(!plans(&led, 1, PAGE_FRESH_US));
        shared_reads_end(cache, &led, NOW_US);
    }
    page_cache_free(cache);
}

TEST(unread_pages_keep_their_room_while_they_are_fresh) { /* D2-44 */
    const int64_t fresh_us = 5 * PAGE_FRESH_US;
    struct link led;
    bool has_shrunk;
    list_init(&led);
    CHECK_EQ(page_cache_new(&cache), ST_OK);
    while (plans(&led, CHUNK_BYTES_MAX, fresh_us))
        answer(&led);

    CHECK(page_cache_expire(cache, NOW_US + fresh_us, &has_shrunk));
    CHECK(!plans(&led, CHUNK_BYTES_MAX, fresh_us));
    CHECK(page_cache_expire(cache, NOW_US + fresh_us + 1, &has_shrunk));
    CHECK(plans(&led, CHUNK_BYTES_MAX, fresh_us));

    answer(&led);
    page_cache_free(cache);
}

static void write_at(int64_t offset) {
    struct chunk_list chunks = {0};
    const struct page_place place = place_at(offset);
    CHECK(chunk_list_add(&chunks, chunk_of(offset)));
    page_written(cache, &place, &chunks, NOW_US + 1);
    chunk_list_release(&chunks);
}

static bool write_is_wanted(int64_t offset, bool is_watched) {
    const struct page_place place = place_at(offset);
    return page_is_wanted(cache, &place, is_watched);
}

TEST(writes_are_kept_only_while_a_consumer_takes_them) { /* D2-55 */
    CHECK_EQ(page_cache_new(&cache), ST_OK);
    CHECK(write_is_wanted(0, true) && !write_is_wanted(0, false));

    int64_t end = 0;
    do
        write_at(end++);
    while (end < CACHE_CHUNKS && write_is_wanted(end, false));
    CHECK(end > 1 && end < CACHE_CHUNKS / 2 && !write_is_wanted(end, true));

    CHECK(is_kept_after(1, 0));
    CHECK(write_is_wanted(end, false) && !write_is_wanted(end + 1, false));
    page_cache_free(cache);
}

TEST(writes_before_the_last_response_are_kept_only_for_another_consumer) { /* D2-55 */
    for (uint64_t consumers = 1; consumers <= 2; consumers++) {
        CHECK_EQ(page_cache_new(&cache), ST_OK);
        for (int64_t offset = 0; offset < 3; offset++) {
            write_at(offset);
            for (uint64_t consumer = 1; consumer <= consumers; consumer++)
                CHECK(is_kept_after(consumer, offset));
        }

        struct page_place earlier = place_at(1);
        CHECK_EQ(page_count_bytes(cache, &earlier, 1) > 0, consumers > 1);
        CHECK(write_is_wanted(3, false));
        page_cache_free(cache);
    }
}

TEST(a_write_is_no_proof_for_a_fetch_that_came_after_it_was_sent) { /* D2-45 */
    struct link led;
    list_init(&led);
    CHECK_EQ(page_cache_new(&cache), ST_OK);
    write_at(0);

    struct page_claim earlier = {.place = place_at(0), .needs.asked_after_us = NOW_US};
    CHECK_EQ(page_claim(cache, &earlier, &led), CLAIM_SERVED);
    chunk_list_release(&earlier.chunks);

    struct page_claim later = {.place = place_at(0), .needs.asked_after_us = NOW_US + 1};
    CHECK_EQ(page_claim(cache, &later, &led), CLAIM_WAITS);
    CHECK(page_leave(cache, &later, NOW_US));
    shared_reads_end(cache, &led, NOW_US);
    page_cache_free(cache);
}
