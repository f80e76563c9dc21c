/* The catalog in a repair. Calls block. Statuses are as file_status. */
#ifndef STORE_CATALOG_REPAIR_H
#define STORE_CATALOG_REPAIR_H

#include "store/inspect/folder_walk.h"

/*
 * Set w->catalog to a usable catalog: the stored one, its copy, or the rows that are left. An error is described.
 * ST_INVALID: the catalog is of a newer version, or the backup is of another server.
 */
MUST_USE enum status catalog_repair_run(struct folder_walk *w);

/* Adds partitions to w->catalog that have a directory. The caller sets the walk, and zeroes the rest. */
struct catalog_adoption {
    struct folder_walk *walk;
    struct catalog_snapshot former; /* CATALOG_FORMER_FILE, if that is usable */
    int64_t count;
};

MUST_USE enum status catalog_adoption_add(struct catalog_adoption *a, struct topic_number topic,
                                          int32_t partition);

/* Store the additions if st is ST_OK, otherwise return st. Releases *a. */
MUST_USE enum status catalog_adoption_finish(struct catalog_adoption *a, enum status st);
#endif
