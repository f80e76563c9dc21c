/* Finds a batch of a partition by its timestamp and its format. Only headers are read, and then that batch. */
#include <sys/param.h>

#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/partition.h"
#include "store/scan.h"

#define SURVEY_BYTES_MAX ((int64_t)64 << 20) /* of log, whose formats one call reads */
#define FILE_TIME_LAG_MS 2000                /* a file system rounds the time of a write down */

struct time_search {
    int64_t from;         /* ignore batches that end at or before it */
    int64_t to;           /* and those that begin at or after it */
    int64_t timestamp_ms; /* INT64_MAX: only find the greatest */
    uint8_t format;       /* 0: any */
    int64_t surveyed_bytes;
    int64_t greatest; /* out: of all batches; INT64_MIN: none */
    int64_t offset;   /* out: the base offset of the batch */
};

/* The first segment from this base offset on that ends after `from`, referenced. NULL: none. */
static struct segment *segment_behind(struct partition *p, int64_t base_offset, int64_t from) {
    pthread_mutex_lock(&p->lock);
    const int32_t by_base = partition_segments_up_to(p, base_offset - 1),
                  by_end = partition_segments_up_to(p, from) - 1;
    const int32_t i = by_base > by_end ? by_base : by_end;
    const bool is_found = i < p->segments_count && atomic_load(&p->segments[i]->end_offset) > from;
    struct segment *found = is_found ? segment_ref(p->segments[i]) : NULL;
    pthread_mutex_unlock(&p->lock);
    return found;
}

/* The last index entry before the first possible match. With the partition's lock. */
static struct index_point search_begin(const struct segment *s, const struct time_search *q) {
    const struct index *x = &s->index;
    struct index_point begin = {0, s->base_offset, INT64_MIN};
    if (x->count == 0)
        return begin;
    const struct index_entry *by_time =
        q->timestamp_ms == INT64_MAX ? x->entries : index_find(x, BY_TIME, q->timestamp_ms);
    const struct index_entry *by_offset =
        q->from > s->base_offset ? index_find(x, BY_OFFSET, q->from - s->base_offset) : x->entries;
    const struct index_entry *e = by_time > by_offset ? by_time : by_offset;
    if (e == x->entries) /* a damaged first batch has no entry */
        return begin;
    return (struct index_point){e->position, s->base_offset + e->offset_delta, e->max_timestamp};
}

/* Whether a batch after `from` has the segment's greatest timestamp, because no earlier batch has it. With the partition's lock. */
static bool greatest_comes_later(const struct segment *s, int64_t from) {
    const struct index *x = &s->index;
    if (x->count == 0)
        return false;
    const struct index_entry *next = index_find(x, BY_OFFSET, from - s->base_offset) + 1;
    return next < x->entries + x->count && next->max_timestamp < atomic_load(&s->max_timestamp);
}

/* As scan_resync. ST_CORRUPT: the damage has records from the offset `from` on, and any of them may match. */
static enum status search_resync(struct partition *p, const struct segment *s, int64_t from,
                                 struct scan *scan) {
    const int64_t offset = scan->offset > from ? scan->offset : from, position = scan->position;
    const enum status st = scan_resync(scan);
    if (st && st != ST_NOT_FOUND)
        return st;

    const int64_t after_damage = st ? atomic_load(&s->end_offset) : scan->offset;
    if (after_damage <= offset)
        return st;

    partition_note_damage(p, s, offset, position, scan->read_error);
    return ST_CORRUPT;
}

/* As partition_use_failed, but a segment that was deleted in the meantime has no match. */
static enum status search_failed(struct partition *p, const struct segment *s, const struct time_search *q,
                                 enum status st) {
    st = partition_use_failed(p, s, s->base_offset > q->from ? s->base_offset : q->from, st);
    return st == ST_OUT_OF_RANGE ? ST_NOT_FOUND : st;
}

/* Reads only headers. ST_NOT_FOUND: no match. */
static enum status search_headers(struct partition *p, struct segment *s, struct time_search *q) {
    struct scan scan;
    struct batch_header h;
    enum status st = segment_use(s, true);
    if (st)
        return search_failed(p, s, q, st);
    pthread_mutex_lock(&p->lock);
    struct index_point begin = search_begin(s, q);
    bool known = q->timestamp_ms == INT64_MAX && greatest_comes_later(s, q->from);
    pthread_mutex_unlock(&p->lock);
    if (known) {
        if (atomic_load(&s->max_timestamp) > q->greatest)
            q->greatest = atomic_load(&s->max_timestamp);
        st = ST_NOT_FOUND;
    }
    scan_init(&scan, s->fd, &begin, atomic_load(&s->size_bytes));
    while (!st) {
        st = scan.offset < q->to ? scan_next(&scan, &h, NULL) : ST_NOT_FOUND;
        bool counts = !st && batch_next_offset(&h) > q->from && (!q->format || h.format == q->format);
        if (counts && h.max_timestamp > q->greatest)
            q->greatest = h.max_timestamp;
        if (counts && h.max_timestamp >= q->timestamp_ms)
            break;
        if (st == ST_CORRUPT)
            st = search_resync(p, s, q->from, &scan);
    }
    if (!st)
        q->offset = h.base_offset;
    else if (st != ST_NOT_FOUND && st != ST_CORRUPT)
        segment_read_failed(s, st);
    scan_release(&scan);
    segment_done(s);
    return st;
}

