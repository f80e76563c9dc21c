#include "backend/embedded/batch_filter.h"

#include "base/mem.h"

/* ---- read ---- */

static enum status filter_add(struct batch_filter *f, const struct message_summary *record, int64_t offset,
                              struct bytes encoded) {
    int64_t offset_min =
        f->records_count > 0 ? f->records[f->records_count - 1].offset + 1 : f->header.base_offset;
    if (offset < offset_min || offset >= f->header.next_offset)
        return ST_CORRUPT;
    if (f->records_count == f->records_room &&
        !MEM_RESERVE(f->records, f->records_room, f->records_count + 1))
        return ST_NO_MEMORY;

    bool has_key = record->key.len >= 0;
    f->records[f->records_count++] = (struct filter_record){
        .key = has_key ? key_hash_of(record->key, f->seed) : (struct key_hash){0},
        .offset = offset,
        .timestamp_ms = record->timestamp_ms,
        .encoded = encoded,
        .has_key = has_key,
        .is_tombstone = has_key && record->value_is_null,
    };
    return ST_OK;
}

/* ST_NOT_FOUND: all records were read. */
static enum status read_records(struct batch_filter *f) {
    const struct batch *b = &f->header.kafka;
    struct bytes body = BYTES_NULL;
    enum status st = batch_records(b, STORED_BATCH_BYTES_MAX, &f->inflated, &body);

    /* A producer may send any offset deltas. Only the deltas that compaction has written are reliable. */
    bool is_whole = b->records_count == (int64_t)b->last_offset_delta + 1;
    struct records_iter it;
    struct record r;
    records_iter_init(&it, body, b->records_count);
    for (const uint8_t *at = it.at; !st && (st = records_next(&it, &r)) == ST_OK; at = it.at) {
        const struct message_summary record = {r.key, record_timestamp(b, &r), r.value.len < 0};
        st = filter_add(f, &record, b->base_offset + (is_whole ? f->records_count : r.offset_delta),
                        (struct bytes){at, (int32_t)(it.at - at)});
    }
    return st;
}

/* ST_NOT_FOUND: all messages were read. */
static enum status read_messages(struct batch_filter *f) {
    struct iggy_messages_iter it;
    struct iggy_message m;
    enum status st = ST_OK;
    iggy_messages_init(&it, &f->header.iggy);
    for (const uint8_t *at = it.at; !st && (st = iggy_messages_next(&it, &m)) == ST_OK; at = it.at) {
        struct message_summary record = {.key = BYTES_NULL, .timestamp_ms = INT64_MIN};
        st = message_map_summary(&f->messages, &f->header.iggy, &m, &record);
        if (!st || st == ST_UNMAPPABLE)
            st = filter_add(f, &record, f->header.base_offset + m.offset_delta,
                            (struct bytes){at, (int32_t)(it.at - at)});
    }
    return st;
}

enum status batch_filter_read(struct batch_filter *f, const struct store_batch *b) {
    struct any_batch *h = &f->header;
    f->source = *b;
    f->records_count = 0;
    if (any_batch_read_stored(b->payload, b->format, h) || h->base_offset < b->base_offset ||
        h->next_offset <= h->base_offset || h->next_offset != b->base_offset + b->records_count)
        return ST_CORRUPT;

    enum status st = h->is_kafka ? read_records(f) : read_messages(f);
    if (st == ST_NOT_FOUND)
        return ST_OK;
    return st == ST_NO_MEMORY ? st : ST_CORRUPT;
}

/* ---- write ---- */

static enum status write_records(struct batch_filter *f, int32_t count, int64_t max_timestamp) {
    f->body.len = 0;
    for (int32_t i = 0; i < f->records_count; i++) {
        const struct filter_record *r = &f->records[i];
        if (!r->is_removed && record_copy(r->encoded, (int32_t)(r->offset - f->header.base_offset), &f->body))
            return ST_NO_MEMORY;
    }

