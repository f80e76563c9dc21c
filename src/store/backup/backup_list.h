/*
 * The list of a backup's files, with their sizes. It shows whether a copy of the backup is whole. The format is
 * in docs/internals/STORE.md. Any thread; the calls with a folder block.
 */
#ifndef STORE_BACKUP_LIST_H
#define STORE_BACKUP_LIST_H

#include "store/catalog/catalog_snapshot.h"

#define BACKUP_LIST_FILE     "backup.list"
#define BACKUP_PROBLEM_BYTES 256

/* List a folder, but not its epoch file. The caller frees *out also after an error. Statuses as file_status. */
enum status backup_list_make(int dir_fd, struct file_image *out) MUST_USE;

/* Gets one file of a list. The path is borrowed for the call. Another status than ST_OK ends the list. */
typedef enum status backup_file_fn(void *user, const char *path, int64_t size_bytes);

/* ST_CORRUPT: the list is damaged. Otherwise the status of fn. */
enum status backup_list_read(const struct file_image *list, backup_file_fn *fn, void *user) MUST_USE;

/* problem is a path, a colon and the fault, borrowed for the call. Returning an error ends the check. */
typedef enum status backup_problem_fn(void *user, const char *problem);

/*
 * If the folder of the catalog is a backup that was never started, call fn for each file that is missing or too
 * short, and for a damaged list. Returns the status of fn, or as file_status.
 */
enum status backup_list_check(int dir_fd, const struct catalog_snapshot *catalog, backup_problem_fn *fn,
                              void *user) MUST_USE;
#endif
