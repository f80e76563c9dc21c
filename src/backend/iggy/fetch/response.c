/* The end of a round. Parts without an answer go on. The records of a response are the chunks themselves. */
#include <sys/param.h>

#include "backend/iggy/fetch/reads.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"
#include "net/reservation.h"

/* A response that lacks less than this share of its size is not filled with a copy of some records. */
#define NEARLY_FULL_DIVISOR 8

#define REPEATS_MAX 2 /* of a part's read, while its topic gets no messages */

void reading_drop_records(struct reading *r) {
    for (struct read_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->state == PART_IDLE)
            chunk_list_release(&p->claim.chunks);
        mem_free(p->records);
        p->records = p->call->records = NULL;
        p->call->records_count = 0;
        p->call->bytes = p->call->saved_bytes = 0;
    }
    r->call->bytes = r->call->saved_bytes = 0;
}

/* ---- empty parts (D2-47) ---- */

/* Of the messages that its answered parts have, in Iggy's form, which the limits of its requests count. */
static int64_t topic_page_bytes(const struct read_topic *t) {
    int64_t bytes = 0;
    for (const struct read_part *p = t->parts; p < t->parts + t->parts_count; p++)
        for (int32_t i = 0; p->state == PART_ANSWERED && !p->status && i < p->claim.chunks.count; i++)
            bytes += p->claim.chunks.all[i]->page_bytes;
    return bytes;
}

/* Sizes are estimates, so half of the topic's share counts as full. */
static bool topic_is_full(const struct read_topic *t, int64_t topic_bytes) {
    return topic_bytes > 0 && topic_bytes >= t->bytes_max / 2;
}

/* A repeat does not count if it has brought messages of another part, which may have displaced those of p. */
static bool part_needs_repeat(const struct read_part *p, int64_t topic_bytes) {
    return p->state == PART_ANSWERED && !p->status && p->claim.chunks.count == 0 && !p->is_ahead &&
           !p->has_expired && p->call->offset < MAX(p->end, p->least_end) &&
           (p->repeats < REPEATS_MAX || topic_bytes > p->repeated_bytes);
}

/*
 * Repeats the parts whose backlog fits in the room. with_limits: as far as the client's limits let them have it,
 * and at least one part. Returns whether it has repeated any.
 */
static bool topic_repeat(struct read_topic *t, int64_t topic_bytes, bool with_limits) {
    int64_t room_bytes = t->bytes_max - topic_bytes;
    bool has_repeated = false;
    for (struct read_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        if (!part_needs_repeat(p, topic_bytes))
            continue;

        const int64_t backlog_bytes = read_part_backlog_bytes(p, MAX(p->end, p->least_end));
        const int64_t bytes = with_limits ? MIN(backlog_bytes, p->call->bytes_max) : backlog_bytes;
        if (bytes > room_bytes && (has_repeated || !with_limits))
            continue;

        room_bytes -= bytes;
        has_repeated = true;
        t->left_bytes = t->bytes_max - topic_bytes;
        p->repeats = topic_bytes > p->repeated_bytes ? 1 : p->repeats + 1;
        p->repeated_bytes = topic_bytes;
        p->tries = MIN(p->tries, 1);
        read_part_move(p, PART_ASKING);
        read_part_ask_again(p);
    }
    return has_repeated;
}

/*
 * Iggy divides a response by the number of messages that each partition has. Beside a large backlog, the others
 * would get too little room for a message. So the small backlogs are read first, and the large ones after them.
 */
void reading_fill(struct reading *r) {
    if (loop_now_ms(r->loop->loop) >= r->call->deadline_ms || reservation_lacks(r->call->memory))
        return;

    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        const int64_t bytes = topic_page_bytes(t);
        if (!topic_is_full(t, bytes) && !topic_repeat(t, bytes, false))
            topic_repeat(t, bytes, true);
    }
}

/* ---- statuses ---- */

/* The high watermark of a part without an answer: its offset, if that was the end a moment ago. Otherwise -1. */
static int64_t part_known_end(const struct read_part *p, int64_t now_us) {
    if (!read_part_exists(p) || p->is_overdue || p->topic->reading->call->is_immediate)
        return -1;

    const struct known_end known = read_part_end(p);
    const int64_t end = p->has_position ? p->least_end : known.offset;
    const int64_t checked_us = MAX(known.checked_us, read_part_counted_us(p, &known));
    return p->call->offset == end && now_us - checked_us <= END_FRESH_US ? end : -1;
}

