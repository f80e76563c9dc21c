/*
 * One FetchMessages (0.12) reads all partitions of a request, and may wait for messages at the server. It
 * names the incarnation of each partition, so the server refuses it for a topic that was recreated.
 *
 * The response has a section only for a partition that was read or refused. Iggy also leaves out partitions
 * with messages from a small response: it runs at most 64 reads of a session, and sends a first message alone if
 * that exceeds its partition's share. So only a response without any message shows that the others have none.
 */
#include "backend/iggy/core/stalls.h"
#include "backend/iggy/pages/page_loop.h"
#include "backend/iggy/pages/page_request.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define DECODED_BYTES_MAX ((size_t)1 << 20) /* at most 1000 partitions of about 100 bytes */

/*
 * The server prefers the first partitions of a request. So the order changes for a connection whenever one of
 * its partitions may have been left out. The steps are irregular, because many clients rotate, too.
 */
static uint32_t *turn_of(const struct page_request *r) {
    return &r->loop->pages->turns[r->connection % FETCH_TURNS];
}

static void turn_advance(const struct page_request *r) {
    *turn_of(r) = *turn_of(r) * 1664525U + 1013904223U;
}

/* ---- the response ---- */

/* The next unsettled part with this partition, from *at on. The response usually has the order of the request. */
static struct request_part *part_find(struct page_request *r, uint32_t partition, int32_t *at) {
    for (int32_t n = 0; n < r->parts_count; n++) {
        int32_t i = (*at + n) % r->parts_count;
        struct request_part *p = &r->parts[i];
        if (p->settled || (uint32_t)p->partition != partition)
            continue;
        *at = i + 1;
        return p;
    }
    return NULL;
}

/* A partition that is refused again and again must not hold back the messages of the others. */
static void part_refuse(struct request_part *p, uint32_t code, enum status st) {
    const struct page_request *r = p->request;
    const struct iggy_get_partition_route_req place = {r->fetch.stream, r->fetch.topic,
                                                       (uint32_t)p->partition};
    if (code != 0 && iggy_router_refused(r->loop->router, &r->request, &place, code))
        p->has_moved = !r->has_messages;
    else
        p->is_outdated = code == IGGY_ERR_HISTORY_UNAVAILABLE || code == IGGY_ERR_NOT_PRIMARY ||
                         code == IGGY_ERR_PARTITION_HISTORY_CHANGED;

    if (code != 0 && (st == ST_REFUSED || st == ST_IO))
        stall_report(r->metadata->topic, (uint32_t)p->partition, p->offset, iggy_error_name(code));
    request_part_fail(p, st);
}

static enum status take_sections(struct page_request *r, const struct iggy_fetch_messages_res *res) {
    struct bytes left = res->batches;
    int32_t at = 0;
    r->has_messages = left.len > 0;
    r->is_full = r->has_messages && left.len >= r->bytes_max / 2;
    for (uint32_t i = 0; i < res->sections_count; i++) {
        const struct iggy_fetch_section *s = &res->sections[i];
        struct request_part *p = part_find(r, s->partition_id, &at);
        if (s->batches_bytes > (uint32_t)(left.len > 0 ? left.len : 0)) {
            if (r->request.frame->skipped_bytes == 0)
                return ST_REFUSED;

            /* Behind the messages of other partitions, the section counts as omitted (D2-80). */
            if (p && left.len == res->batches.len) {
                poll_report_too_big(&r->request, r->metadata->topic, s->partition_id, p->offset);
                request_part_fail(p, ST_TOO_BIG);
            }
            break;
        }

        const struct message_page page = {.messages = {left.ptr, (int32_t)s->batches_bytes},
                                          .count = s->messages_count,
                                          .last_offset = s->current_offset,
                                          .asked_us = r->request.began_us,
                                          .has_had_message = p && s->next_offset > (uint64_t)p->offset};
        left = (struct bytes){left.ptr + page.messages.len, left.len - page.messages.len};
        if (p && s->status)
            part_refuse(p, s->status, iggy_status_of(s->status, IGGY_CALL_READ));
        else if (p)
            request_part_answer(p, &page);
    }

    bool is_crowded = false;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct request_part *p = &r->parts[i];
        if (!p->settled)
            request_part_omitted(p);
        is_crowded |= !p->status && p->page.count == 0 && p->offset < p->end;
    }
    if (is_crowded && r->has_messages)
        turn_advance(r);
    return ST_OK;
}

