"""The races of a producer's writes with protocol 0.11, each of them forced: G-28, G-29 and B-5."""

import contextlib

import pytest

from tests.bridge.kinds import APACHE, protocol_of
from tests.support.application import read_log
from tests.support.asks import connect, done
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, perr
from tests.support.losses import FIRST
from tests.support.metrics import metrics
from tests.support.relay import Relay, _frames
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

KINDS = ["0.11", APACHE[0]]
SEND, REPLY_OPERATION = 160, 208  # Iggy's operation, and its place in the header of a reply
TIMED_OUT = 7
GAP_ERRORS = {"0.11": TIMED_OUT, "0.12": 45}  # OUT_OF_ORDER_SEQUENCE_NUMBER (G-5)
SMALL_BYTES, LARGE_BYTES = 10, 100_000


class Acknowledgements(Relay):
    """While `hides` is set, a connection stands from its next reply to a write on, until mend()."""

    def __init__(self, target):
        self.hides, self.hidden = False, 0
        super().__init__([target], self._replies)

    def _replies(self, source):
        for frame in _frames(source):
            if self.hides and frame[REPLY_OPERATION] == SEND:
                self.hidden += 1
                wait_until(lambda: not self.hides, "the end of the test", 600)
                if self.refuses:
                    return
            yield frame

    def lose(self):
        """Closes all connections, and refuses new ones until mend()."""
        self.cut(silent=False)
        self.hides = False


def send(conn, value, timeout=20_000, **numbers):
    part = {"p": 0, "rec": batch([(None, value)], **numbers)}
    conn.send("Produce", 7, {"acks": -1, "timeout": timeout, "topics": [{"name": "t", "parts": [part]}]})


def write(conn, value, sequence):
    send(conn, value, pid=7, epoch=0, seq=sequence)
    return perr(conn.response())


def stored(bootstrap):
    return [value for _, value in read_log(bootstrap, "t", 0)]


@contextlib.contextmanager
def hiding(kind, **settings):
    """A bridge whose topic has one record, and which gets no further acknowledgement."""
    with deployment(kind, between=Acknowledgements, HTTP_ADDR="127.0.0.1:0", **settings) as bridge:
        with connect(bridge) as conn:
            assert mktopic(conn, "t") == 0
            done(write(conn, b"first", 0))

        bridge.proxy.hides = True
        try:
            yield bridge
        finally:
            bridge.proxy.hides = False


# ---- a write without a result ----


