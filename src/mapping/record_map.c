#include "mapping/record_map.h"

#include "base/counter.h"
#include "base/le.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "iggy/tlv.h"
#include "mapping/envelope.h"
#include "mapping/header_names.h"
#include "mapping/markers.h"
#include "mapping/message_id.h"

#define TIMESTAMP_NONE   (-1)
#define US_PER_MS        1000
#define TIMESTAMP_MS_MAX ((int64_t)(UINT64_MAX / US_PER_MS))
#define NAME_BYTES_MAX   (TLV_FIELD_BYTES_MAX - (int32_t)MARKER_BYTES(MARKER_HEADER))
/* How much larger a message is than its record: its header, and "kafka.v" with its value. */
#define OVERHEAD_BYTES (IGGY_MESSAGE_HEADER_BYTES + TLV_ENTRY_OVERHEAD + 8)
/* More headers than these exceed the size of a message's user headers. */
#define HEADERS_MAX \
    (IGGY_USER_HEADERS_BYTES_MAX / (TLV_ENTRY_OVERHEAD + (int32_t)MARKER_BYTES(MARKER_HEADER) + 1))

static struct counter envelopes_made;

/* How one record becomes a message. */
struct message_plan {
    uint64_t origin_us;
    int64_t timestamp_ms;
    bool keep_timestamp; /* in a user header, because origin_us is another time */
    bool is_append_time;
    bool enveloped;
    int32_t payload_bytes, headers_bytes;
};

static enum status refuse(enum status st, const char *reason, const char **reason_out) {
    *reason_out = reason;
    return st;
}

/* Scans all records for the earliest time above 0, where the time window of the messages begins (E-3), and for unusable offset deltas. */
static enum status map_init(struct records_map *m, struct bytes body, const char **reason_out) {
    struct records_iter it;
    struct record r;
    enum status st;
    int64_t least = INT64_MAX, delta_before = -1;
    records_iter_init(&it, body, m->b->records_count);
    while ((st = records_next(&it, &r)) == ST_OK) {
        int64_t ms = record_timestamp(m->b, &r);
        bool fits = ms >= TIMESTAMP_NONE && ms <= TIMESTAMP_MS_MAX;
        if (!fits && !m->stored)
            return refuse(ST_BAD_RECORD, "A record's timestamp can't be kept in microseconds.", reason_out);
        if (fits && ms > 0 && ms < least)
            least = ms;
        m->by_number |= r.offset_delta <= delta_before || r.offset_delta > m->b->last_offset_delta;
        delta_before = r.offset_delta;
        m->names_bytes += (r.key.len > 0 ? tlv_bytes(MARKER_BYTES(MARKER_KEY), 0) : 0) +
                          (size_t)r.headers_count * tlv_bytes(MARKER_BYTES(MARKER_HEADER), 0);
    }
    if (st != ST_NOT_FOUND)
        return refuse(ST_BAD_RECORD, "The records are not well formed.", reason_out);
    records_iter_init(&m->it, body, m->b->records_count);
    m->start_us = least == INT64_MAX ? 0 : (uint64_t)least * US_PER_MS;
    m->end_us =
        UINT64_MAX - m->start_us < IGGY_BATCH_SPAN_US_MAX ? UINT64_MAX : m->start_us + IGGY_BATCH_SPAN_US_MAX;
    return ST_OK;
}

static uint64_t us_of_ms(int64_t ms) {
    return ms <= 0 ? 0 : ms > TIMESTAMP_MS_MAX ? UINT64_MAX : (uint64_t)ms * US_PER_MS;
}

/* The size of the record's headers as user headers. -1: impossible (E-20). room: for all its headers. */
static int64_t native_headers_bytes(const struct record *r, struct record_header *room) {
    struct bytes at = r->headers;
    bool is_ascending = true; /* then no name repeats */
    int64_t bytes = 0;

    for (int32_t i = 0; i < r->headers_count; i++) {
        struct record_header *h = &room[i];
        if (record_header_next(&at, h) || h->value.len < 1 || h->value.len > TLV_FIELD_BYTES_MAX ||
            h->key.len > NAME_BYTES_MAX || !utf8_is_valid(h->key.ptr, (size_t)h->key.len))
            return -1;

        is_ascending = is_ascending && (i == 0 || str_compare(room[i - 1].key, h->key) < 0);
        bytes += (int64_t)tlv_bytes(MARKER_BYTES(MARKER_HEADER) + (size_t)h->key.len, (size_t)h->value.len);
        if (bytes > IGGY_USER_HEADERS_BYTES_MAX)
            return -1;
    }
    return !is_ascending && header_names_repeat(room, r->headers_count) ? -1 : bytes;
}

