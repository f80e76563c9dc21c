/*
 * A library for LD_PRELOAD: while the file $HELD_SYNCS exists, no sync of the program returns. Each of these syncs appends one byte to the file.
 * With $HELD_PATHS, only syncs of paths that contain this text are held.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_chosen(int fd) {
    const char *text = getenv("HELD_PATHS");
    char link[64], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return !text || (readlink(link, path, sizeof path - 1) > 0 && strstr(path, text));
}

static void hold(int fd) {
    if (!is_chosen(fd))
        return;
    const char *path = getenv("HELD_SYNCS");
    int file = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file < 0)
        return;
    ssize_t ignored = write(file, "x", 1);
    (void)ignored;
    close(file);
    while (access(path, F_OK) == 0)
        usleep(1000);
}

int fdatasync(int file) {
    hold(file);
    return (int)syscall(SYS_fdatasync, file);
}

int fsync(int file) {
    hold(file);
    return (int)syscall(SYS_fsync, file);
}
