"""A crowd of stock producers sends more than Iggy takes (B-5, G-7)."""

import contextlib

import pytest
from confluent_kafka import Producer

from tests.bridge.kinds import ONE_NODE
from tests.bridge.load import create
from tests.support.application import PATIENCE, read_log
from tests.support.deployment import deployment
from tests.support.metrics import metrics
from tests.support.relay import Relay, _frames
from tests.support.wait import wait_until

PRODUCERS, REQUEST_OWN_BYTES, PIPELINED_BYTES = 40, 5120, 16 << 20
MARKER = b"<record>"


class Stall(Relay):
    """While `stands` is set, no record reaches Iggy."""

    def __init__(self, target):
        self.stands = True
        super().__init__([target], requests=self._requests)

    def _requests(self, source):
        for frame in _frames(source):
            if MARKER in frame:
                wait_until(lambda: not self.stands, "the end of the stall", 600)
            yield frame


@pytest.mark.parametrize("kind", ONE_NODE)
@pytest.mark.parametrize(("size", "count", "always"), [(100, 180, 7), (100_000, 12, 1)], ids=["small", "large"])
def test_requests_wait_in_their_sockets_and_are_stored_in_order(kind, size, count, always):
    """always: the requests that a connection may have in flight beyond the shared limit."""
    values = [[(MARKER + b"%d %d" % (producer, number)).ljust(size) for number in range(count)] for producer in range(PRODUCERS)]
    admitted, errors, seen = PIPELINED_BYTES // (size + REQUEST_OWN_BYTES), [], []

    with deployment(kind, between=Stall, THREADS=1, MEMORY_BUDGET="2GiB", HTTP_ADDR="127.0.0.1:0") as bridge, contextlib.ExitStack() as stack:
        create(bridge.bootstrap, "t", 1)
        settings = {"bootstrap.servers": bridge.bootstrap, "batch.num.messages": 1}
        producers = [stack.enter_context(Producer(settings)) for _ in values]
        stack.callback(setattr, bridge.proxy, "stands", False)

        for producer in producers:
            producer.list_topics("t", PATIENCE)

        def in_flight():
            seen.append(metrics(bridge.gateway)["requests_in_flight"][()])
            return seen[-1]

        # The worst case: the producers keep level, so each has requests in flight and requests left at the limit.
        for number in range(count):
            for producer, own in zip(producers, values, strict=True):
                producer.produce("t", own[number], on_delivery=lambda error, _: error and errors.append(error))
            sent = (number + 1) * PRODUCERS
            wait_until(lambda sent=sent: in_flight() >= min(sent, 0.9 * admitted), "the gateway reads up to its limit")

        wait_until(lambda: 5 * [in_flight()] == seen[-5:], "the gateway stops reading")
        assert max(seen) <= admitted + (always + 1) * PRODUCERS < count * PRODUCERS

        bridge.proxy.stands = False
        assert not any(producer.flush(PATIENCE) for producer in producers) and not errors

        stored = [[] for _ in values]
        for _, value in read_log(bridge.bootstrap, "t", 0):
            stored[int(value.removeprefix(MARKER).split()[0])].append(value)
        assert stored == values
