/*
 * Checks, copies, repairs or restores a data directory without opening it as a store. A server may be using it
 * during a check or a backup, which take no lock and change nothing in it. Calls block. The method is in
 * docs/internals/STORE.md.
 */
#ifndef STORE_STORE_INSPECT_H
#define STORE_STORE_INSPECT_H

#include <sys/types.h>

#include "store/store.h"

#define STORE_GAP_BYTES        61 /* of a Kafka batch without records */
#define REPAIR_ORIGINALS_BYTES 40

struct acl;
struct store_user;

/* Write a Kafka batch without records for `count` offsets, always with the same bytes. ST_NO_MEMORY. */
typedef enum status store_gap_fn(int64_t offset, int32_t count, uint8_t out[STORE_GAP_BYTES]);

/* The one topic that a backup checks and copies. The copy's other topics are empty. Texts are borrowed. */
struct store_selection {
    const char *topic, *stream;
    const char *literal_stream; /* replaces stream if the catalog has it; may be NULL */

    /* Results; the caller zeroes them. */
    bool is_missing;        /* with ST_NOT_FOUND: the stream lacks the topic */
    char other_stream[256]; /* then one that has it; or empty */
    bool keeps_all;         /* the topic has the setting server.keeps.all */
};

/* The arguments and results of one call. The callbacks run in the caller's thread. */
struct store_inspection {
    const char *data_dir;
    int32_t files_max;                 /* open files for the journal and the segments of a partition */
    struct store_selection *selection; /* only for store_backup; NULL: all topics */
    void *user;
    void (*progress)(void *user, int64_t done_bytes, int64_t total_bytes); /* the total is an estimate */

    /* Gets a line for each damaged file, then indented lines with the consequences, and one for each old gap. Borrowed for the call. */
    void (*damage)(void *user, const char *text);
    store_gap_fn
        *write_gap; /* for the batches that take the place of lost ones; store_verify then lists gaps */

    /* Results; the caller zeroes them. */
    int64_t topics_count, partitions_count, log_bytes, damaged_count;
    int64_t lost_count, restored_count; /* offsets */
    int64_t earlier_lost_count;         /* offsets in gaps that an earlier repair or backup has left */
    bool has_other_loss;      /* of commits, of changes of the catalog, or of an unknown number of offsets */
    bool has_other_owner;     /* the copy could not be given to the owner of the data folder */
    struct store_error error; /* after any status but ST_OK */
};

/* Where a backup or a data directory is from. */
struct store_origin {
    char cluster_id[256]; /* that clients have seen, cut to the room; empty: not stored */
    int64_t
        written_wall_ms; /* of the files: the end of a backup, or the last stop or change of the catalog */
};

/* A server may be using the directory. ST_CORRUPT; ST_AGAIN: it changes too often; others as file_status. */
MUST_USE enum status store_origin_read(const char *data_dir, struct store_origin *out);

/* Check all files. ST_OK also with damaged_count > 0; another status means that the check is incomplete. */
MUST_USE enum status store_verify(struct store_inspection *call);

/*
 * Write a checked copy into a new or empty folder, and sync it. After an error the copy is removed. With
 * damaged_count > 0 the copy is sound, but lacks what the lines name.
 * ST_EXISTS, ST_INVALID: the target is refused; ST_CORRUPT: the catalog is damaged; ST_NO_SPACE; ST_IO.
 */
MUST_USE enum status store_backup(struct store_inspection *call, const char *target_dir);

/* The further arguments and results of store_repair. Texts are borrowed. */
struct store_repair {
    bool applies;           /* false: only describe the repair */
    const char *backup_dir; /* NULL: none */
    const char *stream;     /* the name for the first stream, if the catalog has lost it */

    /* Whether a start could load this row of a corrupt catalog. */
    bool (*accepts_user)(const struct store_user *user);
    bool (*accepts_acl)(const struct acl *acl);

    /* Results; the caller zeroes them. */
    char originals
        [REPAIR_ORIGINALS_BYTES]; /* the directory with the replaced files, below the data directory; empty: none */
    bool is_paused;               /* STORE_PAUSE_FILE exists, or would */
};

/*
 * Lock the directory, and remove its corruption. After an error or a crash the call can be repeated.
 * ST_IN_USE: a server has the lock; ST_INVALID: the backup is refused, or a file is of a newer version;
 * ST_READ_ONLY: the caller is neither root nor the owner; others as store_backup.
 */
MUST_USE enum status store_repair(struct store_inspection *call, struct store_repair *repair);

/* The further argument and the results of store_restore. */
struct store_restore {
    const char *data_dir; /* borrowed; created if only its last part is missing */

    /* Results; the caller zeroes them. */
    struct restore_outcome earlier, own; /* of an interrupted restore that was found, and of this one */
    uid_t owner;                         /* of the restored files */
    bool is_unfinished; /* an error came after the commit: the next start or restore completes the exchange */
    bool is_earlier_unfinished; /* after an error: the same holds for an earlier restore */
};

/*
 * Check the backup call->data_dir, and exchange the data of restore->data_dir for a copy of it, under that
 * directory's lock. The backup is only read. After a crash, store_open finds the old or the new data; after an
 * error the old data, unless a restore is unfinished.
 * ST_IN_USE: a server has the lock; ST_CORRUPT: of the backup; ST_INVALID: a path is refused; ST_NO_SPACE;
 * ST_READ_ONLY: the caller lacks a permission; ST_NOT_FOUND: no backup; ST_IO.
 */
MUST_USE enum status store_restore(struct store_inspection *call, struct store_restore *restore);
#endif
