#include "store/store_image.h"

#include <fcntl.h>
#include <sys/file.h>

#include "store/core/file.h"

enum status store_image_mark(const char *data_dir) {
    int dir_fd = -1;
    enum status st = file_make_folders(AT_FDCWD, data_dir);
    if (!st)
        st = file_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY, &dir_fd);

    if (!st)
        st = file_make_empty(dir_fd, STORE_IMAGE_FILE);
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
        st = file_remove(dir_fd, STORE_IMAGE_FILE);

    file_close(&lock_fd);
    file_close(&dir_fd);
    return st;
}
