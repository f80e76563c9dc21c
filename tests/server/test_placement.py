"""Producers and consumers spread over all event loops, in whatever order they connect (B-67)."""

import collections
import contextlib
import re
import socket
import ssl
from pathlib import Path

import pytest

from tests.support.asks import connect, done, write
from tests.support.authority import Authority, files_of
from tests.support.deployment import deployment
from tests.support.kwire import batch, fetch, mktopic, perr
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

LOOPS = 4
PRODUCE = "Produce", 7, {"acks": -1, "timeout": 60_000, "topics": [{"name": "t", "parts": [{"p": 0, "rec": batch(n=1)}]}]}
JOIN = {"group": "g", "session": 600_000, "rebalance": 600_000, "ptype": "other", "protos": [{"name": "p", "meta": b""}]}


class Clients(contextlib.ExitStack):
    def __init__(self, server):
        super().__init__()
        self.server = server

    def open(self, idle=LOOPS - 1):
        """A connection behind so many idle ones. By default, the listener gives all results to the same loop."""
        for _ in range(idle + 1):
            conn = self.enter_context(connect(self.server))
            self.callback(leave, conn)
            self.greet(conn)
        return conn

    def greet(self, conn):
        done(conn.rq("ApiVersions", 0))

    def loops(self, conns):
        """For each connection, the broker's epoll descriptor that watches it."""
        process, watchers, inodes = Path(f"/proc/{self.server.brokers[0].pid}"), {}, {}
        for conn in conns:
            done(conn.rq("ApiVersions", 0))  # its move has ended

        def has_all():  # a loop can answer before it polls, and the kernel's table can skip rows while sockets close
            for path in process.glob("fdinfo/*"):
                with contextlib.suppress(FileNotFoundError):  # the descriptor was closed
                    for inode in re.findall(r"^tfd:.* ino:(\w+)", path.read_text(), re.MULTILINE):
                        watchers[int(inode, 16)] = path.name

            for row in map(str.split, (process / "net/tcp").read_text().splitlines()[1:]):
                if int(row[9]) in watchers:
                    inodes[int(row[1][-4:], 16), int(row[2][-4:], 16)] = int(row[9])
            return inodes.keys() >= set(ports)

        ports = [(conn.addr[1], conn.s.getsockname()[1]) for conn in conns]
        wait_until(has_all, "a loop for each connection")
        return [watchers[inodes[pair]] for pair in ports]

    def shares(self, conns):
        return list(collections.Counter(self.loops(conns)).values())


def leave(conn):
    """Returns when the broker has closed the connection too."""
    with contextlib.suppress(OSError):  # closed before
        conn.s.shutdown(socket.SHUT_WR)
    conn.eof()


def produces(conn):
    write(conn, "t", [b"v"])
    return conn


def consumes(conn):
    done(perr(fetch(conn, [("t", 0, 0)], wait=0)))
    return conn


@pytest.fixture(scope="module", params=["embedded", "0.12"])
def server(request):
    with deployment(request.param, THREADS=LOOPS) as started:
        with connect(started) as conn:
            assert mktopic(conn, "t") == 0
        yield started


@pytest.fixture
def clients(server):
    with Clients(server) as opened:
        yield opened


@pytest.mark.parametrize("work", [produces, consumes])
def test_idle_connections_do_not_count(clients, work):
    busy = []
    for idle in 1, 3, 0:
        busy += [work(clients.open(idle)) for _ in range(LOOPS)]
        assert clients.shares(busy) == [len(busy) // LOOPS] * LOOPS


def test_clients_that_connect_first_and_then_begin_together_spread(clients):
    busy = [clients.open(idle=1) for _ in range(3 * LOOPS)]
    for conn in busy:
        conn.send(*PRODUCE)
    for conn in busy:
        done(perr(conn.response()))

    assert clients.shares(busy) == [3] * LOOPS


def test_producers_and_consumers_that_alternate_each_use_all_loops(clients):
    busy = [work(clients.open()) for work in [produces, consumes] * LOOPS]

    assert clients.shares(busy[:LOOPS]) == clients.shares(busy[::2]) == clients.shares(busy[1::2]) == [1] * LOOPS


def test_a_new_producer_takes_the_place_of_a_closed_one_and_the_others_stay(clients):
    busy = [produces(clients.open()) for _ in range(LOOPS)]
    before = clients.loops(busy)
    assert len(set(before)) == LOOPS

    leave(busy[2])
    busy[2] = produces(clients.open())
    assert clients.loops([consumes(conn) for conn in busy]) == before


def test_pipelined_requests_keep_their_order_across_the_move(clients):
    busy = [clients.open() for _ in range(LOOPS)]
    for conn in busy:
        conn.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        conn.send("Metadata", 9, {"topics": [{"name": "t"}]})
        for _ in range(10):
            conn.send(*PRODUCE)
        conn.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)

        done(perr(conn.response()))
        offsets = [done(perr(conn.response()))["base"] for _ in range(10)]
        assert offsets == list(range(offsets[0], offsets[0] + 10))

    assert clients.shares(busy) == [1] * LOOPS


@pytest.mark.parametrize("version", [7, 9])
def test_a_record_without_acknowledgement_does_not_wait_for_a_move(version):
    with deployment("embedded", THREADS=LOOPS, GROUP_INITIAL_REBALANCE_DELAY_MS=600_000) as server, Clients(server) as clients:
        first, second = clients.open(), clients.open()
        assert mktopic(first, "t") == 0
        produces(first)

        second.send("JoinGroup", 2, JOIN)
        second.send("Produce", version, PRODUCE[2] | {"acks": 0})
        wait_until(lambda: done(perr(fetch(first, [("t", 0, 1)], wait=0)))["rec"], "the record is not stored")


def test_a_stop_answers_the_request_for_which_a_move_waits():
    with deployment("embedded", THREADS=LOOPS, GROUP_INITIAL_REBALANCE_DELAY_MS=600_000) as server, Clients(server) as clients:
        first, second = clients.open(), clients.open()
        assert mktopic(first, "t") == 0
        produces(first)

        second.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        second.send("ApiVersions", 0)
        second.send("JoinGroup", 2, JOIN)
        second.send(*PRODUCE)
        second.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        done(second.response())

        assert server.stop() == 0
        assert second.response()["err"] != 0
        assert second.eof() == ""


def test_connections_keep_tls_and_their_user(tmp_path):
    ca = Authority(tmp_path, "ca")
    context = ssl.create_default_context(cafile=ca.ca)

    class Users(Clients):
        def greet(self, conn):
            conn.s = context.wrap_socket(conn.s, server_hostname="localhost")

    with deployment("embedded", THREADS=LOOPS, iggy=True, SASL_ENABLED="true", **files_of(ca.issue())) as server, Users(server) as clients:
        busy = [clients.open() for _ in range(LOOPS)]
        for conn in busy:
            done(conn.rq("SaslHandshake", 1, {"mech": "PLAIN"}))
            done(conn.rq("SaslAuthenticate", 2, {"data": f"\0{ROOT_USER}\0{ROOT_PASSWORD}".encode()}))
        assert mktopic(busy[0], "t") == 0

        assert clients.shares([produces(conn) for conn in busy]) == [1] * LOOPS