/* As scan_resync, but without a later batch the scan moves to the offset `end`. */
static enum status pass_damage(struct partition *p, const struct segment *s, int64_t end, struct scan *scan) {
    partition_note_damage(p, s, scan->offset, scan->position, scan->read_error);
    const enum status st = scan_resync(scan);
    if (st == ST_NOT_FOUND)
        scan->offset = end;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Reads the headers of a segment up to the offset `to`, and notes their formats. ST_AGAIN: not finished. */
static enum status survey(struct partition *p, struct segment *s, int64_t to, int64_t *bytes) {
    enum status st = segment_use(s, true);
    if (st)
        return st;

    pthread_mutex_lock(&p->lock);
    const int64_t known_end = s->formats.known_end;
    const struct index_point begin =
        index_point_before(&s->index, s->base_offset, BY_OFFSET, known_end - s->base_offset);
    pthread_mutex_unlock(&p->lock);

    struct scan scan;
    struct batch_header h;
    scan_init(&scan, s->fd, &begin, atomic_load(&s->size_bytes));
    while (!st && scan.offset < to) {
        const int64_t first = scan.offset, position = scan.position;
        st = *bytes < SURVEY_BYTES_MAX ? scan_next(&scan, &h, NULL) : ST_AGAIN;
        if (st == ST_CORRUPT) { /* as the batch with which a repair fills the gap */
            h.format = STORE_FORMAT_KAFKA;
            st = pass_damage(p, s, to, &scan);
        }
        if (st || scan.offset <= MAX(first, known_end))
            continue;

        *bytes += scan.position - position;
        pthread_mutex_lock(&p->lock);
        segment_note_format(s, h.format, first, scan.offset);
        pthread_mutex_unlock(&p->lock);
    }

    scan_release(&scan);
    segment_done(s);
    return st;
}

/* The offset before which the formats of the segment's batches are known. */
static int64_t formats_known_end(struct partition *p, struct segment *s) {
    const int64_t marked_end = atomic_load(&s->marked_kafka_end);
    pthread_mutex_lock(&p->lock);
    if (marked_end > s->base_offset)
        segment_note_format(s, STORE_FORMAT_KAFKA, s->base_offset, marked_end);
    const int64_t known_end = s->formats.known_end;
    pthread_mutex_unlock(&p->lock);
    return known_end;
}

static struct format_span span_of(struct partition *p, const struct segment *s, uint8_t format) {
    pthread_mutex_lock(&p->lock);
    const struct format_span span = s->formats.spans[format == STORE_FORMAT_IGGY];
    pthread_mutex_unlock(&p->lock);
    return span;
}

/* As search_headers, but only where the segment has batches of the format. */
static enum status search_format(struct partition *p, struct segment *s, struct time_search *q) {
    const int64_t end = atomic_load(&s->end_offset), to = MIN(q->to, end);
    enum status st = formats_known_end(p, s) >= to ? ST_OK : survey(p, s, to, &q->surveyed_bytes);
    if (st) /* the search reports a failure, unless it lies before the offsets that are searched */
        return st == ST_AGAIN ? st : search_headers(p, s, q);

    const struct format_span span = span_of(p, s, q->format);
    struct time_search within = *q;
    within.from = MAX(q->from, span.first);
    within.to = MIN(to, span.end);
    st = within.from < within.to ? search_headers(p, s, &within) : ST_NOT_FOUND;
    q->offset = within.offset;
    return st;
}

bool partition_has_only_kafka(struct partition *p, struct segment *s) {
    const int64_t end = atomic_load(&s->end_offset);
    return formats_known_end(p, s) >= end && span_of(p, s, STORE_FORMAT_IGGY).end == 0;
}

enum status partition_iggy_end(struct partition *p, struct segment *s, int64_t *out) {
    const int64_t end = atomic_load(&s->end_offset);
    enum status st = formats_known_end(p, s) >= end ? ST_OK : ST_AGAIN;
    while (st == ST_AGAIN)
        st = survey(p, s, end, &(int64_t){0});

