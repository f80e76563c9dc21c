/*
 * What the server's answer for a partition means. Some answers leave a question open:
 *
 *   no section, and the end is not known      ASK_END    a poll shows it
 *     because other partitions have messages  ASK_COUNTED_END  one GetTopic shows it for all, on a single server
 *   the first message is after the offset     ASK_START  a poll shows whether this is a gap, or the start
 *   no message, though the offset is no end   ASK_START, then ASK_LAST and ASK_COUNT as empty_page.h demands
 */
#include <sys/param.h>

#include "backend/iggy/core/stalls.h"
#include "backend/iggy/pages/page_request.h"
#include "base/clock.h"
#include "net/loop.h"

static bool request_ignores_start(const struct page_request *r) {
    return r->loop->bridge->settings.below_start == BELOW_START_READ;
}

/* Takes the end that a page shows. Returns that end. */
static int64_t part_take_end(struct request_part *p, const struct message_page *page) {
    p->end = page_report(p->request->loop->bridge, p->request->metadata, p->partition, page);

    /* A page without messages looks the same for the ends 0 and 1. */
    int64_t shown = page_end(page) == 0 && p->end == 1 && p->offset > 0 ? 1 : MIN(page_end(page), p->end);
    p->shown_end = shown;
    p->is_ahead = p->offset > shown;
    p->is_exact = p->is_ahead && page_source(p->request->loop->bridge, p->request->metadata) != END_COPY;
    return shown;
}

void request_part_answer(struct request_part *p, const struct message_page *page) {
    struct page_request *r = p->request;
    struct page_head head;
    p->settled = true;
    p->page = *page;
    if (page->count > 0 && !page_head(page, &head)) {
        p->status = ST_REFUSED;
        return;
    }

    int64_t shown = part_take_end(p, page);
    p->read->arrived_us = clock_us();
    if (page->count == 0) {
        p->page.messages = BYTES_NULL;
        p->is_left_out = r->has_messages;
        if (p->is_ahead || (p->offset < shown && !r->has_messages))
            p->question = ASK_START;
        return;
    }

    if (head.offset > p->offset && !request_ignores_start(r))
        p->question = ASK_START;
}

/* The counters of a single server are not late, once it has replayed the partition. */
static bool part_trusts_counters(const struct request_part *p, const struct topic_metadata *m) {
    struct bridge_loop *l = p->request->loop;
    return page_source(l->bridge, m) == END_ONLY_NODE && metadata_has_replayed(l, m, p->partition);
}

/* Whether the known end is too old to stand for the missing section of a part at that end. */
static bool part_needs_end(const struct request_part *p, const struct known_end *known, int64_t now_us) {
    const struct page_request *r = p->request;
    if (p->read->size.needs_end && !r->is_full)
        return true;

    const bool is_counted = r->metadata->requested_ms >= r->began_ms && part_trusts_counters(p, r->metadata);
    return !is_counted && now_us - known->checked_us > END_FRESH_US;
}

/* The partition had nothing new when the request was sent, or the response had no room for it. */
void request_part_omitted(struct request_part *p) {
    struct page_request *r = p->request;
    struct ends *ends = r->loop->bridge->ends;
    int64_t now_us = clock_us();
    const struct known_end known = ends_get(ends, r->metadata, p->partition);
    p->settled = true;
    p->is_left_out = r->has_messages;

    /*
     * A wait ends with the first message, so the others had none until about then. With several shards, it can
     * overlook a write that was just acknowledged. The next wait finds that, and no Fetch without a wait relies
     * on this answer (D2-48).
     */
    bool is_empty = !r->has_messages || page_request_waits(r);
    const bool is_single = page_source(r->loop->bridge, r->metadata) == END_ONLY_NODE;
    if (p->offset < p->end) {
        if (!r->has_messages)
            p->question = ASK_END;
        else if (is_single && known.checked_us == 0 && !part_trusts_counters(p, r->metadata))
            p->question = ASK_COUNTED_END;
    } else if (known.offset > 1 && known.shown_us != 0 &&
               known.shown_us < page_doubt_us(r->loop->bridge, &known)) {
        p->question = ASK_END; /* silence would hide a lower end */
    } else if (p->offset == p->end && is_empty) {
        const struct end_report silence = {END_SILENCE, r->request.began_us, now_us, .end = p->end};
        p->end = ends_report(ends, r->metadata, p->partition, &silence);
    } else {
        p->end = MIN(known.offset, p->offset); /* messages that have come since are for the next request */
        if (p->offset > p->end)
            p->question = ASK_END;
        else if (part_needs_end(p, &known, now_us))
            p->question = is_single ? ASK_COUNTED_END : ASK_END;
    }
}

