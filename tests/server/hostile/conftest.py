"""What all tests of the hostile suite share: servers, and a look at their memory and sockets from outside."""

import os
import resource
import shutil
import socket
import tempfile
import threading

import pytest

from tests.server.hostile.iggy_client import CLIENTS, EVERY, Client, prepare, serve_honestly
from tests.support.builds import binary, is_sanitized
from tests.support.deployment import deployment
from tests.support.kwire import Conn
from tests.support.wait import wait_until

PATIENCE = 300  # seconds for anything that must happen; only a server that hangs takes so long
HOUR = 3600
MIB = 1 << 20
# Memory that was freed may be kept by malloc: 64 MiB by each of its arenas (src/app/server.c).
GROWTH = 128 * MIB


MEMORY = "/dev/shm"


def slack():
    """The memory of the sanitizers themselves."""
    return 400 * MIB if is_sanitized(binary()) else 0


@pytest.fixture(scope="module", autouse=True)
def resources(tmp_path_factory):
    """Tests open more than a thousand connections, and create thousands of topics. Nothing here is about the disk, so data folders are kept in memory."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(8192, hard), hard))
    tmp_path_factory.getbasetemp()  # the first call decides where it is, also for later tests
    with pytest.MonkeyPatch.context() as patch:
        if os.path.isdir(MEMORY) and shutil.disk_usage(MEMORY).free > 1024 * MIB:
            patch.setattr(tempfile, "tempdir", MEMORY)
        yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def with_timeouts(iggy=False, **settings):
    """A server whose timeouts are an hour, unless settings say otherwise. What it ends earlier, it ends for another reason."""
    hours = {"IDLE_TIMEOUT_SECS": HOUR, "READ_TIMEOUT_SECS": HOUR, "WRITE_TIMEOUT_SECS": HOUR}
    return deployment("embedded", iggy=iggy, **(hours | settings))


def versions(test):
    """The test runs with each version of Iggy's protocol."""
    return pytest.mark.parametrize("version", EVERY, ids=["0.11", "0.12"])(test)


def sockets(server):
    """How many sockets the server has open."""
    found = 0
    for number in os.listdir(f"/proc/{server.pid}/fd"):
        try:
            found += os.readlink(f"/proc/{server.pid}/fd/{number}").startswith("socket:")
        except FileNotFoundError:
            continue
    return found


def settle(server, count):
    """Until no more than so many sockets are open."""
    wait_until(lambda: sockets(server) <= count, lambda: f"{sockets(server)} sockets are open, there were {count}", PATIENCE, pause=0.01)


def reads_nothing(client):
    """A socket that takes only a few kilobytes of what the server sends."""
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)


class Peak:
    """The server's greatest resident memory while the block runs."""

    def __init__(self, server):
        self.server, self.before, self.most, self.over = server, server.rss(), 0, threading.Event()

    def __enter__(self):
        self.thread = threading.Thread(target=self._watch)
        self.thread.start()
        return self

    def _watch(self):
        while not self.over.wait(0.01):
            self.most = max(self.most, self.server.rss())

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()
        self.most = max(self.most, self.server.rss())

    @property
    def grown(self):
        return self.most - self.before


def check_growth(server, before):
    grown = server.rss() - before
    assert grown < GROWTH + slack(), f"resident memory grew by {grown / MIB:.0f} MiB"


@pytest.fixture(scope="module")
def shared():
    with with_timeouts() as running:
        yield running


@pytest.fixture
def server(shared):
    """A server for Kafka clients. After each test it must answer, and must not have grown by more than GROWTH."""
    before = shared.rss()
    yield shared
    conn = Conn(shared.bootstrap, timeout=PATIENCE)
    assert conn.alive(PATIENCE) == "open"
    conn.close()
    check_growth(shared, before)


@pytest.fixture(scope="module")
def iggy_shared():
    """The server, and a client of each version that stays logged in."""
    with with_timeouts(iggy=True) as running:
        honest = [Client(running, version) for version in EVERY]
        yield running, honest
        for client in honest:
            client.close()


@pytest.fixture
def iggy(iggy_shared):
    """A server for Iggy clients, with the stream and topic that iggy_client.py names. After each test it must serve honest clients, and its
    sockets and memory must be back."""
    server, honest = iggy_shared
    prepare(honest[0])
    before, memory = sockets(server), server.rss()
    yield server
    for client in set(CLIENTS) - set(honest):
        client.close()
    settle(server, before)
    for client in honest:
        serve_honestly(client)
    newcomer = Client(server, login=False)
    assert newcomer.alive()
    newcomer.close()
    check_growth(server, memory)
