/* Changes of topics, in the catalog, the registry and the files. Memory is allocated before the catalog is written, and the change becomes visible after that. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/be.h"
#include "base/mem.h"
#include "store/core/file.h"
#include "store/offsets.h"
#include "store/partition.h"
#include "store/store_impl.h"
#include "store/store_limits.h"

/* ---- create ---- */

enum status store_topic_make(struct store *s, const struct catalog_topic *row, struct topic **out) {
    struct topic_info info = {.id = row->id,
                              .stream_id = row->number.stream_id,
                              .topic_id = row->number.topic_id,
                              .created_us = row->created_us};
    struct partition **partitions;
    struct topic *t = topic_new(&s->env, &info, row->name);
    enum status st = t ? topic_partitions_prepare(t, row->partitions_count, &partitions) : ST_NO_MEMORY;
    if (st) {
        topic_unref(t);
        return st;
    }
    topic_partitions_show(t, partitions, row->partitions_count);
    *out = t;
    return ST_OK;
}

/* A recreated topic gets another id, and so does a topic in another cluster. */
static struct uuid derive_id(const struct uuid *cluster, struct topic_number number, int64_t created_us) {
    uint8_t in[32];
    struct uuid id;
    memcpy(in, cluster->b, sizeof cluster->b);
    be_set(in + 16, 4, number.stream_id);
    be_set(in + 20, 4, number.topic_id);
    be_set(in + 24, 8, (uint64_t)created_us);
    XXH128_canonicalFromHash((XXH128_canonical_t *)(void *)id.b, XXH3_128bits(in, sizeof in));
    if (uuid_is_zero(&id))
        id.b[15] = 1;
    return id;
}

/* The stream's next topic number. A number whose folder exists is skipped: after the catalog was replaced by an old copy, the folder belongs to another topic. */
static enum status next_number(const struct store *s, const struct stream *stream, uint32_t *out) {
    char path[64];
    for (*out = stream->next_topic_id;; ++*out) {
        snprintf(path, sizeof path, "topics/%u/%u", stream->id, *out);
        if (faccessat(s->env.dir_fd, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0)
            return errno == ENOENT || errno == ENOTDIR ? ST_OK : file_status(errno);
    }
}

static enum status create_locked(struct store *s, const struct store_topic_new *topic, struct topic **out) {
    struct stream *stream = registry_stream(&s->registry, topic->stream);
    if (!stream)
        return ST_NOT_FOUND;
    struct topic *t = store_topic_in(s, stream->id, topic->name);
    topic_unref(t);
    if (t)
        return ST_EXISTS;
    if (limit_is_exceeded(&store_parts_limit, s->parts_count + 1 + topic->partitions_count,
                          LNAME("topic", topic->name)))
        return ST_POLICY;

    uint32_t number;
    enum status st = next_number(s, stream, &number);
    if (st)
        return st;

