#include "base/standard_streams.h"

#include <fcntl.h>
#include <unistd.h>

/* open returns the lowest free descriptor. Child processes need the streams too, so there is no O_CLOEXEC. */
void standard_streams_open(void) {
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", fd == STDOUT_FILENO ? O_RDONLY : O_RDWR) < 0)
            return;
}
