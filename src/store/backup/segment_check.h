/* Checks one segment of a snapshot, and distinguishes damage from an unfinished append. Blocks. */
#ifndef STORE_SEGMENT_CHECK_H
#define STORE_SEGMENT_CHECK_H

#include "store/backup/partition_snapshot.h"

/* The caller sets the first group of members, and zeroes the second. */
struct segment_check {
    const struct partition_snapshot *partition;
    const struct snapshot_segment *segment; /* open */
    uint64_t boot;                          /* store_boot_hash */
    /* Gets the positions of the valid bytes before any damage, in pieces. An error ends the check. */
    enum status (*passed)(void *user, int64_t from, int64_t to);
    void *user;

    struct index index;       /* of the valid batches; the caller releases it, also after an error */
    struct index_marks marks; /* from the index file; zeroed without a usable one */
    struct index_point end;   /* of the valid batches before any damage */
    bool is_damaged, is_index_damaged;
};

/* Damage is a result, not an error. Statuses as file_status, and those of `passed`. */
enum status segment_check_run(struct segment_check *c) MUST_USE;
#endif
