"""Responses of Iggy that are larger than the gateway's limit (D2-80)."""

import pytest

from tests.bridge.kinds import ONE_NODE
from tests.support.asks import write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.kwire import Conn, batches, fetch_body, list_offset, mktopic, perr, pparts
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

LIMIT, UNKNOWN_SERVER_ERROR = 256 << 10, -1


@pytest.fixture(name="bridge", params=ONE_NODE)
def start_bridge(request):
    with deployment(request.param, between=Faults, THREADS=1, MAX_FRAME_SIZE=LIMIT) as bridge:
        yield bridge


@pytest.fixture(name="writer")
def connection_to_a_gateway_with_a_higher_limit(bridge):
    settings = bridge.settings | {"MAX_FRAME_SIZE": "8MiB"}
    with gateway(bridge.server.iggy_address, **settings) as other, Conn(other.bootstrap, timeout=50) as conn:
        assert mktopic(conn, "t", 2) == 0
        yield conn


@pytest.fixture(name="reader")
def connection_to_the_gateway(bridge):
    with Conn(bridge.bootstrap, timeout=50) as conn:
        yield conn


def fetch(conn, offsets, bytes_max=1 << 20):
    parts = [("t", partition, offset, {"max": bytes_max}) for partition, offset in enumerate(offsets)]
    return conn.rq("Fetch", 11, fetch_body(11, parts, wait=100))


def values_in(answer):
    assert answer["err"] == 0, answer
    return [record.val for one in batches(answer["rec"]) for record in one["recs"]]


def read(conn, count, bytes_max):
    values = []

    def has_all():
        values.extend(values_in(perr(fetch(conn, [len(values)], bytes_max))))
        return len(values) >= count

    wait_until(has_all, lambda: f"{count} records, of which {len(values)} have come", pause=0)
    return values


def write_large_after_small(conn):
    """The limit falls inside a batch, and the average size of a message is far below that of the last ones."""
    written = [[b"%d" % n for n in range(20_000)], *([bytes([n, i]) * 25_000 for i in range(8)] for n in range(20))]
    for values in written:
        write(conn, "t", values)
    return [value for values in written for value in values]


def test_a_consumer_may_ask_for_more_than_the_limit(bridge, writer, reader):
    values = write_large_after_small(writer)
    assert read(reader, len(values), 4 * LIMIT) == values
    assert not bridge.gateway.lines("connection lost")


def test_the_size_of_a_truncated_response_limits_the_next_polls(bridge, writer, reader):
    """Polls with an unchanged count would transfer the large records 16 times."""
    values = write_large_after_small(writer)
    assert read(reader, len(values), LIMIT // 2) == values
    assert bridge.proxy.reply_bytes < 6 * sum(map(len, values))
    assert not bridge.gateway.lines("connection lost")


def test_a_search_by_time_passes_large_records(bridge, writer, reader):
    values = write_large_after_small(writer)
    newest_ms = list_offset(writer, "t", 0, -3, v=7)["ts"]
    assert write(writer, "t", [b"newest"], ts=newest_ms + 1000) == len(values)

    assert list_offset(reader, "t", 0, -3, v=7)["off"] == len(values)
    assert bridge.proxy.reply_bytes < 10 * sum(map(len, values))
    assert not bridge.gateway.lines("connection lost")


def test_a_message_above_the_limit_fails_only_its_own_offset(bridge, writer, reader):
    write(writer, "t", [b"before", bytes(LIMIT), b"after"])
    write(writer, "t", [b"other"], partition=1)

    def outcome(*offsets):
        """The error or the values of the last partition."""
        answer = pparts(fetch(reader, offsets))["t", len(offsets) - 1]
        return answer["err"] or values_in(answer)

    assert wait_until(lambda: outcome(0), "a record") == [b"before"]
    assert wait_until(lambda: outcome(1), "an error") == UNKNOWN_SERVER_ERROR
    assert wait_until(lambda: outcome(2), "a record") == [b"after"]
    assert wait_until(lambda: outcome(1, 0), "a record of the other partition") == [b"other"]

    line = bridge.gateway.wait_for_line("a message is too large to be read")
    assert "IGGY_KAFKA_MAX_FRAME_SIZE" in line and "offset=1 " in line
    assert not bridge.gateway.lines("connection lost")
