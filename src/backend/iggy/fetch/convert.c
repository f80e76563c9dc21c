/*
 * The end of a round. Groups without an answer go on while the messages of the others are converted.
 *
 *   reading_convert -> topic_collect -> reading_on_slice -> reading_finish
 *                                          ^---------+ the loop's next iteration, or the work pool
 *
 * The loop converts the pages itself, because it has just received them and will send the records. Moving
 * both between the caches of two cores costs more than the conversion.
 */
#include "backend/iggy/fetch/ends.h"
#include "backend/iggy/fetch/reads.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "mapping/message_map.h"
#include "net/loop.h"

/*
 * The messages that a read converts in one iteration of its loop, usually in 0.1 to 0.5 ms. Clients ask for
 * 1 MiB of a partition by default, and the size of a poll is an estimate. A larger page goes to the work
 * pool.
 */
#define SLICE_BYTES_MAX ((int64_t)1536 * 1024)

#define AT_ONCE_BYTES_MAX ((int64_t)32 * 1024) /* converted without waiting for the next iteration */

void reading_drop_records(struct reading *r) {
    for (int32_t i = 0; i < r->call->parts_count; i++) {
        struct backend_read_part *call = &r->call->parts[i];
        scratch_release(&r->results[i].buffer);
        r->results[i].batch = BYTES_NULL;
        r->results[i].skipped_count = 0;
        call->records = NULL;
        call->records_count = 0;
        call->bytes = 0;
    }
    r->call->bytes = 0;
}

int64_t reading_bytes(const struct reading *r) {
    int64_t bytes = 0;
    for (const struct read_topic *t = NULL; (t = reading_next(r, t));)
        for (int32_t i = 0; t->state == TOPIC_ANSWERED && i < t->parts_count; i++)
            bytes += t->parts[i].page.messages.len > 0 ? t->parts[i].page.messages.len : 0;
    return bytes;
}

/* ---- statuses ---- */

/* The high watermark of a part without an answer. -1: it could be taken for the end, and may not be. */
static int64_t part_known_end(const struct read_part *p, int64_t now_us) {
    const struct read_topic *t = p->topic;
    if (!read_part_exists(p))
        return -1;

    const struct known_end known = ends_get(t->loop->bridge->ends, t->metadata, p->partition);
    bool is_fresh = t->state == TOPIC_WAITING || now_us - known.checked_us <= END_FRESH_US;
    return p->offset < known.offset || (p->offset == known.offset && is_fresh) ? known.offset : -1;
}

static enum status part_check(struct read_part *p, int64_t now_us) {
    const struct read_topic *t = p->topic;
    struct bridge *b = t->loop->bridge;
    const struct end_reader reader = {.loop = (uintptr_t)t->loop,
                                      .connection = t->connection,
                                      .offset = p->offset,
                                      .is_ahead = p->is_ahead,
                                      .is_exact = p->is_ahead && p->is_exact,
                                      .is_final = p->is_ahead && p->is_exact && b->log &&
                                                  topic_is_loaded(b, t->metadata),
                                      .now_us = now_us,
                                      .wait_us = b->settings.beyond_end_ms * 1000};

    p->end = ends_get(b->ends, t->metadata, p->partition).offset; /* the answer may have waited */
    return ends_check(b->ends, t->metadata, p->partition, &reader);
}

static void topic_collect(struct read_topic *t, int64_t now_us) {
    struct reading *r = t->reading;
    const struct topic_use use = {r->call->user, ACTION_POLL};
    enum status denied = t->metadata ? facts_may(use, &t->metadata->facts) : ST_OK;
    assert(t->state != TOPIC_IDLE && t->state != TOPIC_ASKING);

    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        struct backend_read_part *call = &r->call->parts[p->index];
        r->results[p->index].part = t->state == TOPIC_ANSWERED ? p : NULL;
        call->start_offset = -1;

        if (t->state != TOPIC_ANSWERED) {
            call->high_watermark = denied ? -1 : part_known_end(p, now_us);
            call->status = !denied && call->high_watermark < 0 ? ST_UNAVAILABLE : denied;
        } else if (denied) {
            p->status = denied;
        } else if (!p->status) {
            p->status = part_check(p, now_us);
        }
    }
}

/* ---- messages to records ---- */

/* Frees the room of a buffer that is mostly unused, because a slow client can hold it for long. */
static void result_trim(struct read_result *out) {
    struct scratch *s = &out->buffer;
    uint8_t *ptr = s->len < s->room / 2 ? mem_grow(s->ptr, s->len) : NULL;
    assert(out->batch.len == (int64_t)s->len);
    if (!ptr)
        return;

    *s = (struct scratch){ptr, s->len, s->len};
    out->batch.ptr = ptr;
}

