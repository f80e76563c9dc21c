#include "app/commands/scratch_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/commands/commands.h"
#include "base/random.h"
#include "store/core/file.h"

#define NAME_PREFIX "iggy-gateway-kafka-scratch-"
#define NAME_DIGITS 16

const char *scratch_dir_parent(void) {
    const char *path = getenv("TMPDIR");
    return path && path[0] ? path : "/tmp";
}

/* The users of a directory hold its lock. */
static enum status remove_if_abandoned(void *, int parent_fd, const char *name) {
    const size_t prefix_len = strlen(NAME_PREFIX);
    struct stat own;
    int fd = -1;
    if (strncmp(name, NAME_PREFIX, prefix_len) != 0 || strlen(name) != prefix_len + NAME_DIGITS)
        return ST_OK;

    if (!file_open(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, &fd) && fstat(fd, &own) == 0 &&
        own.st_uid == geteuid() && flock(fd, LOCK_EX | LOCK_NB) == 0)
        (void)file_remove_tree(parent_fd, name);
    file_close(&fd);
    return ST_OK;
}

/* The pipe ends when its last writer has. In a session of its own, the cleaner outlives a kill of their group. */
[[noreturn]] static void clean_at_end(const char *path, int pipe_fd) {
    sigset_t all;
    char byte;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    (void)setsid();

    while (read(pipe_fd, &byte, 1) < 0 && errno == EINTR)
        continue;

    const enum status st = file_remove_tree(AT_FDCWD, path);
    if (st && file_exists(AT_FDCWD, path))
        commands_fail(0, "%s can't be deleted: %s. Delete it yourself", path, status_text(st));
    _exit(0);
}

static bool start_cleaner(struct scratch_dir *d) {
    int ends[2];
    if (pipe(ends) != 0)
        return false;

    d->pipe_fd = ends[1];
    d->cleaner = fork();
    if (d->cleaner == 0) {
        close(ends[1]);
        clean_at_end(d->path, ends[0]);
    }

    close(ends[0]);
    return d->cleaner > 0;
}

bool scratch_dir_init(struct scratch_dir *d, const char *parent, const char *setting) {
    uint64_t number;
    *d = (struct scratch_dir){.dir_fd = -1, .pipe_fd = -1};
    (void)file_each_name(AT_FDCWD, parent, remove_if_abandoned, NULL);

    random_fill(&number, sizeof number);
    const int len =
        snprintf(d->path, sizeof d->path, "%s/" NAME_PREFIX "%0*" PRIx64, parent, NAME_DIGITS, number);
    errno = ENAMETOOLONG;

    /* The cleaner comes first, so that no moment has a directory without one. */
    if (len < (int)sizeof d->path && start_cleaner(d) && mkdir(d->path, S_IRWXU) == 0)
        d->dir_fd = open(d->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (d->dir_fd >= 0 && flock(d->dir_fd, LOCK_EX) == 0)
        return true;

    commands_fail(0, "no temporary directory can be created in %s: %s. Name another place in %s", parent,
                  strerror(errno), setting);
    return false;
}

void scratch_dir_release(struct scratch_dir *d) {
    file_close(&d->pipe_fd);
    while (d->cleaner > 0 && waitpid(d->cleaner, NULL, 0) < 0 && errno == EINTR)
        continue;

    d->cleaner = 0;
    file_close(&d->dir_fd);
}
