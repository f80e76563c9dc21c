/*
 * Records of one partition, read as a Fetch reads them.
 *
 * A log can only be read forwards, and compaction leaves gaps of any size. So the last records are found in
 * windows of offsets that move towards the start, and grow while they have too few records.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "console/visit.h"
#include "wire/records.h"

#define HEADERS_MAX       32
#define READ_BYTES        (128 << 10)
#define RECORDS_BYTES_MAX 1040000
#define DROPPED_MAX       1000 /* surplus records, after which a smaller window is read instead */

/* As JSON, a byte of a name takes at most 6 bytes, and a byte of a key or header at most 2. */
static_assert(SHOWN_ENCODED_BYTES + (HEADERS_MAX + 1) * (2 * SHOWN_BYTES + 6 * SHOWN_NAME_BYTES + 100) <
                  RECORDS_BYTES_MAX,
              "each record fits into an answer");

/* A batch can be a quarter of the memory budget after decompression, so the console holds one at a time. */
static pthread_mutex_t inflating = PTHREAD_MUTEX_INITIALIZER;

struct record_window {
    struct visit *visit;
    int64_t next, until;            /* the offsets that are still to be read */
    int64_t room_count, room_bytes; /* left in the answer */
    bool keeps_last;                /* without room, earlier records are dropped instead of later ones */
    int64_t dropped_count;
    json_t *records; /* owned; NULL: no memory */
};

static json_t *record_show(int64_t offset, const struct batch *b, const struct record *r, int32_t bytes_max) {
    json_t *headers = json_array();
    struct bytes at = r->headers;
    struct record_header h;
    for (int32_t i = 0; i < r->headers_count && i < HEADERS_MAX && !record_header_next(&at, &h); i++)
        shown_append(&headers,
                     SHOWN_OBJECT({"key", shown_name(h.key)}, {"value", shown_bytes(h.value, SHOWN_BYTES)}));

    return SHOWN_OBJECT(
        {"offset", shown_exact(offset)}, {"timestamp", json_sprintf("%" PRId64, record_timestamp(b, r))},
        {"compression", json_string(codec_name(b->codec))}, {"key", shown_bytes(r->key, SHOWN_BYTES)},
        {"value", shown_bytes(r->value, bytes_max)}, {"headers_count", shown_count(r->headers_count)},
        {"headers", headers});
}

static json_t *unmappable_show(int64_t offset) {
    const struct record empty = {.timestamp_delta = -1, .key = BYTES_NULL, .value = BYTES_NULL};
    json_t *shown = record_show(offset, &(struct batch){0}, &empty, 0);
    if (json_object_set_new(shown, "problem",
                            json_string("this Iggy message cannot be read as a Kafka record")) == 0)
        return shown;

    json_decref(shown);
    return NULL;
}

/* ---- one window ---- */

static bool window_is_open(const struct record_window *w) {
    const bool has_room = w->keeps_last ? w->dropped_count < DROPPED_MAX : w->room_count > 0;
    return has_room && w->records && w->next < w->until;
}

/* Takes over the reference of record. */
static void window_add(struct record_window *w, int64_t offset, json_t *record) {
    const int64_t bytes = (int64_t)shown_size(record);
    if (!w->keeps_last && bytes > w->room_bytes) {
        json_decref(record);
        w->room_count = 0;
        return;
    }

    shown_append(&w->records, record);
    w->next = offset + 1;
    w->room_count--;
    w->room_bytes -= bytes;

    while (w->records && (w->room_count < 0 || w->room_bytes < 0)) {
        w->room_bytes += (int64_t)shown_size(json_array_get(w->records, 0));
        w->room_count++;
        w->dropped_count++;
        json_array_remove(w->records, 0);
    }
}

static enum status window_add_batch(struct record_window *w, const struct batch *b, struct scratch *scratch) {
    struct bytes body;
    enum status st = batch_records(b, w->visit->kafka->settings.batch_bytes_max, scratch, &body);
    if (st)
        return st;

    struct records_iter it;
    records_iter_init(&it, body, b->records_count);
    for (int32_t i = 0; i < b->records_count && window_is_open(w); i++) {
        struct record r;
        st = records_next(&it, &r);
        if (st)
            return st;

        const int64_t offset = (int64_t)((uint64_t)b->base_offset + (uint64_t)r.offset_delta);
        if (offset >= w->next && offset < w->until)
            window_add(w, offset, record_show(offset, b, &r, (int32_t)w->visit->query.bytes));
    }

    const int64_t end = b->base_offset + b->last_offset_delta + 1;
    if (window_is_open(w) && end > w->next)
        w->next = end < w->until ? end : w->until;
    return ST_OK;
}

static enum status window_add_batches(struct record_window *w, struct bytes batches) {
    struct scratch scratch = {0};
    enum status st = ST_OK;
    pthread_mutex_lock(&inflating);