static void result_map(struct read_result *out, struct message_map *map, int64_t bytes_max, bool skip) {
    struct read_part *p = out->part;
    struct bytes left = p->page.messages;

    /* Records are shorter than their messages, so the buffer seldom has to grow. */
    enum status st = scratch_reserve(&out->buffer, (size_t)(left.len < bytes_max ? left.len : bytes_max));

    map->skipped_count = 0;
    message_map_init(map, &out->buffer, p->offset, skip);
    while (!st && left.len > 0) {
        struct iggy_batch b;
        st = iggy_batch_read(left, true, &b) ? ST_BAD_RECORD : message_map_add(map, &b, bytes_max);
        if (!st)
            left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes};
    }
    out->skipped_count = map->skipped_count;

    enum status finished = message_map_finish(map, &out->batch);
    if (!finished) {
        p->end = map->next_offset > p->end ? map->next_offset : p->end;
        result_trim(out);
        return;
    }

    out->batch = BYTES_NULL;
    if (finished != ST_NOT_FOUND)
        st = finished;
    if (st != ST_OK && st != ST_OVER_BUDGET)
        p->status = st == ST_BAD_RECORD ? ST_REFUSED : st;
}

/*
 * Converts the next pages, at most slice_bytes of them. Returns the size of the page that comes after those,
 * or 0 after the last one. The first records of the call are returned even if they exceed the limits
 * (KIP-74). Any thread.
 */
static int64_t reading_map(struct reading *r, int64_t slice_bytes) {
    struct message_map map = {.marks_append_times = true};
    int64_t next_bytes = 0;
    for (; r->mapped_count < r->call->parts_count; r->mapped_count++) {
        struct read_result *out = &r->results[r->mapped_count];
        struct read_part *p = out->part;
        int64_t left = r->call->bytes_max - r->mapped_bytes;
        if (!p || p->status || p->page.messages.len <= 0 || (r->mapped_bytes > 0 && left <= 0))
            continue;

        slice_bytes -= p->page.messages.len;
        if (slice_bytes < 0) {
            next_bytes = p->page.messages.len;
            break;
        }

        left = left < p->bytes_max ? left : p->bytes_max;
        result_map(out, &map, left > 0 ? left : 0, r->loop->bridge->settings.skip_unmappable);
        if (out->batch.len > 0)
            batch_set_leader_epoch(out->buffer.ptr, r->leader_epoch);
        if (r->mapped_bytes > 0 && out->batch.len > left)
            out->batch = BYTES_NULL;
        r->mapped_bytes += out->batch.len > 0 ? out->batch.len : 0;

        /* The records of the next part can use this memory. */
        p->page.messages = BYTES_NULL;
        frame_free(p->frame);
        p->frame = NULL;
    }
    message_map_release(&map);
    return next_bytes;
}

static void result_finish(struct read_result *out, struct backend_read_part *call) {
    struct read_part *p = out->part;
    if (out->skipped_count > 0)
        log_line_limited(LOG_WARN, "bridge", "messages skipped that can't be Kafka records",
                         LSTR("topic", p->topic->metadata->name), LINT("partition", call->partition),
                         LINT("messages", out->skipped_count));
    else if (p->status == ST_UNMAPPABLE)
        log_line_limited(LOG_WARN, "bridge", "a message that can't be a Kafka record stops the partition",
                         LSTR("topic", p->topic->metadata->name), LINT("partition", call->partition),
                         LINT("offset", call->offset), LTEXT("setting", "IGGY_KAFKA_UNMAPPABLE"));

    if (p->status == ST_TIMED_OUT || p->status == ST_CANCELED || p->status == ST_NO_MEMORY)
        p->status = ST_UNAVAILABLE; /* D2-27 */
    call->status = p->status;
    call->high_watermark = p->status ? -1 : p->end;
    p->ask_anyway = p->woken = false;
    if (p->status || out->batch.len <= 0)
        return;

    call->records = &out->batch;
    call->records_count = 1;
    call->bytes = out->batch.len;
}

static void reading_finish(struct reading *r) {
    for (struct read_topic *t = NULL; (t = reading_next(r, t));) {
        if (!r->results[t->parts[0].index].part)
            continue;

        for (int32_t i = 0; i < t->parts_count; i++) {
            int32_t index = t->parts[i].index;
            result_finish(&r->results[index], &r->call->parts[index]);
            r->call->bytes += r->call->parts[index].bytes;
        }
        read_topic_drop_answer(t);
        t->state = TOPIC_IDLE;
    }
    op_complete(&r->call->op, ST_OK);
}

static void reading_work(struct work *w) {
    struct reading *r = container_of(w, struct reading, work);
    (void)reading_map(r, INT64_MAX);
    loop_post(&r->slice);
}

static void reading_on_slice(struct op *op) {
    struct reading *r = container_of(op, struct reading, slice);
    int64_t next_bytes = reading_map(r, SLICE_BYTES_MAX);
    if (next_bytes == 0)
        reading_finish(r);
    else if (next_bytes <= SLICE_BYTES_MAX)
        loop_post_later(op);
    else
        work_submit(WORK_RECORDS, &r->work, reading_work);
}

void reading_convert(struct reading *r) {
    int64_t now_us = clock_us();
    for (struct read_topic *t = NULL; (t = reading_next(r, t));)
        topic_collect(t, now_us);

    r->mapped_count = 0;
    r->mapped_bytes = 0;
    op_init(&r->slice, r->loop->loop, reading_on_slice);

    /*
     * Requests for the next pages leave at the end of this iteration. The server then works at the same time.
     */
    if (reading_bytes(r) > AT_ONCE_BYTES_MAX)
        loop_post_later(&r->slice);
    else
        reading_on_slice(&r->slice);
}
