/*
 * How the last run of a store has ended. The start decides that once, and all other code only reads the result.
 * The evidence is the epoch file, the list of files, and members.boot. Calls block.
 */
#ifndef STORE_LAST_RUN_H
#define STORE_LAST_RUN_H

#include "store/core/run_file.h"

/* What the start has found in backup.list. Zeroed: there is none. */
struct last_list {
    bool holds;            /* all files that the last stop has listed are there, so the list stays for now */
    int64_t offsets_bytes; /* the size of offsets.log in the list; 0: none */
};

/* Constant after the start. */
struct last_run {
    uint64_t boot;        /* of the machine, from members.boot; 0: the file is missing or cannot be read */
    bool has_crashed;     /* it has not stopped in order */
    bool may_lack_end;    /* that, or this is a backup: clients may know records that the folder lacks */
    bool cache_is_lost;   /* since that run, although the boot may be the same */
    bool has_all_records; /* for sure: it has stopped in order, or was killed and has left its page cache */
    struct last_list list;
};

/* state: of the epoch file, before the start ends a run that it has found. boot: store_boot_hash. */
struct last_run last_run_find(int dir_fd, enum run_state state, uint64_t boot, struct last_list list);

/* Write or remove members.boot, durably. Statuses as file_status. */
MUST_USE enum status boot_file_write(int dir_fd, uint64_t boot);
MUST_USE enum status boot_file_remove(int dir_fd);

/* Read members.boot, so that the page cache keeps it. */
void boot_file_keep_cached(int dir_fd);
#endif
