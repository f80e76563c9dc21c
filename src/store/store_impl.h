/* struct store, for the files that implement store.h. Take locks in this order: a topic's change_lock, catalog_lock, the registry's lock, a topic's lock. */
#ifndef STORE_STORE_IMPL_H
#define STORE_STORE_IMPL_H

#include <pthread.h>

#include "base/base.h"
#include "store/catalog/catalog.h"
#include "store/core/run_file.h"
#include "store/journal.h"
#include "store/segment.h"
#include "store/store.h"
#include "store/topic.h"

struct offsets;

/* The latest changes. Change n is at n % STORE_CHANGES_MAX. */
struct change_list {
    pthread_mutex_t lock;                         /* for the rest; taken last */
    uint64_t oldest, newest;                      /* changed with catalog_lock as well */
    struct store_change *ring[STORE_CHANGES_MAX]; /* owned; NULL: not used yet */
};

struct store {
    struct log_env env;
    char *data_dir; /* owned */
    int lock_fd;
    pthread_mutex_t catalog_lock; /* held over the catalog's I/O: one change at a time */
    struct catalog *catalog;
    struct registry registry;
    struct offsets *offsets; /* owned; committed offsets */
    struct journal journal;
    struct change_list changes;
    _Atomic int64_t parts_count; /* topic_parts of all topics; changed under catalog_lock */
    int32_t leftovers_removed;
    bool accepts_loss;            /* the start has found the file accept-loss */
    _Atomic bool is_paused;       /* store_is_paused */
    int64_t copied_changes_count; /* of the catalog's copy; 0: not checked in this run */
    struct run_file run;
    _Atomic int32_t unrewound_count; /* partitions whose commits are not compared with their logs yet */
    int64_t stale_commits_until_ms;  /* see store_offset_check; 0: the last run has stopped in order */
    struct {
        bool are_valid; /* otherwise the next save deletes all rows first */
        bool has_boot_file, were_dropped;
    } members; /* of store_members.c; under catalog_lock */
};

/*
 * store_members.c, during the start. store_members_open decides by env.last_run whether the stored members are
 * valid. store_members_drop makes them invalid, durably.
 */
MUST_USE enum status store_members_open(struct store *s);
MUST_USE enum status store_members_drop(struct store *s);

/* store_catalog.c, with the folder locked: check and open the catalog. Statuses as store_open. */
MUST_USE enum status store_catalog_open(struct store *s, struct store_error *error);

/* Call this while the catalog is not open yet, or before it is closed, which removes catalog.db-wal. */
MUST_USE enum status end_run(struct store *s, enum run_state state);

/* Lock the catalog for one call. */
static inline struct catalog *store_lock(struct store *s) {
    pthread_mutex_lock(&s->catalog_lock);
    return s->catalog;
}
static inline enum status store_unlock(struct store *s, enum status st) {
    if (!catalog_is_in_doubt(s->catalog))
        atomic_store(&s->env.is_deletion_in_doubt, false);
    pthread_mutex_unlock(&s->catalog_lock);
    return st;
}

/* Names and partitions that a topic keeps in memory, including old ones. With catalog_lock. */
static inline int64_t topic_parts(const struct topic *t) {
    return (int64_t)t->names_count + t->partitions_count + t->retired_count;
}

/* store_changes.c: record a change. With catalog_lock, and after the change is visible, because clients read the new state when they hear of it. */
void store_changed_stream(struct store *s, enum store_change_kind kind, const struct stream_info *stream);
void store_changed_topic(struct store *s, enum store_change_kind kind, const struct topic *t,
                         int32_t partitions_before);
uint64_t store_changes_next(const struct store *s); /* the number of the next change; with catalog_lock */
void change_list_init(struct change_list *list);
void change_list_release(struct change_list *list);

#define NAME_BYTES_MAX 255 /* Iggy's limit for streams and topics; Kafka's is 249 */
bool store_name_is_possible(struct str name);

/* A topic with its partitions that is not in the registry yet. ST_NO_MEMORY. */
MUST_USE enum status store_topic_make(struct store *s, const struct catalog_topic *row, struct topic **out);

/* Remove the folders of a topic's partitions from <= i < to, or the topic's folder (from -1), durably. any_out: whether there was one. */
MUST_USE enum status store_files_remove(struct store *s, struct topic_number number, int32_t from, int32_t to,
                                        bool *any_out);

/* Write the text of an error, and return st. */
MUST_USE enum status store_refuse(struct store_error *error, enum status st, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* As store_refuse, with the text "FOLDER: doing: cause". */
MUST_USE enum status refuse_folder(struct store *s, struct store_error *error, enum status st,
                                   const char *doing);

/* Identifies the boot of the machine; never 0. */
uint64_t store_boot_hash(void);
#endif
