/*
 * A private directory that does not outlast its users, even if they are killed. A process of its
 * own deletes it when the creator and all its children have ended. Main thread, before there are others.
 */
#ifndef APP_COMMANDS_SCRATCH_DIR_H
#define APP_COMMANDS_SCRATCH_DIR_H

#include <limits.h>
#include <sys/types.h>

#include "base/base.h"

#define SCRATCH_PATH_BYTES 2048

struct scratch_dir {
    char path[SCRATCH_PATH_BYTES];
    int dir_fd, pipe_fd; /* owned; children inherit both, also across exec */
    pid_t cleaner;
};

/* The usual directory above it: TMPDIR, or /tmp. */
const char *scratch_dir_parent(void);

/*
 * Also deletes this user's directories whose cleaner was killed too, as by a power failure. Release *d also
 * after an error. False: the cause has been printed, with `setting` as the way to name another parent.
 */
MUST_USE bool scratch_dir_init(struct scratch_dir *d, const char *parent, const char *setting);

/* Waits until the directory is deleted. All other children must have ended. */
void scratch_dir_release(struct scratch_dir *d);
#endif
