#include "store/topic.h"

#include <stdlib.h>

#include "store/partition.h"

void fair_lock_init(pthread_rwlock_t *lock) {
    pthread_rwlockattr_t attr;
    pthread_rwlockattr_init(&attr);
    pthread_rwlockattr_setkind_np(&attr, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(lock, &attr);
    pthread_rwlockattr_destroy(&attr);
}

struct topic_name *topic_name_new(const struct topic_info *info, struct str name) {
    size_t len = (size_t)name.len;
    struct topic_name *n = mem_take_zeroed(1, sizeof *n + sizeof info->stream_id + len + 1);
    if (!n)
        return NULL;
    n->key_bytes = sizeof info->stream_id + len;
    memcpy(n->key, &info->stream_id, sizeof info->stream_id);
    memcpy(n->key + sizeof info->stream_id, name.ptr, len);
    n->info = *info;
    n->info.name = n->key + sizeof info->stream_id;
    n->info.name_str = (struct str){n->info.name, name.len};
    return n;
}

struct topic *topic_new(struct log_env *env, const struct topic_info *info, struct str name) {
    struct topic *t = mem_take_zeroed(1, sizeof *t);
    struct topic_name *n = topic_name_new(info, name);
    if (!t || !n) {
        mem_free(t);
        mem_free(n);
        return NULL;
    }
    n->topic = t;
    t->env = env;
    t->number = (struct topic_number){info->stream_id, info->topic_id};
    t->id = info->id;
    t->names_count = 1;
    atomic_init(&t->name, n);
    atomic_init(&t->refs, 1);
    atomic_init(&t->settings_version, 1);
    atomic_init(&t->segment_limits.bytes, env->settings.segment_bytes);
    atomic_init(&t->segment_limits.ms, env->settings.segment_ms);
    pthread_mutex_init(&t->change_lock, NULL);
    fair_lock_init(&t->lock);
    return t;
}

static void topic_free(struct topic *t) {
    for (int32_t i = 0; i < t->partitions_count; i++)
        partition_free(t->partitions[i]);
    mem_free(t->partitions);
    for (struct partition *p = t->retired, *next; p; p = next) {
        next = p->retired_next;
        partition_free(p);
    }
    for (struct topic_name *n = atomic_load(&t->name), *older; n; n = older) {
        older = n->older;
        mem_free(n);
    }
    mem_free(t->settings);
    pthread_mutex_destroy(&t->change_lock);
    pthread_rwlock_destroy(&t->lock);
    mem_free(t);
}

struct topic *topic_ref(struct topic *t) {
    atomic_fetch_add(&t->refs, 1);
    return t;
}

void topic_unref(struct topic *t) {
    if (t && atomic_fetch_sub(&t->refs, 1) == 1)
        topic_free(t);
}

const struct topic_info *topic_info(const struct topic *t) {
    return &atomic_load(&t->name)->info;
}

void topic_add_appended(struct topic *t, struct topic_appended more) {
    atomic_fetch_add_explicit(&t->appended_records, more.records, memory_order_relaxed);
    atomic_fetch_add_explicit(&t->appended_bytes, more.bytes, memory_order_relaxed);
}

struct topic_appended topic_appended(const struct topic *t) {
    return (struct topic_appended){atomic_load(&t->appended_records), atomic_load(&t->appended_bytes)};
}

void topic_add_read(struct topic *t, int64_t bytes) {
    atomic_fetch_add_explicit(&t->read_bytes, bytes, memory_order_relaxed);
}

uint32_t topic_next_turn(struct topic *t, uint32_t count) {
    assert(count > 0);
    return (uint32_t)(atomic_fetch_add_explicit(&t->turns_count, 1, memory_order_relaxed) % count);
}

int64_t topic_read_bytes(const struct topic *t) {
    return atomic_load(&t->read_bytes);
}

bool topic_deleted(const struct topic *t) {
    return atomic_load(&t->deleted);
}

/* Readers of a const topic need its lock, too. */
static pthread_rwlock_t *lock_of(const struct topic *t) {
    return &((struct topic *)(uintptr_t)t)->lock;
}

int32_t topic_partitions_count(const struct topic *t) {
    pthread_rwlock_rdlock(lock_of(t));
    int32_t count = t->partitions_count;
    pthread_rwlock_unlock(lock_of(t));
    return count;
}

struct partition *topic_partition(struct topic *t, int32_t index) {
    pthread_rwlock_rdlock(&t->lock);
    struct partition *p = index >= 0 && index < t->partitions_count ? t->partitions[index] : NULL;
    pthread_rwlock_unlock(&t->lock);
    return p;
}

/* The value of a setting, under the topic's lock. NULL: not set. */
static const char *find_setting(const struct store_setting *settings, int32_t count, const char *key) {
    for (int32_t i = 0; i < count; i++)
        if (strcmp(settings[i].key, key) == 0)
            return settings[i].value;
    return NULL;
}

bool topic_setting_is(const struct topic *t, const char *key, const char *value) {
    pthread_rwlock_rdlock(lock_of(t));
    const char *found = find_setting(t->settings, t->settings_count, key);
    bool is = found && strcmp(found, value) == 0;
    pthread_rwlock_unlock(lock_of(t));
    return is;
}

enum status settings_copy(const struct store_setting *from, int32_t count, struct arena *a, int32_t more,
                          struct store_topic_settings *out) {
    *out = (struct store_topic_settings){arena_take_array(a, struct store_setting, count + more), count, 0};
    enum status st = out->items ? ST_OK : ST_NO_MEMORY;
    for (int32_t i = 0; !st && i < count; i++) {
        out->items[i].key = arena_text(a, str_of(from[i].key)).ptr;
        out->items[i].value = arena_text(a, str_of(from[i].value)).ptr;
        if (!out->items[i].key || !out->items[i].value)
            st = ST_NO_MEMORY;
    }
    return st;
}

enum status topic_settings_copy(const struct topic *t, struct arena *a, int32_t more,
                                struct store_topic_settings *out) {
    pthread_rwlock_rdlock(lock_of(t));
    enum status st = settings_copy(t->settings, t->settings_count, a, more, out);
    out->version = atomic_load(&t->settings_version);
    pthread_rwlock_unlock(lock_of(t));
    return st;
}

uint64_t topic_settings_version(const struct topic *t) {
    return atomic_load(&t->settings_version);
}

void topic_settings_each(const struct topic *t, void (*fn)(void *user, const char *key, const char *value),
                         void *user) {
    pthread_rwlock_rdlock(lock_of(t));
    for (int32_t i = 0; i < t->settings_count; i++)
        fn(user, t->settings[i].key, t->settings[i].value);
    pthread_rwlock_unlock(lock_of(t));
}

static int64_t number_in(const struct store_setting *settings, int32_t count, const char *key,
                         int64_t otherwise) {
    const char *value = find_setting(settings, count, key);
    return value ? strtoll(value, NULL, 10) : otherwise;
}

void topic_limits_update(struct topic *t) {
    atomic_store(&t->segment_limits.bytes,
                 number_in(t->settings, t->settings_count, "segment.bytes", t->env->settings.segment_bytes));
    atomic_store(&t->segment_limits.ms,
                 number_in(t->settings, t->settings_count, "segment.ms", t->env->settings.segment_ms));
}

void topic_settings_replace(struct topic *t, struct store_setting *settings, int32_t count) {
    pthread_rwlock_wrlock(&t->lock);
    struct store_setting *old = t->settings;
    t->settings = settings;
    t->settings_count = count;
    topic_limits_update(t);
    atomic_fetch_add(&t->settings_version, 1);
    pthread_rwlock_unlock(&t->lock);
    mem_free(old);
}

/* Changes of a topic run one at a time, so the count is read without the lock. */
enum status topic_partitions_prepare(struct topic *t, int32_t partitions_count, struct partition ***out) {
    struct partition **all = mem_take_zeroed((size_t)partitions_count, sizeof(struct partition *));
    if (!all)
        return ST_NO_MEMORY;
    for (int32_t i = 0; i < partitions_count; i++) {
        all[i] = i < t->partitions_count ? t->partitions[i] : partition_new(t, i);
        if (!all[i]) {
            topic_partitions_drop(t, all, partitions_count);
            return ST_NO_MEMORY;
        }
    }
    *out = all;
    return ST_OK;
}

void topic_partitions_drop(struct topic *t, struct partition **partitions, int32_t partitions_count) {
    for (int32_t i = t->partitions_count; i < partitions_count; i++)
        partition_free(partitions[i]);
    mem_free(partitions);
}

void topic_partitions_show(struct topic *t, struct partition **partitions, int32_t partitions_count) {
    pthread_rwlock_wrlock(&t->lock);
    struct partition **old = t->partitions;
    t->partitions = partitions;
    t->partitions_count = partitions_count;
    pthread_rwlock_unlock(&t->lock);
    mem_free(old);
}

void topic_partitions_retire(struct topic *t, int32_t partitions_count) {
    pthread_rwlock_wrlock(&t->lock);
    while (t->partitions_count > partitions_count) {
        struct partition *p = t->partitions[--t->partitions_count];
        p->retired_next = t->retired;
        t->retired = p;
        t->retired_count++;
    }
    pthread_rwlock_unlock(&t->lock);
}
