/*
 * A second copy of the catalog in the data directory, from which `repair` restores a corrupt one. The file is a
 * witness, followed by a whole SQLite database. Calls block; statuses are as file_status.
 */
#ifndef STORE_CATALOG_COPY_H
#define STORE_CATALOG_COPY_H

#include "store/catalog/catalog_snapshot.h"

#define CATALOG_COPY_FILE   "catalog.copy"
#define CATALOG_FORMER_FILE "catalog.former" /* the copy that a start with an older catalog has found */

/* The number of changes in the copy, without a check of its rows. -1: the file is missing or corrupt. */
int64_t catalog_copy_changes(int dir_fd);

/* Read and check a copy. Release *out also after an error. ST_CORRUPT. */
MUST_USE enum status catalog_copy_load(int dir_fd, const char *name, struct catalog_snapshot *out);

/* Replace the copy durably by a checked catalog, unless the file has that content. */
MUST_USE enum status catalog_copy_save(int dir_fd, const struct catalog_snapshot *from);

/*
 * The catalog has gone back: create STORE_PAUSE_FILE, and rename the copy to CATALOG_FORMER_FILE. During an earlier
 * pause that file stays, and the copy is deleted.
 */
MUST_USE enum status catalog_copy_retire(int dir_fd);
#endif