/* ---- questions ---- */

/* The answers do not explain why the part has no records. The consumer asks again after a pause. */
static void part_stall(struct request_part *p) {
    p->status = ST_UNAVAILABLE;
    stall_note(&p->poll, p->offset);
}

/* page: from the offset of the part. Its message is left for the next request. */
static void part_on_end(struct request_part *p, const struct message_page *page) {
    int64_t shown = part_take_end(p, page);
    if (page->count == 0 && p->offset != shown)
        p->question = ASK_START;
}

/* Takes the offset of the part as the end, once the same has been reported for long enough (D2-25). */
static void part_on_false_end(struct request_part *p, const struct partition_metadata *counters) {
    const struct end_report missing = {END_MISSING, p->read->place.now_us, clock_us(),
                                       .end = metadata_end(counters), .first = p->offset};
    if (p->read->place.end == p->end)
        p->end = ends_report(p->request->loop->bridge->ends, p->request->metadata, p->partition, &missing);
    if (p->end != p->offset)
        part_stall(p);
}

/* The part has no messages, and ASK_START is answered. counters: the answer to ASK_COUNT, or NULL. */
static void part_explain_empty(struct request_part *p, const struct partition_metadata *counters) {
    const struct page_request *r = p->request;
    const struct empty_page evidence = {.offset = p->offset,
                                        .end = p->shown_end,
                                        .may_lag = page_source(r->loop->bridge, r->metadata) == END_COPY,
                                        .first = p->start >= 0 ? PROBE_HAS_MESSAGE : PROBE_EMPTY,
                                        .last = p->last,
                                        .start = p->start,
                                        .counters = counters};
    const enum empty_verdict verdict = empty_page_explain(&evidence);
    assert(verdict != EMPTY_ASK_FIRST);

    if (verdict == EMPTY_ASK_LAST)
        p->question = ASK_LAST;
    else if (verdict == EMPTY_ASK_COUNTERS)
        p->question = ASK_COUNT;
    else if (verdict == EMPTY_FALSE_END && counters)
        part_on_false_end(p, counters);
    else if ((verdict == EMPTY_BELOW_START || verdict == EMPTY_EXPIRED) && !request_ignores_start(r))
        p->status = ST_OUT_OF_RANGE;
    else if (verdict == EMPTY_EXPIRED)
        p->has_expired = true;
    else
        part_stall(p);
}

/* page: the first message of the partition (D2-23 to D2-25). */
static void part_on_start(struct request_part *p, const struct message_page *page) {
    struct page_head head;
    bool was_ahead = p->is_ahead;
    (void)part_take_end(p, page);
    p->is_exact |= p->is_ahead && p->poll.wants_end && p->poll.has_all_copies;
    if (was_ahead)
        return;

    p->is_ahead = false;
    p->start = page_head(page, &head) ? head.offset : -1;
    if (p->page.count == 0)
        part_explain_empty(p, NULL);
    else if (p->start < 0)
        part_stall(p);
    else if (p->offset < p->start && !request_ignores_start(p->request))
        p->status = ST_OUT_OF_RANGE;
}

/* page: from the last offset before the end. */
static void part_on_last(struct request_part *p, const struct message_page *page) {
    p->last = page->count > 0 ? PROBE_HAS_MESSAGE : PROBE_EMPTY;
    part_explain_empty(p, NULL);
}

