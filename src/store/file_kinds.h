/*
 * The kinds of files in a partition's folder. Each name begins with an offset of 20 digits. What the files
 * contain: docs/internals/STORE.md. No I/O; any thread.
 */
#ifndef STORE_FILE_KINDS_H
#define STORE_FILE_KINDS_H

#include "base/base.h"

enum file_kind {
    SEGMENT_LOG,
    SEGMENT_INDEX,
    SEGMENT_NEW,         /* the replacement of a segment, while it is written */
    SEGMENT_MERGE,       /* empty; the segment may have replaced later ones, whose files still exist */
    PARTITION_START,     /* empty; the log starts at the offset. The greatest offset counts */
    PARTITION_EPOCH,     /* empty; the leader epoch `number` begins at the offset */
    PARTITION_CLEAN,     /* empty; a pass of compaction came up to the offset, at the time `number` */
    PARTITION_STATE,     /* what the batches before the offset mean to the caller (partition_state.h) */
    PARTITION_STATE_NEW, /* the next one, while it is written */
    FILE_KINDS_COUNT
};

/* What a backup does with a file. */
enum file_backup {
    BACKUP_OMITS = 1,
    BACKUP_COPIES,
    BACKUP_BUILDS, /* the copy gets a file that is made from checked data */
};

struct file_name {
    enum file_kind kind;
    int64_t offset;
    int64_t number; /* 0 in the kinds without one */
};

#define PARTITION_PATH_BYTES 112 /* of a file below the data folder */

/* False: the store writes no file with this name. */
bool file_name_read(const char *name, struct file_name *out);

/* The offset in the name of a file of this kind. -1: another name. */
int64_t file_name_offset(const char *name, enum file_kind kind);

void file_name_path(const char *folder, struct file_name name, char out[PARTITION_PATH_BYTES]);

enum file_backup file_kind_backup(enum file_kind kind);
#endif
