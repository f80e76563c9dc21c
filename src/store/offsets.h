/*
 * The store's committed offsets: the table in memory, the file, and their locks. The public calls are in store_offsets.h.
 *
 * Take locks in this order: write_lock, sync_lock, lock. Readers take only lock, which is never held over I/O. With write_lock the table can be read without lock.
 */
#ifndef STORE_OFFSETS_H
#define STORE_OFFSETS_H

#include <pthread.h>
#include <stdatomic.h>

#include "store/core/reserve.h"
#include "store/offsets/offsets_file.h"
#include "store/offsets/offsets_table.h"
#include "store/store_offsets.h"

struct offsets {
    int dir_fd;              /* borrowed from the store */
    struct reserve *reserve; /* borrowed */
    pthread_mutex_t
        write_lock; /* held over a change and its write; for file, rewriting, rewrite_bytes, ends_marked */
    pthread_mutex_t sync_lock; /* held over a sync; file is replaced with both locks */
    pthread_rwlock_t lock;     /* for the table */
    struct offset_table table;
    struct offsets_file file;        /* fd -1: created with the first change */
    _Atomic int64_t end;             /* file.end, for the sync */
    _Atomic int64_t written, synced; /* number of changes since the start */
    _Atomic int64_t synced_end;      /* position in the file up to which everything is synced */
    _Atomic bool closed; /* to changes until the next start, because nobody knows what is on disk */
    bool rewriting;
    bool is_unconfirmed;   /* the start had no space to write the file again from synced_end on */
    bool ends_marked;      /* the last entry says that everything before it was synced */
    int64_t rewrite_bytes; /* after a failed rewrite: the size at which to try again */
    int64_t memory_max;
    int64_t torn_bytes;
};

/*
 * Open the file in the reserve's folder, if it exists, and cut off an incomplete end. Offsets of deleted topics and partitions are removed, in case a crash
 * has interrupted the deletion. partitions_of: the number of a topic's partitions; 0: no such topic.
 * synced_bytes: so many are known to have been on stable storage.
 * ST_CORRUPT: damaged, or of a newer version; ST_IO, ST_READ_ONLY, ST_NO_MEMORY. All of them fill in reason.
 */
MUST_USE enum status offsets_open(struct reserve *reserve, int64_t synced_bytes,
                                  int32_t (*partitions_of)(void *user, const struct uuid *topic), void *user,
                                  struct offsets **out, char reason[OFFSETS_REASON_BYTES]);

void offsets_note_synced(struct offsets *o); /* sync, and say so in the file. Errors are ignored */
void offsets_close(struct offsets *o);       /* sync and close. Takes NULL */

/*
 * At a stop: writes the file again from memory if it has become corrupt, and logs the result. A failure or a
 * kill leaves the old file.
 */
void offsets_mend(struct offsets *o);

/* At a stop: whether every byte of the file is on stable storage. */
bool offsets_sync_all(struct offsets *o);

/* offsets_load.apply for a struct offset_table. ST_NO_MEMORY. */
MUST_USE enum status offsets_apply_change(void *user, const struct offsets_change *change);

/* Remove the offsets of deleted partitions, from number `first` on. If the file cannot be written, the next start does it again. */
void offsets_partitions_gone(struct offsets *o, const struct uuid *topic, int32_t first);

/* The same before partitions are added, and durably. Statuses as store_offsets_set. */
MUST_USE enum status offsets_partitions_new(struct offsets *o, const struct uuid *topic, int32_t first);

/* As store_offsets_set, with this share of the reserve. */
MUST_USE enum status offsets_set(struct offsets *o, const struct store_offset *offsets, int32_t count,
                                 enum reserve_share share);

/* ---- for offsets_rewrite.c ---- */

/* Replace the file by the finished OFFSETS_FILE_NEW, durably. Takes it over. With write_lock and sync_lock. */
MUST_USE enum status offsets_replace_file(struct offsets *o, struct offsets_file *with);
uint64_t offsets_seed(void);

/* Append the table's offsets, from its cursor on. lock, if not NULL, is held for one entry at a time. */
MUST_USE enum status offsets_copy_table(struct offset_table *table, pthread_rwlock_t *lock,
                                        struct offsets_file *to);

/* Whether most of the file is out of date. With write_lock. */
bool offsets_rewrite_is_due(const struct offsets *o);
/* Rewrite the file. The caller has set `rewriting`, and holds no lock. After an error it is tried again when the file has grown. */
void offsets_rewrite(struct offsets *o);
#endif
