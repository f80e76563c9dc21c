"""_supervisor.py PARENT_PID FOLDER PROGRAM: owns one server and its temporary folder.

A killed test process cannot clean up, so this separate process does. It stops the server and deletes the
folder after SIGTERM, or when the parent or the server has ended. The exit status is that of the server.
"""

import os
import shutil
import signal
import sys

PARENT_CHECK_SECS = 0.1
STOP_SECS = 10
STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT, signal.SIGHUP}


def has_ended(child: int) -> bool:
    """Does not reap the child, so its process id stays safe to signal."""
    return os.waitid(os.P_PID, child, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


def supervise(parent: int, program: str) -> int:
    server = os.posix_spawn(program, [program], os.environ, setsigmask=())

    # A pipe from the parent would stay open in its forks, and PR_SET_PDEATHSIG fires when a thread ends.
    while os.getppid() == parent and not has_ended(server):
        received = signal.sigtimedwait({signal.SIGCHLD, *STOP_SIGNALS}, PARENT_CHECK_SECS)
        if received and received.si_signo in STOP_SIGNALS:
            break

    os.kill(server, signal.SIGTERM)
    while not has_ended(server):
        if not signal.sigtimedwait({signal.SIGCHLD}, STOP_SECS):
            os.kill(server, signal.SIGKILL)

    status = os.waitstatus_to_exitcode(os.waitpid(server, 0)[1])
    return status if status >= 0 else 128 - status


def main() -> int:
    parent, folder, program = sys.argv[1:]
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # if the parent ignores SIGCHLD, the status would be lost
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD, *STOP_SIGNALS})

    os.mkdir(folder, 0o700)
    try:
        return supervise(int(parent), program)
    finally:
        shutil.rmtree(folder)


if __name__ == "__main__":
    sys.exit(main())
