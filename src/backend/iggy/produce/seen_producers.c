#include "backend/iggy/produce/seen_producers.h"

#include <pthread.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/list.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "wire/records.h"

struct seen_producer {
    struct seen_key key;
    struct link link;  /* in recent, unless a write is in flight */
    struct link waits; /* op.link; for the end of that write */

    uint64_t note; /* the number of its last stored batch, which has set the next two; 0: none */
    struct uuid topic_id;
    struct backend_producer producer;

    struct last_batches last;
    int64_t active_ms; /* of its last attempt; 0: none */
};

struct seen_producers {
    pthread_mutex_t lock;
    struct sorted rows; /* struct seen_producer *, by topic, partition, id and principal; owned */
    struct link recent; /* the longest inactive first */
    uint64_t notes_count;
    int64_t evicted_active_ms; /* active_ms of the row that was removed last */
};

static int compare_seen(const void *key, const void *row) {
    const struct seen_key *a = key, *b = &((const struct seen_producer *)row)->key;
    if (a->topic != b->topic)
        return a->topic < b->topic ? -1 : 1;
    if (a->partition != b->partition)
        return a->partition < b->partition ? -1 : 1;
    if (a->id != b->id)
        return a->id < b->id ? -1 : 1;
    return (a->principal > b->principal) - (a->principal < b->principal);
}

static uint64_t hash_of(struct str name) {
    return XXH3_64bits(name.ptr, (size_t)name.len);
}

