/*
 * struct journal, for journal_write.c (blocks), journal_files.c (files and checkpoints) and journal_syncs.c.
 *
 * The files take turns. The writer owns the CURRENT one, and the checkpoint owns the ABSENT and CLOSED ones.
 * Either can claim a READY file, which has no valid block. journal_plan.h says how many files there are.
 *
 *   ABSENT <-> READY -> CURRENT -> no room, or a failed write -> CLOSED -> sync its partitions, rename -> READY
 *
 * Take locks in this order: a topic's change_lock, checkpoint_lock, write_lock or the lock of the syncs, those of
 * a partition, earlier_lock.
 */
#ifndef STORE_JOURNAL_H
#define STORE_JOURNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "store/journal/journal_index.h"
#include "store/journal/journal_plan.h"
#include "store/segment.h"
#include "store/store_journal.h"

#define JOURNAL_ENTRIES_MAX 1024 /* of a block */

struct journal_file {
    _Atomic int state; /* enum journal_state */
    int fd;            /* owned; -1: ABSENT */
    uint64_t seed;
    int32_t size_bytes;      /* all of them were written and synced once. Changes under checkpoint_lock */
    int32_t used_bytes;      /* by blocks with this seed */
    int32_t entries_count;   /* in these blocks */
    _Atomic int64_t used_ms; /* monotonic; when it was created, or last closed */
};

/* A segment in the block that is being filled. */
struct journaled_segment {
    struct segment *segment;     /* referenced */
    struct partition *partition; /* borrowed */
    int64_t end, end_offset;     /* the position and the offset after its entry */
};

/* The partitions that the running checkpoint syncs. Zeroed is empty, but for the lock. */
struct journal_syncs {
    pthread_rwlock_t lock; /* a helper reads; the checkpoint writes to begin and to end the syncs */
    struct partition *const *partitions; /* borrowed */
    int32_t count;
    _Atomic int32_t left_count; /* the last ones, which no thread has taken yet; may be negative */
    _Atomic int status;         /* enum status of the first sync that has failed */
    int error;                  /* file_last_error after that sync */
};

struct journal {
    struct journal_file files[JOURNAL_FILES_MAX];
    _Atomic int32_t usable_count;  /* at least the READY and CURRENT files */
    _Atomic bool is_wanted;        /* a partition could have used the journal */
    _Atomic bool has_news;         /* the plan may have changed since it was last made */
    _Atomic int64_t full_until_ms; /* monotonic; the disk counts as full before this time */

    /* A round lasts from the beginning of one checkpoint to that of the next. */
    _Atomic uint32_t round;
    _Atomic int32_t partitions_count; /* that have got entries in it */

    pthread_mutex_t write_lock;   /* held from store_journal_begin to the commit; for the next six */
    struct journal_file *current; /* NULL: no file is CURRENT */
    uint8_t *block;               /* in `memory`, aligned to a page; set before the first file is READY */
    int32_t block_used;           /* bytes, with the header */
    int32_t block_room;           /* bytes; 0: no file is CURRENT */
    int32_t segments_count;
    struct journaled_segment segments[JOURNAL_ENTRIES_MAX];

    pthread_mutex_t checkpoint_lock; /* held over a checkpoint; for the next four */
    uint8_t *memory;                 /* owned */
    int32_t last_partitions_count;   /* of the round before */
    bool is_growth_refused;          /* that was reported, and no file was added since */
    bool is_kept;                    /* the last checkpoint has found it needed for a repair */
    struct journal_syncs syncs;
    _Atomic int64_t retry_ms; /* monotonic; no checkpoint is due before this time */

    /* The files of earlier runs. No file is created until they are deleted. */
    pthread_rwlock_t earlier_lock; /* for the index, which only a checkpoint changes */
    struct journal_index earlier;
    _Atomic bool has_earlier;
    bool was_torn;              /* constant after journal_open */
    struct store_damage damage; /* constant after journal_open; no file name: none */
};

/* On zeroed memory. */
void journal_init(struct journal *j);
void journal_release(struct journal *j);

/* Read the files of earlier runs, after the topics are loaded. Statuses as file_status. */
MUST_USE enum status journal_open(struct store *s);

/*
 * Make all entries needless and invalid, durably: sync their partitions, and recycle or delete the files.
 * Statuses as store_journal_checkpoint.
 */
MUST_USE enum status journal_empty(struct store *s);

/* The same at the end of the run, but no file stays. ST_CORRUPT: a repair needs the files, so all stay. */
MUST_USE enum status journal_remove(struct store *s);

/* Write whole pages to a file. Blocks. Statuses as file_status. */
MUST_USE enum status journal_file_write(const struct journal_file *file, const void *pages, int32_t bytes,
                                        int32_t position);

/* With write_lock: the CURRENT file gets no more blocks. */
void journal_close_current(struct journal *j);

/*
 * With checkpoint_lock: sync the partitions, with any threads that call store_journal_help. Their topics must be
 * held. `between` may be NULL; otherwise this thread calls it before each sync. Statuses as partition_sync;
 * file_last_error is that of the thread whose sync has failed.
 */
MUST_USE enum status journal_sync_all(struct store *s, struct partition *const *partitions, int32_t count,
                                      void (*between)(struct store *s));

/*
 * journal_copies.c: read the records of all entries from their segments, before the journal's copy is deleted.
 * ST_CORRUPT: some are corrupt there, which is reported. After other errors, records count as whole.
 */
MUST_USE enum status journal_check_segments(struct store *s, const struct journal_index *x);

/* journal_index_apply for a segment of a partition that is being opened, with the files of earlier runs. */
MUST_USE enum status journal_replay(const struct partition *p, int64_t segment_base, int64_t from, int fd,
                                    int64_t *end_out);

/* The first offset of the partition's first segment from this offset on that has such entries. -1: none. */
int64_t journal_later_segment(const struct partition *p, int64_t from);
#endif
