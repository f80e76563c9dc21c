/* Reads SQLite's write-ahead log ("Database File Format", section 4). No I/O; any thread. */
#ifndef STORE_CATALOG_WAL_H
#define STORE_CATALOG_WAL_H

#include "store/core/file.h"

#define WAL_HEADER_BYTES 32

/*
 * Write the committed transactions of the log into the database, up to the first invalid one, as SQLite does.
 * is_damaged_out: the header or a transaction before the last one is invalid, which no single crash explains.
 * ST_CORRUPT: the log gives the database an impossible size; ST_NO_MEMORY.
 */
MUST_USE enum status catalog_wal_apply(const struct file_image *wal, struct file_image *db,
                                       bool *is_damaged_out);
#endif
