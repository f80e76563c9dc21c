/*
 * The loop converts the pages itself, because it has just received them and will often send the records.
 * Moving both between the caches of two cores costs more than the conversion. Compression costs much more, so
 * a page with a codec goes to the work pool.
 */
#include "backend/iggy/pages/page_request.h"

#include <stdlib.h>
#include <sys/param.h>

#include "backend/iggy/pages/page_loop.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

#define AT_ONCE_BYTES_MAX ((int64_t)32 * 1024) /* converted without waiting for the next iteration */

/* A smaller page has at most 200 bytes of records, which a codec hardly shortens. */
#define COMPRESSED_BYTES_MIN 512

/* Of a page that is larger than it was expected to be. */
#define SURPLUS_BYTES_MAX (PAGE_CACHE_BYTES_MAX / 2)

/* Pages this near to the end of a partition are kept even if only one consumer has read them. */
#define NEAR_BYTES_MAX ((int64_t)2 << 20)

/* Read ahead only while this much memory is free, and less than half of a connection's requests are in use. */
#define FREE_BYTES_MIN ((int64_t)128 << 20)
#define IN_FLIGHT_MAX  32

/* A page has the expected size if it differs by less than 1/8 of that size. */
#define SIZE_ERROR_DIVISOR 8

/* Within ABANDON_MS. */
#define PING_AFTER_MS     (ABANDON_MS / 2)
#define PATIENCE_CHECK_MS 50

/* ---- errors ---- */

void request_part_fail(struct request_part *p, enum status st) {
    p->status = st;
    p->is_abandoned = st && p->request->is_abandoned && !p->request->loop->stopping;
    p->settled = true;
}

void page_request_fail(struct page_request *r, enum status st) {
    for (int32_t i = 0; i < r->parts_count; i++)
        if (!r->parts[i].settled)
            request_part_fail(&r->parts[i], st);
}

/* ---- partitions that do not answer ---- */

static void request_on_patience(struct timer *timer);

/* Without memory for the timer, only the deadline ends the wait. */
static void request_check_after(struct page_request *r, int64_t after_ms) {
    struct loop *loop = r->loop->loop;
    (void)timer_set(loop_timers(loop), &r->patience, request_on_patience, loop_now_ms(loop) + after_ms);
}

/* A FetchMessages that is not sent yet, or whose response may be arriving, would only be slower in pieces. */
static void request_abandon(struct page_request *r) {
    r->is_abandoned |= r->polls > 0 || iggy_request_is_unanswered(&r->request);
    if (!r->is_abandoned)
        return;

    op_cancel(&r->request.op);
    for (int32_t i = 0; i < r->parts_count; i++)
        op_cancel(&r->parts[i].poll.request.op);
}

/* A request for each partition would add to the load of a server that is slow as a whole. A ping tells that apart. */
static void request_on_patience(struct timer *timer) {
    struct page_request *r = container_of(timer, struct page_request, patience);
    if (r->is_passed_over) {
        request_abandon(r);
        request_check_after(r, PATIENCE_CHECK_MS);
        return;
    }

    r->is_passed_over = page_loop_has_pinged(r->loop->pages, r->heard_ms + PING_AFTER_MS / 2);
    request_check_after(r, r->is_passed_over ? ABANDON_MS - PING_AFTER_MS - PATIENCE_CHECK_MS
                                             : PATIENCE_CHECK_MS);
}

void page_request_limit_wait(struct page_request *r) {
    r->heard_ms = loop_now_ms(r->loop->loop);
    r->is_passed_over = false;
    if (r->parts_count > 1)
        request_check_after(r, PING_AFTER_MS);
}

/* ---- the end ---- */

