#include "store/journal/journal_index.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/search.h"
#include "store/core/file.h"

/* The search for valid blocks ends this far after the last one, so it passes two damaged blocks. */
#define GAP_BYTES_MAX ((int64_t)2 * JOURNAL_BLOCK_BYTES_MAX)

/* ---- loading ---- */

/* *out: the used bytes of the block at a position, until the window moves. Empty: there is no valid block. */
static enum status read_block(struct file_window *w, uint64_t seed, int64_t position, struct bytes *out) {
    const uint8_t *block;
    size_t got;
    *out = (struct bytes){0};

    enum status st = file_window_get(w, position, JOURNAL_BLOCK_HEADER_BYTES, &block, &got);
    const int32_t used = !st && got >= JOURNAL_BLOCK_HEADER_BYTES ? journal_block_used(block) : 0;
    if (used == 0)
        return st;

    st = file_window_get(w, position, (size_t)used, &block, &got);
    if (!st && got >= (size_t)used && journal_block_is_good(block, used, seed, position))
        *out = (struct bytes){block, used};
    return st;
}

/* Add the entries of a valid block of the last file. */
static enum status add_entries(struct journal_index *x, struct bytes block, int64_t position) {
    struct bytes left = {block.ptr + JOURNAL_BLOCK_HEADER_BYTES, block.len - JOURNAL_BLOCK_HEADER_BYTES};
    struct journal_entry e = {.file = x->files_count - 1};

    while (journal_entry_read(&left, &e.range)) {
        if (!MEM_RESERVE(x->entries, x->room, x->count + 1))
            return ST_NO_MEMORY;
        e.file_position = (int32_t)position + (block.len - left.len - e.range.bytes);
        x->entries[x->count++] = e;
    }
    return ST_OK;
}

/* The server writes past the page cache, which can have older bytes from a read during such a write. */
static void drop_cached(struct file_window *w) {
    posix_fadvise(w->fd, 0, 0, POSIX_FADV_DONTNEED);
    w->len = 0;
}

/*
 * Each block is synced before the next one is written. So an invalid block before a valid one is damage,
 * unless a running server has written both during the search. A second read of the gap shows that.
 * An unreadable block after the last valid one may have been acknowledged, so it is damage too.
 */
static enum status load_blocks(struct journal_index *x, struct indexed_file *file, uint64_t seed) {
    struct file_window w = {.fd = file->fd, .limit = JOURNAL_FILE_BYTES_MAX};
    int64_t end = 0, repeated_gap = -1;
    enum status st = ST_OK;
    drop_cached(&w);

    for (int64_t at = 0; !st && at < w.limit && at <= end + GAP_BYTES_MAX;) {
        struct bytes block;
        st = read_block(&w, seed, at, &block);
        if (file_is_unreadable(st)) {
            if (at == end && file->damaged_byte < 0) {
                file->damaged_byte = end;
                file->read_error = file_last_error();
            }
            st = ST_OK;
        }

        if (block.len == 0) {
            at += JOURNAL_PAGE_BYTES;
        } else if (at > end && repeated_gap != end) {
            drop_cached(&w);
            at = repeated_gap = end;
        } else {
            if (at > end && file->damaged_byte < 0)
                file->damaged_byte = end;
            st = add_entries(x, block, at);
            at = end = at + journal_block_bytes(block.len);
        }
    }

    const uint8_t *next = NULL;
    size_t got = 0;
    if (!st && end < w.limit && file->damaged_byte != end)
        st = file_window_get(&w, end, JOURNAL_BLOCK_HEADER_BYTES, &next, &got);
    file->is_torn = !st && got >= JOURNAL_BLOCK_HEADER_BYTES && journal_block_was_begun(next, seed, end);

    mem_free(w.bytes);
    return file->damaged_byte >= 0 && file_is_unreadable(st) ? ST_OK : st;
}

/* A file that loses its name was not needed any more, and may have been overwritten during the read. */
static enum status load_file(void *index, int dir_fd, const char *name) {
    struct journal_index *x = index;
    uint64_t seed;
    if (!journal_seed_of_name(name, &seed))
        return ST_OK;
    if (!MEM_RESERVE(x->files, x->files_room, x->files_count + 1))
        return ST_NO_MEMORY;

    struct indexed_file *file = &x->files[x->files_count];
    *file = (struct indexed_file){.fd = -1, .damaged_byte = -1};
    journal_name(seed, file->name);
    enum status st = file_open(dir_fd, name, O_RDONLY, &file->fd);
    if (st == ST_NOT_FOUND)
        return ST_OK;

    const int32_t count_before = x->count;
    x->files_count++;
    if (!st)
        st = load_blocks(x, file, seed);
    if (st)
        journal_name(seed, x->failed_name);
    if (!st && file_find(dir_fd, name) == ST_NOT_FOUND) {
        file_close(&file->fd);
        x->files_count--;
        x->count = count_before;
    }
    return st;
}

static int compare_segments(const struct journal_range *a, const struct journal_range *b) {
    int order = memcmp(a->topic.b, b->topic.b, sizeof a->topic.b);
    if (order == 0)
        order = compare_i32(&a->partition, &b->partition);
    return order != 0 ? order : compare_u64(&a->segment_base, &b->segment_base);
}

