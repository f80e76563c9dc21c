/* What the two programs of `restore --topic` share: files in its temporary directory, and some requests. */
#ifndef CLI_RESTORE_RESTORE_FILES_H
#define CLI_RESTORE_RESTORE_FILES_H

#include <limits.h>

#include "base/base.h"

#define RESTORE_CLIENT_FILE     "client.properties" /* the address and the password of a private broker */
#define RESTORE_FACTS_FILE      "facts"             /* a struct restore_facts */
#define RESTORE_STATE_FILE      "import.db"
#define RESTORE_KEEP_STATE_FILE "keep.db"

#define RESTORE_ID_BYTES 256 /* longer cluster ids are cut */

/* That the restore leaves free on a disk: twice as much as a broker needs to be ready. */
#define RESTORE_SPARE_BYTES ((int64_t)32 << 20)

/* What only the first program can find out. Texts are terminated; an empty one is unknown. */
struct restore_facts {
    int link_fd; /* a socket for the requests below */

    /* Of the backup. */
    char cluster_id[RESTORE_ID_BYTES];
    int64_t written_wall_ms;
    int64_t log_bytes; /* of the topic */
    bool keeps_all;    /* the topic has TOPIC_KEY_KEEPS_ALL */

    /* The configured data directory, if a broker uses it. */
    char data_dir[PATH_MAX], data_cluster_id[RESTORE_ID_BYTES];
    bool must_own_data_dir; /* the user has named the broker by that directory */

    char keep_dir[PATH_MAX]; /* in which the copy of the live topic is created */
    bool keeps_in_data_dir;  /* by default, so KEEP_LEAVE applies if the broker uses another directory */
};

/*
 * The response to each is a path of PATH_MAX bytes, or an empty one after a printed error.
 *
 * KEEP_LEAVE  make the copy beside the backup, and not in data_dir. The path is the new keep_dir
 * KEEP_OPEN   start an empty private broker. The path is the directory with its RESTORE_CLIENT_FILE
 * KEEP_SEAL   stop it, and make its data a lasting directory, which the path names
 */
struct keep_request {
    enum { KEEP_LEAVE, KEEP_OPEN, KEEP_SEAL } step;
    char cluster_id[RESTORE_ID_BYTES]; /* of the running broker */
};
#endif
