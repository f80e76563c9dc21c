#include "backend/iggy/pages/chunks.h"

#include <sys/param.h>

#include "base/mem.h"
#include "mapping/message_map.h"

/* Room for the record that is written, and then found not to fit. */
#define SPARE_BYTES 256

/* ---- references ---- */

static struct chunk *chunk_new(int64_t from, int64_t room_bytes) {
    struct chunk *c = mem_take_zeroed(1, sizeof *c);
    if (!c || scratch_reserve(&c->batch, (size_t)room_bytes)) {
        mem_free(c);
        return NULL;
    }

    c->refs = 1;
    c->from = from;
    return c;
}

void chunk_unref(struct chunk *c) {
    if (!c || atomic_fetch_sub(&c->refs, 1) > 1)
        return;

    assert(!c->home);
    scratch_release(&c->batch);
    mem_free(c);
}

bool chunk_list_add(struct chunk_list *list, struct chunk *c) {
    if (!mem_reserve(&list->all, &list->room, list->count + 1, sizeof(struct chunk *)))
        return false;

    atomic_fetch_add(&c->refs, 1);
    list->all[list->count++] = c;
    return true;
}

void chunk_list_release(struct chunk_list *list) {
    for (int32_t i = 0; i < list->count; i++)
        chunk_unref(list->all[i]);
    mem_free((void *)list->all);
    *list = (struct chunk_list){0};
}

/* Frees the room of a buffer that is mostly unused, because the cache or a slow client can hold it for long. */
static void chunk_trim(struct chunk *c) {
    struct scratch *s = &c->batch;
    uint8_t *ptr = s->len < s->room / 2 ? mem_grow(s->ptr, s->len) : NULL;
    if (ptr)
        *s = (struct scratch){ptr, s->len, s->len};
}

/* The chunk stays as it is if that is smaller, or without memory. Every consumer can read that, too. */
static void chunk_compress(struct chunk *c, enum codec codec) {
    assert(codec != CODEC_NONE && c->saved_bytes == 0);
    struct scratch *made = scratch_of_thread(), exact = {0};
    if (!made)
        return;

    const struct bytes plain = {c->batch.ptr, (int32_t)c->batch.len};
    if (!batch_compress_fast(plain, codec, made) && made->len < c->batch.len &&
        !scratch_reserve(&exact, made->len)) {
        memcpy(exact.ptr, made->ptr, made->len);
        exact.len = made->len;
        c->saved_bytes = plain.len - (int32_t)exact.len;
        scratch_release(&c->batch);
        c->batch = exact;
    }
    scratch_put_back(made);
}

/* ---- messages to records ---- */

/* The messages of a page that are not converted yet. */
static int64_t bytes_left(const struct page_iter *at) {
    return at->left.len + (at->messages.end - at->messages.at);
}

/* Adds messages until the chunk is full. Statuses as message_map_add. */
static enum status chunk_fill(struct chunk *c, struct message_map *map, struct page_iter *at) {
    c->oldest_us = UINT64_MAX;
    for (enum status st = ST_OK;;) {
        const uint32_t left_before = at->messages.left;
        if (left_before > 0)
            st = message_map_add_rest(map, &at->batch, &at->messages, CHUNK_BYTES_MAX);
        if (at->messages.left < left_before) {
            c->oldest_us = MIN(c->oldest_us, at->batch.base_timestamp_us);
            c->newest_us = MAX(c->newest_us, at->batch.base_timestamp_us);
        }
        if (st || at->left.len <= 0)
            return st;

        if (iggy_batch_read(at->left, true, &at->batch))
            return ST_BAD_RECORD;
        iggy_messages_init(&at->messages, &at->batch);
        at->left = (struct bytes){at->left.ptr + at->batch.size_bytes, at->left.len - at->batch.size_bytes};
    }
}

/* Adds the next chunk, if there is one. ST_OVER_BUDGET: more follow. Others as message_map_add. */
static enum status convert_one(struct page_conversion *c, struct message_map *map, struct page_iter *at) {
    const int64_t left_before = bytes_left(at), skipped_before = map->skipped_count;
    const int64_t from = c->chunks.count > 0 ? c->chunks.all[c->chunks.count - 1]->next : c->offset;
    struct chunk *chunk = chunk_new(from, MIN(left_before, CHUNK_BYTES_MAX) + SPARE_BYTES);
    if (!chunk)
        return ST_NO_MEMORY;

    struct bytes batch;
    message_map_init(map, &chunk->batch, from, c->skip);
    enum status st = chunk_fill(chunk, map, at);
    const enum status finished = message_map_finish(map, &batch);
    if (finished) {
        chunk_unref(chunk);
        return finished != ST_NOT_FOUND ? finished : st == ST_OVER_BUDGET ? ST_BAD_RECORD : st;
    }

