#include "backend/iggy/produce/seen_producers.h"

#include <pthread.h>

#include "base/list.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "wire/records.h"

struct seen_producer {
    struct link link; /* in recent */
    struct uuid topic;
    int32_t partition;
    struct backend_producer producer;
};

struct seen_producers {
    pthread_mutex_t lock;
    struct sorted rows; /* struct seen_producer *, by topic, partition and id; owned */
    struct link recent; /* the longest inactive first */
};

static int compare_seen(const void *key, const void *row) {
    const struct seen_producer *a = key, *b = row;
    const int by_topic = memcmp(a->topic.b, b->topic.b, sizeof a->topic.b);
    if (by_topic != 0)
        return by_topic;
    if (a->partition != b->partition)
        return a->partition < b->partition ? -1 : 1;
    return (a->producer.id > b->producer.id) - (a->producer.id < b->producer.id);
}

enum status seen_producers_new(struct seen_producers **out) {
    struct seen_producers *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return ST_NO_MEMORY;

    pthread_mutex_init(&s->lock, NULL);
    list_init(&s->recent);
    *out = s;
    return ST_OK;
}

void seen_producers_free(struct seen_producers *s) {
    if (!s)
        return;

    for (size_t i = 0; i < s->rows.count; i++)
        mem_free(s->rows.rows[i]);
    sorted_release(&s->rows);
    pthread_mutex_destroy(&s->lock);
    mem_free(s);
}

/* With the lock. The row at the place of key, to be filled in and put into `recent`. NULL: no memory. */
static struct seen_producer *row_take(struct seen_producers *s, const struct seen_producer *key) {
    struct seen_producer *row = sorted_find(&s->rows, compare_seen, key);
    if (row) {
        list_remove(&row->link);
        return row;
    }

    if (s->rows.count == SEEN_PRODUCERS_MAX) {
        row = container_of(list_pop_head(&s->recent), struct seen_producer, link);
        sorted_take(&s->rows, sorted_place(&s->rows, compare_seen, row), 1);
    } else if (sorted_reserve(&s->rows, 1) == ST_OK) {
        row = mem_take_zeroed(1, sizeof *row);
    }

    if (row)
        sorted_put(&s->rows, sorted_place(&s->rows, compare_seen, key), row);
    assert(s->rows.count <= SEEN_PRODUCERS_MAX);
    return row;
}

void seen_producers_note(struct seen_producers *s, const struct uuid *topic,
                         const struct backend_append_part *part) {
    struct batch b;
    if (batch_read(part->records, &b) || b.producer_id < 0 || b.base_sequence < 0)
        return;

    const int32_t last = (int32_t)(((int64_t)b.base_sequence + b.last_offset_delta) & INT32_MAX);
    const int64_t timestamp_ms = part->append_ms >= 0 ? part->append_ms : b.max_timestamp;
    const struct seen_producer seen = {.topic = *topic,
                                       .partition = part->partition,
                                       .producer = {b.producer_id, b.producer_epoch, last, timestamp_ms}};

    pthread_mutex_lock(&s->lock);
    struct seen_producer *row = row_take(s, &seen);
    if (row) {
        *row = seen;
        list_push_tail(&s->recent, &row->link);
    }
    pthread_mutex_unlock(&s->lock);
}

enum status seen_producers_list(struct seen_producers *s, const struct uuid *topic, struct arena *a,
                                struct backend_producers_part *part) {
    assert(part->partition >= 0 && part->partition < INT32_MAX);
    const struct seen_producer from = {.topic = *topic, .partition = part->partition};
    const struct seen_producer until = {.topic = *topic, .partition = part->partition + 1};

    pthread_mutex_lock(&s->lock);
    const size_t first = sorted_place(&s->rows, compare_seen, &from);
    const size_t count = sorted_place(&s->rows, compare_seen, &until) - first;
    struct backend_producer *all = arena_take_array(a, struct backend_producer, count);
    for (size_t i = 0; all && i < count; i++)
        all[i] = ((const struct seen_producer *)s->rows.rows[first + i])->producer;
    pthread_mutex_unlock(&s->lock);
    if (!all)
        return ST_NO_MEMORY;

    part->producers = all;
    part->producers_count = (int32_t)count;
    return ST_OK;
}
