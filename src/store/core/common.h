/* The part of store.h that the directories below store/ also need, and the names of shared marker files. */
#ifndef STORE_CORE_COMMON_H
#define STORE_CORE_COMMON_H

#include "base/base.h"

/* For messages about corruption. */
#define STORE_REPAIR_COMMAND "iggy-gateway-kafka repair"

/*
 * The length of a message without its last sentence, if that advises a repair. Such advice is for the broker's
 * data directory, and does harm there if the message is about a backup.
 */
int store_length_without_advice(const char *text);

/*
 * The marker file of a catalog rollback. Until the operator deletes the file, no setting may cause the
 * deletion of records.
 */
#define STORE_PAUSE_FILE "retention-paused"

/*
 * This file exists from a repair's first change of a segment to its end. A start would delete the journal, with
 * needed records.
 */
#define REPAIR_UNFINISHED_FILE "unfinished-repair"

/* The directories of a restore before and after its commit (restore_switch.h). */
#define RESTORE_PARTIAL_FOLDER    "restore.partial"
#define RESTORE_UNFINISHED_FOLDER "unfinished-restore"

/* What became of a restore that had begun in a data directory. */
struct restore_outcome {
    enum {
        RESTORE_ABSENT,    /* none had begun */
        RESTORE_UNDONE,    /* the data is the old one */
        RESTORE_COPY_LEFT, /* the same, but RESTORE_PARTIAL_FOLDER could not be removed */
        RESTORE_COMPLETED, /* the data is the backup's */
    } end;
    char kept
        [40]; /* the directory with the replaced files, below the data directory; empty: none or unknown */
};

struct store_setting {
    const char *key, *value; /* terminated */
};

/*
 * The cause of st for the log: the system's text if st comes from this thread's last failed system call,
 * otherwise status_text. Static.
 */
const char *store_cause(enum status st);
#endif
