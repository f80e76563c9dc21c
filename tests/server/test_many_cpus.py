"""Threads and open files on a host with many CPUs."""

import contextlib
import re

import pytest

from tests.support.asks import connect, write
from tests.support.kwire import mktopic
from tests.support.server import Server

pytestmark = pytest.mark.build("asan")


def logged(server, field):
    return int(re.search(rf" {field}=(\d+)", server.wait_for_line(f" {field}="))[1])


def test_auto_means_at_most_eight_threads(preload):
    with Server().start(preload("support/other_host", HOST_CPUS=128)) as server:
        assert logged(server, "threads") <= 8  # a CPU quota can allow fewer


def test_many_threads_leave_files_for_the_log_and_all_allowed_connections():
    with Server(THREADS=128, FSYNC="never").start(["prlimit", "--nofile=1024"]) as server, contextlib.ExitStack() as stack:
        assert logged(server, "threads") == 128
        conns = [stack.enter_context(contextlib.closing(connect(server))) for _ in range(logged(server, "allowed"))]

        assert mktopic(conns[0], "wide", 300) == 0
        for partition in range(300):
            write(conns[partition % len(conns)], "wide", [b"v"], partition)
