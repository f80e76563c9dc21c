/*
 * A log can only be read forwards, and compaction leaves gaps of any size. So the last records are found in
 * windows of offsets that move towards the start. The first one has one offset, and shows how large records
 * are. A window that has too many records or bytes is given up for a shorter one.
 */
#include "console/window.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "wire/records.h"

#define HEADERS_MAX       32
#define READ_BYTES        (128 << 10) /* from the backend at a time */
#define SEARCH_READ_BYTES (1 << 20)
#define RECORDS_BYTES_MAX 1040000
#define EMPTY_READS_MAX   3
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
    int64_t dropped_count, dropped_until;
    int64_t read_bytes;                  /* of the batches, after decompression */
    int64_t batches_from, batches_until; /* their offsets; set with read_bytes */
    json_t *records;                     /* owned; NULL: no memory */
};

/* ---- one record ---- */

static bool looks_in(const struct query *q, struct str part) {
    return q->in.len < 0 || str_equal(q->in, part);
}

static bool record_matches(const struct query *q, const struct record *r) {
    if (q->search.len <= 0)
        return true;
    if (str_equal(q->in, STR("whole_key")))
        return pattern_equals(&q->pattern, r->key);
    if (looks_in(q, STR("key")) && pattern_is_in(&q->pattern, r->key))
        return true;
    if (looks_in(q, STR("value")) && pattern_is_in(&q->pattern, r->value))
        return true;

    struct bytes at = r->headers;
    struct record_header h;
    for (int32_t i = 0; i < r->headers_count && looks_in(q, STR("header")) && !record_header_next(&at, &h);
         i++)
        if (pattern_is_in(&q->pattern, (struct bytes){(const uint8_t *)h.key.ptr, h.key.len}) ||
            pattern_is_in(&q->pattern, h.value))
            return true;
    return false;
}

/* A key or header. What it has beyond SHOWN_BYTES is taken from *spare_bytes. */
static json_t *field_show(const struct query *q, struct bytes field, int64_t *spare_bytes) {
    const int64_t wanted = (field.len < q->bytes ? field.len : q->bytes) - SHOWN_BYTES;
    const int64_t extra = wanted < *spare_bytes ? wanted : *spare_bytes;
    if (extra <= 0)
        return shown_bytes(field, SHOWN_BYTES);

    *spare_bytes -= extra;
    return shown_bytes(field, SHOWN_BYTES + (int32_t)extra);
}

static json_t *record_show(const struct query *q, int64_t offset, const struct batch *b,
                           const struct record *r) {
    struct bytes value = r->value;
    if (value.len > 0) {
        const int32_t skipped = q->skip < value.len ? (int32_t)q->skip : value.len;
        value = (struct bytes){value.ptr + skipped, value.len - skipped};
    }

    /* The headers, and then the key, get the room that the value leaves in the answer. */
    int64_t spare_bytes = SHOWN_ENCODED_BYTES / 2 - (value.len < q->bytes ? value.len : q->bytes);
    json_t *headers = json_array();
    struct bytes at = r->headers;
    struct record_header h;
    for (int32_t i = 0;
         i < r->headers_count && i < q->headers_skip + HEADERS_MAX && !record_header_next(&at, &h); i++)
        if (i >= q->headers_skip)
            shown_append(&headers, SHOWN_OBJECT({"key", shown_name(h.key)},
                                                {"value", field_show(q, h.value, &spare_bytes)}));

    return SHOWN_OBJECT(
        {"offset", shown_exact(offset)}, {"timestamp", json_sprintf("%" PRId64, record_timestamp(b, r))},
        {"compression", json_string(codec_name(b->codec))}, {"key", field_show(q, r->key, &spare_bytes)},
        {"value", shown_bytes(value, (int32_t)q->bytes)}, {"headers_count", shown_count(r->headers_count)},
        {"headers", headers});
}

