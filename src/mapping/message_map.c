#include "mapping/message_map.h"

#include "base/le.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "iggy/tlv.h"
#include "mapping/envelope.h"
#include "mapping/header_names.h"
#include "mapping/markers.h"

#define TIMESTAMP_NONE   (-1)
#define US_PER_MS        1000
#define HEADERS_ROOM_MIN 16
#define HEADERS_KEPT_MAX 4096 /* memory for more headers is freed after each batch */

enum marker { VERSION, KEY, VALUE, TIME, APPENDED, ENVELOPE, MARKERS };

/* The record that a message becomes. */
struct mapped_record {
    struct bytes key, value;
    struct bytes key_header; /* kafka.key of a message without kafka.v; ptr NULL: absent */
    int32_t headers_count;   /* in message_map.headers */
    int64_t timestamp_ms;
    bool is_append_time;
};

void message_map_init(struct message_map *m, struct scratch *out, int64_t from_offset, bool skip) {
    m->out = out;
    m->base_offset = -1;
    m->next_offset = from_offset;
    m->skip = skip;
    m->begun = false;
}

static enum status headers_reserve(struct message_map *m, size_t count) {
    if (count <= m->headers_room)
        return ST_OK;
    size_t room = m->headers_room * 2 > HEADERS_ROOM_MIN ? m->headers_room * 2 : HEADERS_ROOM_MIN;
    room = room > count ? room : count;
    struct record_header *headers = mem_grow(m->headers, room * sizeof *headers);
    if (!headers)
        return ST_NO_MEMORY;
    m->headers = headers;
    m->headers_room = room;
    return ST_OK;
}

/* ---- user headers ---- */

/* Keeps the entry if it is a marker. Markers have keys of the kind "string". */
static void marker_keep(struct tlv_entry marks[MARKERS], const struct tlv_entry *e) {
    static const struct str names[MARKERS] = {STR(MARKER_VERSION),  STR(MARKER_KEY),
                                              STR(MARKER_VALUE),    STR(MARKER_TIME),
                                              STR(MARKER_APPENDED), STR(MARKER_ENVELOPE)};
    if (e->key_kind != TLV_STRING)
        return;

#pragma GCC unroll 6 /* so that each comparison is with a constant */
    for (int i = 0; i < MARKERS; i++)
        if (e->key.len == names[i].len && memcmp(e->key.ptr, names[i].ptr, (size_t)names[i].len) == 0)
            marks[i] = *e;
}

/* All headers, except those that Kafka allows no name for (E-10). ST_UNMAPPABLE: malformed (E-12). */
__attribute__((flatten)) static enum status
headers_read(struct message_map *m, struct bytes block, struct tlv_entry marks[MARKERS], int32_t *count_out) {
    struct tlv_entry e;
    enum status st;
    int32_t count = 0;
    while ((st = tlv_next(&block, &e)) == ST_OK) {
        if (!utf8_is_valid(e.key.ptr, (size_t)e.key.len))
            continue;
        marker_keep(marks, &e);
        if (headers_reserve(m, (size_t)count + 1))
            return ST_NO_MEMORY;
        m->headers[count++] = (struct record_header){{(const char *)e.key.ptr, e.key.len}, e.value};
    }
    *count_out = count;
    return st == ST_NOT_FOUND ? ST_OK : ST_UNMAPPABLE;
}

static bool is_ascending(const struct record_header *headers, int32_t count) {
    for (int32_t i = 1; i < count; i++)
        if (str_compare(headers[i - 1].key, headers[i].key) >= 0)
            return false;
    return true;
}

/* Keeps only the Kafka headers of a gateway's message, without prefix. ST_UNMAPPABLE: a repeated name (E-12). */
static enum status headers_strip(struct message_map *m, int32_t *count) {
    const int32_t prefix = (int32_t)MARKER_BYTES(MARKER_HEADER);
    int32_t kept = 0;
    for (int32_t i = 0; i < *count; i++) {
        struct record_header h = m->headers[i];
        if (h.key.len < prefix || memcmp(h.key.ptr, MARKER_HEADER, (size_t)prefix) != 0)
            continue;
        h.key = (struct str){h.key.ptr + prefix, h.key.len - prefix};
        m->headers[kept++] = h;
    }
    *count = kept;
    if (is_ascending(m->headers, kept))
        return ST_OK;

