/*
 * Batches that already have the reader's format are not copied. From the others, each Kafka batch becomes an Iggy batch, and the Iggy batches of
 * a run become one Kafka batch. Long runs are converted in pieces, and only as much as the reader takes, so that a read needs little more memory
 * than it returns. Conversion decompresses batches, so it never runs on a loop.
 */
#include "backend/embedded/convert.h"

#include "base/mem.h"
#include "mapping/message_map.h"
#include "mapping/record_map.h"

#define PIECE_BYTES ((int64_t)1 << 20)
#define SMALL_BYTES \
    (32 * 1024) /* shorter batches are copied into chunks; longer ones keep their own memory */
#define CHUNK_BYTES (256 * 1024)

enum status any_batch_read(struct bytes bytes, uint8_t format, struct any_batch *out) {
    struct batch *k = &out->kafka;
    struct iggy_batch *i = &out->iggy;
    out->is_kafka = format == STORE_FORMAT_KAFKA;
    if (out->is_kafka ? batch_read(bytes, k) : iggy_batch_read(bytes, true, i))
        return ST_CORRUPT;
    if (out->is_kafka) { /* a batch that is not checked yet can have any base offset, so the sum may wrap */
        const int64_t span = (int64_t)k->last_offset_delta + 1;
        out->size_bytes = k->size_bytes;
        out->base_offset = k->base_offset;
        out->next_offset = (int64_t)((uint64_t)k->base_offset + (uint64_t)span);
        out->is_numbered = k->producer_id >= 0 && k->base_sequence >= 0;
        out->numbered = (struct numbered_batch){
            (uint64_t)k->producer_id, k->producer_epoch, (uint32_t)k->base_sequence, (int32_t)span, true,
            k->base_offset,           k->max_timestamp};
    } else { /* messages have at least 48 bytes, so their count fits into an int32_t */
        out->size_bytes = i->size_bytes;
        out->base_offset = (int64_t)i->base_offset;
        out->next_offset = (int64_t)(i->base_offset + i->messages_count);
        out->is_numbered = i->producer.present;
        out->numbered = (struct numbered_batch){i->producer.id,
                                                i->producer.epoch,
                                                i->producer.base_sequence,
                                                (int32_t)i->messages_count,
                                                false,
                                                out->base_offset,
                                                -1};
    }
    return ST_OK;
}

enum status any_batch_read_stored(struct bytes bytes, uint8_t format, struct any_batch *out) {
    enum status st = any_batch_read(bytes, format, out);
    if (st || out->is_kafka)
        return st;

    struct iggy_messages_iter it;
    struct iggy_message m;
    iggy_messages_init(&it, &out->iggy);
    while ((st = iggy_messages_next(&it, &m)) == ST_OK)
        out->next_offset = out->base_offset + m.offset_delta + 1;
    out->numbered.count = (int32_t)(out->next_offset - out->base_offset);
    return st == ST_NOT_FOUND ? ST_OK : ST_CORRUPT;
}

/* ---- slices ---- */

/* memory: holds the slice, and belongs to out from now on (after a failure still to the caller). NULL: the slice is borrowed. */
static enum status out_add(struct read_out *out, struct bytes slice, void *memory) {
    if (!MEM_RESERVE(out->slices, out->room, out->count + 1) ||
        !MEM_RESERVE(out->made, out->made_room, out->made_count + 1))
        return ST_NO_MEMORY;
    if (memory)
        out->made[out->made_count++] = memory;
    out->slices[out->count++] = slice;
    out->bytes += slice.len;
    return ST_OK;
}

/* Copy a small batch. Copies that follow each other form one slice. */
static enum status out_copy(struct read_out *out, struct bytes batch) {
    const struct bytes *last = out->count > 0 ? &out->slices[out->count - 1] : NULL;
    if (out->chunk_left < (size_t)batch.len) {
        uint8_t *chunk = mem_take(CHUNK_BYTES);
        enum status st = chunk ? out_add(out, (struct bytes){chunk, 0}, chunk) : ST_NO_MEMORY;
        if (st) {
            mem_free(chunk);
            return st;
        }
        out->chunk = chunk;
        out->chunk_left = CHUNK_BYTES;
    } else if (!last || last->ptr + last->len != out->chunk) {
        enum status st = out_add(out, (struct bytes){out->chunk, 0}, NULL);
        if (st)
            return st;
    }
    memcpy(out->chunk, batch.ptr, (size_t)batch.len);
    out->chunk += batch.len;
    out->chunk_left -= (size_t)batch.len;
    out->slices[out->count - 1].len += batch.len;
    out->bytes += batch.len;
    return ST_OK;
}

void read_out_release(struct read_out *out) {
    for (int32_t i = 0; i < out->made_count; i++)
        mem_free(out->made[i]);
    mem_free(out->made);
    mem_free(out->slices);
    *out = (struct read_out){0};
}

/* The first batch fits in any case (KIP-74). */
static bool fits(const struct convert *c, const struct read_out *out, int64_t bytes) {
    return out->count == 0 || out->bytes + bytes <= c->bytes_max;
}

/* Add a converted batch that is in *memory. *memory becomes NULL if out owns it now. ST_OVER_BUDGET: the batch does not fit. */
static enum status out_take(const struct convert *c, struct read_out *out, struct bytes batch,
                            uint8_t **memory) {
    if (!fits(c, out, batch.len))
        return ST_OVER_BUDGET;
    if (batch.len <= SMALL_BYTES)
        return out_copy(out, batch);
    enum status st = out_add(out, batch, *memory);
    if (!st)
        *memory = NULL;
    return st;
}