static json_t *unmappable_show(const struct query *q, int64_t offset) {
    const struct record empty = {.timestamp_delta = -1, .key = BYTES_NULL, .value = BYTES_NULL};
    json_t *shown = record_show(q, offset, &(struct batch){0}, &empty);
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

/* Whether another batch may be read. */
static bool window_may_read(const struct record_window *w) {
    return w->read_bytes < w->visit->query.read_bytes;
}

static void window_count(struct record_window *w, int64_t from, int64_t until, int64_t read_bytes) {
    w->batches_from = w->read_bytes == 0 ? from : w->batches_from;
    w->batches_until = until;
    w->read_bytes += read_bytes;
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
        const json_t *dropped = json_array_get(w->records, 0);
        w->dropped_until = strtoll(json_string_value(json_object_get(dropped, "offset")), NULL, 10) + 1;
        w->room_bytes += (int64_t)shown_size(dropped);
        w->room_count++;
        w->dropped_count++;
        json_array_remove(w->records, 0);
    }
}

static enum status window_add_batch(struct record_window *w, const struct batch *b, struct scratch *scratch) {
    const struct query *q = &w->visit->query;
    if (b->base_offset >= w->until) {
        w->next = w->until;
        return ST_OK;
    }

    struct bytes body;
    enum status st = batch_records(b, w->visit->kafka->settings.batch_bytes_max, scratch, &body);
    if (st)
        return st;

    const int64_t end = b->base_offset + b->last_offset_delta + 1;
    window_count(w, b->base_offset, end, BATCH_HEADER_BYTES + (int64_t)body.len);

    const int32_t count = q->search.len <= 0 || pattern_may_be_in(&q->pattern, body) ? b->records_count : 0;
    struct records_iter it;
    records_iter_init(&it, body, b->records_count);
    for (int32_t i = 0; i < count && window_is_open(w); i++) {
        struct record r;
        st = records_next(&it, &r);
        if (st)
            return st;

        const int64_t offset = (int64_t)((uint64_t)b->base_offset + (uint64_t)r.offset_delta);
        if (offset >= w->next && offset < w->until && record_matches(q, &r))
            window_add(w, offset, record_show(q, offset, b, &r));
    }

    if (window_is_open(w) && end > w->next)
        w->next = end < w->until ? end : w->until;
    return ST_OK;
}

static enum status window_add_batches(struct record_window *w, struct bytes batches) {
    struct scratch scratch = {0};
    enum status st = ST_OK;
    pthread_mutex_lock(&inflating);