    const struct bytes body = {f->body.ptr, (int32_t)f->body.len};
    return batch_replace_records(&f->header.kafka, body, count, max_timestamp, &f->rest);
}

static enum status write_messages(struct batch_filter *f, int32_t count) {
    if (scratch_reserve(&f->rest, (size_t)f->header.size_bytes))
        return ST_NO_MEMORY;

    struct iggy_batch b = f->header.iggy;
    uint8_t *frames = f->rest.ptr + IGGY_BATCH_HEADER_BYTES;
    b.frames = (struct bytes){frames, 0};
    b.messages_count = (uint32_t)count;
    for (int32_t i = 0; i < f->records_count; i++) {
        const struct filter_record *r = &f->records[i];
        if (r->is_removed)
            continue;
        memcpy(frames + b.frames.len, r->encoded.ptr, (size_t)r->encoded.len);
        b.frames.len += r->encoded.len;
    }

    iggy_batch_write_header(f->rest.ptr, &b);
    f->rest.len = (size_t)b.size_bytes;
    return ST_OK;
}

enum status batch_filter_rest(struct batch_filter *f, struct store_batch *out) {
    const struct any_batch *h = &f->header;
    int64_t max_timestamp = h->is_kafka ? -1 : INT64_MIN; /* as for an append */
    int64_t end = 0;
    int32_t count = 0;
    for (int32_t i = 0; i < f->records_count; i++) {
        const struct filter_record *r = &f->records[i];
        if (r->is_removed)
            continue;
        count++;
        end = h->is_kafka ? h->next_offset : r->offset + 1;
        max_timestamp = r->timestamp_ms > max_timestamp ? r->timestamp_ms : max_timestamp;
    }

    if (count == 0)
        return ST_NOT_FOUND;
    if (count == f->records_count) {
        *out = f->source;
        return ST_OK;
    }

    enum status st = h->is_kafka ? write_records(f, count, max_timestamp) : write_messages(f, count);
    if (st)
        return st;
    *out = (struct store_batch){.payload = {f->rest.ptr, (int32_t)f->rest.len},
                                .base_offset = h->base_offset,
                                .max_timestamp = max_timestamp,
                                .records_count = (int32_t)(end - h->base_offset),
                                .format = f->source.format};
    return ST_OK;
}

enum status batch_filter_empty(struct batch_filter *f, int64_t from, int32_t leader_epoch,
                               struct store_batch *out) {
    const struct any_batch *h = &f->header;
    struct batch_builder b;
    ASSERT_ALWAYS(from >= h->base_offset && from < h->next_offset);
    if (batch_builder_init(&b, &f->empty, -1))
        return ST_NO_MEMORY;

    b.last_offset_delta = (int32_t)(h->next_offset - from - 1);
    b.leader_epoch = leader_epoch;
    b.max_timestamp = h->is_kafka ? h->kafka.max_timestamp : (int64_t)(h->iggy.base_timestamp_us / 1000);
    if (h->is_numbered) {
        b.producer_id = (int64_t)h->numbered.producer_id;
        b.producer_epoch = (int16_t)h->numbered.producer_epoch;
        b.base_sequence = (int32_t)((h->numbered.base_sequence + (from - h->base_offset)) & INT32_MAX);
    }

    /* The store gets no timestamp, so that a search by time never ends at this batch. */
    *out = (struct store_batch){.base_offset = from,
                                .max_timestamp = INT64_MIN,
                                .records_count = b.last_offset_delta + 1,
                                .format = STORE_FORMAT_KAFKA};
    return batch_builder_finish(&b, from, CODEC_NONE, NULL, &out->payload);
}

void batch_filter_release(struct batch_filter *f) {
    mem_free(f->records);
    scratch_release(&f->inflated);
    scratch_release(&f->body);
    scratch_release(&f->rest);
    scratch_release(&f->empty);
    message_map_release(&f->messages);
    *f = (struct batch_filter){0};
}
