/*
 * Checks or copies a data folder without opening it as a store. A server may be using the folder: the calls
 * take no lock, and change nothing in it. They block. The method is in docs/internals/STORE.md.
 */
#ifndef STORE_STORE_INSPECT_H
#define STORE_STORE_INSPECT_H

#include "store/store.h"

/* The arguments and results of one call. The callbacks run in the caller's thread. */
struct store_inspection {
    const char *data_dir;
    int32_t files_max; /* segments of a partition that may be kept open */
    void *user;
    void (*progress)(void *user, int64_t done_bytes, int64_t total_bytes); /* the total is an estimate */
    void (*damage)(void *user, const char *text); /* one line for a damaged file; borrowed for the call */

    /* Results; the caller zeroes them. */
    int64_t topics_count, partitions_count, log_bytes, damaged_count;
    bool has_other_owner;     /* the copy could not be given to the owner of the data folder */
    struct store_error error; /* after any status but ST_OK */
};

/* Check all files. ST_OK also with damaged_count > 0; another status means that the check is incomplete. */
enum status store_verify(struct store_inspection *call) MUST_USE;

/*
 * Write a checked copy into a new or empty folder, and sync it. After an error the copy is removed.
 * ST_EXISTS, ST_INVALID: the target is refused; ST_CORRUPT: the source is damaged; ST_NO_SPACE; ST_IO.
 */
enum status store_backup(struct store_inspection *call, const char *target_dir) MUST_USE;
#endif
