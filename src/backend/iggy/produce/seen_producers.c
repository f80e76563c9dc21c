#include "backend/iggy/produce/seen_producers.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/logging.h"
#include "base/mem.h"

static int compare_seen(const void *key, const void *row) {
    const struct seen_key *a = key, *b = &((const struct seen_row *)row)->key;
    if (a->partition != b->partition)
        return a->partition < b->partition ? -1 : 1;
    return (a->producer > b->producer) - (a->producer < b->producer);
}

uint64_t seen_partition_key(struct str topic, int32_t partition) {
    return XXH3_64bits(topic.ptr, (size_t)topic.len) + (uint64_t)partition;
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

struct seen_row *seen_find(const struct seen_producers *s, struct seen_key key) {
    return sorted_find(&s->rows, compare_seen, &key);
}

/* The newest row stays, because the caller may just have taken it. */
static void rows_evict(struct seen_producers *s, int64_t now_ms, bool is_write) {
    for (struct link *l = s->recent.next; l != s->recent.prev; l = l->next) {
        struct seen_row *row = container_of(l, struct seen_row, link);
        if (row->uses_count > 0)
            continue;

        if (now_ms - row->active_ms < SEEN_ACTIVE_MS) {
            if (now_ms >= s->crowded_until_ms)
                log_line(LOG_WARN, "bridge", "too many idempotent producers: some are forgotten");
            s->crowded_until_ms = now_ms + SEEN_ACTIVE_MS;
            if (!is_write)
                return;
        }

        list_remove(l);
        sorted_take(&s->rows, sorted_place(&s->rows, compare_seen, &row->key), 1);
        mem_free(row);
        return;
    }
}

struct seen_row *seen_take(struct seen_producers *s, struct seen_key key, int64_t now_ms, bool is_write) {
    struct seen_row *row = seen_find(s, key);
    if (!row) {
        if (s->rows.count == SEEN_PRODUCERS_MAX)
            rows_evict(s, now_ms, is_write);
        if (s->rows.count < SEEN_PRODUCERS_MAX && !sorted_reserve(&s->rows, 1))
            row = mem_take_zeroed(1, sizeof *row);
        if (!row)
            return NULL;

        row->key = key;
        if (key.producer == 0)
            list_init(&row->waits);
        sorted_put(&s->rows, sorted_place(&s->rows, compare_seen, &key), row);
    }

    row->active_ms = now_ms;
    list_remove(&row->link);
    list_push_tail(&s->recent, &row->link);
    return row;
}

void seen_issue(struct seen_producers *s, int64_t id, int64_t term) {
    assert(id >= 0 && term > 0);
    if (s->issued_term != term)
        s->issued_count = 0;

    s->issued_term = term;
    s->issued_ids[s->issued_count++ % ISSUED_IDS_MAX] = id;
}

bool seen_was_issued(const struct seen_producers *s, int64_t id, int64_t term) {
    for (int64_t age = 1; age <= s->issued_count && age <= ISSUED_IDS_MAX; age++)
        if (s->issued_ids[(s->issued_count - age) % ISSUED_IDS_MAX] == id)
            return s->issued_term == term;
    return false;
}

void seen_wake(struct seen_row *partition, enum status st) {
    assert(partition->key.producer == 0);
    for (struct link *l; (l = list_pop_head(&partition->waits));)
        op_complete(&container_of(l, struct seen_wait, link)->op, st);
}

/* By id, and the last write first. */
static int compare_listed(const void *x, const void *y) {
    const struct seen_row *a = *(void *const *)x, *b = *(void *const *)y;
    if (a->producer.id != b->producer.id)
        return a->producer.id < b->producer.id ? -1 : 1;
    return (a->stored_us < b->stored_us) - (a->stored_us > b->stored_us);
}

enum status seen_producers_list(const struct seen_producers *s, struct str topic, const struct uuid *topic_id,
                                struct arena *a, struct backend_producers_part *part) {
    const uint64_t key = seen_partition_key(topic, part->partition);
    const size_t first = sorted_place(&s->rows, compare_seen, &(struct seen_key){key, 1});
    const size_t count = sorted_place(&s->rows, compare_seen, &(struct seen_key){key, UINT64_MAX}) - first;
    void **rows = arena_take_array(a, void *, count);
    struct backend_producer *all = arena_take_array(a, struct backend_producer, count);
    if (!rows || !all)
        return ST_NO_MEMORY;

    for (size_t i = 0; i < count; i++)
        rows[i] = s->rows.rows[first + i];
    qsort(rows, count, sizeof *rows, compare_listed);

    int32_t listed = 0;
    for (size_t i = 0; i < count; i++) {
        const struct seen_row *row = rows[i];
        if (uuid_equal(&row->topic_id, topic_id) && (listed == 0 || all[listed - 1].id != row->producer.id))
            all[listed++] = row->producer;
    }
    part->producers = all;
    part->producers_count = listed;
    return ST_OK;
}
