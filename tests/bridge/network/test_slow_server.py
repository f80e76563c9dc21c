"""Iggy gets the requests, but its responses are late. A relay plays that part, so these tests need no root."""

import contextlib
import socket
import threading
import time

import pytest

from tests.bridge.network import probes
from tests.bridge.network.probes import SINGLE_SERVERS, eventually, send_batch, write_error, write_with_retries
from tests.support.application import RETRIED
from tests.support.asks import connect, done, write
from tests.support.bridge import GENERATIONS
from tests.support.faults import HEADER, REGISTER
from tests.support.gated import one_in
from tests.support.kwire import mktopic, perr
from tests.support.relay import Relay

PRODUCERS, ROUNDS = 4, 3
LEADER_NOT_AVAILABLE = 5
LONG_PAUSE = 3  # seconds; the pause after a closed or refused connection stays below it


class SlowServer(Relay):
    """Holds the responses while `answers` is clear. `pauses` has, for each login, the seconds since the last
    connection with a login was closed. A connection that resumes a session of protocol 0.12 has no login."""

    def __init__(self, upstream):
        self.answers, self.lock = threading.Event(), threading.Lock()
        self.open_logins, self.closed_count, self.closed_at, self.pauses = 0, 0, time.monotonic(), []
        self.answers.set()
        super().__init__([upstream], self._replies, self._requests)

    def _replies(self, source):
        while piece := source.recv(1 << 18):
            self.answers.wait()
            yield piece

    def _requests(self, source):
        header = source.recv(HEADER, socket.MSG_WAITALL)
        is_login = header[176:177] == bytes([REGISTER])
        with self.lock:
            if is_login:
                self.pauses.append(0 if self.open_logins else time.monotonic() - self.closed_at)
                self.open_logins += 1

        try:
            yield header
            yield from iter(lambda: source.recv(1 << 18), b"")
        finally:
            with self.lock:
                self.closed_count += 1
                if is_login:
                    self.open_logins -= 1
                    self.closed_at = time.monotonic()

    @contextlib.contextmanager
    def holding(self):
        self.answers.clear()
        try:
            yield
        finally:
            self.answers.set()


@pytest.mark.parametrize("kind", SINGLE_SERVERS)
def test_one_producers_short_timeout_does_not_fail_the_batches_of_others(kind, deploy, tmp_path):
    bridge = deploy(kind, tmp_path, between=SlowServer, THREADS=1)
    probes.create(bridge.gateway, PRODUCERS)

    with contextlib.ExitStack() as stack:
        hasty, *others = (stack.enter_context(connect(bridge)) for _ in range(1 + PRODUCERS))
        pids = [done(conn.rq("InitProducerId", 1))["pid"] for conn in others]
        assert mktopic(hasty, "hasty") == 0
        closed_before = bridge.proxy.closed_count

        for number in range(ROUNDS):
            write(hasty, "hasty", [b"x"])
            with bridge.proxy.holding():
                send_batch(hasty, b"x", timeout=300, topic="hasty")
                for partition, conn in enumerate(others):
                    send_batch(conn, b"%d" % number, partition, pid=pids[partition], epoch=0, seq=number)
                assert perr(hasty.recv())["err"] in RETRIED

            assert [perr(conn.recv())["err"] for conn in others] == [0] * PRODUCERS

    assert bridge.proxy.closed_count == closed_before, "the gateway has closed a connection"
    for partition in range(PRODUCERS):
        assert probes.values(bridge.gateway, partition) == [b"%d" % number for number in range(ROUNDS)]


@pytest.mark.parametrize("kind", one_in("packages", "0.11", GENERATIONS))
def test_the_pauses_between_unanswered_logins_grow(kind, deploy, tmp_path):
    """A busy machine only makes the pauses longer."""
    bridge = deploy(kind, tmp_path, between=SlowServer)
    server = bridge.proxy
    probes.create(bridge.gateway)

    def has_long_pauses():
        assert write_error(bridge.gateway, b"x", timeout=500) in RETRIED
        return len(server.pauses) >= 2 and min(server.pauses[-2:]) > LONG_PAUSE

    with server.holding():
        server.cut(silent=False)
        server.mend()
        eventually(has_long_pauses, lambda: f"two long pauses in a row: {server.pauses}")

    write_with_retries(bridge.gateway, b"x")


def test_a_lookup_that_times_out_makes_clients_ask_for_metadata_again(deploy, tmp_path):  # D4-3
    bridge = deploy("0.11", tmp_path, between=SlowServer, THREADS=1)
    probes.create(bridge.gateway)

    with connect(bridge) as conn, bridge.proxy.holding():
        answer = conn.rq("Metadata", 12, {"topics": [{"name": "not-cached"}]}, t=60)
    assert answer["topics"][0]["err"] == LEADER_NOT_AVAILABLE
