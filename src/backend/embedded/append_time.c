/*
 * The two formats need different searches. The times of Kafka batches have any order, and the store's index has
 * them. Those of Iggy batches ascend, but the index has their messages' origin times instead. So the result is
 * the earlier one of a search in the index, and of a binary search among the Iggy batches.
 */
#include "backend/embedded/append_time.h"

#include <sys/param.h>

#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"

/* What a search needs of a batch. */
struct timed_batch {
    int64_t base_offset, next_offset;
    uint64_t wall_us;
    bool is_kafka;
};

struct append_search {
    struct embedded *backend;
    const struct topic *topic;
    struct partition *partition;
    uint64_t wall_us;
    int64_t deadline_ms;
    int64_t offset; /* of the earliest match so far, or the partition's end */
};

/* Describes the first batch of a successful read, and releases the read. ST_NOT_FOUND: it is empty. */
static enum status timed_batch_of(struct store_read *data, struct timed_batch *out) {
    struct any_batch b;
    const enum status st = data->runs_count > 0
                               ? any_batch_read_stored(data->runs[0].bytes, data->runs[0].format, &b)
                               : ST_NOT_FOUND;
    store_read_release(data);
    if (st)
        return st;

    *out = (struct timed_batch){b.base_offset, b.next_offset, 0, b.is_kafka};
    if (!b.is_kafka)
        out->wall_us = b.iggy.base_timestamp_us;
    else if (b.kafka.max_timestamp > 0)
        out->wall_us =
            b.kafka.max_timestamp < INT64_MAX / 1000 ? (uint64_t)b.kafka.max_timestamp * 1000 : UINT64_MAX;
    return ST_OK;
}

static enum status timed_batch_at(struct partition *p, int64_t offset, struct timed_batch *out) {
    struct store_read data = {0};
    const enum status st = partition_read(p, offset, 0, true, &data);
    return st ? st : timed_batch_of(&data, out);
}

/* As partition_search, until the deadline. */
static enum status timed_batch_find(const struct append_search *q, struct store_search wanted,
                                    struct timed_batch *out) {
    struct store_read data = {0};
    int64_t base_offset = 0;

    enum status st;
    while ((st = partition_search(q->partition, &wanted, &base_offset, &data)) == ST_AGAIN)
        if (atomic_load(&q->backend->stopping) || clock_ms() >= q->deadline_ms)
            return ST_TIMED_OUT;
    return st ? st : timed_batch_of(&data, out);
}

/* Notes the batch if it is late enough. */
static bool search_takes(struct append_search *q, const struct timed_batch *b) {
    const bool is_late_enough = b->wall_us >= q->wall_us;
    if (is_late_enough && b->base_offset < q->offset)
        q->offset = b->base_offset;
    return is_late_enough;
}

/*
 * The offset before which no Iggy batch is late enough. It spares the search the old segments with only Kafka
 * batches. A copy of the files can have too early times, so the batch before that offset must agree.
 */
static int64_t search_low(const struct append_search *q) {
    const int64_t start = partition_start(q->partition);
    const int64_t low = partition_written_since(q->partition, (int64_t)(q->wall_us / 1000),
                                                topic_info(q->topic)->created_us / 1000);
    if (low <= start)
        return start;

    struct timed_batch before;
    const bool is_wrong =
        !timed_batch_at(q->partition, low - 1, &before) && !before.is_kafka && before.wall_us >= q->wall_us;
    return is_wrong ? start : low;
}

static enum status search_iggy_batches(struct append_search *q) {
    for (int64_t low = search_low(q), high = q->offset; low < high;) {
        const int64_t middle = low + (high - low) / 2;
        struct timed_batch b;
        enum status st = timed_batch_at(q->partition, middle, &b);
        if (st == ST_CORRUPT || (!st && b.is_kafka)) /* the damage may lie among Kafka batches */
            st = timed_batch_find(q, (struct store_search){middle, high, INT64_MIN, STORE_FORMAT_IGGY}, &b);

        if (st == ST_OUT_OF_RANGE && middle < partition_start(q->partition)) /* retention has passed it */
            low = partition_start(q->partition);
        else if (st == ST_NOT_FOUND)
            high = middle;
        else if (st)
            return st;
        else if (search_takes(q, &b))
            high = MIN(b.base_offset, middle);
        else
            low = MAX(b.next_offset, middle + 1);
    }
    return ST_OK;
}

enum status append_time_find(struct embedded *b, const struct topic *t, struct partition *p,
                             int64_t deadline_ms, struct backend_offset_part *part) {
    const uint64_t wall_us = part->append_us;
    const int64_t end = partition_acked_end(p);
    const int64_t wall_ms = wall_us > 0 ? (int64_t)((wall_us - 1) / 1000 + 1) : INT64_MIN;
    struct append_search q = {b, t, p, wall_us, deadline_ms, .offset = end};
    struct timed_batch first;

    enum status st = timed_batch_find(&q, (struct store_search){0, end, wall_ms, 0}, &first);
    const bool is_too_early = !st && !search_takes(&q, &first);
    if (!st || st == ST_NOT_FOUND)
        st = search_iggy_batches(&q);

    /* An origin time in the future has misled the index, and can hide a Kafka batch. */
    if (!st && is_too_early) {
        const struct store_search later = {first.next_offset, q.offset, wall_ms, STORE_FORMAT_KAFKA};
        st = timed_batch_find(&q, later, &first);
        if (!st)
            search_takes(&q, &first);
    }
    if (partition_deleted(p))
        return ST_NOT_FOUND;
    if (st && st != ST_NOT_FOUND)
        return st;

    /* The search has passed damage as Kafka batches. Right before its result, that may have hidden the match. */
    const int64_t start = partition_start(p);
    if (q.offset > start && timed_batch_at(p, q.offset - 1, &first) == ST_CORRUPT)
        return ST_CORRUPT;

    part->offset = q.offset == end ? -1 : MAX(q.offset, start);
    part->searched_end = end;
    part->timestamp_ms = -1;
    return ST_OK;
}

enum status append_time_at(struct partition *p, int64_t offset, int64_t *wall_ms_out) {
    struct timed_batch b;
    const enum status st = timed_batch_at(p, offset, &b);
    if (st || b.is_kafka)
        return st ? st : ST_NOT_FOUND;

    *wall_ms_out = (int64_t)(b.wall_us / 1000);
    return ST_OK;
}
