"""A partition has the states of its producers after any restart, until they expire."""

import pytest

from tests.storage.durability.test_disk import flip
from tests.storage.errors.steered import numbered, one
from tests.support.asks import LATEST, offset_at
from tests.support.kwire import pparts, produce

MEGABYTE = one(bytes(1_000_000))
DAY_MINUTES = 24 * 60


def store_megabytes(server, count):
    for _ in range(count):
        server.store("t", MEGABYTE, acks=1)


def assert_is_repetition(server, data, offset):
    end = offset_at(server.conn, "t", LATEST)
    assert server.store("t", data) == offset
    assert offset_at(server.conn, "t", LATEST) == end


@pytest.mark.parametrize("end", ["kill", "stop"])
@pytest.mark.parametrize(("before", "after"), [(40, 1), (0, 45)], ids=["just sealed", "much written since"])
def test_a_batch_that_is_repeated_after_a_restart_is_stored_once(start, end, before, after):
    server = start()
    server.create("t", segment_bytes=40_500_000)
    store_megabytes(server, before)
    payment = numbered(server.producer_id(), 0, b"pay once")
    offset = server.store("t", payment)
    store_megabytes(server, after)
    assert len(server.segments()) == 2

    server.restart(end)
    assert_is_repetition(server, payment, offset)


def test_a_repetition_is_found_in_a_segment_whose_file_was_closed(start):
    server = start(wrapper=["prlimit", "--nofile=256"])
    server.create("t")
    server.create("others", 100)
    store_megabytes(server, 40)
    payment = numbered(server.producer_id(), 0, b"pay once")
    offset = server.store("t", payment)
    store_megabytes(server, 1)

    server.restart("kill")
    assert offset_at(server.conn, "t", LATEST) == offset + 2
    answer = produce(server.conn, [("others", p, one(b"x")) for p in range(100)], acks=1, timeout=120_000)
    assert {part["err"] for part in pparts(answer).values()} == {0}
    assert_is_repetition(server, payment, offset)


def test_a_repetition_is_found_after_a_damaged_batch(start):
    server = start()
    server.create("t")
    for _ in range(50):
        server.store("t", one(bytes(10_000)), acks=1)
    payment = numbered(server.producer_id(), 0, b"pay once")
    offset = server.store("t", payment)

    server.stop()
    flip(server.segments()[0], 15_000)
    server.start()
    assert_is_repetition(server, payment, offset)


@pytest.mark.parametrize("restart", [None, "stop", "kill"])
def test_producers_expire_by_age(start, restart):
    def producers():
        answer = server.conn.rq("DescribeProducers", 0, {"topics": [{"name": "t", "parts": [0]}]})
        (part,) = pparts(answer).values()
        assert part["err"] == 0
        return len(part["producers"])

    server = start()
    server.create("t")
    for _ in range(20):
        server.store("t", numbered(server.producer_id(), 0, b"x"), acks=1)

    server.set_date(DAY_MINUTES // 2)
    server.pass_minutes(DAY_MINUTES // 2)
    if restart:
        server.restart(restart)
    assert producers() == 20

    server.set_date(7 * DAY_MINUTES)
    server.pass_minutes(7 * DAY_MINUTES)
    server.upkeep_until(lambda: producers() == 0, "the partition still has producers after a week")
