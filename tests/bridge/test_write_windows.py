"""With Iggy far away, a write takes all that a producer has in flight (G-7). A relay counts."""

import pytest
from confluent_kafka import Producer

from tests.bridge.kinds import APACHE
from tests.bridge.load import create
from tests.support.application import PATIENCE, read_log
from tests.support.deployment import deployment
from tests.support.relay import Relay, _frames, delayed
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

ROUND_TRIP_SECONDS = 0.1
MARKER = b"<record>"


class Distance(Relay):
    """`writes` has the number of records in each write."""

    def __init__(self, target):
        self.writes = []
        super().__init__([target], lambda source: delayed(source, ROUND_TRIP_SECONDS), self._count)

    def _count(self, source):
        for frame in _frames(source):
            if count := frame.count(MARKER):
                self.writes.append(count)
            yield frame


@pytest.fixture(scope="module", params=["0.11", APACHE[0]])
def bridge(request):
    with deployment(request.param, between=Distance, THREADS=1) as started:
        yield started


@pytest.mark.parametrize(
    ("topic", "size", "codec", "joined"),
    [("small", 16_000, "none", 5), ("packed", 16_000, "zstd", 5), ("large", 900_000, "none", 4)],
)
def test_one_write_takes_the_batches_that_a_producer_has_in_flight(bridge, topic, size, codec, joined):
    """A busy machine can delay the client's next requests, so it sends until one write is complete."""
    create(bridge.bootstrap, topic, 1)
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "compression.type": codec}
    producer = Producer({"bootstrap.servers": bridge.bootstrap, **settings})
    values, errors = [], []
    bridge.proxy.writes.clear()

    def has_complete_write():
        for _ in range(10):
            values.append((MARKER + b"%d" % len(values)).ljust(size))
            producer.produce(topic, values[-1], on_delivery=lambda error, _: error and errors.append(error))
        assert producer.flush(PATIENCE) == 0
        return joined in bridge.proxy.writes

    wait_until(has_complete_write, what=f"a write of {joined} batches")

    assert not errors and max(bridge.proxy.writes) == joined
    assert [value for _, value in read_log(bridge.bootstrap, topic, 0)] == values
