/* The end of a round. Parts without an answer go on. The records of a response are the chunks themselves. */
#include <sys/param.h>

#include "backend/iggy/fetch/reads.h"
#include "base/clock.h"
#include "base/mem.h"

/* A response that lacks less than this share of its size is not filled with a copy of some records. */
#define NEARLY_FULL_DIVISOR 8

void reading_drop_records(struct reading *r) {
    for (struct read_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->state == PART_IDLE)
            chunk_list_release(&p->claim.chunks);
        mem_free(p->records);
        p->records = p->call->records = NULL;
        p->call->records_count = 0;
        p->call->bytes = 0;
    }
    r->call->bytes = 0;
}

/* ---- statuses ---- */

/* The high watermark of a part without an answer. -1: it could be taken for the end, and may not be. */
static int64_t part_known_end(const struct read_part *p, int64_t now_us) {
    if (!read_part_exists(p) || p->is_overdue)
        return -1;

    const struct known_end known = read_part_end(p);
    const bool is_fresh = now_us - known.checked_us <= END_FRESH_US;
    const int64_t offset = p->call->offset;
    return offset < known.offset || (offset == known.offset && is_fresh) ? known.offset : -1;
}

static enum status part_check(struct read_part *p, int64_t now_us) {
    const struct read_topic *t = p->topic;
    const struct reading *r = t->reading;
    struct bridge *b = r->loop->bridge;
    if (!read_part_exists(p))
        return ST_NOT_FOUND; /* in metadata that another part has asked for since its answer */

    const struct end_reader reader = {.loop = (uintptr_t)r->loop,
                                      .connection = r->call->connection,
                                      .offset = p->call->offset,
                                      .is_ahead = p->is_ahead,
                                      .is_exact = p->is_ahead && p->is_exact,
                                      .is_final = p->is_ahead && p->is_exact && b->log &&
                                                  topic_is_loaded(b, t->metadata),
                                      .now_us = now_us,
                                      .wait_us = b->settings.beyond_end_ms * 1000};

    p->end = read_part_end(p).offset; /* the answer may have waited */
    return ends_check(b->ends, t->metadata, p->call->partition, &reader);
}

/* ---- records ---- */

/*
 * Replaces the chunk at this index with the part of it that the response can have, if that is less than all.
 * ST_OVER_BUDGET: it can have nothing. ST_NO_MEMORY.
 */
static enum status part_fit(struct read_part *p, int32_t index, int64_t offset, int64_t left_bytes) {
    const struct backend_read *call = p->topic->reading->call;
    struct chunk **c = &p->claim.chunks.all[index];
    const bool is_inside = offset > (*c)->base, is_large = (int64_t)(*c)->batch.len > left_bytes;
    if (is_large && index > 0)
        return ST_OVER_BUDGET;
    if (is_large && left_bytes < p->call->bytes_max && left_bytes < call->bytes / NEARLY_FULL_DIVISOR)
        return ST_OVER_BUDGET;

    if (is_inside || (is_large && (*c)->next - (*c)->base > 1)) {
        struct chunk *cut = chunk_cut(*c, offset, left_bytes);
        if (!cut)
            return ST_NO_MEMORY;
        chunk_unref(*c);
        *c = cut;
    }

    /* The first records of the call are returned even if they exceed the limits (KIP-74). */
    return (int64_t)(*c)->batch.len > left_bytes && call->bytes > 0 ? ST_OVER_BUDGET : ST_OK;
}

/* Gives the call as many chunks as fit. Returns the last one, or NULL. */
static const struct chunk *part_give_records(struct read_part *p) {
    struct backend_read *call = p->topic->reading->call;
    struct backend_read_part *out = p->call;
    struct chunk_list *chunks = &p->claim.chunks;
    p->is_backlog = chunks->all[0]->is_backlog;
    p->records = mem_take((size_t)chunks->count * sizeof *p->records);
    enum status st = p->records ? ST_OK : ST_NO_MEMORY;

    int64_t offset = out->offset;
    for (int32_t i = 0; !st && i < chunks->count; i++) {
        const int64_t next = chunks->all[i]->next;
        st = part_fit(p, i, offset, MIN(call->bytes_max - call->bytes, out->bytes_max - out->bytes));
        if (st)
            break;

        const struct chunk *c = chunks->all[i];
        p->records[out->records_count++] = (struct bytes){c->batch.ptr, (int32_t)c->batch.len};
        out->bytes += (int64_t)c->batch.len;
        call->bytes += (int64_t)c->batch.len;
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

static void part_respond(struct read_part *p, enum status denied, int64_t now_us) {
    struct backend_read_part *call = p->call;
    call->start_offset = -1;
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
    read_part_served(p, p->claim.chunks.count > 0 ? part_give_records(p) : NULL);

    if (p->status == ST_TIMED_OUT || p->status == ST_CANCELED || p->status == ST_NO_MEMORY)
        p->status = ST_UNAVAILABLE; /* D2-27 */
    call->status = p->status;
    p->has_failed = p->status != ST_OK;
    call->high_watermark = p->status ? -1 : p->end;
    p->ask_anyway = p->woken = p->is_overdue = false;
    read_part_move(p, PART_IDLE);
}

void reading_respond(struct reading *r) {
    const struct topic_use use = {r->call->user, ACTION_POLL};
    const int64_t now_us = clock_us();
    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        const enum status denied = t->metadata ? facts_may(use, &t->metadata->facts) : ST_OK;
        for (int32_t i = 0; i < t->parts_count; i++)
            part_respond(&t->parts[i], denied, now_us);
        t->is_appended = false;
    }
    op_complete(&r->call->op, ST_OK);
}