    /* The order stays (H-19), so the names are compared in a copy behind the headers. */
    if (headers_reserve(m, 2 * (size_t)kept))
        return ST_NO_MEMORY;
    struct record_header *copy = m->headers + kept;
    memcpy(copy, m->headers, (size_t)kept * sizeof *copy);
    return header_names_repeat(copy, kept) ? ST_UNMAPPABLE : ST_OK;
}

/* ---- a message ---- */

/* Markers may have values of any kind. */
static bool value_is(const struct tlv_entry *e, const void *value, int32_t len) {
    return e->value.len == len && memcmp(e->value.ptr, value, (size_t)len) == 0;
}

/* The record's own time, if the message could not have it (E-11). Early gateways wrote "epoch" for 0. */
static enum status time_take(struct message_map *m, const struct tlv_entry *time, int64_t server_ms,
                             struct mapped_record *out) {
    bool is_epoch = value_is(time, "epoch", 5);
    if (!is_epoch && (time->value_kind != TLV_I64 || time->value.len != sizeof(int64_t)))
        return ST_UNMAPPABLE;
    int64_t ms = is_epoch ? 0 : (int64_t)le_get64(time->value.ptr);
    if (ms < TIMESTAMP_NONE)
        return ST_UNMAPPABLE;
    m->has_server_time |= ms == TIMESTAMP_NONE;
    out->timestamp_ms = ms == TIMESTAMP_NONE ? server_ms : ms;
    return ST_OK;
}

/* The payload has key, value and headers. */
static enum status envelope_take(struct message_map *m, struct bytes payload, struct mapped_record *out) {
    struct envelope e;
    if (envelope_read(payload, &e))
        return ST_UNMAPPABLE;
    if (headers_reserve(m, e.headers_count))
        return ST_NO_MEMORY;
    for (uint32_t i = 0; i < e.headers_count; i++)
        envelope_header_next(&e.headers, &m->headers[i]);
    out->key = e.key;
    out->value = e.value;
    out->headers_count = (int32_t)e.headers_count;
    return ST_OK;
}

static enum status gateway_message_read(struct message_map *m, const struct tlv_entry marks[MARKERS],
                                        struct bytes payload, int64_t server_ms, struct mapped_record *out) {
    static const uint8_t mapping_version = MAPPING_VERSION, envelope_version = ENVELOPE_VERSION;
    const struct tlv_entry *value = &marks[VALUE];
    if (!value_is(&marks[VERSION], &mapping_version, 1) ||
        (marks[TIME].key.ptr && time_take(m, &marks[TIME], server_ms, out)))
        return ST_UNMAPPABLE;
    out->is_append_time = m->marks_append_times && marks[APPENDED].key.ptr;
    if (marks[ENVELOPE].key.ptr)
        return value_is(&marks[ENVELOPE], &envelope_version, 1) ? envelope_take(m, payload, out)
                                                                : ST_UNMAPPABLE;
    if (marks[KEY].key.ptr)
        out->key = marks[KEY].value;
    if (value->key.ptr && value_is(value, "null", 4))
        out->value = BYTES_NULL;
    else if (value->key.ptr && value_is(value, "empty", 5))
        out->value.len = 0;
    else if (value->key.ptr)
        return ST_UNMAPPABLE;
    return headers_strip(m, &out->headers_count);
}

/*
 * Most messages have no user headers, or only "kafka.v" = raw 01 (E-1), perhaps after a "kafka.key". Returns
 * false for all other forms, and for malformed ones. key_out: BYTES_NULL without a key.
 */
static inline bool plain_key_read(struct bytes headers, struct bytes *key_out) {
    static const char version[] = "\x02\x07\0\0\0" MARKER_VERSION "\x01\x01\0\0\0\x01";
    static const char key_head[] = "\x02\x09\0\0\0" MARKER_KEY "\x01"; /* before the length of the key */
    static_assert(TLV_STRING == 2 && TLV_RAW == 1 && MAPPING_VERSION == 1, "the bytes above");
    const int32_t version_bytes = sizeof version - 1, key_at = sizeof key_head - 1 + sizeof(uint32_t);

    *key_out = BYTES_NULL;
    if (headers.len < version_bytes)
        return headers.len == 0;
    if (memcmp(headers.ptr + headers.len - version_bytes, version, (size_t)version_bytes) != 0)
        return false;
    if (headers.len == version_bytes)
        return true;

    int32_t len = headers.len - version_bytes - key_at;
    if (len < 1 || len > TLV_FIELD_BYTES_MAX || memcmp(headers.ptr, key_head, sizeof key_head - 1) != 0 ||
        le_get32(headers.ptr + sizeof key_head - 1) != (uint32_t)len)
        return false;
    *key_out = (struct bytes){headers.ptr + key_at, len};
    return true;
}

