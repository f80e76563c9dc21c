#include "store/run_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/file.h"

#define PREFIX     "epoch-"
#define NAME_BYTES 32

static void name_of(struct run_file run, char out[NAME_BYTES]) {
    static const char *const states[] = {
        [RUN_STOPPED] = "stopped", [RUN_RUNNING] = "running", [RUN_CRASHED] = "crashed"};
    assert(run.state != RUN_NONE && run.epoch >= 0);
    snprintf(out, NAME_BYTES, PREFIX "%d.%s", run.epoch, states[run.state]);
}

static enum status take_name(void *user, int folder_fd, const char *name) {
    struct run_file *found = user;
    (void)folder_fd;
    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
        return ST_OK;
    long long epoch = strtoll(name + strlen(PREFIX), NULL, 10);
    if (epoch < found->epoch || epoch >= INT32_MAX)
        return ST_OK;

    for (struct run_file run = {(int32_t)epoch, RUN_STOPPED}; run.state <= RUN_CRASHED; run.state++) {
        char expected[NAME_BYTES];
        name_of(run, expected);
        if (strcmp(name, expected) == 0 && (run.epoch > found->epoch || run.state > found->state))
            *found = run;
    }
    return ST_OK;
}

enum status run_file_find(int dir_fd, struct run_file *out) {
    *out = (struct run_file){0, RUN_NONE};
    return file_each_name(dir_fd, ".", take_name, out);
}

enum status run_file_change(struct run_file *run, int dir_fd, struct run_file to) {
    char old_name[NAME_BYTES], new_name[NAME_BYTES];
    enum status st;
    ASSERT_ALWAYS(to.epoch >= run->epoch);
    name_of(to, new_name);

    if (run->state == RUN_NONE) {
        st = file_make_empty(dir_fd, new_name);
    } else {
        name_of(*run, old_name);
        st = renameat(dir_fd, old_name, dir_fd, new_name) == 0 ? ST_OK : file_status(errno);
    }
    if (st)
        return st;

    *run = to;
    return file_sync_folder(dir_fd, ".");
}