/* Calls native_headers_bytes with enough room. ST_NO_MEMORY. */
static enum status plan_headers(const struct record *r, int64_t *bytes_out) {
    if (r->headers_count > HEADERS_MAX) {
        *bytes_out = -1;
        return ST_OK;
    }

    struct record_header few[HEADER_NAMES_FEW];
    struct record_header *room =
        r->headers_count <= HEADER_NAMES_FEW ? few : mem_take((size_t)r->headers_count * sizeof *room);
    if (!room)
        return ST_NO_MEMORY;

    *bytes_out = native_headers_bytes(r, room);
    if (room != few)
        mem_free(room);
    return ST_OK;
}

/* The text of MARKER_VALUE for a value that is null or empty; otherwise "". */
static struct str value_marker(const struct record *r) {
    return r->value.len < 0 ? STR("null") : r->value.len == 0 ? STR("empty") : STR("");
}

/* ST_TOO_BIG: the payload; ST_NO_MEMORY. */
static enum status plan_record(const struct records_map *m, const struct record *r,
                               struct message_plan *out) {
    int64_t ms = record_timestamp(m->b, r);
    uint64_t us = us_of_ms(ms);
    out->timestamp_ms = ms;
    out->origin_us = us < m->start_us ? m->start_us : us > m->end_us ? m->end_us : us;
    out->keep_timestamp = out->origin_us != us || ms == 0 || ms < TIMESTAMP_NONE || ms > TIMESTAMP_MS_MAX;

    size_t common = tlv_bytes(MARKER_BYTES(MARKER_VERSION), 1), markers = 0;
    if (out->keep_timestamp)
        common += tlv_bytes(MARKER_BYTES(MARKER_TIME), sizeof(int64_t));
    out->is_append_time = m->b->log_append_time && !m->stored;
    if (out->is_append_time)
        common += tlv_bytes(MARKER_BYTES(MARKER_APPENDED), 1);
    if (r->key.len >= 0)
        markers += tlv_bytes(MARKER_BYTES(MARKER_KEY), (size_t)r->key.len);
    if (r->value.len <= 0)
        markers += tlv_bytes(MARKER_BYTES(MARKER_VALUE), (size_t)value_marker(r).len);

    int64_t native = 0, payload = r->value.len > 0 ? r->value.len : 1;
    if (r->headers_count > 0 && plan_headers(r, &native))
        return ST_NO_MEMORY;

    int64_t headers = native + (int64_t)(common + markers);
    out->enveloped = native < 0 || r->key.len == 0 || r->key.len > TLV_FIELD_BYTES_MAX ||
                     headers > IGGY_USER_HEADERS_BYTES_MAX;
    if (out->enveloped) {
        payload = envelope_bytes(r);
        headers = (int64_t)(common + tlv_bytes(MARKER_BYTES(MARKER_ENVELOPE), 1));
    }
    if (payload > (m->stored ? INT32_MAX : IGGY_PAYLOAD_BYTES_MAX))
        return ST_TOO_BIG;
    out->payload_bytes = (int32_t)payload;
    out->headers_bytes = (int32_t)headers;
    return ST_OK;
}

/* ---- writing ---- */

static uint8_t *marker_write(uint8_t *at, struct str name, uint8_t kind, const void *value,
                             int32_t value_len) {
    const struct tlv_entry e = {.key_kind = TLV_STRING,
                                .value_kind = kind,
                                .key = {(const uint8_t *)name.ptr, name.len},
                                .value = {value, value_len}};
    return tlv_write(at, &e);
}

/* The markers that each message has. */
static uint8_t *common_write(uint8_t *at, const struct message_plan *p) {
    static const uint8_t version = MAPPING_VERSION;
    uint8_t ms[sizeof(int64_t)];
    le_set64(ms, (uint64_t)p->timestamp_ms);
    if (p->keep_timestamp)
        at = marker_write(at, STR(MARKER_TIME), TLV_I64, ms, sizeof ms);
    if (p->is_append_time)
        at = marker_write(at, STR(MARKER_APPENDED), TLV_RAW, &(uint8_t){1}, 1);
    return marker_write(at, STR(MARKER_VERSION), TLV_RAW, &version, 1);
}

