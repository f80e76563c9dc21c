/* Where the last records of a compacted partition begin. Offsets have gaps there, so records are counted. */
#include "backend/embedded/batch_filter.h"
#include "backend/embedded/embedded_impl.h"

#define READ_BYTES ((int64_t)256 << 10)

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

enum status last_records_find(struct partition *p, int64_t count, int64_t *offset_out) {
    int64_t start = partition_start(p), high = partition_end(p);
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
