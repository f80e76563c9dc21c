"""The size of a Fetch response on both backends: it follows the client's distance, also behind a proxy (D2-3, D2-92)."""

import contextlib
import os
import time

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.support.asks import write
from tests.support.deployment import deployment
from tests.support.kwire import Conn, fetch, mktopic, perr
from tests.support.relay import Distance, port_of
from tests.support.wait import wait_until

MIB, SECONDS, ROUND_TRIP_S = 1 << 20, 60, 0.08
PARTITIONS, RECORDS, VALUE = 8, 20, os.urandom(100_000)
LONG_RECORDS = 100
LARGE_BYTES = 3 * MIB


class Proxy(Distance):
    """Beside the broker, and far from its clients."""

    def __init__(self):
        self.largest_bytes = 0
        super().__init__("127.0.0.1:0", ROUND_TRIP_S)

    def _streams(self, client, target):
        requests, replies = super()._streams(client, target)
        return requests, self._measured(replies)

    def _measured(self, pieces):
        pending = bytearray()
        for piece in pieces:
            pending += piece
            while len(pending) >= 4 + (size := int.from_bytes(pending[:4], "big")):
                self.largest_bytes = max(self.largest_bytes, size)
                del pending[: 4 + size]
            yield piece


@pytest.fixture(scope="module", params=["embedded", "0.11", "0.12"])
def site(request):
    """The broker's own address, and the proxy that it advertises."""
    with contextlib.closing(Proxy()) as proxy, deployment(request.param, ADVERTISED_PORT=port_of(proxy.address)) as server:
        proxy.ports = [port_of(server.bootstrap)]
        with Conn(server.bootstrap, timeout=SECONDS) as conn:
            assert not mktopic(conn, "wide", PARTITIONS) and not mktopic(conn, "long", 1)
            for topic, partitions, records in (("wide", PARTITIONS, RECORDS), ("long", 1, LONG_RECORDS)):
                for partition in list(range(partitions)) * (records // 5):
                    write(conn, topic, [VALUE] * 5, partition)
        yield server.bootstrap, proxy


def fetched_bytes(conn, offset=0, **limits):
    part = perr(fetch(conn, [("long", 0, offset, {"max": 8 * MIB})], max=50 * MIB, **limits))
    assert part["err"] == 0, part
    return len(part["rec"])


def test_librdkafka_gets_large_responses_behind_a_proxy(site):
    _, proxy = site
    proxy.largest_bytes, offsets = 0, []
    with contextlib.closing(Consumer({"bootstrap.servers": proxy.address, "group.id": "far"})) as consumer:
        consumer.assign([TopicPartition("wide", partition, 0) for partition in range(PARTITIONS)])

        def has_read_all():
            offsets.extend((one.partition(), one.offset()) for one in consumer.consume(100, 0.05))
            return len(offsets) >= PARTITIONS * RECORDS

        wait_until(has_read_all, "the backlog is read", SECONDS, pause=0)

    assert sorted(offsets) == [(partition, offset) for partition in range(PARTITIONS) for offset in range(RECORDS)]
    assert proxy.largest_bytes >= LARGE_BYTES


def test_one_partition_fills_the_second_response_behind_a_proxy(site):
    with Conn(site[1].address, timeout=SECONDS) as conn:
        conn.rq("ApiVersions", 0, {})
        fetched_bytes(conn)
        assert LARGE_BYTES <= fetched_bytes(conn) <= 8 * MIB


@pytest.mark.parametrize("site", ["embedded"], indirect=True)
def test_a_slow_consumer_nearby_gets_small_responses(site):
    """A busy machine can delay the first Fetch so much that the connection counts as distant.

    On the bridge it would also make Iggy look distant, for all connections (D2-56).
    """

    def stays_small():
        with Conn(site[0], timeout=SECONDS) as conn:
            conn.rq("ApiVersions", 0, {})
            sizes = []
            for _ in range(4):
                sizes.append(fetched_bytes(conn))
                time.sleep(ROUND_TRIP_S)
            return max(sizes) < LARGE_BYTES

    wait_until(stays_small, "a connection counts as near", SECONDS)


def test_one_partition_gives_min_bytes(site):
    with Conn(site[0], timeout=SECONDS) as conn:
        sizes = [fetched_bytes(conn, offset, min=4 * MIB, wait=SECONDS * 1000 // 2) for offset in (0, 0, 20, 40)]
    assert all(3.5 * MIB <= size <= 8 * MIB for size in sizes), sizes
