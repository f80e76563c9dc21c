/*
 * What consumers get from a write of this gateway. Iggy 0.9 stores a batch as it was sent, and its response has
 * the offset and the append time. So the batch is the page that a poll would return (D2-55).
 *
 *   bridge_appended -> [write_convert] -> ends_report -> [page_written] -> watches_wake
 *
 * From protocol 0.12 on, a response may be that of an earlier attempt, which had other ids and another time.
 * There the consumers' wait at the server brings the messages, as early as the response.
 */
#include "backend/iggy/core/abilities.h"
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/reads.h"
#include "backend/iggy/pages/page_loop.h"
#include "base/clock.h"
#include "base/mem.h"
#include "iggy/batch.h"

static int64_t write_bytes(const struct appended *write) {
    int64_t bytes = write->batch.len;
    for (int32_t i = 0; i < write->send->tail_count; i++)
        bytes += write->send->tail[i].len;
    return bytes;
}

/* Compression and large pages belong to the work pool, which the producer's acknowledgement must not wait for. */
static bool write_may_be_page(struct bridge *b, const struct appended *write) {
    if (protocol_has_producers(write->send->version) || write->send->header.timestamp_us == 0 ||
        write_bytes(write) > SLICE_BYTES_MAX)
        return false;

    const struct topic_rules *rules = settings_cached_rules(b->settings_log, write->metadata);
    return !rules->recodes || rules->codec == CODEC_NONE;
}

/* No chunks: consumers must poll. The caller releases them. */
static struct chunk_list write_convert(const struct appended *write) {
    const int64_t bytes = write_bytes(write);
    uint8_t *stored = mem_take((size_t)bytes);
    if (!stored)
        return (struct chunk_list){0};

    uint8_t *at = mempcpy(stored, write->batch.ptr, (size_t)write->batch.len);
    for (int32_t i = 0; i < write->send->tail_count; i++)
        at = mempcpy(at, write->send->tail[i].ptr, (size_t)write->send->tail[i].len);
    iggy_batch_stamp(stored, (uint64_t)write->base, write->send->header.timestamp_us);

    const int64_t end = write->base + write->count;
    struct page_conversion c = {.page = {{stored, (int32_t)bytes}, (uint32_t)write->count, (uint64_t)end - 1},
                                .offset = write->base,
                                .bytes_max = INT64_MAX};
    const bool is_whole = !page_convert(&c) && c.chunks.all[c.chunks.count - 1]->next == end;
    mem_free(stored);

    /* Iggy does not promise that the time in its response is the stored one. */
    if (!is_whole || c.has_server_time)
        chunk_list_release(&c.chunks);
    return c.chunks;
}

/* The conversion comes first, so that no consumer sees the new end long before its chunks. */
static void write_report(struct bridge_loop *l, const struct appended *write) {
    struct bridge *b = l->bridge;
    const struct topic_metadata *m = write->metadata;
    struct page_place place = {
        .partition = write->partition, .offset = write->base, .now_us = write->send->began_us};
    struct chunk_list chunks = {0};

    if (write_may_be_page(b, write)) {
        place.key = page_key_of(m, write->partition, CODEC_NONE);
        if (page_is_wanted(b->pages, &place, watches_exist(b, m->name, write->partition)))
            chunks = write_convert(write);
    }

    const struct end_report report = {.source = write->has_stamp ? END_MAYBE_REPEAT : END_WRITE,
                                      .asked_us = write->send->began_us,
                                      .now_us = clock_us(),
                                      .end = write->base + write->count,
                                      .first = write->base,
                                      .appended_us = chunks.count > 0 ? write->send->header.timestamp_us : 0};
    (void)ends_report(b->ends, m, write->partition, &report);
    if (chunks.count == 0)
        return;

    /* After a purge or a broken connection during the write, only a poll shows what Iggy has. */
    const struct known_end known = ends_get(b->ends, m, write->partition);
    if (page_doubt_us(b, &known) < write->send->began_us) {
        page_written(b->pages, &place, &chunks, report.now_us);
        page_loop_expire_later(l->pages);
    }
    chunk_list_release(&chunks);
}

void bridge_appended(struct bridge_loop *l, const struct appended *write) {
    assert(write->count > 0 && write->batch.len > IGGY_BATCH_HEADER_BYTES);
    const bool has_offset = write->base >= 0 && write->base <= INT64_MAX - write->count;
    if (has_offset)
        write_report(l, write);
    watches_wake(l->bridge, write->metadata->name, write->partition, has_offset);
}
