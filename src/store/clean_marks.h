/*
 * How far passes of compaction came in a partition, and when. Each mark is an empty file OFFSET-MS.clean.
 * A lost mark only repeats work and keeps tombstones longer. The caller allows one call at a time.
 */
#ifndef STORE_CLEAN_MARKS_H
#define STORE_CLEAN_MARKS_H

#include "store/partition_rewrite.h"

struct clean_mark {
    int64_t offset, wall_ms;
};

/* Zeroed is empty. */
struct clean_marks {
    struct clean_mark *items; /* owned; ascending by offset */
    int32_t count, room;
};

/* Take a name of the partition's folder. Names of other files are ignored. ST_NO_MEMORY. */
MUST_USE enum status clean_marks_add_name(struct clean_marks *m, const char *name);

/* Delete the marks after an offset. A log that was cut by hand gets new records there. Blocks. */
void clean_marks_cut(struct clean_marks *m, int dir_fd, const char *folder, int64_t end);

/* Store a mark after all others durably, and delete needless ones. Blocks. Statuses as file_status. */
MUST_USE enum status clean_marks_save(struct clean_marks *m, int dir_fd, const char *folder, int64_t offset,
                                      struct store_aging aging);

/* The greatest offset that was marked at or before this time. 0: no such mark. */
int64_t clean_marks_end(const struct clean_marks *m, int64_t wall_ms);

void clean_marks_release(struct clean_marks *m);
#endif
