/*
 * Files of the operating system, with statuses instead of errno. All calls block. Every write, sync and truncation of the log is made here, so that tests can
 * let it fail.
 */
#ifndef STORE_FILE_H
#define STORE_FILE_H

#include <dirent.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "base/base.h"

/* The status for an errno: ST_NO_SPACE, ST_READ_ONLY, ST_NO_MEMORY, ST_NOT_FOUND, otherwise ST_IO. */
MUST_USE enum status file_status(int error);

/* The errno of the last call here that failed in this thread. 0: none. */
int file_last_error(void);

/* As openat. Statuses as file_status, as for all calls here. */
MUST_USE enum status file_open(int at_fd, const char *path, int flags, int *fd_out);
void file_close(int *fd); /* sets it to -1; fine on -1 */

/*
 * Read size bytes at position. *got_out is less only at the end of the file, or after an error: then it counts
 * the bytes before the place that failed. An unreadable sector is tried three times.
 */
MUST_USE enum status file_read(int fd, void *out, size_t size, int64_t position, size_t *got_out);

/* Whether st, the result of this thread's last read or open, means that the disk has lost the bytes. */
bool file_is_unreadable(enum status st);

/* Whether st, as above, comes from a lack of memory or descriptors, and so says nothing about the file. */
bool file_lacks_resources(enum status st);

/* A whole file in memory. Zeroed is empty. */
struct file_image {
    uint8_t *bytes; /* owned (mem_free) */
    size_t len;
};
/* Read at most bytes_max of a file into an empty image. The caller frees *out also after an error. */
MUST_USE enum status file_read_image(int at_fd, const char *path, int64_t bytes_max, struct file_image *out);

/* Write everything. After an error a part may have been written. Changes pieces. */
MUST_USE enum status file_write(int fd, struct iovec *pieces, int pieces_count, int64_t position);
MUST_USE enum status file_write_flat(int fd, const void *bytes, size_t size, int64_t position);

/* A part of a file in memory, for reading it from the beginning to the end. Zeroed is empty, but for fd and limit. */
struct file_window {
    int fd;         /* borrowed */
    int64_t limit;  /* read nothing from here on */
    uint8_t *bytes; /* owned (mem_free) */
    size_t room, len;
    int64_t position; /* of bytes in the file */

    /* Optional: fills `size` bytes at w->bytes with the content at w->position, instead of file_read. */
    enum status (*fill)(const struct file_window *w, size_t size);
};
/*
 * *out: the bytes at position, until the next call. *got_out: how many there are, at least size unless the file
 * or the limit ends before. An unreadable sector fails the call only if it has some of the `size` bytes.
 */
MUST_USE enum status file_window_get(struct file_window *w, int64_t position, size_t size,
                                     const uint8_t **out, size_t *got_out);

/* After file_window_get has failed with file_is_unreadable: the first bad byte, and the end of its sector. */
int64_t file_window_bad_byte(const struct file_window *w);
int64_t file_window_bad_end(const struct file_window *w);

/*
 * Read the bytes from <= position < to and write them to the same place. After a failed write to the disk,
 * Linux keeps the pages as clean ones, and no sync stores them until they are written again.
 * ST_CORRUPT: some are unreadable.
 */
MUST_USE enum status file_write_again(int fd, int64_t from, int64_t to);

MUST_USE enum status file_cut(int fd, int64_t size); /* ftruncate */
MUST_USE enum status file_sync(int fd);              /* fdatasync */
MUST_USE enum status file_size(int fd, int64_t *size_out);

/* When a file was last written, by the wall clock. path "": the open file at_fd. */
MUST_USE enum status file_written_ms(int at_fd, const char *path, int64_t *out);

/* The space that is available on the file system of an open file. INT64_MAX: not known. */
int64_t file_free_bytes(int fd);

/* Whether st comes from a call that could not open a file for the moment, and so has changed nothing. */
bool file_could_not_open(enum status st);

/* Bring the names in the folder to stable storage. For "." no descriptor is needed. */
MUST_USE enum status file_sync_folder(int at_fd, const char *path);

/* Open a folder for readdir and closedir. nofollow: fail for a symbolic link. */
MUST_USE enum status file_open_folder(int at_fd, const char *path, bool nofollow, DIR **out);

/* Call fn for each name in a folder, except "." and "..". An error of fn ends the call and is returned. */
MUST_USE enum status file_each_name(int at_fd, const char *path,
                                    enum status (*fn)(void *user, int folder_fd, const char *name),
                                    void *user);

/* Bring the name of a folder, and of all above it on its file system, to stable storage, where permitted. */
MUST_USE enum status file_sync_parents(int folder_fd);

/* Whether files can be created in a folder. If the folder is missing, the nearest one above it decides. */
MUST_USE enum status file_check_folder_writable(int at_fd, const char *relative_path);

/* Create an empty file, unless the file exists. Its name is not synced. */
MUST_USE enum status file_make_empty(int at_fd, const char *path);

/* False: see errno. Only for a caller to which a wrong "no" does no harm; others use file_find. */
bool file_exists(int at_fd, const char *path);

/* ST_OK: the file exists. ST_NOT_FOUND: it surely does not. With any other status, it may exist. */
MUST_USE enum status file_find(int at_fd, const char *path);

/* Whether a folder is `outer` or lies below it, also by way of links. */
bool file_is_within(const char *path, const struct stat *outer);

/* Delete a file of this directory durably. ST_OK also if it does not exist. */
MUST_USE enum status file_remove(int dir_fd, const char *name);

/* Replace a file of this directory atomically and durably, by way of NAME.new. Only its owner may read it. */
MUST_USE enum status file_replace(int dir_fd, const char *name, const struct file_image *pieces, int count);

/* As file_read, but unreadable sectors and bytes after the end become zeros. */
MUST_USE enum status file_read_or_zeros(int fd, void *out, size_t size, int64_t position);

/* file_read_or_zeros as a file_window.fill. */
MUST_USE enum status file_window_fill_readable(const struct file_window *w, size_t size);

/* Create the folder and those above it. ST_EXISTS: there is something that is not a folder. */
MUST_USE enum status file_make_folders(int at_fd, const char *path);

/* Remove a folder and everything in it, without following links. ST_OK also if it does not exist. */
MUST_USE enum status file_remove_tree(int at_fd, const char *path);

/* Tests: the nth call of this kind and all later ones fail with error, until nth 0 switches it off. A failing write leaves half of its bytes in the file. */
enum file_call { FILE_WRITE, FILE_SYNC, FILE_CUT, FILE_CALLS };
void file_fail_at(enum file_call call, int64_t nth, int error);
#endif
