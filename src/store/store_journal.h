/*
 * The journal makes the appends of many partitions durable with one write and one sync. It copies the bytes
 * that a segment has got since its last sync into a file whose disk blocks exist already. After a power cut,
 * the opening of a partition copies them back.
 *
 * The journal only replaces partition_sync. The caller uses that call whenever the journal refuses.
 * Calls block, unless they are allowed on a loop. Files and recovery: docs/internals/STORE.md.
 */
#ifndef STORE_STORE_JOURNAL_H
#define STORE_STORE_JOURNAL_H

#include "store/store.h"

/*
 * Whether store_journal_add would take the partition now. The files are created only when they are needed: the
 * first partition that is suitable makes store_journal_is_due, or any if many are written. Allowed on a loop.
 */
bool store_journal_takes(struct store *s, struct partition *p);

/* Begin a block. The same thread must end it with store_journal_commit. One thread at a time. */
void store_journal_begin(struct store *s);

/*
 * Add all that was appended to the partition before this call. Its topic must be held until the commit.
 * ST_AGAIN: the block is full, and the next one has room. Other errors: the journal refuses the partition.
 */
MUST_USE enum status store_journal_add(struct store *s, struct partition *p);

/* Bring the block to stable storage. After an error (file_status), none of its partitions is durable. */
MUST_USE enum status store_journal_commit(struct store *s);

/* Whether store_journal_checkpoint may have work. After an error, it has none for a while. Allowed on a loop. */
bool store_journal_is_due(struct store *s);

/*
 * Add the files that the journal needs, and delete those that it does not need. If a checkpoint is due, sync the
 * partitions whose records are in full files, or in files of an earlier run, and recycle or delete those files.
 * Runs beside the other calls.
 * After an error (file_status, partition_open, partition_sync) the files stay, and no record is lost.
 */
MUST_USE enum status store_journal_checkpoint(struct store *s);

/* Whether a running checkpoint has many partitions left. Allowed on a loop. */
bool store_journal_wants_help(struct store *s);

/* Sync partitions for a running checkpoint, until none is left. The checkpoint returns any error. Any thread. */
void store_journal_help(struct store *s);

/* Call this about once a minute, so that an idle journal shrinks. May make it due. Allowed on a loop. */
void store_journal_review(struct store *s);

/* A write has found no space: the journal shrinks to two files for a while. Otherwise as store_journal_review. */
void store_journal_make_room(struct store *s);

/* The appended bytes that are neither synced nor in the journal. Allowed on a loop. */
int64_t partition_undurable_bytes(struct partition *p);

/* Whether the partition has records that are durable only in the journal. Allowed on a loop. */
bool partition_is_journaled(struct partition *p);

/* The first damage that store_open has found in the journal; its offset is -1. False: none. Any thread. */
bool store_journal_damage(const struct store *s, struct store_damage *out);

/* Whether store_open has ignored a last block that is half written, or damaged. Any thread. */
bool store_journal_was_torn(const struct store *s);
#endif
