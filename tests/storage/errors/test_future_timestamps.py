"""Records from a wrong clock block retention, as on Kafka, and the log says so (D9-9)."""

import os
import re
import time

import pytest

from tests.storage.errors.steered import one
from tests.support.kwire import list_offset
from tests.support.wait import wait_until

WARNING = "a timestamp in the future blocks retention"
MINUTE_MS, YEAR_MS = 60_000, 365 * 86_400_000
ANY_TIME = {"message_timestamp_after_max_ms": 2 * YEAR_MS}


def now_ms():
    return int(time.time() * 1000)


@pytest.fixture
def server(start):
    return start(RETENTION_CHECK_MS=100)


def wait_for_start(server, topic, offset):
    wait_until(lambda: list_offset(server.conn, topic, 0, -2)["off"] == offset)


def warnings_after_upkeep(server):
    """The second of three deletions belongs to an upkeep that has begun and ended during this call."""
    server.create("witness", retention_ms=1)
    for _ in range(3):
        wait_for_start(server, "witness", server.store("witness", one(b"old", ts=1)) + 1)

    server.delete("witness")
    return [dict(re.findall(r'(\w+)="?(\w+)', line)) for line in server.lines(WARNING)]


def test_a_producers_wrong_clock_gets_one_warning_with_both_times(server):
    began_ms = now_ms()
    server.create("t", 2, retention_ms=1, **ANY_TIME)
    server.store("t", one(b"wrong", ts=began_ms + YEAR_MS), partition=1)
    server.wait_for_line(WARNING)

    (line,) = warnings_after_upkeep(server)
    assert (line["topic"], line["partition"], line["before_offset"]) == ("t", "1", "1")
    assert int(line["timestamp_ms"]) == began_ms + YEAR_MS
    assert began_ms <= int(line["clock_ms"]) <= now_ms()


def test_the_hosts_wrong_clock_gets_a_warning_whose_offset_ends_the_blockage(server):
    server.create("t", retention_ms=60 * MINUTE_MS, segment_ms=1, **ANY_TIME)
    server.store("t", one(b"wrong", ts=now_ms() + YEAR_MS))
    wait_until(lambda: len(server.segments()) == 2)
    os.utime(server.segments()[0], (time.time() + YEAR_MS / 1000,) * 2)
    assert not warnings_after_upkeep(server)

    server.store("t", one(b"expired", ts=1))
    server.wait_for_line(WARNING)
    (line,) = warnings_after_upkeep(server)
    assert line["before_offset"] == "1"

    server.trim("t", 1)
    wait_for_start(server, "t", 2)


def test_slight_skew_and_records_that_would_stay_anyway_get_no_warning(server):
    for topic, ahead_ms, settings in (
        ("skewed", 30 * MINUTE_MS, {"retention_ms": 1}),
        ("young", YEAR_MS, {}),
        ("unlimited", YEAR_MS, {"retention_ms": -1}),
        ("compacted", YEAR_MS, {"retention_ms": 1, "cleanup_policy": "compact"}),
    ):
        server.create(topic, **settings, **ANY_TIME)
        server.store(topic, one(b"value", b"key", ts=now_ms() + ahead_ms))

    assert not warnings_after_upkeep(server)
