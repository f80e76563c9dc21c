/*
 * The files of an open catalog, as a file system for SQLite (a VFS). Names are relative to the data folder, so
 * its path can have any length. A call that finds no space takes pieces of the reserve. Statuses are as
 * file_status. One caller at a time; calls block.
 */
#ifndef STORE_CATALOG_FILES_H
#define STORE_CATALOG_FILES_H

#include <sqlite3.h>

#include "store/core/reserve.h"

struct catalog_files {
    sqlite3_vfs vfs;
    char name[40];          /* for sqlite3_open_v2; empty: not registered */
    int dir_fd;             /* borrowed */
    struct reserve_use use; /* set reserve and share before a step; reserve NULL: use none */
    enum status failure;    /* of the last call of SQLite that failed */
    int wal_fd;             /* borrowed from SQLite; -1: not open */
    int64_t wal_new_from;   /* the first position that was written since this was set to INT64_MAX */
};

/* On zeroed memory, which must not move. ST_NO_MEMORY. */
MUST_USE enum status catalog_files_init(struct catalog_files *f, int dir_fd);
void catalog_files_release(struct catalog_files *f); /* after sqlite3_close */

/* Open or create a file for reading and writing. Only its owner may read it, because of the password hashes. */
MUST_USE enum status catalog_files_open(struct catalog_files *f, const char *name, int *fd_out);
MUST_USE enum status catalog_files_write(struct catalog_files *f, int fd, struct bytes bytes,
                                         int64_t position);

/*
 * Write the write-ahead log again, and sync it: a failed sync of an earlier process can have left frames that
 * only the page cache has. catalog.db needs no such call, because a failed checkpoint is repeated as a whole.
 */
MUST_USE enum status catalog_files_rewrite_wal(struct catalog_files *f);

/* Remove durably what was written to the write-ahead log from wal_new_from on. */
MUST_USE enum status catalog_files_cut_wal(const struct catalog_files *f);

/* Let the reserve take back what the step has left. */
void catalog_files_end_step(struct catalog_files *f);
#endif
