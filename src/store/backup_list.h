/*
 * The list of files in a backup, or in a directory whose server has stopped. It shows whether a copy is
 * incomplete, or mixed with other files. Both have the same name, because every release that can open the
 * directory deletes that file at its start; so no rollback leaves an outdated list.
 * The format is in docs/internals/STORE.md. Any thread; the calls with a directory block.
 */
#ifndef STORE_BACKUP_LIST_H
#define STORE_BACKUP_LIST_H

#include "store/catalog/catalog_snapshot.h"

#define BACKUP_LIST_FILE     "backup.list"
#define BACKUP_PROBLEM_BYTES 96

/* List a folder, but not its epoch file. The caller frees *out also after an error. Statuses as file_status. */
MUST_USE enum status backup_list_make(int dir_fd, struct file_image *out);

/* Store a list of the files that have no check of their own and cannot be rebuilt. As file_status. */
MUST_USE enum status backup_list_save(int dir_fd);

/* Let the stored list, which must be whole, have this file with any size. As file_status. */
MUST_USE enum status backup_list_allow(int dir_fd, const char *path);

/* Gets one file of a list. The path is borrowed for the call. Another status than ST_OK ends the list. */
typedef enum status backup_file_fn(void *user, const char *path, int64_t size_bytes);

/* ST_CORRUPT: the list is damaged. Otherwise the status of fn. */
MUST_USE enum status backup_list_read(const struct file_image *list, backup_file_fn *fn, void *user);

/* Call fn for each segment that a directory has now. Returns its status, or as file_status. */
MUST_USE enum status backup_list_each_segment(int dir_fd, backup_file_fn *fn, void *user);

enum listed_fault { LISTED_OK, LISTED_MISSING, LISTED_SHORT, LISTED_DAMAGED, LISTED_EXTRA };

struct listed_file {
    const char *path; /* below the data directory; in the list's arena */
    int64_t size_bytes, found_bytes;
    enum listed_fault fault;
    bool is_reported, is_set_aside; /* for the caller */
};

/* A list, compared with its directory. Zeroed: the directory has none. */
struct backup_list {
    struct arena texts;
    struct listed_file *files; /* owned; by path; also extra files, and the list itself if it has a fault */
    int32_t count, room;
    bool is_present;   /* and whole */
    bool is_of_backup; /* otherwise of a stop */
    int64_t written_ms;
};

/* Read and compare the list, if it still holds. Release *out also after an error. Statuses as file_status. */
MUST_USE enum status backup_list_check(int dir_fd, const struct catalog_snapshot *catalog,
                                       struct backup_list *out);
void backup_list_release(struct backup_list *list);

/* The file after `last` (NULL: the first one) whose path begins with the prefix. NULL: no more. */
struct listed_file *backup_list_next(const struct backup_list *list, const char *prefix,
                                     struct listed_file *last);

/* NULL: the file is neither listed nor extra. */
struct listed_file *backup_list_find(const struct backup_list *list, const char *path);

/* Describe a fault, without the path. Returns out. */
const char *listed_file_problem(const struct listed_file *file, char out[BACKUP_PROBLEM_BYTES]);
#endif
