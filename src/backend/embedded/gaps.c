/* Reading and counting records where compaction has left gaps in the offsets. */
#include "backend/embedded/batch_filter.h"
#include "backend/embedded/embedded_impl.h"

#define READ_BYTES ((int64_t)256 << 10)

/* ---- reading ---- */

/* Whether a batch that ends after offset has a record there or later. ST_NOT_FOUND; ST_AGAIN without wait. */
static enum status batch_reaches(const struct batch *b, int64_t offset, bool wait) {
    if (b->records_count == 0)
        return ST_NOT_FOUND;
    if (b->base_offset + b->records_count > offset || b->records_count > b->last_offset_delta)
        return ST_OK;
    if (!wait)
        return ST_AGAIN;

    struct scratch inflated = {0};
    struct bytes body = BYTES_NULL;
    struct records_iter it;
    struct record r = {0};
    enum status st = batch_records(b, STORED_BATCH_BYTES_MAX, &inflated, &body);
    records_iter_init(&it, body, b->records_count);
    while (!st && b->base_offset + r.offset_delta < offset)
        st = records_next(&it, &r);
    scratch_release(&inflated);
    return st == ST_BAD_RECORD || st == ST_TOO_BIG ? ST_CORRUPT : st;
}

/* Remove the batches without a record from offset on, in place. end: of the log. */
static enum status run_squeeze(struct bytes *run, int64_t offset, int64_t end, bool wait) {
    uint8_t *kept = (uint8_t *)run->ptr; /* the read owns this memory */
    int32_t kept_bytes = 0;
    struct batch b;
    for (int32_t at = 0; at < run->len; at += b.size_bytes) {
        if (batch_read((struct bytes){run->ptr + at, run->len - at}, &b))
            return ST_CORRUPT;
        enum status st =
            b.base_offset + b.last_offset_delta + 1 >= end ? ST_OK : batch_reaches(&b, offset, wait);
        if (st == ST_NOT_FOUND)
            continue;
        if (st)
            return st;

        if (kept_bytes < at)
            memmove(kept + kept_bytes, run->ptr + at, (size_t)b.size_bytes);
        kept_bytes += b.size_bytes;
    }
    run->len = kept_bytes;
    return ST_OK;
}

/* An Iggy batch always ends with a message, so only Kafka batches are checked. */
static enum status read_squeeze(struct store_read *data, int64_t offset, int64_t end, bool wait) {
    int32_t count = data->runs_count;
    enum status st = ST_OK;
    data->bytes = data->runs_count = 0;
    for (int32_t i = 0; !st && i < count; i++) {
        struct store_run run = data->runs[i];
        if (run.format == STORE_FORMAT_KAFKA)
            st = run_squeeze(&run.bytes, offset, end, wait);
        if (!st && run.bytes.len > 0) {
            data->runs[data->runs_count++] = run;
            data->bytes += run.bytes.len;
        }
    }
    return data->runs_count > 0 ? ST_OK : st; /* the next read returns the error */
}

enum status gaps_read(struct partition *p, int64_t offset, int64_t bytes_max, bool is_first, bool wait,
                      struct store_read *out) {
    for (;;) {
        enum status st = partition_read_visible(p, offset, bytes_max, !is_first, wait, out);
        if (st || out->runs_count == 0)
            return st;
        st = read_squeeze(out, offset, partition_visible_end(p), wait);
        if (out->runs_count > 0)
            return st;

        assert(out->next_offset > offset);
        offset = out->next_offset;
        store_read_release(out);
        if (st || !wait)
            return st ? st : ST_AGAIN;
    }
}

/* ---- counting ---- */

/* Counts the records from offset to end, but at most count_max. */
struct record_count {
    int64_t offset; /* moves behind the records that were counted */
    int64_t end, count, count_max;
};

static bool count_is_done(const struct record_count *c) {
    return c->offset >= c->end || c->count >= c->count_max;
}

static enum status count_run(struct record_count *c, const struct store_run *run, struct batch_filter *f) {
    for (struct bytes left = run->bytes; left.len > 0 && !count_is_done(c);) {
        struct any_batch b;
        if (any_batch_read_stored(left, run->format, &b))
            return ST_CORRUPT;
        const struct store_batch stored = {.payload = {left.ptr, b.size_bytes},
                                           .base_offset = b.base_offset,
                                           .records_count = (int32_t)(b.next_offset - b.base_offset),
                                           .format = run->format};
        enum status st = batch_filter_read(f, &stored);
        if (st)
            return st;

        for (int32_t i = 0; i < f->records_count && !count_is_done(c); i++)
            if (f->records[i].offset >= c->offset) {
                c->count += f->records[i].offset < c->end;
                c->offset = f->records[i].offset + 1;
            }
        left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes};
    }
    return ST_OK;
}

static enum status count_records(struct record_count *c, struct partition *p) {
    struct batch_filter filter = {0};
    enum status st = ST_OK;
    for (int64_t offset = c->offset; !st && offset < c->end && !count_is_done(c);) {
        struct store_read data = {0};
        st = partition_read(p, offset, READ_BYTES, true, &data);
        for (int32_t i = 0; !st && i < data.runs_count; i++)
            st = count_run(c, &data.runs[i], &filter);

        offset = data.next_offset;
        store_read_release(&data);
        if (st == ST_OUT_OF_RANGE) { /* the start has moved */
            offset = partition_start(p);
            st = ST_OK;
        }
    }
    batch_filter_release(&filter);
    return st;
}

enum status gaps_find_last(struct partition *p, int64_t count, int64_t *offset_out) {
    int64_t start = partition_start(p), high = partition_acked_end(p);
    assert(count > 0);

    /* Go back in ranges of twice the length, until a range has the records that are still missing. */
    for (int64_t length = count; high - start > count; length *= 2) {
        int64_t low = high - start > length ? high - length : start;
        struct record_count all = {.offset = low, .end = high, .count_max = INT64_MAX};
        enum status st = count_records(&all, p);
        if (st)
            return st;

        if (all.count >= count) {
            struct record_count surplus = {.offset = low, .end = high, .count_max = all.count - count};
            st = count_records(&surplus, p);
            *offset_out = surplus.offset;
            return st;
        }
        count -= all.count;
        high = low;
    }

    *offset_out = start;
    return ST_OK;
}