static void request_end(struct page_request *r) {
    struct bridge_loop *l = r->loop;
    struct link reads;
    bool is_contradicted = false;
    if (page_request_waits(r))
        l->bridge->waits_count--;
    else
        l->pages->reads_count -= r->parts_count;
    list_init(&reads);
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct request_part *p = &r->parts[i];
        is_contradicted |= p->status == ST_NOT_FOUND || p->is_outdated;
        p->read->outcome = *(const struct page_outcome *)p;
        if (p->read->chunks.count > 0) {
            const struct known_end known = ends_get(l->bridge->ends, r->metadata, p->partition);
            p->read->doubt_us = page_doubt_us(l->bridge, &known);
        }
        list_push_tail(&reads, &p->read->request_link);
        iggy_request_release(&p->poll.request);
        frame_free(p->frame);
    }

    if (is_contradicted)
        metadata_invalidate(l->bridge, r->metadata->name);
    shared_reads_end(l->bridge->pages, &reads, clock_us());

    iggy_request_release(&r->request);
    metadata_unref(r->metadata);
    mem_free(r->fetch.partitions);
    mem_free(r);
    page_loop_request_ended(l);
}

static int64_t part_page_bytes(const struct request_part *p) {
    return p->status ? 0 : MAX(p->page.messages.len, 0);
}

/* The message of a probe is seldom sent. */
static enum codec part_codec(const struct request_part *p) {
    const bool pays = part_page_bytes(p) >= COMPRESSED_BYTES_MIN && p->read->kind != SHARED_PROBE;
    return pays ? p->read->place.codec : CODEC_NONE;
}

static void part_convert(struct request_part *p) {
    const struct page_request *r = p->request;
    struct page_conversion c = {.page = p->page,
                                .offset = p->offset,
                                .bytes_max = MAX(p->read->size.bytes, SURPLUS_BYTES_MAX),
                                .near_bytes = NEAR_BYTES_MAX,
                                .codec = part_codec(p),
                                .skip = r->loop->bridge->settings.skip_unmappable};
    assert(c.codec == CODEC_NONE || !loop_current());
    p->status = page_convert(&c);
    p->read->chunks = c.chunks;
    p->read->shown_end = page_end(&p->page);

    if (c.skipped_count > 0)
        log_line_limited(LOG_WARN, "bridge", "messages skipped that can't be Kafka records",
                         LSTR("topic", r->metadata->name), LINT("partition", p->partition),
                         LINT("messages", c.skipped_count));
    else if (p->status == ST_UNMAPPABLE)
        log_line_limited(LOG_WARN, "bridge", "a message that can't be a Kafka record stops the partition",
                         LSTR("topic", r->metadata->name), LINT("partition", p->partition),
                         LINT("offset", p->offset), LTEXT("setting", "IGGY_KAFKA_UNMAPPABLE"));
}

/* Converts at most slice_bytes. Returns the size of the next page, or 0 after the last one. Any thread. */
static int64_t request_convert(struct page_request *r, int64_t slice_bytes) {
    for (; r->converted_count < r->parts_count; r->converted_count++) {
        struct request_part *p = &r->parts[r->converted_count];
        const int64_t bytes = part_page_bytes(p);
        slice_bytes -= bytes;
        if (slice_bytes < 0)
            return bytes;
        if (bytes > 0)
            part_convert(p);
    }
    return 0;
}

static void request_work(struct work *w) {
    struct page_request *r = container_of(w, struct page_request, work);
    (void)request_convert(r, INT64_MAX);
    loop_post(&r->slice);
}

static void request_on_slice(struct op *op) {
    struct page_request *r = container_of(op, struct page_request, slice);
    const int64_t next_bytes = request_convert(r, SLICE_BYTES_MAX);
    if (next_bytes == 0)
        request_end(r);
    else if (next_bytes <= SLICE_BYTES_MAX)
        loop_post_later(op);
    else
        work_submit(WORK_RECORDS, &r->work, request_work);
}