static void fetch_on_answer(struct op *op) {
    struct page_request *r = container_of(op, struct page_request, request.op);
    timer_clear(loop_timers(r->loop->loop), &r->patience);

    if (page_request_waits(r))
        page_wait_end(r);

    if (r->request.needs_locate && op->status != ST_CANCELED && !r->loop->stopping) {
        mem_free(r->fetch.partitions);
        r->fetch.partitions = NULL;
        page_request_locate(r);
        return;
    }

    if (r->request.code == IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED && !page_request_waits(r)) {
        log_line_limited(LOG_WARN, "iggy", "Iggy has no free place for a fetch, so reads are slower",
                         LSTR("topic", r->metadata->topic),
                         LTEXT("setting", "sharding.deferred_poll_max_pending of Iggy"));
        page_request_poll(r, r->parts_count > BACKEND_BULK_AFTER);
        return;
    }

    struct arena arena;
    struct iggy_fetch_messages_res res;
    enum status st = bridge_status(&r->request, IGGY_CALL_READ);
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    if (!st)
        st = iggy_request_decode(&r->request, &arena, &res);
    if (!st)
        st = take_sections(r, &res);
    arena_release(&arena);

    /* A server that does not wait would be asked without a pause. */
    const bool is_hasty = page_request_waits(r) && !r->has_messages &&
                          clock_us() - r->request.began_us < METADATA_FRESH_MS * 1000;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct request_part *p = &r->parts[i];
        if (!p->settled)
            part_refuse(p, r->request.code, st);
        else if (is_hasty && !p->status)
            p->status = ST_UNAVAILABLE;
    }
    page_request_judge(r);
}

/* ---- the request ---- */

static uint32_t limit_u32(int64_t bytes) {
    if (bytes < (int64_t)IGGY_POLL_BYTES_MIN)
        return IGGY_POLL_BYTES_MIN;
    return bytes > INT32_MAX ? INT32_MAX : (uint32_t)bytes;
}

/* A probe needs one message. But beside other partitions that must fit, or Iggy sends it alone or not at all. */
static int64_t probe_bytes(const struct request_part *p) {
    return p->request->parts_count > 1 ? 2 * p->read->size.message_bytes + IGGY_POLL_BYTES_MIN : 0;
}

static struct iggy_fetch_partition fetch_partition(const struct request_part *p) {
    const struct iggy_partition_context *context = &p->request->metadata->partitions[p->partition].context;
    int64_t bytes = p->read->kind == SHARED_PROBE ? probe_bytes(p) : p->read->size.bytes;
    if (p->read->is_planned || bytes > p->request->bytes_max) /* the server refuses a higher limit */
        bytes = p->request->bytes_max;
    return (struct iggy_fetch_partition){
        .partition_id = (uint32_t)p->partition,
        .strategy = {.kind = IGGY_FROM_OFFSET, .value = (uint64_t)p->offset},
        .bytes_max = limit_u32(bytes),
        .incarnation = context->incarnation,
        .owner_generation = context->owner_generation,
    };
}

/* A new data directory uses the incarnations again, so Iggy would not refuse these (G-71). */
static void request_drop_lost_history(struct page_request *r) {
    if (r->metadata->requested_ms >= iggy_cluster_restored_ms(r->loop->bridge->settings.cluster))
        return;

    for (struct request_part *p = r->parts; p < r->parts + r->parts_count; p++)
        p->is_outdated |= !p->settled;
    page_request_fail(r, ST_UNAVAILABLE);
}

void page_request_fetch(struct page_request *r) {
    request_drop_lost_history(r);

    const int64_t wait_ms = page_request_waits(r) ? LONG_WAIT_MS : 0;
    r->fetch = (struct iggy_fetch_messages_req){
        .consumer = {.kind = IGGY_CONSUMER, .id = iggy_by_name(STR(POLL_CONSUMER))},
        .stream = iggy_by_name(r->metadata->stream),
        .topic = iggy_by_name(r->metadata->topic),
        .wait_us = (uint64_t)wait_ms * 1000,
        .request_timeout_us = (uint64_t)(wait_ms + RESPONSE_WITHIN_MS) * 1000,
        .min_count = 1,
        .count = r->parts[0].read->is_planned ? (uint32_t)r->parts[0].read->count : UINT32_MAX,
        .bytes_max = limit_u32(r->bytes_max),
        .partitions = mem_take_zeroed((size_t)r->parts_count, sizeof *r->fetch.partitions),
    };

    int32_t first = (int32_t)(*turn_of(r) >> 16);
    for (int32_t i = 0; r->fetch.partitions && i < r->parts_count; i++) {
        const struct request_part *p = &r->parts[(first + i) % r->parts_count];
        if (!p->settled)
            r->fetch.partitions[r->fetch.partitions_count++] = fetch_partition(p);
    }
    if (r->fetch.partitions_count == 0 || (wait_ms > 0 && !page_wait_begin(r))) {
        page_request_fail(r, ST_NO_MEMORY);
        page_request_judge(r);
        return;
    }

    if (wait_ms == 0)
        page_request_limit_wait(r);

    /* With the context, a primary that does not know a new topic yet says so, and does not call it missing. */
    r->request = (struct iggy_request){
        .deadline_ms = r->deadline_ms,
        .accepts_truncated = true,
        .context = r->metadata->partitions[r->fetch.partitions[0].partition_id].context};
    bridge_call(r->loop, &r->request, IGGY_CMD_fetch_messages, &r->fetch, fetch_on_answer);
}
