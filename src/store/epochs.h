/*
 * The offsets at which the leader epochs of a partition begin (KIP-101). Each is an empty file
 * "OFFSET.epoch-N" in the partition's folder. Epoch 0 begins at offset 0, and has no file. The list is built
 * while the partition is opened and is constant afterwards, so readers need no lock.
 */
#ifndef STORE_EPOCHS_H
#define STORE_EPOCHS_H

#include "base/base.h"

#define EPOCHS_MAX 64 /* of a partition. The records of older epochs count as records of epoch 0 */

struct epoch_start {
    int32_t epoch;
    int64_t offset;
};

/* Zeroed is empty. */
struct epochs {
    struct epoch_start *starts; /* owned; after epochs_settle ascending in epoch and offset */
    int32_t count, room;
    bool is_unsaved; /* the last start has no file yet. Under the partition's write_lock */
};

/* Add the start that a file name describes. Other names are ignored. ST_NO_MEMORY. */
MUST_USE enum status epochs_add_name(struct epochs *e, const char *name);

/* After all names: begin the current epoch at the end of the log, unless it has begun. ST_NO_MEMORY. */
MUST_USE enum status epochs_settle(struct epochs *e, int32_t current, int64_t end);

/* Store the current epoch's start durably, and remove outdated files. Blocks. Statuses as file_status. */
MUST_USE enum status epochs_save(struct epochs *e, int dir_fd, const char *folder);

/* The epoch in which the record at this offset was appended, or will be. */
int32_t epochs_at(const struct epochs *e, int64_t offset);

/* The offset after the last record of this epoch that still exists. end: of the log. */
int64_t epochs_end(const struct epochs *e, int32_t epoch, int64_t end);

void epochs_release(struct epochs *e);
#endif
