/* A segment: a file of batches and its index. It is open while it is used, and stays open until too many others were used later (struct idle_segments). */
#ifndef STORE_SEGMENT_H
#define STORE_SEGMENT_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/counter.h"
#include "base/list.h"
#include "store/core/reserve.h"
#include "store/file_kinds.h"
#include "store/index.h"
#include "store/last_run.h"
#include "store/store.h"

#define SEALED_IDLE_MAX 64 /* with indexes of 32 MiB at 1 GiB a segment */

/* Open segments of a store that are not in use. Above max, the least recently used one is closed. */
struct idle_segments {
    struct link list; /* of struct segment.link, the least recently used first */
    int32_t count, max;
};

/* When a partition seals its active segment. The topic's settings may change while its partitions read this. */
struct segment_limits {
    _Atomic int64_t bytes; /* before an append that would exceed this */
    _Atomic int64_t ms;    /* when its first batch is older than this; <= 0: never */
};

/* What the partitions of a store share. */
struct log_env {
    struct store_settings settings; /* data_dir is owned by the store; now_wall_ms is set */
    int dir_fd;                     /* of the data folder */
    uint64_t boot;                  /* identifies the boot of the machine */
    struct last_run last_run;
    int32_t epoch;                   /* store_leader_epoch */
    struct counter retired_bytes;    /* store_retired_bytes */
    struct counter failed_reads;     /* store_failed_reads */
    _Atomic int32_t written_count;   /* partitions that exist, and have got an append in this run */
    _Atomic bool has_exceeded_files; /* that was once above files_max */
    struct reserve reserve;
    _Atomic bool is_deletion_in_doubt; /* no record is appended: see store_catalog_failed */
    pthread_mutex_t idle_lock; /* for the next line and some members of segments; never held over I/O */
    struct idle_segments idle_sealed, idle_active;
};

/* The offsets from the first to after the last batch of a format. end 0: there is none. */
struct format_span {
    int64_t first, end;
};

/* Where a segment has batches of each format. Appends and searches note that. */
struct segment_formats {
    int64_t known_end;           /* the spans include all batches before this offset */
    struct format_span spans[2]; /* Kafka's and Iggy's */
};

struct segment {
    struct log_env *env;
    const char *folder; /* borrowed from the partition */
    int64_t base_offset;
    _Atomic int32_t refs;
    _Atomic int64_t size_bytes;    /* of whole batches */
    _Atomic int64_t end_offset;    /* after the last record */
    _Atomic int64_t max_timestamp; /* INT64_MIN: no batch has one */
    /* Of the active segment: the positions before which it is synced, and before which it is journaled. */
    _Atomic int64_t synced_bytes, journaled_bytes;
    _Atomic bool times_known;         /* max_timestamp is set; for a sealed segment it is read when needed */
    _Atomic int64_t marked_kafka_end; /* from the index file of a sealed segment, once times_known */
    struct segment_formats formats;   /* under the partition's lock */
    /*
     * Held while the files are opened, so no thread opens the path of a segment that is in use. Also held over
     * a sync, because the kernel reports a failure to only one of two syncs.
     */
    pthread_mutex_t load_lock;
    _Atomic bool sync_has_failed; /* nobody knows what the disk has after synced_bytes */
    bool is_merged; /* the whole result of a merge: other files within its offsets are leftovers */
    bool
        is_replaced; /* by a merge, and in use from then on. The cleaner sets this under the partition's lock */
    /* under idle_lock: */
    int32_t users; /* calls between segment_use and segment_done */
    bool is_open, is_active;
    struct link link;
    int64_t
        closed_bytes; /* its size when it was last closed, also by another process; constant while in use */
    int fd;           /* while is_open; constant while there are users */
    /* As fd. An active segment always has its index, under its partition's lock, because the index file is older. */
    struct index index;
};

/* A closed segment with one reference. NULL: out of memory. */
MUST_USE struct segment *segment_new(struct log_env *env, const char *folder, int64_t base_offset);
struct segment *segment_ref(struct segment *s);
void segment_unref(struct segment *s); /* takes NULL */

/* With the partition's lock: note batches with the offsets from `first` to before `end`. */
void segment_note_format(struct segment *s, uint8_t format, int64_t first, int64_t end);
/* With that lock: an offset before which all its batches are Kafka's. */
int64_t segment_kafka_end(const struct segment *s);

void segment_path(const struct segment *s, enum file_kind file, char out[PARTITION_PATH_BYTES]);

/* Count and report a failed open or read. path: below the data directory. See on_read_failure. */
void log_env_read_failed(struct log_env *env, const char *path, enum status st, bool is_rebuilt);
void segment_read_failed(const struct segment *s, enum status st); /* the same for its log file */

/*
 * As index_load, for the segment's file. *is_unreadable_out: the file exists, but the disk or its permissions
 * prevent the read. That is reported, and the status is ST_CORRUPT. Other errors are file_lacks_resources.
 */
MUST_USE enum status segment_load_index(const struct segment *s, struct index *index_out,
                                        struct index_marks *marks_out, bool *is_unreadable_out);
void segment_remove_index(const struct segment *s);

/* Open the log file for appends, or only for reading if the data folder is read-only. ST_NOT_FOUND, ST_IO, ST_NO_MEMORY. */
MUST_USE enum status segment_open_log(const struct segment *s, int *fd_out, bool *read_only_out);

/* Make it the active segment. It takes over the open file and the index. */
void segment_activate(struct segment *s, int fd, struct index *index);
/* Make it a sealed segment. Its index file must be complete. */
void segment_seal(struct segment *s);
/* Write the index file of a sealed segment. After an error the index is built again when it is needed. */
void segment_save_index(const struct segment *s, const struct index *x, int64_t max_timestamp);

/*
 * Keep fd and index valid until segment_done. Opens a closed segment, and loads the index of a sealed one, or builds it from the log.
 * wait: whether the call may block. ST_AGAIN: it would; ST_NOT_FOUND: no such file; ST_IO; ST_NO_MEMORY
 */
MUST_USE enum status segment_use(struct segment *s, bool wait);
void segment_done(struct segment *s);

/*
 * Sync the active segment, which is in use. synced: the point up to which that was done before. Blocks.
 * After an error (file_status) the call can be repeated, unless it has set sync_has_failed.
 */
MUST_USE enum status segment_sync(struct segment *s, const struct index_point *synced);

/* The greatest timestamp. Blocks if it is not known yet. Errors as segment_use. */
MUST_USE enum status segment_max_timestamp(struct segment *s, int64_t *out);

/* When the log file was last written, by the wall clock. Blocks. ST_NOT_FOUND, ST_IO. */
MUST_USE enum status segment_written_ms(const struct segment *s, int64_t *out);

/*
 * The greatest timestamp for retention. If no batch has one (or only Kafka's -1), or the file cannot be read:
 * segment_written_ms.
 */
MUST_USE enum status segment_age_timestamp(struct segment *s, int64_t *out);

/* Remove both files. Readers can go on reading an open segment. */
void segment_remove_files(const struct segment *s);
#endif