    while (!st && batches.len > 0 && window_is_open(w) && window_may_read(w)) {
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

/* One call of the backend. */
static enum status window_read_once(struct record_window *w) {
    const struct visit *v = w->visit;
    const bool is_search = v->query.search.len > 0;
    const int32_t bytes_max = is_search && w->until - w->next > 1 ? SEARCH_READ_BYTES : READ_BYTES;
    struct backend_read_part part = {.topic = v->query.topic,
                                     .partition = (int32_t)v->query.partition,
                                     .bytes_max = bytes_max,
                                     .offset = w->next};
    struct ask a = {.read = {.user = v->user,
                             .deadline_ms = v->deadline_ms,
                             .parts = &part,
                             .parts_count = 1,
                             .bytes_max = bytes_max}};
    ask(v->kafka, &a, ask_read);

    enum status st = ST_OK;
    if (part.status != ST_UNMAPPABLE) {
        st = part.status;
    } else if (is_search) {
        window_count(w, w->next, w->next + 1, READ_BYTES);
        w->next++;
    } else {
        window_add(w, w->next, unmappable_show(&v->query, w->next));
    }

    for (int32_t i = 0; !st && !part.status && i < part.records_count; i++)
        st = window_add_batches(w, part.records[i]);
    ask_on_loop(v->kafka, &a, release_on_loop);
    return st;
}

/* The embedded log has no batch only in a gap at its end. The bridge may leave one for the next read. */
static enum status window_read(struct record_window *w) {
    enum status st = ST_OK;
    for (int empty_count = 0; !st && window_is_open(w) && window_may_read(w);) {
        const int64_t before = w->next;
        st = clock_ms() < w->visit->deadline_ms ? window_read_once(w) : ST_TIMED_OUT;
        empty_count = !st && w->next == before && window_is_open(w) ? empty_count + 1 : 0;

        if (empty_count == EMPTY_READS_MAX && w->visit->iggy)
            st = ST_UNAVAILABLE;
        else if (empty_count == EMPTY_READS_MAX)
            w->next = w->until;
    }
    return w->records ? st : ST_NO_MEMORY;
}

/* ---- forwards and backwards ---- */

enum status window_find_first(struct visit *v, int64_t from, int64_t until, struct records_found *out) {
    struct record_window w = {.visit = v,
                              .next = from,
                              .until = until,
                              .room_count = v->query.limit,
                              .room_bytes = RECORDS_BYTES_MAX,
                              .records = json_array()};
    const enum status st = window_read(&w);
    *out = (struct records_found){from, w.next, w.read_bytes, w.records};
    return st;
}

/* The length of the window before w, which began at found->first. 0: the request has read enough. */
static int64_t span_before(const struct record_window *w, const struct records_found *found,
                           bool may_read_on) {
    const struct query *q = &w->visit->query;
    const int64_t span = w->until - found->first, doubled = span < INT64_MAX / 2 ? span * 2 : span;
    if (w->read_bytes == 0)
        return may_read_on ? doubled : 0;

    /* The rest of a batch is always read, or each record of a large batch would need its own request. */
    const int64_t rest = found->first > w->batches_from ? found->first - w->batches_from : 0;
    const double offsets_per_byte = (double)(w->batches_until - w->batches_from) / (double)w->read_bytes;
    const double fitting = (double)(q->read_bytes - found->read_bytes) * 0.75 * offsets_per_byte;
    const int64_t allowed =
        may_read_on && fitting > (double)rest ? (int64_t)(fitting < 0x1p62 ? fitting : 0x1p62) : rest;

    const int64_t wanted = doubled > w->room_count ? doubled : w->room_count;
    return q->search.len > 0 || allowed < wanted ? allowed : wanted;
}

enum status window_find_last(struct visit *v, int64_t from, int64_t until, struct records_found *out) {
    int64_t room_count = v->query.limit, room_bytes = RECORDS_BYTES_MAX;
    bool has_overrun = false;
    enum status st = ST_OK;
    *out = (struct records_found){until, until, 0, json_array()};

    for (int64_t span = 1; !st && span > 0 && out->first > from && room_count > 0;) {
        span = span < out->first - from ? span : out->first - from;
        struct record_window w = {.visit = v,
                                  .next = out->first - span,
                                  .until = out->first,
                                  .room_count = room_count,
                                  .room_bytes = room_bytes,
                                  .keeps_last = true,
                                  .records = json_array()};
        st = window_read(&w);
        out->read_bytes += w.read_bytes;
        if (!st && json_array_extend(w.records, out->records) != 0)
            st = ST_NO_MEMORY;

        const bool is_overrun = span > 1 && w.next < w.until && !window_may_read(&w);
        has_overrun |= is_overrun;
        if (st || is_overrun || w.dropped_count >= DROPPED_MAX) {
            json_decref(w.records);
            span = (span - 1) / 4 + 1;
            continue;
        }

        json_decref(out->records);
        out->records = w.records;
        out->first = w.dropped_count > 0 ? w.dropped_until : out->first - span;
        room_count = w.dropped_count > 0 ? 0 : w.room_count;
        room_bytes = w.room_bytes;
        span = span_before(&w, out, !has_overrun && out->read_bytes < (v->query.read_bytes + 1) / 2);
    }
    return st;
}
