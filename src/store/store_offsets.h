/*
 * Committed offsets of Iggy's consumers and groups, and of Kafka's groups. All are in memory. Changes are appended to a file beside the catalog, which is
 * rewritten when most of it is out of date. Format: docs/internals/STORE.md. Calls may be made on any thread, and block if not said otherwise.
 */
#ifndef STORE_STORE_OFFSETS_H
#define STORE_STORE_OFFSETS_H

#include "base/arena.h"
#include "store/offsets/offset.h"
#include "store/store.h"

/*
 * Prepare the commit of the next offset to read in partition p: set its kind. Soon after a crash, a position
 * among lost records is moved back to the first new record. Statuses as partition_open, without ST_CORRUPT.
 */
MUST_USE enum status store_offset_check(const struct store *s, struct partition *p, struct store_offset *o);

/*
 * Set offsets. Readers see all of them or none. They are written to the file, but not synced (store_offsets_sync). If an offset occurs twice, the last one counts.
 * The next start removes offsets of topics and partitions that do not exist.
 * ST_IO, ST_NO_SPACE, ST_READ_ONLY, ST_NO_MEMORY: nothing has changed; ST_INVALID: the length of an owner or metadata, or a negative partition; ST_POLICY: one
 * is new or longer, and all together would need more than 1 GiB of memory; ST_TOO_BIG: more than 64 MiB in one call.
 * After a failed sync every change returns ST_IO until the next start (fsyncgate). A few calls also rewrite the file.
 */
MUST_USE enum status store_offsets_set(struct store *s, const struct store_offset *offsets, int32_t count);

/* The same for one offset, but nothing changes if the stored one is at least as large. */
MUST_USE enum status store_offset_advance(struct store *s, const struct store_offset *offset);

/*
 * Raise committed_ms of an owner's offsets to wall_ms, as one change that overwrites no concurrent one.
 * *count_out: how many were older. The rest is as for store_offsets_set.
 */
MUST_USE enum status store_offsets_touch(struct store *s, struct str owner, int64_t wall_ms,
                                         int32_t *count_out);

/* Bring all earlier changes to stable storage. Callers that come during a sync share the next one. ST_IO: nobody knows what is on disk. */
MUST_USE enum status store_offsets_sync(struct store *s);

/* Whether every change fails until the next start, because a sync has failed. Allowed on a loop. */
bool store_offsets_failed(const struct store *s);

/*
 * After a crash, the offsets of a partition can be beyond its end until it is opened. While the first call
 * returns false, make the second one before an offset is read. Only the first is allowed on a loop.
 * Statuses as partition_open, without ST_CORRUPT and ST_NOT_FOUND.
 */
bool store_offsets_are_checked(const struct store *s);
MUST_USE enum status store_offsets_check(struct store *s, const struct uuid *topic, int32_t partition);

/* Get one offset; its text goes to the arena. ST_NOT_FOUND. Allowed on a loop. */
MUST_USE enum status store_offset_get(struct store *s, struct str owner, const struct uuid *topic,
                                      int32_t partition, struct arena *a, struct store_offset *out);

/*
 * Call fn for each offset of an owner by topic and partition, or of all owners (len -1). fn runs under a lock: it must be short, and must not call the store.
 * A status other than ST_OK from fn ends the iteration and is returned.
 */
MUST_USE enum status store_offsets_each(struct store *s, struct str owner,
                                        enum status (*fn)(void *, const struct store_offset *), void *user);

/* The same for the name of each owner that has offsets, in no order. */
MUST_USE enum status store_offsets_owners(struct store *s, enum status (*fn)(void *, struct str owner),
                                          void *user);

/* The same for the owners with an offset in this topic. NULL: in any. */
MUST_USE enum status store_offsets_owners_in(struct store *s, const struct uuid *topic,
                                             enum status (*fn)(void *, struct str owner), void *user);

/*
 * Remove one offset, all of an owner (topic NULL), or all of a topic (owner.len -1). partition -1: all partitions. Deleting or shrinking a topic does this as well.
 * *count_out (may be NULL): how many there were, maybe none. ST_INVALID: neither owner nor topic, or a partition without topic. Others as store_offsets_set.
 */
MUST_USE enum status store_offsets_remove(struct store *s, struct str owner, const struct uuid *topic,
                                          int32_t partition, int32_t *count_out);

/*
 * Remove those of the given offsets (owner, topic, partition) that were committed at before_ms or earlier (KIP-211), as one change. The times are compared under the
 * lock for changes, so an offset that is set at the same time is never lost. *count_out: how many were removed. Statuses as store_offsets_set.
 */
MUST_USE enum status store_offsets_expire(struct store *s, const struct store_offset *offsets, int32_t count,
                                          int64_t before_ms, int32_t *count_out);

/* Bytes of an incomplete change that store_open cut off the file after a crash. */
int64_t store_offsets_cut_bytes(const struct store *s);
#endif
