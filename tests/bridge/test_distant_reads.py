"""Consumers of a backlog when Iggy is far away, in responses and bytes (D2-3, D2-44)."""

import contextlib
import struct
import time

import pytest

from tests.bridge.kinds import APACHE, ONE_NODE
from tests.support.deployment import deployment
from tests.support.faults import BY_CODE, HEADER
from tests.support.kwire import Conn, batch, batches, fetch, mktopic, pparts, produce
from tests.support.relay import Relay, delayed

MIB = 1 << 20
ROUND_TRIP_S, WINDOW_S = 0.06, 0.7
GET_TOPIC = 300  # src/iggy/commands.def
PARTITIONS, RECORDS, RECORD_BYTES = 12, 192, 32_000  # about 6 MiB in each partition
ATTEMPTS = 5


class FarLink(Relay):
    def __init__(self, target):
        self.reply_bytes = self.lookups = 0
        super().__init__([target], self.count_and_delay, self.count_lookups)

    def count_lookups(self, source):
        with source.makefile("rb") as stream:
            while len(head := stream.read(HEADER)) == HEADER:
                body = stream.read(struct.unpack_from("<I", head, 48)[0] - HEADER)
                is_lookup = head[176] == BY_CODE and struct.unpack_from("<I", head, 196)[0] == GET_TOPIC
                self.lookups += is_lookup and body.endswith(b"\1t")
                yield head + body

    def count_and_delay(self, source):
        for piece in delayed(source, ROUND_TRIP_S):
            self.reply_bytes += len(piece)
            yield piece


def value_at(partition, offset):
    return b"%4d%4d" % (partition, offset) * (RECORD_BYTES // 8)


@pytest.fixture(scope="module", name="bridge", params=ONE_NODE)
def start_bridge(request):
    with deployment(request.param, between=FarLink, THREADS=2) as bridge:
        with contextlib.closing(Conn(bridge.bootstrap, timeout=60)) as conn:
            assert mktopic(conn, "t", PARTITIONS) == 0
            for start in range(0, RECORDS, 32):
                parts = [
                    ("t", partition, batch([(None, value_at(partition, start + n)) for n in range(32)]))
                    for partition in range(PARTITIONS)
                ]
                assert {part["err"] for part in pparts(produce(conn, parts, timeout=50_000)).values()} == {0}
        yield bridge


def read_on(conn, offsets, partition_bytes=MIB, **limits):
    """One Fetch with Java's limits. As in Java, a partition that had records goes last in `offsets`."""
    parts = [("t", partition, at, {"max": partition_bytes}) for partition, at in offsets.items()]
    for (_, partition), part in pparts(fetch(conn, parts, max=50 * MIB, **limits)).items():
        assert part["err"] == 0, part
        records = [(one.off, one.val) for each in batches(part["rec"]) for one in each["recs"]]
        if records:
            at = offsets.pop(partition)
            is_right = records == [(n, value_at(partition, n)) for n in range(at, at + len(records))]
            assert is_right, f"partition {partition} at {at}"
            offsets[partition] = at + len(records)


def assert_in_an_attempt(bridge, attempt):
    """A busy machine can delay the consumer so much that it counts as slow. An attempt has a new cache."""
    found = []
    for _ in range(ATTEMPTS):
        bridge.gateway.stop()
        bridge.gateway.start()
        bridge.proxy.reply_bytes = bridge.proxy.lookups = 0
        with contextlib.closing(Conn(bridge.bootstrap, timeout=60)) as conn:
            is_good, figures = attempt(conn)

        found.append(figures)
        if is_good:
            print(found)
            return
    pytest.fail(str(found))


def test_a_backlog_needs_few_fetches_and_is_read_once(bridge):
    """Kafka needs 6 responses. With 1 MiB in each they would be 72. The metadata are read once in a
    window, and a slow machine only adds windows (D2-50)."""

    def attempt(conn):
        began, count, offsets = time.monotonic(), 0, dict.fromkeys(range(PARTITIONS), 0)
        while min(offsets.values()) < RECORDS:
            read_on(conn, offsets)
            count += 1

        windows, lookups = (time.monotonic() - began) / WINDOW_S, bridge.proxy.lookups
        ratio = bridge.proxy.reply_bytes / (PARTITIONS * RECORDS * RECORD_BYTES)
        is_good = count <= max(18, 2 * windows + 4) and ratio <= 1.05 and 1 <= lookups <= windows + 2
        return is_good, (count, round(ratio, 2), lookups, round(windows, 1))

    assert_in_an_attempt(bridge, attempt)


@pytest.mark.parametrize("bridge", ["0.11", APACHE[0]], indirect=True)
def test_one_page_of_each_partition_is_read_ahead_for_a_consumer_that_stops(bridge):
    """With 0.12, our server would answer the second Fetch with only 8 of the partitions."""

    def attempt(conn):
        offsets = dict.fromkeys(range(PARTITIONS), 0)
        read_on(conn, offsets, RECORD_BYTES + 1000)
        time.sleep(0.15)  # with a nearby Iggy, the consumer would count as paused
        read_on(conn, offsets, wait=0, min=PARTITIONS * MIB)

        # The answers to these small reads follow the pages.
        for partition in range(3):
            fetch(conn, [("t", partition, RECORDS - 1)])
        ahead = (bridge.proxy.reply_bytes - sum(offsets.values()) * RECORD_BYTES) / MIB
        return PARTITIONS - 2 <= ahead <= PARTITIONS + 2, round(ahead, 1)

    assert_in_an_attempt(bridge, attempt)