static uint8_t *header_write(uint8_t *at, const struct record_header *h) {
    char name[TLV_FIELD_BYTES_MAX] = MARKER_HEADER;
    if (h->key.len > 0)
        memcpy(name + MARKER_BYTES(MARKER_HEADER), h->key.ptr, (size_t)h->key.len);
    struct str key = {name, (int32_t)MARKER_BYTES(MARKER_HEADER) + h->key.len};
    return marker_write(at, key, TLV_RAW, h->value.ptr, h->value.len);
}

/* The record's headers keep their order (H-19). The markers follow, sorted by key. */
static uint8_t *native_write(uint8_t *at, const struct record *r, const struct message_plan *p) {
    struct bytes left = r->headers;
    if (r->value.len > 0)
        memcpy(at, r->value.ptr, (size_t)r->value.len);
    else
        at[0] = 0;
    at += p->payload_bytes;
    for (int32_t i = 0; i < r->headers_count; i++) {
        struct record_header h;
        if (record_header_next(&left, &h))
            break;
        at = header_write(at, &h);
    }
    if (r->key.len > 0)
        at = marker_write(at, STR(MARKER_KEY), TLV_RAW, r->key.ptr, r->key.len);
    at = common_write(at, p);
    struct str marker = value_marker(r);
    return marker.len > 0 ? marker_write(at, STR(MARKER_VALUE), TLV_RAW, marker.ptr, marker.len) : at;
}

static uint8_t *enveloped_write(uint8_t *at, const struct record *r, const struct message_plan *p) {
    static const uint8_t version = ENVELOPE_VERSION;
    at = envelope_write(at, r);
    at = marker_write(at, STR(MARKER_ENVELOPE), TLV_RAW, &version, 1);
    return common_write(at, p);
}

/* ST_TOO_BIG, ST_NO_MEMORY, as iggy_batch_builder_add. */
static enum status record_write(struct records_map *m, const struct record *r, const struct message_plan *p,
                                struct iggy_u128 id, struct iggy_batch_builder *out) {
    uint8_t *at;
    enum status st = iggy_batch_builder_add(out, &id, p->origin_us, p->payload_bytes, p->headers_bytes, &at);
    if (st)
        return st;
    uint8_t *end = p->enveloped ? enveloped_write(at, r, p) : native_write(at, r, p);
    ASSERT_ALWAYS(end - at == (ptrdiff_t)p->payload_bytes + p->headers_bytes);
    m->envelopes_count += p->enveloped;
    return ST_OK;
}

/* All threads share the counter, so it is changed at most once for a batch. */
static void messages_finish(struct records_map *m, struct iggy_batch_builder *out, struct bytes *batch_out) {
    if (m->envelopes_count > 0)
        counter_add_shared(&envelopes_made, m->envelopes_count);
    m->envelopes_count = 0;

    iggy_batch_builder_finish(out, batch_out);
}

int64_t records_enveloped_count(void) {
    return counter_get(&envelopes_made);
}

/* The estimated size of the remaining records as messages. */
static size_t bytes_guess(const struct records_iter *it) {
    return IGGY_BATCH_HEADER_BYTES + (size_t)(it->end - it->at) + (size_t)it->left * OVERHEAD_BYTES;
}

enum status records_to_messages(const struct batch *b, struct bytes body, bool with_producer,
                                struct iggy_batch_builder *out, struct bytes *batch_out,
                                const char **reason_out) {
    return records_to_messages_at(b, body, with_producer, -1, 0, out, batch_out, reason_out);
}