static enum status part_check(struct read_part *p, int64_t now_us) {
    const struct read_topic *t = p->topic;
    const struct reading *r = t->reading;
    struct bridge *b = r->loop->bridge;
    if (!read_part_exists(p))
        return ST_NOT_FOUND; /* in metadata that another part has asked for since its answer */

    const struct end_reader reader = {.position = &p->position,
                                      .is_ahead = p->is_ahead,
                                      .is_exact = p->is_ahead && p->is_exact,
                                      .is_final = p->is_ahead && p->is_exact && b->log &&
                                                  topic_is_loaded(b, t->metadata),
                                      .now_us = now_us,
                                      .wait_us = b->settings.beyond_end_ms * 1000};

    /* The answer may have waited. But one without records says nothing about later writes. */
    p->end = p->claim.chunks.count > 0 ? read_part_end(p).reported
                                       : MAX(MAX(p->end, p->least_end), p->call->offset);

    const enum status st = ends_check(b->ends, t->metadata, p->call->partition, &reader);
    if (st == ST_UNAVAILABLE)
        p->call->beyond_count = MAX(p->call->offset - read_part_end(p).offset, 0);
    return st;
}

/* ---- records ---- */

static enum status chunk_replace_by_cut(struct chunk **c, int64_t offset, int64_t bytes_max) {
    struct chunk *cut = chunk_cut(*c, offset, bytes_max);
    if (!cut)
        return ST_NO_MEMORY;

    chunk_unref(*c);
    *c = cut;
    return ST_OK;
}

/*
 * part_fit for a compressed chunk. It is sent whole, as Kafka does, also if it begins before the offset. Only
 * the first chunk of a response is cut to the limit, because the loop must decompress it for that.
 */
static enum status part_fit_compressed(struct read_part *p, int32_t index, int64_t offset,
                                       int64_t left_bytes) {
    const struct backend_read *call = p->topic->reading->call;
    struct chunk **c = &p->claim.chunks.all[index];
    if (call->bytes > 0 && call->bytes + call->saved_bytes >= call->bytes_max)
        return ST_OVER_BUDGET; /* so the client's limit also bounds what it must decompress */
    if (index > 0 && offset > (*c)->base)
        return ST_OVER_BUDGET; /* it overlaps the batch before it */
    if ((int64_t)(*c)->batch.len <= left_bytes)
        return ST_OK;
    if (call->bytes > 0)
        return ST_OVER_BUDGET;

    const bool has_one_record = (*c)->next - (*c)->base == 1 || chunk_plain_bytes(*c) > CHUNK_BYTES_MAX;
    return has_one_record ? ST_OK : chunk_replace_by_cut(c, offset, left_bytes);
}

/*
 * Replaces the chunk at this index with the part of it that the response can have, if that is less than all.
 * ST_OVER_BUDGET: it can have nothing. ST_NO_MEMORY.
 */
static enum status part_fit(struct read_part *p, int32_t index, int64_t offset, int64_t left_bytes) {
    const struct backend_read *call = p->topic->reading->call;
    struct chunk **c = &p->claim.chunks.all[index];
    if ((*c)->saved_bytes > 0)
        return part_fit_compressed(p, index, offset, left_bytes);

    const bool is_inside = offset > (*c)->base, is_large = (int64_t)(*c)->batch.len > left_bytes;
    if (is_large && index > 0)
        return ST_OVER_BUDGET;
    if (is_large && left_bytes < p->call->bytes_max && left_bytes < call->bytes / NEARLY_FULL_DIVISOR)
        return ST_OVER_BUDGET;

    if ((is_inside || (is_large && (*c)->next - (*c)->base > 1)) &&
        chunk_replace_by_cut(c, offset, left_bytes))
        return ST_NO_MEMORY;

    /* The first records of the call are returned even if they exceed the limits (KIP-74). */
    return (int64_t)(*c)->batch.len > left_bytes && call->bytes > 0 ? ST_OVER_BUDGET : ST_OK;
}