@pytest.mark.parametrize("numbers", [{"pid": 7, "epoch": 0, "seq": 1}, {}], ids=["idempotent", "plain"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_write_is_acknowledged_after_the_kill_of_iggy_that_has_lost_its_result(kind, numbers):
    with hiding(kind, crash_rules=kind == "0.11") as bridge, connect(bridge) as conn:
        send(conn, b"second", **numbers)
        wait_until(lambda: bridge.proxy.hidden, "the write")
        with bridge.iggy_killed():
            bridge.proxy.lose()

        bridge.proxy.mend()
        assert done(perr(conn.response()))["base"] == 1
        assert stored(bridge.bootstrap) == [b"first", b"second"]


def test_a_write_without_a_result_is_found_behind_a_gap():
    with hiding("0.11", crash_rules=True) as bridge, connect(bridge) as conn:
        bridge.kill_iggy()
        send(conn, b"second", pid=7, epoch=0, seq=1)
        wait_until(lambda: bridge.proxy.hidden, "the write")
        with bridge.iggy_killed():
            bridge.proxy.lose()

        bridge.proxy.mend()
        assert done(perr(conn.response()))["base"] == FIRST
        assert stored(bridge.bootstrap) == [b"first", b"second"]


@pytest.mark.parametrize("kind", KINDS)
def test_after_an_outage_beyond_the_timeout_the_retry_finds_the_write(kind):
    with hiding(kind) as bridge, connect(bridge) as conn:
        send(conn, b"second", timeout=3000, pid=7, epoch=0, seq=1)
        wait_until(lambda: bridge.proxy.hidden, "the write")
        bridge.proxy.lose()
        assert perr(conn.response())["err"] == TIMED_OUT

        bridge.proxy.mend()
        answer = wait_until(lambda: not (one := write(conn, b"second", 1))["err"] and one, "the retry")
        assert (answer["base"], done(write(conn, b"third", 2))["base"]) == (1, 2)
        assert stored(bridge.bootstrap) == [b"first", b"second", b"third"]


# ---- a sequence gap ----


@pytest.mark.parametrize("kind", KINDS)
def test_a_batch_on_a_new_connection_does_not_overtake_one_that_was_lost_with_the_old(kind):
    with deployment(kind) as bridge, connect(bridge) as old, connect(bridge) as new:
        assert mktopic(old, "t") == 0
        done(write(old, b"first", 0))

        assert write(new, b"third", 2)["err"] == GAP_ERRORS[protocol_of(kind)]
        done(write(new, b"second", 1))
        done(write(new, b"third", 2))
        assert stored(bridge.bootstrap) == [b"first", b"second", b"third"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_batch_at_the_new_leader_does_not_overtake_one_at_the_old_leader(kind):
    with deployment(kind, gateways=2, links=True) as gateways, gateways.connect(1) as old, gateways.connect(2) as new:
        assert mktopic(old, "t") == 0
        done(write(old, b"first", 0))

        gateways.links[1].marker = b"second"
        send(old, b"second", pid=7, epoch=0, seq=1)
        wait_until(lambda: not gateways.links[1].marker, "the write leaves the old leader")
        refusal = write(new, b"third", 2)["err"]
        gateways.mend(1)
        assert refusal == GAP_ERRORS[protocol_of(kind)]

        # As a producer does, once its earlier batches are acknowledged.
        if perr(old.response())["err"]:
            wait_until(lambda: not write(old, b"second", 1)["err"], "the earlier batch")
        done(write(new, b"third", 2))
        assert stored(gateways[2].bootstrap) == [b"first", b"second", b"third"]


# ---- small requests ----


def gauge(bridge, name):
    return metrics(bridge.gateway)[name][()]


@pytest.mark.parametrize(
    ("size", "settings", "admitted"),
    [(SMALL_BYTES, {}, range(150, 205)), (LARGE_BYTES, {}, [16]), (SMALL_BYTES, {"MAX_IN_FLIGHT": 16}, [16])],
    ids=["small", "large", "set"],
)
def test_the_memory_of_produce_requests_limits_their_number(size, settings, admitted):
    count = 250 if size == SMALL_BYTES else 17  # the sockets take the rest
    values = [b"%d" % number + bytes(size) for number in range(count)]
    with hiding("0.11", **settings) as bridge, connect(bridge) as conn:
        for value in values:
            send(conn, value)
        wait_until(lambda: bridge.proxy.hidden and gauge(bridge, "requests_in_flight") >= min(admitted), "the requests")
        assert gauge(bridge, "requests_in_flight") in admitted

        bridge.proxy.hides = False
        assert [done(perr(conn.response()))["base"] for _ in values] == list(range(1, count + 1))


def test_further_requests_of_all_connections_share_a_part_of_the_memory_budget():
    connections, budget = 20, 64 << 20
    with hiding("0.11", MEMORY_BUDGET=budget) as bridge, contextlib.ExitStack() as stack:
        conns = [stack.enter_context(connect(bridge)) for _ in range(connections)]
        for conn in conns:
            for _ in range(100):
                send(conn, b"small")

        extras_max = budget // 32 // 5120
        wait_until(lambda: gauge(bridge, "requests_in_flight") >= 16 * connections + extras_max * 0.9, "the requests")
        assert gauge(bridge, "requests_in_flight") <= 17 * connections + extras_max

        bridge.proxy.hides = False
        assert not any(perr(conn.response())["err"] for conn in conns for _ in range(100))
