"""Network namespaces. Each thread is in one, and so are the sockets, threads and processes that it creates."""

import contextlib
import ctypes
import os
import subprocess
from collections.abc import Iterator

CLONE_NEWNET = 0x40000000
CURRENT = "/proc/thread-self/ns/net"

# At the end of its input, it kills the processes that the test has started in its namespace.
HOLDER = """
echo
read -r _
cd /proc
for pid in [0-9]*; do
    [ "$pid" != $$ ] && [ "$pid" != "$PPID" ] && [ "$pid/ns/net" -ef $$/ns/net ] && kill -9 "$pid"
done 2> /dev/null
"""

_libc = ctypes.CDLL(None, use_errno=True)
_original = os.open(CURRENT, os.O_RDONLY)


def _switch(descriptor: int) -> None:
    if not os.path.samestat(os.fstat(descriptor), os.stat(CURRENT)) and _libc.setns(descriptor, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "setns")


@contextlib.contextmanager
def _entered(path: str) -> Iterator[None]:
    with open(CURRENT, "rb") as before, open(path, "rb") as target:
        _switch(target.fileno())
        try:
            yield
        finally:
            _switch(before.fileno())


def outside() -> contextlib.AbstractContextManager[None]:
    """The calling thread is in the namespace in which this process began, to install a package."""
    return _entered(f"/proc/self/fd/{_original}")


class Namespace:
    """A new, empty one. It has no name, and ends with its processes after close() or the death of this process."""

    def __init__(self) -> None:
        command = ["unshare", "--net", "sh", "-c", HOLDER]
        self.holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        self.path = f"/proc/{self.holder.pid}/ns/net"

        assert self.holder.stdout
        if not self.holder.stdout.readline():
            self.close()
            raise RuntimeError("cannot create a network namespace, which needs root")
        assert not os.path.samestat(os.stat(self.path), os.fstat(_original))

    def entered(self) -> contextlib.AbstractContextManager[None]:
        """The calling thread is in this namespace."""
        assert self.holder.returncode is None, "the namespace is closed"
        return _entered(self.path)

    def run(self, command: list[str], *lines: str) -> str:
        """The output of a command that gets these lines as its input."""
        with self.entered():
            return subprocess.check_output(command, input="".join(f"{line}\n" for line in lines), text=True)

    def close(self) -> None:
        self.holder.communicate()