/* How large the next batch may be. 0: one record, because it is the first batch. -1: there is no room. */
static int64_t piece_bytes(const struct convert *c, const struct read_out *out) {
    int64_t left = c->bytes_max - out->bytes;
    if (left <= 0)
        return out->count == 0 ? 0 : -1;
    return left < PIECE_BYTES ? left : PIECE_BYTES;
}

/* ---- runs. ST_OVER_BUDGET: there is no more room in out ---- */

static enum status run_pass(const struct convert *c, const struct store_run *run, struct read_out *out) {
    struct bytes slice = {run->bytes.ptr, 0};
    while (slice.len < run->bytes.len) {
        struct any_batch b;
        if (any_batch_read((struct bytes){slice.ptr + slice.len, run->bytes.len - slice.len}, run->format,
                           &b))
            return ST_CORRUPT;
        if (!fits(c, out, (int64_t)slice.len + b.size_bytes))
            break;
        slice.len += b.size_bytes;
    }
    enum status st = slice.len > 0 ? out_add(out, slice, NULL) : ST_OK;
    if (st)
        return st;
    out->borrows |= slice.len > 0;
    return slice.len < run->bytes.len ? ST_OVER_BUDGET : ST_OK;
}

/* Make one Kafka batch from the start of run, and move run behind it. Any status but ST_OK: this was the last one. */
static enum status piece_to_kafka(struct convert *c, struct message_map *map, struct scratch *made,
                                  struct bytes *run, struct read_out *out) {
    int64_t bytes_max = piece_bytes(c, out);
    if (bytes_max < 0)
        return ST_OVER_BUDGET;
    int64_t guess = run->len < bytes_max ? run->len : bytes_max; /* records are shorter than messages */
    enum status st = scratch_reserve(made, (size_t)guess + BATCH_HEADER_BYTES);
    if (st)
        return st;
    message_map_init(map, made, c->offset, c->skip);
    while (!st && run->len > 0) {
        struct iggy_batch b;
        st = iggy_batch_read(*run, true, &b) ? ST_BAD_RECORD : message_map_add(map, &b, bytes_max);
        if (!st)
            *run = (struct bytes){run->ptr + b.size_bytes, run->len - b.size_bytes};
    }
    c->offset = map->next_offset;
    struct bytes batch;
    if (message_map_finish(map, &batch) == ST_OK) {
        /* A batch may span epochs. A consumer would take an earlier epoch than the last for a truncation. */
        if (c->log)
            batch_set_leader_epoch((uint8_t *)(uintptr_t)batch.ptr,
                                   partition_epoch_at(c->log, c->offset - 1));
        enum status taken = out_take(c, out, batch, &made->ptr);
        if (!made->ptr)
            *made = (struct scratch){0};
        if (taken)
            return taken;
    }
    return st == ST_OVER_BUDGET ? ST_OK : st;
}

static enum status run_to_kafka(struct convert *c, const struct store_run *run, struct read_out *out) {
    struct message_map map = {0};
    struct scratch made = {0};
    struct bytes left = run->bytes;
    enum status st = ST_OK;
    while (!st && left.len > 0)
        st = piece_to_kafka(c, &map, &made, &left, out);
    c->skipped_count += map.skipped_count;
    message_map_release(&map);
    scratch_release(&made);
    return st;
}

static enum status batch_to_iggy(struct convert *c, const struct batch *b, struct bytes body,
                                 struct iggy_batch_builder *made, struct read_out *out) {
    struct records_map map;
    struct bytes batch;
    enum status st = records_map_init(&map, b, body, c->offset);
    map.topic_id = c->topic_id;
    map.partition = (uint32_t)c->partition;
    while (!st) {
        int64_t bytes_max = piece_bytes(c, out);
        if (bytes_max < 0)
            return ST_OVER_BUDGET;
        st = records_map_next(&map, bytes_max, made, &batch);
        if (!st)
            st = out_take(c, out, batch, &made->ptr);
        if (!made->ptr)
            *made = (struct iggy_batch_builder){0};
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status run_to_iggy(struct convert *c, const struct store_run *run, struct read_out *out) {
    struct iggy_batch_builder made = {0};
    struct bytes left = run->bytes;
    struct scratch *scratch = scratch_of_thread();
    enum status st = scratch ? ST_OK : ST_NO_MEMORY;
    while (!st && left.len > 0) {
        struct batch b;
        struct bytes body = BYTES_NULL;
        st = batch_read(left, &b);
        if (!st)
            st = batch_records(&b, STORED_BATCH_BYTES_MAX, scratch, &body);
        if (!st)
            st = batch_to_iggy(c, &b, body, &made, out);
        left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes};
    }
    if (scratch)
        scratch_put_back(scratch);
    iggy_batch_builder_release(&made);
    return st;
}

/* ---- reads ---- */

static uint8_t stored_format(enum backend_format format) {
    return format == FORMAT_KAFKA ? STORE_FORMAT_KAFKA : STORE_FORMAT_IGGY;
}

bool read_is_of(const struct store_read *data, enum backend_format format) {
    for (int32_t i = 0; i < data->runs_count; i++)
        if (data->runs[i].format != stored_format(format))
            return false;
    return true;
}

enum status convert_read(struct convert *c, const struct store_read *data, struct read_out *out) {
    enum status st = ST_OK;
    for (int32_t i = 0; i < data->runs_count && !st; i++) {
        const struct store_run *run = &data->runs[i];
        if (run->format == stored_format(c->format))
            st = run_pass(c, run, out);
        else
            st = c->format == FORMAT_KAFKA ? run_to_kafka(c, run, out) : run_to_iggy(c, run, out);
    }
    if (out->count > 0 || !st)
        return ST_OK; /* the next read returns the rest, or this error */
    return st == ST_UNMAPPABLE || st == ST_NO_MEMORY ? st : ST_CORRUPT;
}