/*
 * If a consumer waits for this prefetched page, requests the next one before the conversion, to keep Iggy
 * busy. read_part_served prefetches instead if the loop has more reads in flight, if the metadata may be
 * outdated, or if the page has an unexpected size. Partitions that take turns are left to fetch/read.c.
 */
static void part_read_ahead(const struct request_part *p) {
    const struct page_request *r = p->request;
    const int64_t bytes = part_page_bytes(p), expected_bytes = p->read->size.bytes;
    if (!p->read->is_planned || llabs(bytes - expected_bytes) >= expected_bytes / SIZE_ERROR_DIVISOR)
        return;
    if (p->read->size.takes_turns || r->loop->pages->reads_count > PAGES_AHEAD ||
        loop_now_ms(r->loop->loop) - r->began_ms > METADATA_FRESH_MS ||
        !shared_read_is_wanted(r->loop->bridge->pages, p->read, INT64_MAX))
        return;

    struct page_place next = p->read->place;
    next.offset = page_next_offset(&p->page);
    next.now_us = clock_us();
    if (next.offset > p->offset)
        page_requests_read_ahead((const struct request_terms *)r, &next, &p->read->size);
}

void page_request_finish(struct page_request *r) {
    assert(r->polls == 0);
    timer_clear(loop_timers(r->loop->loop), &r->patience);

    int64_t bytes = 0;
    bool compresses = false;
    for (int32_t i = 0; i < r->parts_count; i++) {
        bytes += part_page_bytes(&r->parts[i]);
        compresses |= part_codec(&r->parts[i]) != CODEC_NONE;
        part_read_ahead(&r->parts[i]);
    }

    /* Other connections get their turn first. */
    op_init(&r->slice, r->loop->loop, request_on_slice);
    if (compresses)
        work_submit(WORK_RECORDS, &r->work, request_work);
    else if (bytes > AT_ONCE_BYTES_MAX)
        loop_post_later(&r->slice);
    else
        request_on_slice(&r->slice);
}

/* ---- the primary ---- */

static struct iggy_get_partition_route_req place_of(const struct topic_metadata *m, int32_t partition) {
    return (struct iggy_get_partition_route_req){iggy_by_name(m->stream), iggy_by_name(m->topic),
                                                 (uint32_t)partition};
}

static int32_t primary_of(const struct request_terms *terms, const struct shared_read *read) {
    const struct iggy_get_partition_route_req place = place_of(terms->metadata, read->place.partition);
    return iggy_router_primary(terms->loop->router, &place);
}

/* If the primaries turn out to differ, the consumers ask again, and that forms other requests. */
static void part_on_located(struct op *op) {
    struct request_part *p = container_of(op, struct request_part, poll.request.op);
    struct page_request *r = p->request;
    const enum status st = bridge_status(&p->poll.request, IGGY_CALL_READ);
    if (st)
        request_part_fail(p, st);
    else
        page_request_limit_wait(r);
    if (--r->polls > 0)
        return;

    timer_clear(loop_timers(r->loop->loop), &r->patience);
    r->is_abandoned = false;

    bool is_one = true;
    for (int32_t i = 0, first = -1; i < r->parts_count; i++) {
        const int32_t primary =
            r->parts[i].settled ? -1 : primary_of((struct request_terms *)r, r->parts[i].read);
        first = first < 0 ? primary : first;
        is_one &= r->parts[i].settled || primary == first;
    }
    for (int32_t i = 0; !is_one && i < r->parts_count; i++)
        r->parts[i].has_moved = !r->parts[i].settled;
    if (!is_one)
        page_request_fail(r, ST_UNAVAILABLE);
    page_request_fetch(r);
}

void page_request_locate(struct page_request *r) {
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct request_part *p = &r->parts[i];
        if (p->settled)
            continue;

        r->polls++;
        p->place = place_of(r->metadata, p->partition);
        bridge_control_call(r->loop, &p->poll.request, r->deadline_ms, IGGY_LOCATE, &p->place,
                            part_on_located);
    }
}

