#include "backend/iggy/topic_log/table_kind.h"

#include "base/mem.h"

#define MEMORY_BYTES_MAX ((size_t)16 << 20)

void log_copies_init(struct log_copies *copies, int64_t bytes_max) {
    *copies = (struct log_copies){.bytes_max = bytes_max < LOG_COPIES_BYTES ? bytes_max : LOG_COPIES_BYTES};
    arena_init(&copies->memory, NULL, 0, MEMORY_BYTES_MAX);
}

void log_copies_release(struct log_copies *copies) {
    arena_release(&copies->memory);
    mem_free(copies->items);
    *copies = (struct log_copies){.count = 0};
}

enum status log_copies_add(struct log_copies *copies, struct bytes payload) {
    assert(payload.len > 0);
    if (!MEM_RESERVE(copies->items, copies->room, copies->count + 1))
        return ST_NO_MEMORY;

    copies->items[copies->count++] = payload;
    copies->bytes += LOG_MESSAGE_OVERHEAD + payload.len;
    return ST_OK;
}

/* Up to the last row, or until `out` is full. */
static enum status walk_on(struct log_copies *out, const struct log_rows *rows) {
    for (; out->rows_left > 0; out->rows_left--) {
        const int32_t count = out->count;
        const int64_t bytes = out->bytes;
        enum status st = rows->copy(rows, rows->count - out->rows_left, out);

        if ((!st || st == ST_AGAIN) && count > 0 && out->bytes > out->bytes_max) {
            out->count = count;
            out->bytes = bytes;
            st = ST_AGAIN;
        }
        if (st)
            return st == ST_AGAIN ? ST_OK : st;
    }
    return ST_OK;
}

/* Rows come and go between two walks, so only one from the first row shows that no copy is missing. */
enum status log_copies_walk(struct log_copies *out, const struct log_rows *rows) {
    assert(out->count == 0);
    const enum status st = out->rows_left < rows->count ? walk_on(out, rows) : ST_OK;
    if (st || out->count > 0)
        return st;

    out->rows_left = rows->count;
    return walk_on(out, rows);
}