    if (!st)
        *out = span_of(p, s, STORE_FORMAT_IGGY).end;
    return st;
}

bool partition_has_kafka_since(struct partition *p, struct segment *s, int64_t timestamp_ms) {
    enum status st = ST_AGAIN;
    while (st == ST_AGAIN) {
        struct time_search q = {.from = s->base_offset,
                                .to = INT64_MAX,
                                .timestamp_ms = timestamp_ms,
                                .format = STORE_FORMAT_KAFKA};
        st = search_format(p, s, &q);
    }
    return st != ST_NOT_FOUND;
}

/* The greatest timestamp of a segment that begins after `from` is known without reading it. */
static enum status search_segment(struct partition *p, struct segment *s, struct time_search *q) {
    int64_t greatest = INT64_MIN;
    enum status st = segment_max_timestamp(s, &greatest);
    if (st)
        return search_failed(p, s, q, st);
    bool greatest_alone = q->timestamp_ms == INT64_MAX;
    if (greatest_alone ? s->base_offset >= q->from : greatest < q->timestamp_ms) {
        q->greatest = greatest > q->greatest ? greatest : q->greatest;
        return ST_NOT_FOUND;
    }
    return q->format ? search_format(p, s, q) : search_headers(p, s, q);
}

/* ST_NOT_FOUND: no match. Segments that retention removes in the meantime are ignored. */
static enum status search(struct partition *p, struct time_search *q) {
    q->greatest = INT64_MIN;
    for (int64_t base_offset = 0;;) {
        struct segment *s = segment_behind(p, base_offset, q->from);
        if (!s || s->base_offset >= q->to) {
            segment_unref(s);
            return ST_NOT_FOUND;
        }
        base_offset = s->base_offset + 1;
        enum status st = search_segment(p, s, q);
        segment_unref(s);
        if (st != ST_NOT_FOUND)
            return st;
    }
}

static enum status find_time(struct partition *p, const struct store_search *wanted, int64_t *base_offset_out,
                             struct store_read *out) {
    *out = (struct store_read){0};
    enum status st = partition_ensure_open(p);
    if (st)
        return st;
    int64_t start = atomic_load(&p->start);
    struct time_search q = {.from = wanted->from > start ? wanted->from : start,
                            .to = wanted->to,
                            .timestamp_ms = wanted->timestamp_ms,
                            .format = wanted->format};
    st = search(p, &q);
    if (st == ST_NOT_FOUND && q.timestamp_ms == INT64_MAX && q.greatest != INT64_MIN) {
        q.timestamp_ms = q.greatest;
        st = search(p, &q);
    }
    if (st)
        return st;
    start = atomic_load(&p->start); /* the batch may begin before it */
    st = partition_read(p, q.offset > start ? q.offset : start, 1, true, out);
    if (!st && out->runs_count == 0) /* the start has moved to the end */
        st = ST_NOT_FOUND;
    if (!st)
        *base_offset_out = q.offset;
    return st;
}

/* A merge during the search can hide segments from the search, or remove the batch that was found. */
enum status partition_search(struct partition *p, const struct store_search *wanted, int64_t *base_offset_out,
                             struct store_read *out) {
    assert(!wanted->format || wanted->timestamp_ms < INT64_MAX);

    for (;;) {
        const uint32_t merges_count = atomic_load(&p->merges_count);
        enum status st = find_time(p, wanted, base_offset_out, out);
        if (merges_count == atomic_load(&p->merges_count))
            return st;
        store_read_release(out);
    }
}

enum status partition_find_time(struct partition *p, int64_t from, int64_t timestamp_ms,
                                int64_t *base_offset_out, struct store_read *out) {
    const struct store_search wanted = {.from = from, .to = INT64_MAX, .timestamp_ms = timestamp_ms};
    return partition_search(p, &wanted, base_offset_out, out);
}

int64_t partition_written_since(struct partition *p, int64_t wall_ms, int64_t created_wall_ms) {
    int64_t offset = atomic_load(&p->end);

    for (bool is_later = true; is_later && offset > atomic_load(&p->start);) {
        pthread_mutex_lock(&p->lock);
        struct segment *s = partition_segment_at(p, offset - 1);
        s = s ? segment_ref(s) : NULL;
        pthread_mutex_unlock(&p->lock);

        int64_t written_ms = 0;
        is_later = s && (segment_written_ms(s, &written_ms) || written_ms >= wall_ms - FILE_TIME_LAG_MS ||
                         written_ms < created_wall_ms - FILE_TIME_LAG_MS);
        offset = is_later ? s->base_offset : offset;
        segment_unref(s);
    }
    return offset;
}
