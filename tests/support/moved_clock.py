"""Clocks that jump by hours or days under running servers, without timing out what these are doing."""

import contextlib
import functools
import os
import tempfile
import time
from pathlib import Path

from tests.support.bridge import gateway, iggy_server
from tests.support.preload import compile_library
from tests.support.server import ROOT_PASSWORD, Server
from tests.support.wait import wait_until

HOUR, DAY = 60, 24 * 60  # in minutes


@functools.cache
def _library(parent):
    return compile_library("support/later_date", tempfile.mkdtemp(dir=parent), "-DMOVED_WAITS")


def _threads(servers):
    """The state of each thread, and its counts of context switches. None: a thread has just ended."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        folders = [f"/proc/{server.pid}/task" for server in servers]
        texts = [Path(folder, thread, "status").read_bytes() for folder in folders for thread in os.listdir(folder)]
        return [(b"(sleeping)" in text, text.partition(b"voluntary_ctxt_switches")[2]) for text in texts]
    return None


def _are_at_rest(servers):
    """Whether all threads have slept at one moment, so that no server was working on a request of another."""
    first = _threads(servers)
    return first and all(sleeps for sleeps, _ in first) and first == _threads(servers)


class MovedClock(contextlib.ExitStack):
    """The date and uptime of one `broker`. `iggy` has its users: the broker itself, or a gateway's server."""

    def __init__(self, folder):
        super().__init__()
        self.folder, self.minutes, self.broker, self.iggy = folder, 0, None, None
        self.file, self.stop_file = folder / "minutes", folder / "stop"
        self.file.touch()
        self.libraries = [_library(folder.parent)]

    def start(self, kind, **settings):
        """kind: "embedded", or a generation of Bridge. The uptime of a gateway's server does not jump,
        because the server would miss the gateway's pings."""
        dated = ["env", f"LD_PRELOAD={':'.join(self.libraries)}", f"LATER_DATE={self.file}"]
        if kind == "embedded":
            self.broker = self.iggy = Server(str(self.folder), iggy=True, **settings)
        else:
            (self.folder / "iggy").mkdir()
            self.iggy = iggy_server(kind, self.folder / "iggy", FSYNC="never", THREADS=1)
            self.enter_context(self.iggy.start(dated))
            self.broker = gateway(self.iggy.iggy_address, str(self.folder), IGGY_PASSWORD=ROOT_PASSWORD, **settings)

        wrapper = [*dated, f"LATER_UPTIME={self.file}", f"LATER_STOP={self.stop_file}"]
        return self.enter_context(self.broker.start(wrapper))

    def time(self):
        """The servers' seconds since 1970."""
        return int(time.time()) + 60 * self.minutes

    def jump(self, minutes):
        """At once, so a running request may pass its deadline."""
        self.minutes += minutes
        os.truncate(self.file, self.minutes)

    def advance(self, minutes):
        """The clock first stands still, so that no timer starts new work, until the running work has ended."""
        self.stop_file.touch()
        try:
            wait_until(lambda: _are_at_rest({self.broker, self.iggy}), "the servers are at rest")
            self.jump(minutes)
        finally:
            self.stop_file.unlink()


def wait_for_permissions(superuser, topic):
    """After a jump of ten minutes or more, a gateway has no valid permissions until it has read them again."""
    delete = 1 << 6  # needs a permission with AUTHORIZATION=gateway too
    request = {"topics": [{"name": topic}], "tops": True}
    wait_until(lambda: any(one["ops"] & delete for one in superuser.rq("Metadata", 9, request)["topics"]))
