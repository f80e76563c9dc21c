/*
 * members.boot has the hash of the machine's boot id, which distinguishes a killed process from a power cut. A
 * volume that was lost and mounted again has lost its page cache too, and then the file is read from the disk.
 */
#include "store/last_run.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/le.h"
#include "store/core/file.h"

#define BOOT_FILE  "members.boot"
#define BOOT_BYTES 8

/* 0: the file is missing or cannot be read. */
static uint64_t boot_file_read(int dir_fd) {
    uint8_t bytes[BOOT_BYTES];
    size_t got = 0;
    int fd = -1;

    enum status st = file_open(dir_fd, BOOT_FILE, O_RDONLY, &fd);
    if (!st)
        st = file_read(fd, bytes, sizeof bytes, 0, &got);
    file_close(&fd);
    return !st && got == sizeof bytes ? le_get(bytes, BOOT_BYTES) : 0;
}

enum status boot_file_write(int dir_fd, uint64_t boot) {
    uint8_t bytes[BOOT_BYTES];
    int fd = -1;
    le_set(bytes, BOOT_BYTES, boot);

    enum status st = file_open(dir_fd, BOOT_FILE, O_WRONLY | O_CREAT, &fd);
    if (!st)
        st = file_write_flat(fd, bytes, sizeof bytes, 0);
    if (!st)
        st = file_sync(fd);
    if (!st)
        st = file_sync_folder(dir_fd, ".");
    file_close(&fd);
    return st;
}

enum status boot_file_remove(int dir_fd) {
    if (unlinkat(dir_fd, BOOT_FILE, 0) != 0)
        return errno == ENOENT ? ST_OK : file_status(errno);
    return file_sync_folder(dir_fd, ".");
}

void boot_file_keep_cached(int dir_fd) {
    boot_file_read(dir_fd);
}

/* How much this thread has read from block devices. */
static long disk_reads(void) {
    struct rusage usage;
    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_inblock : 0;
}

struct last_run last_run_find(int dir_fd, enum run_state state, uint64_t boot, struct last_list list) {
    assert(state != RUN_INCOMPLETE && boot != 0);
    const long reads_before = disk_reads();
    struct last_run last = {.boot = boot_file_read(dir_fd), .list = list};
    last.cache_is_lost = last.boot != 0 && state != RUN_STOPPED && disk_reads() > reads_before;

    last.has_crashed = state == RUN_RUNNING || state == RUN_CRASHED;
    last.may_lack_end = last.has_crashed || state == RUN_BACKUP;

    const bool was_killed = state == RUN_RUNNING && last.boot == boot && !last.cache_is_lost;
    last.has_all_records = state == RUN_STOPPED || was_killed;
    return last;
}
