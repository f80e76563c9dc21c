#include "store/store_image.h"

#include <fcntl.h>
#include <sys/file.h>

#include "store/core/file.h"
#include "store/restore_switch.h"

#define RESTORED_IMAGE_FILE RESTORE_UNFINISHED_FOLDER "/" RESTORE_NEW "/" STORE_IMAGE_FILE

/* The marker of the state that the start will serve. The completion of a restore syncs it. */
static const char *marker_path(int dir_fd) {
    const bool is_in_copy = file_exists(dir_fd, RESTORED_IMAGE_FILE) ||
                            file_exists(dir_fd, RESTORE_UNFINISHED_FOLDER "/" RESTORE_OLD);
    return is_in_copy ? RESTORED_IMAGE_FILE : STORE_IMAGE_FILE;
}

bool store_image_is_marked(const char *data_dir) {
    int dir_fd = -1;
    const bool is_marked = !file_open(AT_FDCWD, data_dir, O_PATH | O_DIRECTORY, &dir_fd) &&
                           file_exists(dir_fd, marker_path(dir_fd));
    file_close(&dir_fd);
    return is_marked;
}

enum status store_image_mark(const char *data_dir) {
    int dir_fd = -1;
    enum status st = file_make_folders(AT_FDCWD, data_dir);
    if (!st)
        st = file_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY, &dir_fd);

    if (!st)
        st = file_make_empty(dir_fd, marker_path(dir_fd));
    if (!st)
        st = file_sync_folder(dir_fd, ".");

    file_close(&dir_fd);
    return st;
}

enum status store_image_unmark(const char *data_dir) {
    int dir_fd = -1, lock_fd = -1;
    enum status st = file_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY, &dir_fd);

    const bool is_in_use =
        !st && !file_open(dir_fd, "lock", O_RDWR, &lock_fd) && flock(lock_fd, LOCK_EX | LOCK_NB) != 0;
    if (!st && !is_in_use)
        st = file_remove(dir_fd, marker_path(dir_fd));

    file_close(&lock_fd);
    file_close(&dir_fd);
    return st;
}
