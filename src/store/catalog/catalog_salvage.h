/*
 * Builds a new catalog in memory from the readable rows of a corrupt one and from an older copy. The seal shows
 * whether the result has exactly the rows that were stored. No I/O; any thread.
 */
#ifndef STORE_CATALOG_SALVAGE_H
#define STORE_CATALOG_SALVAGE_H

#include "store/catalog/catalog_snapshot.h"

/* The caller sets the first group of members, and zeroes the second. */
struct catalog_salvage {
    struct file_image image;              /* borrowed; may be empty. Its first page may be replaced */
    const struct catalog_snapshot *older; /* borrowed; may be NULL */
    int64_t witnessed_count;              /* of changes; -1: unknown */

    struct catalog *catalog; /* the caller closes it, also after an error */
    int64_t changes_count;   /* that the result is known to have */
    bool is_exact;           /* it has all witnessed changes */
    bool may_lack_users;
    char broken_tables[192]; /* the names of those that were not read to their end */
};

/* Corruption is no error. The result has no valid seal yet. ST_NO_MEMORY. */
MUST_USE enum status catalog_salvage_run(struct catalog_salvage *s);

/* Copy the rows of a table that satisfy an SQL condition, except conflicting ones. ST_CORRUPT: not all were read. */
MUST_USE enum status catalog_copy_rows(struct catalog *from, const char *table, const char *condition,
                                       struct catalog *to);

/* Seal a catalog in memory, and make a checked snapshot of it. Release *out also after an error. */
MUST_USE enum status catalog_seal_as(struct catalog *c, int64_t changes_count, struct catalog_snapshot *out);
#endif