/* Gives the call as many chunks as fit. Returns the last one, or NULL. */
static const struct chunk *part_give_records(struct read_part *p) {
    struct backend_read *call = p->topic->reading->call;
    struct backend_read_part *out = p->call;
    struct chunk_list *chunks = &p->claim.chunks;
    p->records = mem_take((size_t)chunks->count * sizeof *p->records);
    enum status st = p->records ? ST_OK : ST_NO_MEMORY;

    /* A cached chunk can begin before the start to which the consumer has moved (D2-79). */
    int64_t offset = MAX(p->position.read_from, chunks->all[0]->from);
    assert(p->has_position && offset >= out->offset);
    for (int32_t i = 0; !st && i < chunks->count; i++) {
        const int64_t next = chunks->all[i]->next;
        st = part_fit(p, i, offset, MIN(call->bytes_max - call->bytes, out->bytes_max - out->bytes));
        const struct chunk *c = chunks->all[i];
        if (st || (call->bytes == 0 && !reservation_fit(call->memory, (int64_t)c->batch.len)))
            break;

        p->records[out->records_count++] = (struct bytes){c->batch.ptr, (int32_t)c->batch.len};
        out->bytes += (int64_t)c->batch.len;
        call->bytes += (int64_t)c->batch.len;
        out->saved_bytes += c->saved_bytes;
        call->saved_bytes += c->saved_bytes;
        offset = c->next;
        st = offset < next ? ST_OVER_BUDGET : ST_OK;
    }

    /* A slow client holds only what it gets. */
    while (chunks->count > out->records_count)
        chunk_unref(chunks->all[--chunks->count]);
    if (chunks->count == 0) {
        p->status = st == ST_NO_MEMORY ? st : ST_OK;
        return NULL;
    }

    out->records = p->records;
    p->end = MAX(p->end, offset);
    return chunks->all[chunks->count - 1];
}

/* ---- the response ---- */

/* A client may take an empty partition below its high watermark for a gap, and skip the offset. */
static void part_refuse_if_behind(struct read_part *p) {
    struct backend_read_part *call = p->call;
    assert(call->bytes == 0);
    if (!call->status && call->offset < call->high_watermark && !p->has_expired) {
        call->status = ST_UNAVAILABLE;
        call->high_watermark = -1;
    }
}

static void part_respond(struct read_part *p, enum status denied, int64_t topic_bytes, int64_t now_us) {
    struct backend_read_part *call = p->call;
    call->start_offset = -1;
    call->beyond_count = 0;
    if (p->state == PART_LATE) {
        call->high_watermark = denied ? -1 : part_known_end(p, now_us);
        call->status = !denied && call->high_watermark < 0 ? ST_UNAVAILABLE : denied;
        read_part_served(p, NULL);
        return;
    }

    if (denied)
        p->status = denied;
    else if (!p->status)
        p->status = part_check(p, now_us);
    if (p->status)
        chunk_list_release(&p->claim.chunks);
    const bool has_chunks = p->claim.chunks.count > 0;
    read_part_served(p, has_chunks ? part_give_records(p) : NULL);

    if (p->status == ST_TIMED_OUT || p->status == ST_CANCELED || p->status == ST_NO_MEMORY)
        p->status = ST_UNAVAILABLE; /* D2-27 */
    call->status = p->status;
    p->has_failed = p->status != ST_OK;
    call->high_watermark = p->status ? -1 : p->end;
    if (!has_chunks && !topic_is_full(p->topic, topic_bytes))
        part_refuse_if_behind(p);
    p->ask_anyway = p->woken = p->is_overdue = false;
    read_part_move(p, PART_IDLE);
}

void reading_respond(struct reading *r) {
    const struct topic_use use = {r->call->user, ACTION_POLL};
    const int64_t now_us = clock_us();
    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        const enum status denied = t->metadata ? facts_may(use, &t->metadata->facts) : ST_OK;
        const int64_t bytes = topic_page_bytes(t);
        for (int32_t i = 0; i < t->parts_count; i++)
            part_respond(&t->parts[i], denied, bytes, now_us);
        t->is_appended = false;
    }

    /* The records that took the room may have been dropped. */
    for (int32_t i = 0; r->call->bytes == 0 && i < r->parts_count; i++)
        part_refuse_if_behind(&r->parts[i]);

    /* The codec of a topic can change through another gateway. An idle consumer causes no request. */
    if (r->call->bytes > 0 && r->call->may_compress)
        settings_keep_recent(r->loop);

    reading_end_resets(r, now_us);
    op_complete(&r->call->op, ST_OK);
}