/* ---- the beginning ---- */

/* Takes over the reads. Without memory it ends them, and returns NULL. */
static struct page_request *request_new(const struct request_terms *terms, struct link *reads,
                                        int32_t count) {
    struct bridge_loop *l = terms->loop;
    struct page_request *r =
        l->stopping ? NULL : mem_take_zeroed(1, sizeof *r + (size_t)count * sizeof r->parts[0]);
    if (!r) {
        for (struct link *at = reads->next; at != reads; at = at->next)
            container_of(at, struct shared_read, request_link)->outcome.status = ST_UNAVAILABLE;
        shared_reads_end(l->bridge->pages, reads, clock_us());
        return NULL;
    }

    *(struct request_terms *)r = *terms;
    metadata_ref(r->metadata);
    for (struct link *at; (at = list_pop_head(reads));) {
        struct shared_read *read = container_of(at, struct shared_read, request_link);
        r->parts[r->parts_count++] = (struct request_part){.end = read->place.end,
                                                           .request = r,
                                                           .read = read,
                                                           .partition = read->place.partition,
                                                           .offset = read->place.offset};
    }
    assert(r->parts_count == count && count > 0);

    /* The other half is for the sections, and for a message that passes the limit (D2-80). */
    const int64_t response_bytes = MIN(budget_largest(l->bridge->settings.budget), IGGY_RESPONSE_BYTES_MAX);
    r->bytes_max = MIN(r->bytes_max, response_bytes / 2);

    r->deadline_ms = loop_now_ms(l->loop) + CALL_MS + (page_request_waits(r) ? LONG_WAIT_MS : 0);
    l->pages->requests_count++;
    if (page_request_waits(r))
        l->bridge->waits_count++;
    else
        l->pages->reads_count += count;
    return r;
}

/* A poll is for one partition, and finds its primary itself. */
void page_requests_start(const struct request_terms *terms, struct link *reads) {
    const bool fetches = metadata_fetches(terms->metadata);
    for (int32_t number = terms->earlier_count; !list_empty(reads); number++) {
        struct link same;
        int32_t count = 0, primary = 0;
        bool has_room = true;
        list_init(&same);
        for (struct link *at = reads->next, *next; at != reads && has_room; at = next) {
            const struct shared_read *read = container_of(at, struct shared_read, request_link);
            const int32_t own = fetches ? primary_of(terms, read) : 0;
            next = at->next;
            if (count > 0 && (own != primary || read->size.is_alone))
                continue;

            has_room = fetches && !read->size.is_alone;
            primary = own;
            list_remove(at);
            list_push_tail(&same, at);
            count++;
        }

        struct page_request *r = request_new(terms, &same, count);
        if (r && !fetches)
            page_request_poll(r, number >= BACKEND_BULK_AFTER);
        else if (r && primary < 0)
            page_request_locate(r);
        else if (r)
            page_request_fetch(r);
    }
}

void page_requests_read_ahead(const struct request_terms *terms, const struct page_place *from,
                              const struct page_size *size) {
    const struct bridge_loop *l = terms->loop;
    if (from->offset >= from->end || budget_free_bytes(l->bridge->settings.budget) < FREE_BYTES_MIN ||
        iggy_router_reads_count(l->router, terms->metadata->stream, terms->metadata->topic) >= IN_FLIGHT_MAX)
        return;

    /* The count ends a FetchMessages that reads ahead, unless the messages are larger than expected. */
    struct request_terms alone = *terms;
    alone.bytes_max = 2 * size->bytes;
    for (int32_t i = 0; i < PAGES_AHEAD; i++) {
        struct shared_read *read = page_read_ahead(l->bridge->pages, from, size);
        if (!read)
            return;

        struct link reads;
        list_init(&reads);
        list_push_tail(&reads, &read->request_link);
        page_requests_start(&alone, &reads);
    }
}
