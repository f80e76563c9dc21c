/* Reads SQLite's write-ahead log ("Database File Format", section 4). No I/O; any thread. */
#ifndef STORE_CATALOG_WAL_H
#define STORE_CATALOG_WAL_H

#include "store/file.h"

#define WAL_HEADER_BYTES 32

/*
 * Write the committed transactions of the log into the database. An invalid last transaction is left out.
 * ST_CORRUPT: the header or an earlier transaction is invalid; ST_NO_MEMORY.
 */
enum status catalog_wal_apply(const struct file_image *wal, struct file_image *db) MUST_USE;
#endif
