/*
 * The backup of `repair --from`. It is only read, with the permissions of the user who runs the command, and
 * its corrupt batches are passed over. Calls block, and belong to one thread. Statuses are as file_status.
 */
#ifndef STORE_BACKUP_SOURCE_H
#define STORE_BACKUP_SOURCE_H

#include "store/catalog/catalog_snapshot.h"
#include "store/inspect/partition_snapshot.h"
#include "store/inspect/segment_salvage.h"

/* It must not move. */
struct backup_source {
    int dir_fd, offsets_fd; /* owned; -1: not open */
    struct catalog_snapshot catalog;

    struct partition_snapshot partition; /* the selected one */
    struct snapshot_segment *segment;    /* of the salvage; NULL: none */
    struct segment_salvage salvage;
};

/* Release *b also after an error, which is described in *error. */
MUST_USE enum status backup_source_init(struct backup_source *b, const char *path, struct store_error *error);
void backup_source_release(struct backup_source *b);

/* Select the partition in `folder`, which is borrowed. It is empty unless catalog_has_same_partition. */
MUST_USE enum status backup_source_select(struct backup_source *b, struct catalog *own,
                                          const struct catalog_topic *topic, int32_t partition,
                                          const char *folder);

/* As segment_salvage_read, for the selected partition. */
MUST_USE enum status backup_source_read(struct backup_source *b, int64_t offset, struct salvaged_batch *out);
#endif