static void part_on_poll(struct op *op) {
    struct request_part *p = container_of(op, struct request_part, poll.request.op);
    struct message_page page;
    enum read_question question = p->question;
    enum status st = poll_result(&p->poll, &page);

    p->question = ASK_NOTHING;
    if (st)
        request_part_fail(p, st);
    else if (question == ASK_END)
        part_on_end(p, &page);
    else if (question == ASK_LAST)
        part_on_last(p, &page);
    else
        part_on_start(p, &page);

    iggy_request_release(&p->poll.request);
    p->poll.wants_end = false;
    p->poll.copy = 0;
    page_request_limit_wait(p->request);
    if (--p->request->polls == 0)
        page_request_judge(p->request);
}

/* m: the answer to ASK_COUNTED_END, or NULL. Counters that prove nothing leave the question to a poll. */
static void part_on_counted_end(struct request_part *p, const struct topic_metadata *m) {
    const struct page_request *r = p->request;
    p->question = ASK_END;
    if (!m || (uint32_t)p->partition >= m->partitions_count || !part_trusts_counters(p, m))
        return;

    const struct partition_identity asked = partition_identity_of(r->metadata, p->partition),
                                    counted = partition_identity_of(m, p->partition);
    const int64_t end = metadata_end(&m->partitions[p->partition]);
    if (partition_was_replaced(&asked, &counted) || end < p->end)
        return;

    const struct end_report silence = {END_SILENCE, r->request.began_us, clock_us(), .end = end};
    p->end = MIN(ends_report(r->loop->bridge->ends, m, p->partition, &silence), end);
    p->question = ASK_NOTHING;
}

static void request_on_counts(struct op *op) {
    struct page_request *r = container_of(op, struct page_request, lookup.op);
    const struct topic_metadata *m = r->lookup.metadata;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct request_part *p = &r->parts[i];
        if (p->question == ASK_COUNTED_END)
            part_on_counted_end(p, m);
        if (p->question != ASK_COUNT)
            continue;

        p->question = ASK_NOTHING;
        if (op->status)
            p->status = op->status;
        else if ((uint32_t)p->partition < m->partitions_count)
            part_explain_empty(p, &m->partitions[p->partition]);
        else
            part_stall(p);
    }

    metadata_unref(r->lookup.metadata);
    page_request_judge(r);
}

void page_request_judge(struct page_request *r) {
    bool needs_counts = false, needs_ends = false;
    assert(r->polls == 0);
    r->is_abandoned = false;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct request_part *p = &r->parts[i];
        assert(p->settled);
        needs_counts |= p->question == ASK_COUNT;
        needs_ends |= p->question == ASK_COUNTED_END;
        if (p->status || p->question == ASK_NOTHING || p->question == ASK_COUNT ||
            p->question == ASK_COUNTED_END)
            continue;

        /* The offset may come from another gateway, or from before a restart. Only all copies can judge it. */
        const int64_t from = p->question == ASK_LAST ? p->shown_end - 1 : p->offset;
        p->poll.wants_end = p->question == ASK_START && p->is_ahead && p->offset > p->end;
        p->poll.body.count = 1;
        p->poll.body.strategy = p->question == ASK_START
                                    ? (struct iggy_polling){IGGY_FROM_FIRST, 0}
                                    : (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)from};
        p->poll.request.deadline_ms = r->deadline_ms;
        r->polls++;
        poll_start_exact(&p->poll, r->loop, r->metadata, (uint32_t)p->partition, part_on_poll);
    }

    if (r->polls > 0) {
        page_request_limit_wait(r);
        return;
    }
    if (!needs_counts && !needs_ends) {
        page_request_finish(r);
        return;
    }

    const int64_t now_ms = loop_now_ms(r->loop->loop);
    r->lookup = (struct topic_lookup){.newer_than_ms = now_ms,
                                      .deadline_ms = needs_counts ? r->deadline_ms : now_ms + ABANDON_MS,
                                      .name = r->metadata->name};
    topic_look_up(r->loop, &r->lookup, request_on_counts);
}
