/*
 * How a restore exchanges the files of a data directory, so that a crash leaves the old state or the new one:
 *
 *   restore.partial/{new,old}  ->  unfinished-restore/{new,old}  ->  replaced-TIME, and the files of new
 *
 * The first rename is the commit. The next holder of the lock removes an uncommitted restore, and completes a
 * committed one. docs/internals/STORE.md has the steps. The caller holds the directory's lock, except for the
 * calls that change nothing. Calls block. Statuses are as file_status.
 */
#ifndef STORE_RESTORE_SWITCH_H
#define STORE_RESTORE_SWITCH_H

#include "store/core/common.h"

#define RESTORE_NEW          "new" /* the checked copy of the backup */
#define RESTORE_OLD          "old" /* collects the replaced files */
#define RESTORE_KEPT_PATTERN "replaced-[0-9]*T[0-9]*Z"

/* Whether a restore replaces this name of a data directory. All other names stay, such as lost+found. */
bool restore_switch_replaces(const char *name);

/* ST_IN_USE: the directory's files are unusable until restore_switch_settle has run. Other errors: they may be. */
MUST_USE enum status restore_switch_check(int dir_fd);

/* Create RESTORE_PARTIAL_FOLDER, for the caller to fill its RESTORE_NEW. */
MUST_USE enum status restore_switch_prepare(int dir_fd);

/* Decide for the copy, which must be synced. Call restore_switch_settle next, also after an error. */
MUST_USE enum status restore_switch_commit(int dir_fd);

/*
 * Complete a committed restore, or remove an uncommitted one. After an error the call can be repeated.
 * *out is set after an error too. An uncommitted copy that can't be removed is no error.
 */
MUST_USE enum status restore_switch_settle(int dir_fd, struct restore_outcome *out);
#endif