    struct catalog_topic row = {
        .number = {stream->id, number},
        .name = topic->name,
        .partitions_count = topic->partitions_count,
        .created_us = s->env.settings.now_wall_ms() * 1000,
    };
    row.id = derive_id(&topic->cluster, row.number, row.created_us);
    st = store_topic_make(s, &row, &t);
    if (st)
        return st;
    atomic_load(&t->name)->info.created_change = store_changes_next(s);
    struct store_setting *settings = settings_new(topic->settings, topic->settings_count);
    if (settings)
        topic_settings_replace(t, settings, topic->settings_count);
    st = settings ? registry_add(&s->registry, t) : ST_NO_MEMORY;
    if (st) {
        topic_unref(t);
        return st;
    }
    st = catalog_topic_add(s->catalog, &row, topic->settings, topic->settings_count);
    if (st) {
        registry_remove(&s->registry, t);
        return st;
    }
    stream->next_topic_id = row.number.topic_id + 1;
    stream->topics_count++;
    s->parts_count += topic_parts(t);
    if (out)
        *out = topic_ref(t);
    registry_show(&s->registry, atomic_load(&t->name));
    store_changed_topic(s, STORE_TOPIC_CREATED, t, 0);
    return ST_OK;
}

enum status store_topic_create(struct store *s, const struct store_topic_new *topic, struct topic **out) {
    if (!store_name_is_possible(topic->name))
        return ST_BAD_NAME;
    if (topic->partitions_count < 0)
        return ST_INVALID;
    store_lock(s);
    return store_unlock(s, create_locked(s, topic, out));
}

/* ---- delete ---- */

/* The next start may find the deletion committed, and would delete records that were acknowledged since. */
static enum status deletion_failed(struct store *s, enum status st) {
    atomic_store(&s->env.is_deletion_in_doubt, catalog_is_in_doubt(s->catalog));
    return st;
}

static enum status delete_locked(struct store *s, struct topic *t) {
    if (topic_deleted(t))
        return ST_NOT_FOUND;
    enum status st = catalog_topic_remove(s->catalog, t->number);
    if (st)
        return deletion_failed(s, st);
    atomic_store(&t->deleted, true);
    registry_stream_by_id(&s->registry, t->number.stream_id)->topics_count--;
    s->parts_count -= topic_parts(t);
    registry_remove(&s->registry, t);
    store_changed_topic(s, STORE_TOPIC_DELETED, t, t->partitions_count);
    return ST_OK;
}

/* The topic is deleted even if its files cannot be removed. The next start removes the rest. */
static void delete_files(struct store *s, struct topic *t) {
    bool any;
    struct catalog_leftover row = {t->number, -1};
    int32_t count = topic_partitions_count(t);
    for (int32_t i = 0; i < count; i++)
        partition_delete(topic_partition(t, i));
    offsets_partitions_gone(s->offsets, &t->id, 0);
    if (store_files_remove(s, t->number, -1, 0, &any))
        return;
    (void)store_unlock(s, catalog_leftovers_done(store_lock(s), &row, 1));
}

enum status store_topic_delete(struct store *s, struct topic *t) {
    pthread_mutex_lock(&t->change_lock);
    store_lock(s);
    enum status st = store_unlock(s, delete_locked(s, t));
    if (!st)
        delete_files(s, t);
    pthread_mutex_unlock(&t->change_lock);
    return st;
}

/* ---- change ---- */

static enum status rename_locked(struct store *s, struct topic *t, struct str name) {
    if (topic_deleted(t))
        return ST_NOT_FOUND;
    if (str_equal(topic_info(t)->name_str, name))
        return ST_OK;
    struct topic *other = store_topic_in(s, t->number.stream_id, name);
    topic_unref(other);
    if (other)
        return ST_EXISTS;
    const struct log_field subject = LNAME("topic", topic_info(t)->name_str);
    if (limit_is_exceeded(&store_names_limit, t->names_count + 1, subject) ||
        limit_is_exceeded(&store_parts_limit, s->parts_count + 1, subject))
        return ST_POLICY;
    struct topic_name *n = topic_name_new(topic_info(t), name);
    if (!n)
        return ST_NO_MEMORY;
    enum status st = registry_name_add(&s->registry, t, n);
    if (st) {
        mem_free(n);
        return st;
    }
    st = catalog_topic_rename(s->catalog, t->number, name);
    if (st) {
        registry_name_remove(&s->registry, n);
        return st;
    }
    registry_show(&s->registry, n);
    store_changed_topic(s, STORE_TOPIC_CHANGED, t, t->partitions_count);
    t->names_count++;
    s->parts_count++;
    return ST_OK;
}

enum status store_topic_rename(struct store *s, struct topic *t, struct str name) {
    if (!store_name_is_possible(name))
        return ST_BAD_NAME;
    store_lock(s);
    return store_unlock(s, rename_locked(s, t, name));
}

static enum status grow_locked(struct store *s, struct topic *t, int32_t partitions_count) {
    struct partition **partitions;
    int32_t before = t->partitions_count;
    if (topic_deleted(t))
        return ST_NOT_FOUND;
    const struct log_field subject = LNAME("topic", topic_info(t)->name_str);
    if (limit_is_exceeded(&store_retired_limit, t->retired_count, subject) ||
        limit_is_exceeded(&store_parts_limit, s->parts_count + partitions_count - before, subject))
        return ST_POLICY;
    enum status st = topic_partitions_prepare(t, partitions_count, &partitions);
    if (st)
        return st;
    st = catalog_topic_grow(s->catalog, t->number, partitions_count);
    if (st) {
        topic_partitions_drop(t, partitions, partitions_count);
        return st;
    }
    topic_partitions_show(t, partitions, partitions_count);
    store_changed_topic(s, STORE_TOPIC_RESIZED, t, before);
    s->parts_count += partitions_count - before;
    return ST_OK;
}

enum status store_topic_grow(struct store *s, struct topic *t, int32_t partitions_count) {
    pthread_mutex_lock(&t->change_lock);
    bool any;
    enum status st = topic_deleted(t)                          ? ST_NOT_FOUND
                     : partitions_count <= t->partitions_count ? ST_INVALID
                                                               : ST_OK;
    if (!st && t->stale_end > t->partitions_count) { /* new partitions would use old files as their data */
        st = store_files_remove(s, t->number, t->partitions_count, t->stale_end, &any);
        t->stale_end = st ? t->stale_end : 0;
    }
    if (!st && t->has_stale_entries) { /* a replay would copy their records to the new partitions */
        st = journal_empty(s);
        t->has_stale_entries = st != ST_OK;
    }
    if (!st)
        st = offsets_partitions_new(s->offsets, &t->id, t->partitions_count);
    if (!st) {
        store_lock(s);
        st = store_unlock(s, grow_locked(s, t, partitions_count));
    }
    pthread_mutex_unlock(&t->change_lock);
    return st;
}

static enum status shrink_locked(struct store *s, struct topic *t, int32_t partitions_count) {
    int32_t before = t->partitions_count;
    if (topic_deleted(t))
        return ST_NOT_FOUND;
    if (partitions_count < 0 || partitions_count >= before)
        return ST_INVALID;
    enum status st = catalog_topic_shrink(s->catalog, t->number, before, partitions_count);
    if (st)
        return deletion_failed(s, st);
    topic_partitions_retire(t, partitions_count);
    store_changed_topic(s, STORE_TOPIC_RESIZED, t, before);
    return ST_OK;
}

/* The partitions are deleted even if their files cannot be removed. The rest is removed before the topic grows, or at the next start. */
static void shrink_files(struct store *s, struct topic *t, int32_t before) {
    bool any;
    int32_t after = t->partitions_count;
    struct partition *p = t->retired;
    for (int32_t i = after; i < before; i++, p = p->retired_next)
        partition_delete(p);
    offsets_partitions_gone(s->offsets, &t->id, after);
    t->has_stale_entries = true;
    if (t->stale_end < before)
        t->stale_end = before;
    if (store_files_remove(s, t->number, after, t->stale_end, &any))
        return;
    t->stale_end = 0;
    (void)store_unlock(s, catalog_partitions_done(store_lock(s), t->number));
}

enum status store_topic_shrink(struct store *s, struct topic *t, int32_t partitions_count) {
    pthread_mutex_lock(&t->change_lock);
    int32_t before = t->partitions_count;
    store_lock(s);
    enum status st = store_unlock(s, shrink_locked(s, t, partitions_count));
    if (!st)
        shrink_files(s, t, before);
    pthread_mutex_unlock(&t->change_lock);
    return st;
}

enum status store_topic_set(struct store *s, struct topic *t, const struct store_topic_settings *settings) {
    struct store_setting *copy = settings_new(settings->items, settings->count);
    if (!copy)
        return ST_NO_MEMORY;
    pthread_mutex_lock(&s->catalog_lock);
    enum status st = topic_deleted(t)                                 ? ST_NOT_FOUND
                     : topic_settings_version(t) != settings->version ? ST_AGAIN
                                                                      : ST_OK;
    if (!st)
        st = catalog_topic_set(s->catalog, t->number, settings->items, settings->count);
    if (!st) {
        topic_settings_replace(t, copy, settings->count);
        store_changed_topic(s, STORE_TOPIC_CHANGED, t, t->partitions_count);
    }
    pthread_mutex_unlock(&s->catalog_lock);
    if (st)
        mem_free(copy);
    return st;
}

struct topic *store_topic_find(struct store *s, struct str stream, struct str name) {
    struct stream_info found;
    return store_stream_by_name(s, stream, &found) ? store_topic_in(s, found.id, name) : NULL;
}

/* ---- defaults ---- */

/* Streams and topics are numbered from 1. */
static const struct topic_number no_topic = {0, 0};

enum status store_defaults_get(struct store *s, struct arena *a, int32_t more,
                               struct store_topic_settings *out) {
    struct store_setting *rows = NULL;
    int32_t count = 0;
    enum status st = store_unlock(s, catalog_settings_get(store_lock(s), no_topic, &rows, &count));
    if (!st)
        st = settings_copy(rows, count, a, more, out);
    mem_free(rows);
    return st;
}

enum status store_defaults_set(struct store *s, const struct store_topic_settings *settings) {
    return store_unlock(s, catalog_topic_set(store_lock(s), no_topic, settings->items, settings->count));
}

void store_segment_defaults(struct store *s, int64_t segment_bytes, int64_t segment_ms) {
    pthread_mutex_lock(&s->catalog_lock);
    s->env.settings.segment_bytes = segment_bytes;
    s->env.settings.segment_ms = segment_ms;

    for (struct topic *t = s->registry.by_id; t; t = t->by_id.next)
        topic_limits_update(t);
    pthread_mutex_unlock(&s->catalog_lock);
}
