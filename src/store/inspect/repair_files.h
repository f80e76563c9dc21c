/*
 * How `repair` changes a data directory: under its lock, as its owner, after the report of the change is on disk,
 * and with the original of each file kept. Calls block, and belong to one thread. Statuses are as file_status.
 */
#ifndef STORE_REPAIR_FILES_H
#define STORE_REPAIR_FILES_H

#include <sys/stat.h>

#include "store/core/file.h"
#include "store/inspect/store_inspect.h"

struct repair_files {
    int dir_fd;                  /* borrowed */
    struct store_repair *repair; /* borrowed */
    int lock_fd, report_fd;      /* owned; -1: not open */
    int64_t report_bytes;
    int report_error; /* the errno of a failed write to the report; no file is changed after one */
    bool has_new_epoch;
    bool has_gone_back; /* the catalog; set by the caller. The first change then pauses retention */
};

/* A file that shows which user the server runs as. */
MUST_USE enum status repair_files_owner(int dir_fd, struct stat *out);

/*
 * Take the lock. With repair->applies, root gets the owner's file permissions until the release, which is also
 * needed after an error. ST_IN_USE; ST_READ_ONLY: the caller is another user.
 */
MUST_USE enum status repair_files_init(struct repair_files *f, int dir_fd, struct store_repair *repair);
void repair_files_release(struct repair_files *f);

/* Add a line to the report. The first one creates the directory of the originals. */
void repair_files_report(struct repair_files *f, const char *line);

/* Sync the report, and make the next start one after a crash. The next two calls include this one. */
MUST_USE enum status repair_files_begin(struct repair_files *f);

/* Replace a file durably by a synced one in its directory. */
MUST_USE enum status repair_files_replace(struct repair_files *f, const char *path, const char *new_path);

/* Move a file durably to the originals, if it exists. */
MUST_USE enum status repair_files_set_aside(struct repair_files *f, const char *path);

/*
 * Leave a file with a number among the originals, by which a later repair finds them.
 * originals: those of an earlier repair; NULL: those of this one.
 */
MUST_USE enum status repair_files_mark(const struct repair_files *f, const char *originals, const char *mark,
                                       int64_t number);

struct marked_originals {
    char name[REPAIR_ORIGINALS_BYTES];
    int fd;         /* of that directory; the caller closes it */
    int64_t number; /* 0 if the mark is empty */
};

/* Find the latest directory of originals that has the mark. ST_NOT_FOUND. */
MUST_USE enum status repair_files_find(int dir_fd, const char *mark, struct marked_originals *out);

/* Add a file to the originals, if it exists. The caller must not change it in place. */
MUST_USE enum status repair_files_keep(const struct repair_files *f, const char *path);
#endif