    batch_set_leader_epoch(chunk->batch.ptr, 0); /* D4-11 */
    if (c->codec != CODEC_NONE)
        chunk_compress(chunk, c->codec);
    chunk_trim(chunk);
    chunk->base = map->base_offset;
    chunk->next = map->next_offset;
    chunk->surely_us = chunk->newest_us;
    chunk->page_bytes = (int32_t)(left_before - bytes_left(at));
    chunk->has_skipped = map->skipped_count > skipped_before;
    assert(chunk->from <= chunk->base && chunk->base < chunk->next);

    /* A poll that expects too large messages only ends early. So the higher average counts (D2-31). */
    const int64_t here_bytes = chunk->page_bytes / MAX(map->batch.records_count, 1);
    chunk->message_bytes = (int32_t)MAX(here_bytes, page_message_bytes(&c->page));

    st = chunk_list_add(&c->chunks, chunk) ? st : ST_NO_MEMORY;
    chunk_unref(chunk);
    return st;
}

enum status page_convert(struct page_conversion *c) {
    assert(c->page.count > 0 && c->chunks.count == 0);
    struct message_map map = {.marks_append_times = true};
    struct page_iter at = {.left = c->page.messages};

    enum status st = ST_OVER_BUDGET;
    for (int64_t bytes = 0; st == ST_OVER_BUDGET && bytes < c->bytes_max;) {
        st = convert_one(c, &map, &at);
        bytes += st == ST_OVER_BUDGET ? chunk_plain_bytes(c->chunks.all[c->chunks.count - 1]) : 0;
    }
    c->skipped_count = map.skipped_count;
    c->has_server_time = map.has_server_time;
    message_map_release(&map);

    if (c->chunks.count == 0)
        return st == ST_BAD_RECORD ? ST_REFUSED : st;

    const struct chunk *last = c->chunks.all[c->chunks.count - 1];
    const bool is_backlog =
        page_end(&c->page) - last->next >= c->near_bytes / MAX(last->message_bytes, 1) + 1;
    for (int32_t i = 0; i < c->chunks.count; i++)
        c->chunks.all[i]->is_backlog = is_backlog;
    return ST_OK;
}

/* ---- a part of a chunk ---- */

/* Copies records of b, which are in body, to the builder. Sets the offsets of cut. */
static enum status cut_fill(struct chunk *cut, struct batch_builder *to, const struct batch *b,
                            struct bytes body, int64_t bytes_max) {
    struct records_iter it;
    struct record r;
    records_iter_init(&it, body, b->records_count);

    for (const uint8_t *begin = it.at; records_next(&it, &r) == ST_OK; begin = it.at) {
        const int64_t offset = b->base_offset + r.offset_delta;
        const struct bytes record = {begin, (int32_t)(it.at - begin)};
        if (offset < cut->from)
            continue;

        if (to->records_count == 0) {
            cut->base = offset;
        } else if ((int64_t)cut->batch.len + record.len > bytes_max) {
            cut->next = cut->base + to->last_offset_delta + 1;
            break;
        }

        to->last_offset_delta = (int32_t)(offset - cut->base);
        if (record_copy(record, to->last_offset_delta, &cut->batch))
            return ST_NO_MEMORY;
        to->records_count++;
        to->max_timestamp = MAX(to->max_timestamp, record_timestamp(b, &r));
    }
    return ST_OK;
}

struct chunk *chunk_cut(const struct chunk *c, int64_t offset, int64_t bytes_max) {
    assert(chunk_answers(c, offset) && (c->saved_bytes == 0 || chunk_plain_bytes(c) <= CHUNK_BYTES_MAX));
    struct batch b;
    ASSERT_ALWAYS(!batch_read((struct bytes){c->batch.ptr, (int32_t)c->batch.len}, &b));

    struct chunk *cut = chunk_new(offset, MIN(chunk_plain_bytes(c), MAX(bytes_max, 0)) + SPARE_BYTES);
    if (!cut)
        return NULL;
    cut->base = c->base;
    cut->next = c->next;
    cut->message_bytes = c->message_bytes;
    cut->oldest_us = cut->surely_us = c->oldest_us;
    cut->newest_us = c->newest_us;

    struct batch_builder to;
    struct bytes body = {0}, built;
    struct scratch inflated = {0};
    enum status st = batch_builder_init(&to, &cut->batch, b.base_timestamp);
    if (!st)
        st = batch_records(&b, chunk_plain_bytes(c), &inflated, &body);
    if (!st)
        st = cut_fill(cut, &to, &b, body, bytes_max);
    scratch_release(&inflated);

    to.attributes = b.log_append_time ? BATCH_LOG_APPEND_TIME : 0;
    to.leader_epoch = b.leader_epoch;
    to.last_offset_delta = (int32_t)(cut->next - 1 - cut->base); /* skipped messages too */
    if (st || batch_builder_finish(&to, cut->base, CODEC_NONE, NULL, &built)) {
        chunk_unref(cut);
        return NULL;
    }

    chunk_trim(cut);
    return cut;
}