/* For ranges, and for entries, which begin with a range. */
static int compare_ranges(const void *key, const void *row) {
    const struct journal_range *a = key, *b = row;
    const int order = compare_segments(a, b);
    return order != 0 ? order : compare_u32(&a->position, &b->position);
}

enum status journal_index_load(struct journal_index *x, int dir_fd) {
    assert(x->files_count == 0);
    enum status st = file_each_name(dir_fd, ".", load_file, x);

    if (!st && x->count > 0)
        qsort(x->entries, (size_t)x->count, sizeof *x->entries, compare_ranges);
    return st;
}

void journal_index_release(struct journal_index *x) {
    for (int32_t i = 0; i < x->files_count; i++)
        file_close(&x->files[i].fd);
    mem_free(x->files);
    mem_free(x->entries);
    *x = (struct journal_index){0};
}

bool journal_index_is_current(const struct journal_index *x, int dir_fd) {
    for (int32_t i = 0; i < x->files_count; i++)
        if (file_find(dir_fd, x->files[i].name) == ST_NOT_FOUND)
            return false;
    return true;
}

/* ---- applying ---- */

/* Adjacent ranges are collected, and written with one call. */
struct range_copy {
    int fd;           /* borrowed */
    uint8_t *bytes;   /* owned; JOURNAL_BLOCK_BYTES_MAX */
    int32_t len;      /* not written yet */
    int64_t position; /* of these in the segment */
};

static enum status copy_flush(struct range_copy *c) {
    const int32_t len = c->len;
    c->len = 0;
    return len > 0 ? file_write_flat(c->fd, c->bytes, (size_t)len, c->position) : ST_OK;
}

static enum status copy_add(struct range_copy *c, const struct journal_index *x,
                            const struct journal_entry *e) {
    size_t got = 0;
    assert(e->range.bytes <= JOURNAL_BLOCK_BYTES_MAX);
    if (!c->bytes)
        c->bytes = mem_take(JOURNAL_BLOCK_BYTES_MAX);
    if (!c->bytes)
        return ST_NO_MEMORY;

    const bool joins =
        e->range.position == c->position + c->len && e->range.bytes <= JOURNAL_BLOCK_BYTES_MAX - c->len;
    enum status st = joins ? ST_OK : copy_flush(c);
    if (!joins)
        c->position = e->range.position;

    if (!st)
        st = file_read(x->files[e->file].fd, c->bytes + c->len, (size_t)e->range.bytes, e->file_position,
                       &got);
    c->len += (int32_t)got;
    return !st && got < (size_t)e->range.bytes ? ST_IO : st;
}

enum status journal_index_apply(const struct journal_index *x, const struct journal_range *from, int fd,
                                int64_t *end_out) {
    struct journal_range first = *from;
    struct range_copy copy = {.fd = fd};
    int64_t end = from->position;
    bool has_gap = false;
    enum status st = ST_OK;
    first.position = 0;

    size_t i = search_place(&first, x->entries, (size_t)x->count, sizeof *x->entries, compare_ranges);
    for (; i < (size_t)x->count && compare_segments(from, &x->entries[i].range) == 0; i++) {
        const struct journal_range *range = &x->entries[i].range;
        if ((int64_t)range->position + range->bytes <= end)
            continue;

        has_gap |= range->position > end;
        end = (int64_t)range->position + range->bytes;
        if (!st && fd >= 0)
            st = copy_add(&copy, x, &x->entries[i]);
    }

    if (!st)
        st = copy_flush(&copy);
    mem_free(copy.bytes);
    *end_out = end;
    return !st && has_gap ? ST_CORRUPT : st;
}

const struct journal_range *journal_index_first(const struct journal_index *x,
                                                const struct journal_range *from) {
    const size_t i = search_place(from, x->entries, (size_t)x->count, sizeof *x->entries, compare_ranges);
    const struct journal_range *found = i < (size_t)x->count ? &x->entries[i].range : NULL;
    return found && found->partition == from->partition && uuid_equal(&found->topic, &from->topic) ? found
                                                                                                   : NULL;
}

enum status journal_index_overlay(const struct journal_index *x, const struct journal_range *range,
                                  uint8_t *bytes) {
    const int64_t begin = range->position, end = begin + range->bytes;
    struct journal_range first = *range;
    enum status st = ST_OK;
    first.position = begin > JOURNAL_BLOCK_BYTES_MAX ? (uint32_t)(begin - JOURNAL_BLOCK_BYTES_MAX) : 0;

    size_t i = search_place(&first, x->entries, (size_t)x->count, sizeof *x->entries, compare_ranges);
    for (; !st && i < (size_t)x->count && compare_segments(range, &x->entries[i].range) == 0; i++) {
        const struct journal_entry *e = &x->entries[i];
        const int64_t entry_begin = e->range.position, entry_end = entry_begin + e->range.bytes;
        const int64_t from = entry_begin > begin ? entry_begin : begin,
                      to = entry_end < end ? entry_end : end;
        if (from >= end)
            break;
        if (from < to)
            st = file_read_or_zeros(x->files[e->file].fd, bytes + (from - begin), (size_t)(to - from),
                                    e->file_position + (from - entry_begin));
    }
    return st;
}
