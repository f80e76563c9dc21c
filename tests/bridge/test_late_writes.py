"""A write that a proxy delivers late never takes effect after a newer one (G-72)."""

import struct
import threading

import pytest

from tests.bridge.kinds import APACHE
from tests.support.asks import commit, commits, connect, try_commit, write
from tests.support.faults import NOT_TAKEN, OUTCOME_UNKNOWN, REPLY, REQUEST, Faults, Link, _reply
from tests.support.kwire import batch, fetch_all, mktopic, perr, produce
from tests.support.wait import wait_until

pytestmark = [pytest.mark.spread, pytest.mark.build("asan"), pytest.mark.protocol_0_12]

SEND, STORE_OFFSET = 160, 161
REQUEST_TOO_OLD = 85
KINDS = ["0.12", pytest.param("node", marks=pytest.mark.release), APACHE[0]]


class Holding(Faults):
    """Keeps the next request with `operation`, and leaves the gateway in doubt about it until deliver()."""

    operation = None
    held = None  # its link, its number and its frame

    def __init__(self, upstream):
        self.status, self.answered = None, threading.Event()
        super().__init__(upstream)

    def _link(self, number, client, server):
        return HoldingLink(self, number, client, server)

    def deliver(self):
        """Returns Iggy's error for the request."""
        link, _, frame = self.held
        self.loop.call_soon_threadsafe(link.server.write, frame)
        assert self.answered.wait(60)
        return self.status


class HoldingLink(Link):
    def on_request(self, frame, plan, draws):
        proxy, (number,) = self.faults, struct.unpack_from("<Q", frame, 168)
        if frame[60] == REQUEST and frame[176] == proxy.operation:
            proxy.operation, proxy.held = None, (self, number, bytes(frame))
            self.client.write(_reply(frame, number, OUTCOME_UNKNOWN))
            return None
        if proxy.held and proxy.held[:2] == (self, number):
            self.client.write(_reply(frame, number, NOT_TAKEN))
            return None
        return super().on_request(frame, plan, draws)

    def on_reply(self, frame, plan, draws):
        proxy = self.faults
        if frame[60] == REPLY and proxy.held and proxy.held[:2] == (self, *struct.unpack_from("<Q", frame, 200)):
            (proxy.status,) = struct.unpack_from("<I", frame, 216)
            proxy.answered.set()
        return super().on_reply(frame, plan, draws)


@pytest.mark.parametrize("kind", KINDS)
def test_late_records_do_not_follow_newer_ones(deploy, kind):
    bridge = deploy(kind, front=Holding)
    with connect(bridge) as conn:
        mktopic(conn, "orders")
        write(conn, "orders", [b"1"])

        bridge.proxy.operation = SEND

        def is_held():
            """The request can expire before its write leaves."""
            assert perr(produce(conn, [("orders", 0, batch([(None, b"2")]))], timeout=500))["err"] != 0
            return bridge.proxy.held

        wait_until(is_held, "a write")
        write(conn, "orders", [b"3"])

        assert bridge.proxy.deliver() == REQUEST_TOO_OLD
        assert [record.val for record in fetch_all(conn, "orders")] == [b"1", b"3"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_late_commit_does_not_undo_a_newer_one(deploy, kind):
    """The newer one comes on another connection, and so from another thread, as after a rebalance."""
    bridge = deploy(kind, front=Holding, THREADS=2)
    with connect(bridge) as first, connect(bridge) as second:
        mktopic(first, "orders")
        commit(first, "billing", "orders", 1)

        bridge.proxy.operation = STORE_OFFSET
        assert try_commit(first, "billing", "orders", 2)["err"] != 0
        commit(second, "billing", "orders", 3)

        assert bridge.proxy.deliver() == REQUEST_TOO_OLD
        assert commits(first, "billing") == {("orders", 0): 3}
