/*
 * A preload library for test_compaction_steps.py. The thread that has last created a .log.new file asks the
 * test before each call that changes a file of a partition, and waits for the answer.
 *
 * DISK_STEPS   a port on 127.0.0.1. A question is the line "CALL PATH". The answer is one byte: 0 makes the
 *              call, SKIP only reports success, any other value is the errno with which the call fails.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#define SKIP       255
#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static _Atomic pid_t cleaner;

/* name: relative to the folder fd; "": the file fd itself. */
static int ask(const char *call, int fd, const char *name) {
    char link[32], path[PATH_MAX] = "";
    const char *port = getenv("DISK_STEPS");
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (!port || gettid() != cleaner || readlink(link, path, sizeof path - 1) < 0)
        return 0;
    if (!strstr(path, "topics/") && !strstr(name, "topics/"))
        return 0;

    const struct sockaddr_in test = {.sin_family = AF_INET,
                                     .sin_port = htons((uint16_t)strtol(port, NULL, 10)),
                                     .sin_addr = {htonl(INADDR_LOOPBACK)}};
    unsigned char answer;
    int s = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (s < 0 || connect(s, (const struct sockaddr *)&test, sizeof test) != 0 ||
        dprintf(s, "%s %s/%s\n", call, path, name) < 0 || TEMP_FAILURE_RETRY(read(s, &answer, 1)) != 1)
        abort();
    close(s);
    return answer;
}

static int result_of(int answer) {
    errno = answer;
    return answer == SKIP ? 0 : -1;
}

int openat(int at_fd, const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (flags & O_CREAT && strstr(path, ".log.new"))
        cleaner = gettid();

    int answer = flags & O_CREAT ? ask("create", at_fd, path) : 0;
    if (answer == SKIP)
        return REAL(openat)(at_fd, "skipped", flags, mode);
    return answer ? result_of(answer) : REAL(openat)(at_fd, path, flags, mode);
}

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t position) {
    int answer = ask("write", fd, "");
    return answer ? result_of(answer) : REAL(pwritev)(fd, pieces, count, position);
}

int fsync(int fd) {
    int answer = ask("sync", fd, "");
    return answer ? result_of(answer) : REAL(fsync)(fd);
}

int fdatasync(int fd) {
    int answer = ask("sync", fd, "");
    return answer ? result_of(answer) : REAL(fdatasync)(fd);
}

int renameat(int from_fd, const char *from, int to_fd, const char *to) {
    int answer = ask("rename", from_fd, from);
    return answer ? result_of(answer) : REAL(renameat)(from_fd, from, to_fd, to);
}

int unlinkat(int at_fd, const char *path, int flags) {
    int answer = ask("delete", at_fd, path);
    return answer ? result_of(answer) : REAL(unlinkat)(at_fd, path, flags);
}

/* Any answer but 0 shows a disk with 100 free bytes. */
int fstatvfs(int fd, struct statvfs *out) {
    if (!ask("measure", fd, ""))
        return REAL(fstatvfs)(fd, out);
    *out = (struct statvfs){.f_frsize = 1, .f_blocks = 1000000, .f_bavail = 100};
    return 0;
}