/* flatten: with the readers and writers inlined, the markers are written as constants. */
__attribute__((flatten)) enum status records_to_messages_at(const struct batch *b, struct bytes body,
                                                            bool with_producer, int64_t append_ms,
                                                            uint64_t producer, struct iggy_batch_builder *out,
                                                            struct bytes *batch_out,
                                                            const char **reason_out) {
    struct batch timed = *b;
    timed.log_append_time = append_ms >= 0; /* the producer's flag does not count (E-4) */
    timed.max_timestamp = append_ms;

    struct record r;
    struct records_map m = {.b = &timed};
    enum status st = map_init(&m, body, reason_out);
    if (st)
        return st;
    st = iggy_batch_builder_init(out, m.start_us, bytes_guess(&m.it) + m.names_bytes);
    if (st)
        return refuse(st, status_text(st), reason_out);
    if (with_producer && b->producer_id >= 0 && b->producer_epoch >= 0 && b->base_sequence >= 0)
        out->producer = (struct iggy_producer){.present = true,
                                               .id = (uint64_t)b->producer_id,
                                               .epoch = (uint16_t)b->producer_epoch,
                                               .base_sequence = (uint32_t)b->base_sequence};

    const struct message_ids ids = message_ids_take((uint32_t)b->records_count);
    while (records_next(&m.it, &r) == ST_OK) {
        struct message_plan p;
        st = plan_record(&m, &r, &p);
        if (st == ST_TOO_BIG)
            return refuse(st, "A record is larger than an Iggy message may be.", reason_out);

        const uint32_t number = out->messages_count;
        const struct iggy_u128 id =
            producer == 0 ? message_id_at(ids, number, 0)
                          : message_id_of(producer, ids.low, (uint32_t)b->base_sequence + number,
                                          number + 1 == (uint32_t)b->records_count);
        if (!st)
            st = record_write(&m, &r, &p, id, out);
        if (st == ST_TOO_BIG)
            return refuse(st, "The records are larger than an Iggy batch may be.", reason_out);
        if (st)
            return refuse(st, status_text(st), reason_out);
    }

    assert(out->messages_count == (uint32_t)b->records_count);
    messages_finish(&m, out, batch_out);
    return ST_OK;
}

/* ---- from the log ---- */

enum status records_map_init(struct records_map *m, const struct batch *b, struct bytes body,
                             int64_t from_offset) {
    const char *reason;
    *m = (struct records_map){.b = b, .stored = true, .from_offset = from_offset};
    return b->last_offset_delta < b->records_count - 1 ? ST_BAD_RECORD : map_init(m, body, &reason);
}

/* ST_OVER_BUDGET: the batch would exceed bytes_max, and the record is not its first. */
static enum status stored_add(struct records_map *m, struct message_ids ids, const struct record *r,
                              int64_t offset, int64_t bytes_max, struct iggy_batch_builder *out) {
    struct message_plan p;
    enum status st = plan_record(m, r, &p);
    if (st)
        return st;
    int64_t end = (int64_t)out->len + IGGY_MESSAGE_HEADER_BYTES + p.payload_bytes + p.headers_bytes;
    if (out->messages_count > 0 && end > bytes_max)
        return ST_OVER_BUDGET;
    if (out->messages_count == 0)
        out->base_offset = (uint64_t)offset;
    out->next_delta = (uint32_t)((uint64_t)offset - out->base_offset);
    return record_write(m, r, &p, message_id_at(ids, (uint64_t)offset, p.timestamp_ms), out);
}

/* Adds records until the batch is full. The iterator then stands before the first record that was not added. */
static enum status stored_add_all(struct records_map *m, int64_t bytes_max, struct iggy_batch_builder *out) {
    const struct message_ids ids = message_ids_derive(&m->topic_id, m->partition, m->b->leader_epoch);
    struct records_iter it = m->it;
    struct record r;
    while (records_next(&it, &r) == ST_OK) {
        int64_t offset = m->b->base_offset + (m->by_number ? m->number : r.offset_delta);
        if (offset >= m->from_offset) {
            enum status st = stored_add(m, ids, &r, offset, bytes_max, out);
            if (st)
                return st == ST_OVER_BUDGET ? ST_OK : st;
        }
        m->it = it;
        m->number++;
    }
    return ST_OK;
}

enum status records_map_next(struct records_map *m, int64_t bytes_max, struct iggy_batch_builder *out,
                             struct bytes *batch_out) {
    const struct records_map before = *m;
    if (m->it.left == 0)
        return ST_NOT_FOUND;
    size_t guess = bytes_guess(&m->it);
    enum status st =
        iggy_batch_builder_init(out, m->start_us, bytes_max < (int64_t)guess ? (size_t)bytes_max : guess);
    if (st)
        return st;
    out->partition_id = m->partition;
    out->base_timestamp_us = us_of_ms(m->b->max_timestamp);
    st = stored_add_all(m, bytes_max, out);
    if (st) {
        *m = before;
        return st;
    }
    if (out->messages_count == 0)
        return ST_NOT_FOUND;
    messages_finish(m, out, batch_out);
    return ST_OK;
}
