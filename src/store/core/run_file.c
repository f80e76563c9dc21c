#include "store/core/run_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/core/file.h"

#define PREFIX     "epoch-"
#define NAME_BYTES RUN_NAME_BYTES

#define CLOCK_EPOCH_ZERO_S 1735689600 /* 1 January 2025 */
#define CLOCK_EPOCH_MAX    2000000000 /* leaves epochs for later crashes */

void run_file_name(struct run_file run, char out[NAME_BYTES]) {
    static const char *const states[] = {[RUN_STOPPED] = "stopped",
                                         [RUN_RUNNING] = "running",
                                         [RUN_CRASHED] = "crashed",
                                         [RUN_BACKUP] = "backup",
                                         [RUN_INCOMPLETE] = "incomplete"};
    assert(run.state != RUN_NONE && run.epoch >= 0);
    snprintf(out, NAME_BYTES, PREFIX "%d.%s", run.epoch, states[run.state]);
}

static enum status take_name(void *user, int, const char *name) {
    struct run_file *found = user;
    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
        return ST_OK;
    long long epoch = strtoll(name + strlen(PREFIX), NULL, 10);
    if (epoch < found->epoch || epoch >= INT32_MAX)
        return ST_OK;

    for (struct run_file run = {(int32_t)epoch, RUN_STOPPED}; run.state <= RUN_INCOMPLETE; run.state++) {
        char expected[NAME_BYTES];
        run_file_name(run, expected);
        if (strcmp(name, expected) == 0 && (run.epoch > found->epoch || run.state > found->state))
            *found = run;
    }
    return ST_OK;
}

enum status run_file_find(int dir_fd, struct run_file *out) {
    *out = (struct run_file){0, RUN_NONE};
    return file_each_name(dir_fd, ".", take_name, out);
}

int32_t run_file_next_epoch(struct run_file run, int64_t now_wall_ms) {
    assert(run.state != RUN_RUNNING && run.state != RUN_INCOMPLETE);
    if (run.state != RUN_BACKUP)
        return run.epoch + (run.state == RUN_CRASHED);

    /* Clients may know later epochs than the copy does: from crashes of its source, or an earlier restore. */
    const int64_t seconds = now_wall_ms / 1000 - CLOCK_EPOCH_ZERO_S;
    return seconds > run.epoch && seconds <= CLOCK_EPOCH_MAX ? (int32_t)seconds : run.epoch + 1;
}

enum status run_file_change(struct run_file *run, int dir_fd, struct run_file to) {
    char old_name[NAME_BYTES], new_name[NAME_BYTES];
    enum status st;
    ASSERT_ALWAYS(to.epoch >= run->epoch);
    run_file_name(to, new_name);

    if (run->state == RUN_NONE) {
        st = file_make_empty(dir_fd, new_name);
    } else {
        run_file_name(*run, old_name);
        st = renameat(dir_fd, old_name, dir_fd, new_name) == 0 ? ST_OK : file_status(errno);
    }
    if (st)
        return st;

    *run = to;
    return file_sync_folder(dir_fd, ".");
}