static inline int64_t message_time_ms(const struct iggy_batch *b, const struct iggy_message *in) {
    uint64_t origin_us = b->origin_timestamp_us + in->timestamp_delta_us;
    return (int64_t)((origin_us == 0 ? b->base_timestamp_us : origin_us) / US_PER_MS);
}

static enum status message_read(struct message_map *m, const struct iggy_batch *b,
                                const struct iggy_message *in, struct mapped_record *out) {
    *out = (struct mapped_record){.value = in->payload, .timestamp_ms = message_time_ms(b, in)};
    if (plain_key_read(in->headers, &out->key))
        return ST_OK;

    struct tlv_entry marks[MARKERS] = {0};
    enum status st = headers_read(m, in->headers, marks, &out->headers_count);
    if (st || !marks[VERSION].key.ptr) {
        out->key_header = marks[KEY].value;
        return st;
    }
    return gateway_message_read(m, marks, in->payload, (int64_t)(b->base_timestamp_us / US_PER_MS), out);
}

enum status message_map_time(struct message_map *m, const struct iggy_batch *b, const struct iggy_message *in,
                             int64_t *ms_out) {
    struct mapped_record p;
    enum status st = message_read(m, b, in, &p);
    if (!st)
        *ms_out = p.timestamp_ms;
    return st;
}

