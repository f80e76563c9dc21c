/*
 * The folder that a backup writes. A store refuses that folder until backup_target_finish has succeeded.
 * Calls block. Their statuses are as file_status, and each error is described in *error.
 */
#ifndef STORE_BACKUP_TARGET_H
#define STORE_BACKUP_TARGET_H

#include "store/catalog/catalog_snapshot.h"
#include "store/core/run_file.h"
#include "store/inspect/segment_check.h"
#include "store/journal/journal_index.h"
#include "store/offsets/offsets_file.h"

struct backup_target {
    const char *path;          /* borrowed */
    struct store_error *error; /* borrowed */
    int dir_fd, segment_fd;    /* owned; -1: not open */
    bool is_created;           /* the folder did not exist */
    bool shares_disk;          /* with the source */
    bool has_image_file;       /* the copy gets STORE_IMAGE_FILE; at first, if the source has it */
    bool has_other_owner;
    struct stat owner; /* of the copy; at first that of the source's catalog */
    struct run_file run;
    int64_t unsynced_bytes; /* of records, since the last sync */
    int64_t spare_bytes;    /* stay free on the disk */
};

/* Take a new or empty folder. Release *t also after an error. ST_EXISTS; ST_INVALID: in the source. */
MUST_USE enum status backup_target_init(struct backup_target *t, const char *path, int source_fd,
                                        struct store_error *error);

/* An incomplete copy is removed. */
void backup_target_release(struct backup_target *t);

/* ST_NO_SPACE: writing `bytes` more would leave less than spare_bytes free. */
MUST_USE enum status backup_target_check_room(const struct backup_target *t, int64_t bytes);

/* Copy a loaded file of committed offsets. */
MUST_USE enum status backup_target_offsets(const struct backup_target *t, const struct offsets_file *from);

/* Create the folder of a partition, with its empty files. */
MUST_USE enum status backup_target_partition(const struct backup_target *t,
                                             const struct partition_snapshot *p);

/* Copy bytes of a segment; from 0 begins its file. ST_AGAIN, without a text: the source was cut. */
MUST_USE enum status backup_target_append(struct backup_target *t, const struct segment_check *c,
                                          int64_t from, int64_t to);

/* Continue the segment with its entries in the journal, which end at the position `end`. */
MUST_USE enum status backup_target_replay(const struct backup_target *t, const struct journal_index *journal,
                                          const struct journal_range *from, int64_t end);

/* Close the segment's file after its check, and write its index. */
MUST_USE enum status backup_target_end_segment(struct backup_target *t, const struct segment_check *c,
                                               bool is_sealed);

/* Remove a folder of the copy, if that folder exists. */
MUST_USE enum status backup_target_remove(const struct backup_target *t, const char *folder);

/* Write the catalog and the list, set owners and modes, sync all files, and mark the copy as complete. */
MUST_USE enum status backup_target_finish(struct backup_target *t, const struct catalog_snapshot *catalog,
                                          int32_t epoch);
#endif
