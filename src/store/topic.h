/* Topics in memory, with their partitions and settings, and the registry that finds them. No lock here is held over I/O. */
#ifndef STORE_TOPIC_H
#define STORE_TOPIC_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/base.h"
#include "base/mem.h"
#include "store/catalog/catalog.h"
#include "store/core/hash_table.h"
#include "store/segment.h"
#include "store/store.h"

/* A lock that prefers writers. Otherwise threads that read all the time could delay a change for ever. */
void fair_lock_init(pthread_rwlock_t *lock);

/* A name that a topic has or had. Its topic_info never changes, so it is read without a lock. */
struct topic_name {
    struct topic_info info;
    struct topic *topic;      /* borrowed */
    struct topic_name *older; /* owned: the previous name */
    bool hidden;              /* under the registry's lock: not the name yet, or the topic is being created */
    UT_hash_handle hh;        /* the registry's */
    size_t key_bytes;
    char key[]; /* four bytes of the stream id, then the name, terminated */
};

/* Old names and removed partitions live as long as their topic, because another thread may still read them. */
#define TOPIC_NAMES_MAX   10000 /* 4 MiB */
#define TOPIC_RETIRED_MAX 10000

struct topic {
    struct topic_number number;
    struct uuid id;
    struct log_env *env;
    _Atomic(struct topic_name *) name; /* owned, with the older ones */
    _Atomic int32_t refs;              /* one is the registry's */
    _Atomic bool deleted;
    pthread_mutex_t change_lock;   /* held while the topic grows, shrinks or is deleted, including file I/O */
    _Atomic int32_t names_count;   /* changed under the store's catalog_lock */
    int32_t stale_end;             /* under change_lock: removed partitions below this may have left files */
    bool has_stale_entries;        /* under change_lock: or entries in the journal */
    pthread_rwlock_t lock;         /* for the following */
    struct partition **partitions; /* owned */
    int32_t partitions_count;
    struct partition *retired; /* owned: removed by shrinking */
    _Atomic int32_t retired_count;
    struct store_setting *settings; /* owned; see settings_new */
    int32_t settings_count;
    _Atomic uint64_t settings_version;
    _Atomic int64_t appended_records, appended_bytes, read_bytes; /* since the start */
    _Atomic uint64_t turns_count;                                 /* topic_next_turn */
    struct segment_limits segment_limits;                         /* from the settings */
    UT_hash_handle by_id, by_number;                              /* the registry's */
};

struct stream_name {
    struct stream *stream; /* borrowed */
    bool hidden;           /* not its name yet */
    UT_hash_handle hh;
    int32_t len;
    char text[]; /* terminated */
};

/* Changed under both the store's catalog_lock and the registry's lock, so it can be read under either. */
struct stream {
    uint32_t id;
    uint32_t next_topic_id;       /* only under catalog_lock */
    _Atomic int32_t topics_count; /* changed under catalog_lock alone */
    int64_t created_us;
    uint64_t created_change;
    struct stream_name *name; /* owned */
    UT_hash_handle by_id;
};

struct registry {
    pthread_rwlock_t lock;
    struct topic_name *topics;        /* by name */
    struct topic *by_id, *by_number;  /* owned, one reference */
    struct stream_name *stream_names; /* by name */
    struct stream *streams;           /* owned */
};

/* A name for a topic like info. NULL: out of memory. */
MUST_USE struct topic_name *topic_name_new(const struct topic_info *info, struct str name);
/* A topic with one reference, the caller's. info has no name yet; the name is copied. NULL: out of memory. */
MUST_USE struct topic *topic_new(struct log_env *env, const struct topic_info *info, struct str name);
/* Take over settings from settings_new, as the next version. */
void topic_settings_replace(struct topic *t, struct store_setting *settings, int32_t count);
/* Derive segment_limits from the settings of the topic and of the store. With the store's catalog_lock. */
void topic_limits_update(struct topic *t);
/* As topic_settings_copy, for any list. */
MUST_USE enum status settings_copy(const struct store_setting *from, int32_t count, struct arena *a,
                                   int32_t more, struct store_topic_settings *out);
/* Create more partitions. They are visible after topic_partitions_show, or freed by topic_partitions_drop. ST_NO_MEMORY. */
MUST_USE enum status topic_partitions_prepare(struct topic *t, int32_t partitions_count,
                                              struct partition ***out);
void topic_partitions_show(struct topic *t, struct partition **partitions, int32_t partitions_count);
void topic_partitions_drop(struct topic *t, struct partition **partitions, int32_t partitions_count);
/* Remove partitions from the end. They live as long as the topic. */
void topic_partitions_retire(struct topic *t, int32_t partitions_count);

/* ---- registry.c, and the functions of store.h that find streams and topics ---- */

void registry_init(struct registry *r);
void registry_release(struct registry *r);

/* For callers with the store's catalog_lock. NULL: no such stream. */
struct stream *registry_stream(struct registry *r, struct str name);
struct stream *registry_stream_by_id(struct registry *r, uint32_t id);
uint32_t registry_streams_count(struct registry *r);

/* Add a stream. It is hidden until registry_stream_show. ST_NO_MEMORY. */
MUST_USE enum status registry_stream_add(struct registry *r, const struct stream_info *info,
                                         uint32_t next_topic_id, struct stream **out);
void registry_stream_remove(struct registry *r, struct stream *s);
/* Add a new name for a stream. It is hidden until registry_stream_show, which removes the old one. ST_NO_MEMORY. */
MUST_USE enum status registry_stream_name_add(struct registry *r, struct stream *s, struct str name,
                                              struct stream_name **out);
void registry_stream_name_remove(struct registry *r, struct stream_name *n);
void registry_stream_show(struct registry *r, struct stream_name *n);

/* Add a topic. It is hidden until registry_show. Takes over the caller's reference on ST_OK. ST_NO_MEMORY. */
MUST_USE enum status registry_add(struct registry *r, struct topic *t);
void registry_remove(struct registry *r, struct topic *t);
/* Add a new name for a topic. It is hidden until registry_show, which replaces the old one. ST_NO_MEMORY: n still belongs to the caller. */
MUST_USE enum status registry_name_add(struct registry *r, struct topic *t, struct topic_name *n);
void registry_name_remove(struct registry *r, struct topic_name *n);
void registry_show(struct registry *r, struct topic_name *n); /* the topic's first name, or a new one */
#endif