enum status message_map_max_time(struct message_map *m, const struct iggy_batch *b, int64_t *ms_out) {
    struct iggy_messages_iter it;
    struct iggy_message in;
    int64_t greatest = INT64_MIN, ms;
    enum status st = ST_OK;
    iggy_messages_init(&it, b);
    while (!st && (st = iggy_messages_next(&it, &in)) == ST_OK) {
        st = message_map_time(m, b, &in, &ms);
        if (!st && ms > greatest)
            greatest = ms;
        if (st == ST_UNMAPPABLE)
            st = ST_OK;
    }
    *ms_out = greatest;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

enum status message_map_summary(struct message_map *m, const struct iggy_batch *b,
                                const struct iggy_message *in, struct message_summary *out) {
    struct mapped_record p;
    enum status st = message_read(m, b, in, &p);
    if (!st)
        *out = (struct message_summary){p.key_header.ptr ? p.key_header : p.key, p.timestamp_ms,
                                        p.value.len < 0};
    return st;
}

/* ---- the batch ---- */

/* ST_OVER_BUDGET: the batch would exceed bytes_max, and the record is not its first. */
static enum status record_add(struct message_map *m, const struct mapped_record *p, int32_t delta,
                              int64_t bytes_max) {
    const struct batch_builder before = m->batch;
    size_t len = m->out->len;
    bool is_first = before.records_count == 0;
    if (!is_first && (int64_t)len + p->value.len > bytes_max)
        return ST_OVER_BUDGET;

    enum status st =
        batch_builder_add(&m->batch, p->timestamp_ms, delta, p->key, p->value, m->headers, p->headers_count);
    if (st == ST_TOO_BIG || (!st && !is_first && (int64_t)m->out->len > bytes_max)) {
        m->batch = before;
        m->out->len = len;
        return ST_OVER_BUDGET;
    }
    return st;
}

static bool batch_has_offsets(const struct message_map *m) {
    return m->begun && m->next_offset > m->base_offset;
}

static enum status batch_finish(struct message_map *m, struct bytes *batch_out) {
    m->batch.last_offset_delta = (int32_t)(m->next_offset - 1 - m->base_offset); /* skipped ones too */
    return batch_builder_finish(&m->batch, m->base_offset, CODEC_NONE, NULL, batch_out);
}

/* All records of a batch with LogAppendTime have the same time. */
static bool batch_suits(const struct batch_builder *batch, const struct mapped_record *p) {
    return batch->attributes & BATCH_LOG_APPEND_TIME
               ? p->is_append_time && p->timestamp_ms == batch->base_timestamp
               : !p->is_append_time;
}

static enum status message_add(struct message_map *m, const struct iggy_batch *b,
                               const struct iggy_message *in, int64_t offset, int64_t bytes_max) {
    struct mapped_record p;
    enum status st = message_read(m, b, in, &p);
    if (st && (st != ST_UNMAPPABLE || !m->skip))
        return st;
    bool skipped = st == ST_UNMAPPABLE;
    if (m->begun && !skipped && !batch_suits(&m->batch, &p) && batch_has_offsets(m))
        return ST_OVER_BUDGET;
    if (!batch_has_offsets(m)) {
        st = batch_builder_init(&m->batch, m->out, p.timestamp_ms);
        if (st)
            return st;
        m->batch.attributes = p.is_append_time ? BATCH_LOG_APPEND_TIME : 0;
        m->begun = true;
        m->base_offset = offset;
    }
    int64_t delta = offset - m->base_offset;
    if (delta > INT32_MAX)
        return ST_OVER_BUDGET;
    st = skipped ? ST_OK : record_add(m, &p, (int32_t)delta, bytes_max);
    if (st)
        return st;
    m->skipped_count += skipped;
    m->next_offset = offset + 1;
    return ST_OK;
}

/*
 * The fast path, with the same result as message_add. Adds messages while they are plain and certainly fit,
 * and leaves `it` before the first other one. flatten makes one loop of the reader and the writer.
 */
__attribute__((flatten, noinline)) static void plain_messages_add(struct message_map *m,
                                                                  const struct iggy_batch *b,
                                                                  struct iggy_messages_iter *it,
                                                                  int64_t bytes_max) {
    assert(m->begun && b->base_offset <= INT64_MAX);
    if (m->batch.attributes & BATCH_LOG_APPEND_TIME)
        return;

    struct iggy_messages_iter next = *it;
    struct iggy_message in;
    struct bytes key;
    while (iggy_messages_next(&next, &in) == ST_OK && plain_key_read(in.headers, &key)) {
        uint64_t offset = b->base_offset + in.offset_delta;
        uint64_t delta = offset - (uint64_t)m->base_offset;
        if (offset >= INT64_MAX || (int64_t)offset < m->next_offset || delta > INT32_MAX)
            return;

        /* A plain record is shorter than its message. */
        int64_t end_max = (int64_t)m->out->len + (next.at - it->at);
        if (end_max > bytes_max ||
            batch_builder_add(&m->batch, message_time_ms(b, &in), (int32_t)delta, key, in.payload, NULL, 0))
            return;
        assert((int64_t)m->out->len <= end_max);

        m->next_offset = (int64_t)offset + 1;
        *it = next;
    }
}

enum status message_map_add_rest(struct message_map *m, const struct iggy_batch *b,
                                 struct iggy_messages_iter *rest, int64_t bytes_max) {
    struct iggy_messages_iter it = *rest;
    struct iggy_message in;
    enum status st;
    m->has_server_time |= b->origin_timestamp_us == 0;
    for (; (st = iggy_messages_next(&it, &in)) == ST_OK; *rest = it) {
        uint64_t offset = b->base_offset + in.offset_delta;
        if (b->base_offset > INT64_MAX || offset >= INT64_MAX)
            return ST_BAD_RECORD;
        if ((int64_t)offset < m->next_offset)
            continue;
        st = message_add(m, b, &in, (int64_t)offset, bytes_max);
        if (st)
            return st;
        plain_messages_add(m, b, &it, bytes_max);
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

enum status message_map_add(struct message_map *m, const struct iggy_batch *b, int64_t bytes_max) {
    struct iggy_messages_iter it;
    iggy_messages_init(&it, b);
    return message_map_add_rest(m, b, &it, bytes_max);
}

enum status message_map_finish(struct message_map *m, struct bytes *batch_out) {
    if (m->headers_room > HEADERS_KEPT_MAX) {
        mem_free(m->headers);
        m->headers = NULL;
        m->headers_room = 0;
    }
    return batch_has_offsets(m) ? batch_finish(m, batch_out) : ST_NOT_FOUND;
}

void message_map_release(struct message_map *m) {
    mem_free(m->headers);
    *m = (struct message_map){0};
}
