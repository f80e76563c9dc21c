/*
 * The empty file "epoch-N.STATE" in the data folder: the leader epoch, and how the last run ended. A rename
 * is atomic, and works on a full disk. Calls block; the caller has locked the folder.
 */
#ifndef STORE_RUN_FILE_H
#define STORE_RUN_FILE_H

#include "base/base.h"

enum run_state {
    RUN_NONE,       /* no file: the folder is new, or from a release without leader epochs */
    RUN_STOPPED,    /* all records were synced */
    RUN_RUNNING,    /* catalog.db-wal exists, and records may be unsynced */
    RUN_CRASHED,    /* the catalog is closed, and records may be lost */
    RUN_BACKUP,     /* a complete copy that was never started; its source may have had more records */
    RUN_INCOMPLETE, /* a backup is writing the folder, or was interrupted */
};

#define RUN_FILE_INCOMPLETE "epoch-0.incomplete"
#define RUN_INCOMPLETE_TEXT " is an incomplete backup. Delete it, and use another backup"

struct run_file {
    int32_t epoch;
    enum run_state state;
};

#define RUN_NAME_BYTES 32
void run_file_name(struct run_file run, char out[RUN_NAME_BYTES]); /* not for RUN_NONE */

/* Find the file. Of several files, the greatest epoch counts, then the last state. Statuses as file_status. */
MUST_USE enum status run_file_find(int dir_fd, struct run_file *out);

/* The leader epoch of a start that finds this file, in any state but RUN_RUNNING and RUN_INCOMPLETE. */
int32_t run_file_next_epoch(struct run_file run, int64_t now_wall_ms);

/* Rename or create the file, durably. *run has the file's name also after an error (file_status). */
MUST_USE enum status run_file_change(struct run_file *run, int dir_fd, struct run_file to);
#endif
