#include "store/rewind.h"

#include <assert.h>

#include "base/clock.h"
#include "base/mem.h"
#include "store/offsets.h"
#include "store/partition.h"
#include "store/store_impl.h"

/*
 * For so long after the start, a commit may be a position from before the crash: twice Kafka's default
 * max.poll.interval.ms. The time is limited because some clients send the same epoch with every commit.
 */
#define STALE_COMMITS_MS ((int64_t)10 * 60 * 1000)

/* The start opens so many partitions with commits. The others are opened when their commits are read. */
#define OPENED_AT_START_MAX 200

int64_t end_known_from(const struct store_offset *o) {
    return o->kind == STORE_OFFSET_UNCHECKED ? 0 : o->offset + (o->kind == STORE_OFFSET_LAST_READ);
}

static enum status note_commit(void *store, const struct store_offset *o) {
    struct topic *t = store_topic_by_id(store, &o->topic);
    struct partition *p = t ? topic_partition(t, o->partition) : NULL;
    if (p && p->committed_end < end_known_from(o))
        p->committed_end = end_known_from(o);
    topic_unref(t);
    return ST_OK;
}

bool rewind_all(struct store *s) {
    const struct last_run *last = &s->env.last_run;
    for (const struct offset_owner *owner = s->offsets->table.owners; owner; owner = owner->hh.next)
        (void)offset_owner_each(owner, note_commit, s);

    /* After an error the partition stays closed, and its next use tries again. */
    bool has_moved = false;
    int32_t count = last->list.holds && !last->may_lack_end ? OPENED_AT_START_MAX : 0;
    for (const struct topic *t = s->registry.by_number; t; t = t->by_number.next)
        for (int32_t i = 0; i < t->partitions_count; i++)
            if (t->partitions[i]->committed_end > 0) {
                atomic_fetch_add(&s->unrewound_count, 1);
                if (count++ < OPENED_AT_START_MAX)
                    (void)partition_ensure_open(t->partitions[i]);
                has_moved |= atomic_load(&t->partitions[i]->rewound_count) > 0;
            }
    if (last->may_lack_end)
        s->stale_commits_until_ms = clock_ms() + STALE_COMMITS_MS;
    return has_moved;
}

struct lost_commits {
    struct arena texts;
    struct store_offset *rows; /* owned */
    int32_t count, room;
};

/* With the lock of the table. */
static enum status find_lost(const struct offset_table *table, const struct partition *p,
                             struct lost_commits *lost) {
    for (const struct offset_owner *owner = table->owners; owner; owner = owner->hh.next) {
        struct store_offset o;
        const struct offset_node *node = offset_owner_find(owner, p->topic_id, p->index);
        if (!node)
            continue;
        offset_view(owner, node, &o);
        if (end_known_from(&o) <= partition_end(p))
            continue;

        o.owner = arena_text(&lost->texts, o.owner);
        o.metadata = o.metadata.len > 0 ? arena_text(&lost->texts, o.metadata) : STR("");
        if (o.owner.len < 0 || o.metadata.len < 0 || !MEM_RESERVE(lost->rows, lost->room, lost->count + 1))
            return ST_NO_MEMORY;
        lost->rows[lost->count++] = o;
    }
    return ST_OK;
}

enum status rewind_partition(struct partition *p) {
    struct store *s = container_of(p->env, struct store, env);
    struct lost_commits lost = {0};
    assert(!partition_is_open(p));
    if (p->committed_end <= partition_end(p))
        return ST_OK;
    p->may_have_lost = true;

    arena_init(&lost.texts, NULL, 0, SIZE_MAX);
    pthread_rwlock_rdlock(&s->offsets->lock);
    enum status st = find_lost(&s->offsets->table, p, &lost);
    pthread_rwlock_unlock(&s->offsets->lock);

    for (int32_t i = 0; !st && i < lost.count; i++) {
        struct store_offset *o = &lost.rows[i];
        o->offset = partition_end(p) - (o->kind == STORE_OFFSET_LAST_READ);
        st = o->offset < 0 ? store_offsets_remove(s, o->owner, &o->topic, o->partition, NULL)
                           : offsets_set(s->offsets, o, 1, RESERVE_ALL);
        atomic_fetch_add(&p->rewound_count, !st);
    }
    mem_free(lost.rows);
    arena_release(&lost.texts);
    return st ? st : store_offsets_sync(s);
}

void rewind_is_done(const struct partition *p) {
    if (p->committed_end > 0)
        atomic_fetch_sub(&container_of(p->env, struct store, env)->unrewound_count, 1);
}

bool store_offsets_are_checked(const struct store *s) {
    return atomic_load(&s->unrewound_count) == 0;
}

enum status store_offsets_check(struct store *s, const struct uuid *topic, int32_t partition) {
    struct topic *t = store_topic_by_id(s, topic);
    struct partition *p = t ? topic_partition(t, partition) : NULL;
    const enum status st = p && p->committed_end > 0 ? partition_ensure_open(p) : ST_OK;

    topic_unref(t);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

enum status store_offset_check(const struct store *s, struct partition *p, struct store_offset *o) {
    enum status st = partition_ensure_open(p);
    if (st)
        return st;

    int64_t end = partition_end(p);
    bool is_beyond = o->offset > end;
    if (clock_ms() < s->stale_commits_until_ms && atomic_load(&p->closed) != ST_CORRUPT) {
        bool is_old = o->leader_epoch >= 0 && o->leader_epoch < s->env.epoch;
        bool is_suspect = p->may_have_lost ? is_old || is_beyond : is_old && is_beyond && end > 0;
        int64_t survived = partition_epoch_end(p, is_old ? o->leader_epoch : s->env.epoch - 1);
        if (is_suspect && o->offset > survived)
            o->offset = survived;
    }

    o->kind = o->offset <= end ? STORE_OFFSET_NEXT : STORE_OFFSET_UNCHECKED;
    return ST_OK;
}
