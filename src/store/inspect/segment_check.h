/* Checks one segment of a snapshot, and distinguishes damage from an unfinished append. Blocks. */
#ifndef STORE_SEGMENT_CHECK_H
#define STORE_SEGMENT_CHECK_H

#include "store/inspect/partition_snapshot.h"

/* The caller sets the first group of members, and zeroes the second. */
struct segment_check {
    const struct partition_snapshot *partition;
    const struct snapshot_segment *segment; /* open, or missing */
    bool is_last;                           /* no later segment has a file */
    bool is_complete;                       /* no write to the file can be unfinished */
    uint64_t boot;                          /* store_boot_hash */
    /* Gets the positions of the valid bytes before any damage, in pieces. An error ends the check. */
    enum status (*passed)(void *user, int64_t from, int64_t to);
    void *user;

    struct index index;       /* of the valid batches; the caller releases it, also after an error */
    struct index_marks marks; /* from the index file; zeroed without a usable one */
    struct index_point end;   /* of the valid batches before any damage */
    int64_t size_bytes;
    int read_error; /* the errno of an unreadable sector; 0: none was met */
    bool is_damaged, is_index_damaged;
    bool may_have_gap; /* a batch has the size of those that take the place of lost ones */
};

/* Damage is a result, not an error. Statuses as file_status, and those of `passed`. */
MUST_USE enum status segment_check_run(struct segment_check *c);
#endif