bool seen_batch_of(struct str topic, struct str principal, const struct backend_append_part *part,
                   struct seen_batch *out) {
    struct batch b;
    if (batch_read(part->records, &b) || b.producer_id < 0 || b.base_sequence < 0)
        return false;

    *out = (struct seen_batch){.key = {hash_of(topic), hash_of(principal), b.producer_id, part->partition},
                               .attempt.range = {b.base_sequence, b.records_count, b.producer_epoch},
                               .crc = b.crc,
                               .max_timestamp = b.max_timestamp};
    return true;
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

/* ---- rows; with the lock ---- */

/* Finds or adds the row. Call row_put_back before the lock is released. NULL: no room, or no memory. */
static struct seen_producer *row_take(struct seen_producers *s, const struct seen_key *key) {
    struct seen_producer *row = sorted_find(&s->rows, compare_seen, key);
    if (row) {
        list_remove(&row->link);
        return row;
    }

    if (s->rows.count < SEEN_PRODUCERS_MAX) {
        row = sorted_reserve(&s->rows, 1) ? NULL : mem_take(sizeof *row);
    } else if (!list_empty(&s->recent)) {
        row = container_of(list_pop_head(&s->recent), struct seen_producer, link);
        assert(!row->last.writer && list_empty(&row->waits));
        s->evicted_active_ms = row->active_ms;
        sorted_take(&s->rows, sorted_place(&s->rows, compare_seen, &row->key), 1);
    }
    if (!row)
        return NULL;

    *row = (struct seen_producer){.key = *key};
    list_init(&row->waits);
    sorted_put(&s->rows, sorted_place(&s->rows, compare_seen, key), row);
    assert(s->rows.count <= SEEN_PRODUCERS_MAX);
    return row;
}

static void row_put_back(struct seen_producers *s, struct seen_producer *row) {
    if (row->last.writer)
        return;

    list_push_tail(&s->recent, &row->link);
    for (struct link *l; (l = list_pop_head(&row->waits));)
        op_complete(container_of(l, struct op, link), ST_OK);
}

/* ---- writes ---- */

enum attempt_verdict seen_producers_begin(struct seen_producers *s, struct seen_batch *batch, struct op *wait,
                                          struct written_batch *first_out) {
    assert(!batch->row);
    pthread_mutex_lock(&s->lock);
    struct seen_producer *row = row_take(s, &batch->key);
    const bool is_crowded =
        s->evicted_active_ms != 0 && batch->now_ms - s->evicted_active_ms < SEEN_ACTIVE_MS;
    if (row) {
        batch->attempt.may_overtake &= row->active_ms != 0 || !is_crowded;
        row->active_ms = batch->now_ms;
    }

    const enum attempt_verdict verdict =
        row ? last_batches_begin(&row->last, &batch->attempt, first_out) : ATTEMPT_WRITE;

    if (verdict == ATTEMPT_WRITE) {
        batch->row = row;
    } else if (verdict == ATTEMPT_WAIT && wait) {
        op_start(wait, NULL);
        list_push_tail(&row->waits, &wait->link);
    }

    if (row)
        row_put_back(s, row);
    pthread_mutex_unlock(&s->lock);
    return verdict;
}

void seen_producers_note(struct seen_producers *s, struct seen_batch *batch, const struct uuid *topic_id,
                         const struct backend_append_part *part) {
    const struct sequence_range range = batch->attempt.range;
    const struct written_batch written = {range,           batch->crc,      part->base_offset,
                                          part->append_ms, batch->first_id, .is_in_doubt = false};
    const int32_t last = (int32_t)(((int64_t)range.first + range.count - 1) & INT32_MAX);
    const int64_t timestamp_ms = part->append_ms >= 0 ? part->append_ms : batch->max_timestamp;

    pthread_mutex_lock(&s->lock);
    struct seen_producer *row = batch->row;
    if (row)
        last_batches_end(&row->last);
    else
        row = row_take(s, &batch->key);

    if (row && batch->attempt.writer) /* otherwise the server recognizes retries */
        last_batches_add(&row->last, &written, batch->attempt.connection);
    if (row) {
        row->note = ++s->notes_count;
        row->topic_id = *topic_id;
        row->producer = (struct backend_producer){batch->key.id, range.epoch, last, timestamp_ms};
        row_put_back(s, row);
    }
    pthread_mutex_unlock(&s->lock);
    batch->row = NULL;
}

void seen_producers_doubt(struct seen_producers *s, struct seen_batch *batch, int64_t from_offset,
                          int64_t append_ms) {
    const struct written_batch written = {
        batch->attempt.range,    batch->crc, from_offset, append_ms, batch->first_id, .is_in_doubt = true,
        .sent_ms = batch->now_ms};
    assert(from_offset >= 0);
    if (!batch->row)
        return;

    pthread_mutex_lock(&s->lock);
    last_batches_add(&batch->row->last, &written, batch->attempt.connection);
    pthread_mutex_unlock(&s->lock);
    seen_producers_cancel(s, batch);
}

void seen_producers_cancel(struct seen_producers *s, struct seen_batch *batch) {
    if (!batch->row)
        return;

    pthread_mutex_lock(&s->lock);
    last_batches_end(&batch->row->last);
    row_put_back(s, batch->row);
    pthread_mutex_unlock(&s->lock);
    batch->row = NULL;
}

void seen_producers_remove(struct seen_producers *s, const struct seen_key *key,
                           const struct written_batch *batch) {
    pthread_mutex_lock(&s->lock);
    struct seen_producer *row = sorted_find(&s->rows, compare_seen, key);
    if (row)
        last_batches_remove(&row->last, batch);
    pthread_mutex_unlock(&s->lock);
}

/* ---- the list ---- */

/* Returns the number of producers. An id that several principals have used is shown with its last batch. */
static int32_t rows_copy(const struct seen_producers *s, size_t first, size_t end,
                         const struct uuid *topic_id, struct backend_producer *out) {
    const struct seen_producer *shown = NULL;
    int32_t count = 0;

    for (size_t i = first; i < end; i++) {
        const struct seen_producer *row = s->rows.rows[i];
        const bool is_new = !shown || shown->key.id != row->key.id;
        if (row->note <= (is_new ? 0 : shown->note) || !uuid_equal(&row->topic_id, topic_id))
            continue;

        count += is_new;
        out[count - 1] = row->producer;
        shown = row;
    }
    return count;
}

enum status seen_producers_list(struct seen_producers *s, struct str topic, const struct uuid *topic_id,
                                struct arena *a, struct backend_producers_part *part) {
    assert(part->partition >= 0 && part->partition < INT32_MAX);
    const struct seen_key from = {.topic = hash_of(topic), .partition = part->partition};
    const struct seen_key until = {.topic = from.topic, .partition = part->partition + 1};

    pthread_mutex_lock(&s->lock);
    const size_t first = sorted_place(&s->rows, compare_seen, &from);
    const size_t end = sorted_place(&s->rows, compare_seen, &until);
    struct backend_producer *all = arena_take_array(a, struct backend_producer, end - first);
    const int32_t count = all ? rows_copy(s, first, end, topic_id, all) : 0;
    pthread_mutex_unlock(&s->lock);
    if (!all)
        return ST_NO_MEMORY;

    part->producers = all;
    part->producers_count = count;
    return ST_OK;
}
