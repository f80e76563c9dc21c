/* Loaded into the server by test_crash.py: the next sync after the file $CRASH_WHEN appears crashes. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int fill_stack(const volatile char *above) {
    volatile char frame[256] = {*above};
    return frame[0] ? fill_stack(frame) + frame[1] : 0;
}

int fdatasync(int fd) {
    const char *when = getenv("CRASH_WHEN"), *how = getenv("CRASH_HOW");
    if (!when || !how || access(when, F_OK) != 0)
        return (int)syscall(SYS_fdatasync, fd);

    if (strcmp(how, "abort") == 0)
        abort();
    if (strcmp(how, "stack") == 0)
        return fill_stack(how);

    *(volatile char *)"read-only memory" = 0;
    return 0;
}
