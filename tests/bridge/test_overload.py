"""A crowd of stock producers sends more than Iggy takes (B-5, G-7)."""

import contextlib
import re

import pytest
from confluent_kafka import Producer

from tests.bridge.kinds import ONE_NODE
from tests.bridge.load import create
from tests.support.application import PATIENCE, read_log
from tests.support.deployment import deployment
from tests.support.relay import Relay, _frames
from tests.support.server import page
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


def most_in_flight(gateway, at_least):
    """The most requests in flight until the gateway stops reading.

    metrics() would be too slow: it runs promtool, and a stall of 15 s ends the connection to Iggy (G-23)."""
    address, seen = gateway.http_address, []

    def has_settled():
        seen.append(int(re.search(r"_requests_in_flight (\d+)$", page(address, "/metrics")[1], re.MULTILINE)[1]))
        return seen[-1] >= at_least and seen[-20:] == 20 * seen[-1:]

    wait_until(has_settled, lambda: f"the gateway stops reading: {seen[-20:]}", pause=0.05)
    return max(seen)


@pytest.mark.parametrize("kind", ONE_NODE)
@pytest.mark.parametrize(("size", "count", "always"), [(100, 180, 7), (100_000, 12, 1)], ids=["small", "large"])
def test_requests_wait_in_their_sockets_and_are_stored_in_order(kind, size, count, always):
    """always: the requests that a connection may have in flight beyond the shared limit."""
    values = [[(MARKER + b"%d %d" % (producer, number)).ljust(size) for number in range(count)] for producer in range(PRODUCERS)]
    admitted, errors = PIPELINED_BYTES // (size + REQUEST_OWN_BYTES), []

    with deployment(kind, between=Stall, THREADS=1, MEMORY_BUDGET="2GiB", HTTP_ADDR="127.0.0.1:0") as bridge, contextlib.ExitStack() as stack:
        create(bridge.bootstrap, "t", 2)
        settings = {"bootstrap.servers": bridge.bootstrap, "batch.num.messages": 1}
        producers = [stack.enter_context(Producer(settings)) for _ in values]
        stack.callback(setattr, bridge.proxy, "stands", False)

        # After a first record, a producer sends only Produce requests.
        for producer in producers:
            producer.produce("t", b"first", partition=1)
        assert not any(producer.flush(PATIENCE) for producer in producers)

        # The worst case: at the limit, each producer has requests in flight and records left.
        share = admitted // PRODUCERS + 2
        for part in slice(share), slice(share, None):
            for producer, own in zip(producers, values, strict=True):
                for value in own[part]:
                    producer.produce("t", value, partition=0, on_delivery=lambda error, _: error and errors.append(error))
            assert most_in_flight(bridge.gateway, 0.9 * admitted) <= admitted + (always + 1) * PRODUCERS < count * PRODUCERS

        bridge.proxy.stands = False
        assert not any(producer.flush(PATIENCE) for producer in producers) and not errors

        stored = [[] for _ in values]
        for _, value in read_log(bridge.bootstrap, "t", 0):
            stored[int(value.removeprefix(MARKER).split()[0])].append(value)
        assert stored == values