    while (!st && batches.len > 0 && window_is_open(w)) {
        struct batch b;
        st = batch_read(batches, &b);
        if (st)
            break;
        st = clock_ms() < w->visit->deadline_ms ? window_add_batch(w, &b, &scratch) : ST_TIMED_OUT;
        batches = (struct bytes){batches.ptr + b.size_bytes, batches.len - b.size_bytes};
    }

    scratch_release(&scratch);
    pthread_mutex_unlock(&inflating);
    return st;
}

static void release_on_loop(struct kafka *k, struct ask *a) {
    backend_read_release(k->settings.backend, &a->read);
}

static enum status window_read(struct record_window *w) {
    const struct visit *v = w->visit;
    enum status st = ST_OK;

    for (int64_t before = -1; !st && window_is_open(w) && w->next > before;) {
        struct backend_read_part part = {.topic = v->query.topic,
                                         .partition = (int32_t)v->query.partition,
                                         .bytes_max = READ_BYTES,
                                         .offset = w->next};
        struct ask a = {.read = {.user = v->user,
                                 .deadline_ms = v->deadline_ms,
                                 .parts = &part,
                                 .parts_count = 1,
                                 .bytes_max = READ_BYTES}};
        before = w->next;
        ask(v->kafka, &a, ask_read);

        if (part.status == ST_UNMAPPABLE)
            window_add(w, before, unmappable_show(before));
        else
            st = part.status;
        for (int32_t i = 0; !st && !part.status && i < part.records_count; i++)
            st = window_add_batches(w, part.records[i]);
        ask_on_loop(v->kafka, &a, release_on_loop);
    }
    return w->records ? st : ST_NO_MEMORY;
}

/* Fills an empty window with its last records. */
static enum status window_read_last(struct record_window *all) {
    const int64_t start = all->next;
    enum status st = ST_OK;
    all->next = all->until;

    for (int64_t until = all->until, span = all->room_count; !st && until > start && all->room_count > 0;) {
        span = span < until - start ? span : until - start;
        struct record_window w = {all->visit,      until - span, until, all->room_count,
                                  all->room_bytes, true,         0,     json_array()};
        st = window_read(&w);
        if (!st && json_array_extend(w.records, all->records) != 0)
            st = ST_NO_MEMORY;
        if (st || w.dropped_count >= DROPPED_MAX) {
            json_decref(w.records);
            span /= 4;
            continue;
        }

        json_decref(all->records);
        all->records = w.records;
        all->room_count = w.dropped_count > 0 ? 0 : w.room_count;
        all->room_bytes = w.room_bytes;
        until -= span;
        span = span < INT64_MAX / 2 ? span * 2 : span;
    }
    return st;
}

/* ---- the request ---- */

static enum status find_offset(struct visit *v, enum backend_offset_kind kind, int64_t *out) {
    struct backend_offset_part part = {.topic = v->query.topic,
                                       .partition = (int32_t)v->query.partition,
                                       .kind = kind,
                                       .timestamp_ms = v->query.time};
    struct ask a = {.offsets = {.user = v->user,
                                .arena = &v->arena,
                                .deadline_ms = v->deadline_ms,
                                .parts = &part,
                                .parts_count = 1}};
    ask(v->kafka, &a, ask_offsets);

    if (!part.status)
        *out = part.offset;
    return part.status;
}

/* The offset -1 means the end. */
static int64_t within(int64_t offset, int64_t start, int64_t end) {
    if (offset < 0 || offset > end)
        return end;
    return offset < start ? start : offset;
}

json_t *route_records(struct visit *v) {
    const struct query *q = &v->query;
    struct backend_topic t;
    enum status st = visit_find_topic(v, q->topic, false, &t);
    if (st)
        return visit_fail(v, st, "topic");
    if (!visit_may_ask(v, &(struct question){ACTION_POLL, t.stream_id, t.topic_id, t.name}))
        return visit_fail(v, ST_DENIED, "records");

    int64_t start = 0, end = 0, from = q->offset;
    st = find_offset(v, OFFSET_EARLIEST, &start);
    if (!st)
        st = find_offset(v, OFFSET_LATEST, &end);
    if (!st && q->time >= 0)
        st = find_offset(v, OFFSET_BY_TIME, &from);
    if (st)
        return visit_fail(v, st, "partition");

    const bool is_forwards = q->offset >= 0 || q->time >= 0;
    struct record_window w = {.visit = v,
                              .next = is_forwards ? within(from, start, end) : start,
                              .until = within(q->before, start, end),
                              .room_count = q->limit,
                              .room_bytes = RECORDS_BYTES_MAX,
                              .records = json_array()};
    st = is_forwards ? window_read(&w) : window_read_last(&w);
    if (st && json_array_size(w.records) == 0)
        visit_fail(v, st, "partition");

    return SHOWN_OBJECT({"topic", shown_name(t.name)}, {"partition", shown_count(q->partition)},
                        {"partitions", shown_count(t.partitions_count)}, {"start", shown_exact(start)},
                        {"end", shown_exact(end)}, {"next", shown_exact(w.next)}, {"records", w.records});
}
