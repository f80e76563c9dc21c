"""A poll gets its count of messages, also if one read of the log returns fewer (L-46)."""

import contextlib
import pathlib
import struct

import pytest

from tests.server.hostile import iggy_client as raw
from tests.support.asks import connect, write
from tests.support.kwire import mktopic
from tests.support.metrics import metrics
from tests.support.sdk import Client, message, offsets, payloads
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import ident

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

PLACE = {"stream": "kafka", "topic": "t", "partition": 0, "consumer": "c"}
SMALL_SEGMENTS = {"segment.bytes": str(1 << 20)}

# Two of these batches fit neither into a small segment, nor into one read on an event loop.
BATCHES = [[bytes([number, index]) * 150_000 for index in range(2)] for number in range(4)]
VALUES = [value for batch in BATCHES for value in batch]
VALUES_BYTES = sum(map(len, VALUES))


@pytest.fixture
def server(deploy):
    return deploy("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0")


@pytest.fixture
def iggy(server):
    with contextlib.closing(Client("python-0.11", server.iggy_address)) as client:
        client.login(user=ROOT_USER, password=ROOT_PASSWORD)
        yield client


def fill(server, iggy, settings, writer="kafka"):
    with connect(server) as conn:
        assert mktopic(conn, "t", 1, settings) == 0
        for batch in BATCHES:
            if writer == "kafka":
                write(conn, "t", batch)
            else:
                iggy.send(stream="kafka", topic="t", to={"partition": 0}, messages=[message(one) for one in batch])


@pytest.mark.parametrize("writer", ["kafka", "iggy"])
@pytest.mark.parametrize("settings", [{}, SMALL_SEGMENTS], ids=["one-segment", "four-segments"])
def test_a_poll_gets_its_count(server, iggy, settings, writer):
    fill(server, iggy, settings, writer)

    assert offsets(iggy.poll(**PLACE, how="last", count=5)) == [3, 4, 5, 6, 7]
    assert payloads(iggy.poll(**PLACE, how="first", count=100)) == VALUES
    assert offsets(iggy.poll(**PLACE, how="next", count=5, commit=True)) == [0, 1, 2, 3, 4]
    assert offsets(iggy.poll(**PLACE, how="next", count=5, commit=True)) == [5, 6, 7]


def defer(client, minimum, wait_us):
    body = raw.deferred_body(wait_us, minimum, 8 << 20, count=minimum, where=ident("kafka") + ident("t"))
    client.send(client.build("poll_messages_deferred", body)[0])


def polled_count(client):
    return struct.unpack_from("<IQI", client.decode(client.receive()))[2]


def read_bytes(server):
    return metrics(server)["topic_read_bytes_total"][(("topic", "t"),)]


def test_a_deferred_poll_waits_for_its_minimum_behind_the_last_segment(server, iggy):
    fill(server, iggy, SMALL_SEGMENTS)
    wanted = len(VALUES) + 2

    with contextlib.closing(raw.Client(server, raw.P12)) as waiter, connect(server) as conn:
        defer(waiter, wanted, 60_000_000)
        defer(waiter, wanted, 100_000)
        assert polled_count(waiter) == len(VALUES)

        write(conn, "t", [b"too few"])
        write(conn, "t", [b"enough"])
        assert polled_count(waiter) == wanted

    # Each response counts once, however often its poll has read the messages.
    wait_until(lambda: read_bytes(server) >= 2 * VALUES_BYTES, "the metric")
    assert read_bytes(server) < 2 * VALUES_BYTES + 10_000


def test_a_poll_ends_before_a_corrupt_segment_and_the_next_one_fails(server, iggy):
    fill(server, iggy, SMALL_SEGMENTS)
    (third,) = pathlib.Path(server.data).rglob(f"{4:020}.log")
    with third.open("r+b") as file:
        file.seek(100_000)
        file.write(b"corrupt")

    assert payloads(iggy.poll(**PLACE, how="next", count=100, commit=True)) == VALUES[:4]
    assert iggy.refusal("poll", **PLACE, how="next", count=100) == "RuntimeError: Cannot read message"
