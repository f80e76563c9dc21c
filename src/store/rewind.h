/*
 * A commit can reach the disk before the records below it. After a power cut, new records would get those
 * offsets, and the consumer would skip them. So such commits are moved back to the end of the log, durably,
 * before the partition takes a record. Calls block.
 */
#ifndef STORE_REWIND_H
#define STORE_REWIND_H

#include "store/store_offsets.h"

/* The log had at least this end when the offset was committed. */
int64_t end_known_from(const struct store_offset *o);

/*
 * Before other threads use the store: set committed_end of all partitions. Unless the files are those of an
 * orderly stop, open the first ones with commits. Returns whether commits were moved back there.
 */
bool rewind_all(struct store *s);

/* Move back the commits beyond the end of a partition that is being opened. Statuses as store_offsets_set. */
MUST_USE enum status rewind_partition(struct partition *p);

/* Call this once for each partition, with its open_lock: when it is open, or deleted before that. */
void rewind_is_done(const struct partition *p);
#endif
