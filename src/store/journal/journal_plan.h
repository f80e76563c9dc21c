/*
 * When the journal needs a checkpoint, one more file, or one file less. No I/O; any thread.
 *
 * A checkpoint syncs each written partition once. So the more partitions are written, the more bytes the journal
 * collects before it, and it needs room for as many again while the checkpoint runs.
 */
#ifndef STORE_JOURNAL_PLAN_H
#define STORE_JOURNAL_PLAN_H

#include "store/journal/journal_format.h"

#define JOURNAL_FILES_MIN       2
#define JOURNAL_FILES_MAX       24 /* enough for JOURNAL_BYTES_MAX, although the first files are small */
#define JOURNAL_FILE_BYTES_MIN  ((int32_t)1 << 20)
#define JOURNAL_BYTES_MAX       ((int64_t)512 << 20)
#define JOURNAL_PARTITION_BYTES ((int64_t)64 << 10) /* that a checkpoint serves for each sync */
#define JOURNAL_IDLE_MS         ((int64_t)60 * 1000)

enum journal_state { JOURNAL_ABSENT, JOURNAL_READY, JOURNAL_CURRENT, JOURNAL_CLOSED };

struct planned_file {
    enum journal_state state;
    int32_t size_bytes;
    int32_t used_bytes, entries_count; /* only if it is CLOSED */
    int64_t idle_ms;                   /* since it was created, or last closed */
};

/* The journal at one moment. */
struct journal_plan {
    struct planned_file files[JOURNAL_FILES_MAX];
    int32_t partitions_count;      /* that have got entries since the last checkpoint began */
    int32_t last_partitions_count; /* the same between the last two checkpoints */
    int64_t free_bytes;            /* of the disk; INT64_MAX: not known */
    bool is_disk_full;             /* a write has said so lately. free_bytes does not show a quota */
    bool is_growth_refused;        /* the last file that was needed could not be created */
};

enum journal_growth {
    GROWTH_NONE,     /* no file is needed, or the journal has its greatest size */
    GROWTH_DUE,      /* create a file */
    GROWTH_NO_SPACE, /* a file is needed, but would take too much of the free space */
};

/* Whether a journal with its first two files needs another one. *bytes_out: the size of that file. */
enum journal_growth journal_plan_growth(const struct journal_plan *plan, int32_t *bytes_out);

/* Whether the disk has the space for one of the first two files. */
bool journal_plan_may_begin(const struct journal_plan *plan);

/* Whether this CLOSED file doubles its size when it is recycled. */
bool journal_plan_doubles(const struct journal_plan *plan, int file);

/* A READY file that should be deleted. -1: none. */
int journal_plan_surplus(const struct journal_plan *plan);

/* Whether the CLOSED files should be recycled now. */
bool journal_plan_needs_checkpoint(const struct journal_plan *plan);
#endif
