"""Times of records that the target cannot store, or would refuse after the switch."""

import contextlib

import pytest

from tests.operations.migration.sample_topics import HOUR_MS, ends, fill, noise, now_ms, numbered, write
from tests.support import kwire
from tests.support.migration import PATIENCE_S, Move, Side, lines_with

pytestmark = pytest.mark.build("asan")

AFTER_MAX = "message.timestamp.after.max.ms"
ANY_TIME = {AFTER_MAX: str(2**63 - 1), "retention.ms": "-1"}
NANOSECONDS = 1_790_000_000 * 10**9


def fill_with_odd_time(side, topic, offset, odd_time):
    """Partition 0 has the odd record at the offset, and three records after it."""
    fill(side, topic, numbered(offset), 2, ANY_TIME)
    with contextlib.closing(kwire.Conn(side.bootstrap, timeout=PATIENCE_S)) as conn:
        batch = kwire.batch([(b"odd", b"time")], ts=odd_time)
        assert kwire.perr(kwire.produce(conn, [(topic, 0, batch)]))["err"] == 0
    write(side, topic, numbered(3) + noise(3000, partition=1))


@pytest.mark.parametrize(
    ("kind", "offset", "odd_time"),
    [
        ("0.12", 777, NANOSECONDS),
        pytest.param("0.11", 0, NANOSECONDS, marks=pytest.mark.release),
        pytest.param("0.11", 777, -2, marks=pytest.mark.release),
        pytest.param("apache", 777, NANOSECONDS, marks=pytest.mark.apache),
    ],
)
def test_a_time_that_iggy_cannot_store_stops_its_partition_until_it_is_replaced(move_to, kind, offset, odd_time):
    move, _ = move_to(kind)
    fill_with_odd_time(move.source, "orders", offset, odd_time)
    move.source.commit("shop", ("orders", 1, 7))

    output = move.run("--replace-times=order", code=1)
    assert lines_with(output, "error: topic orders, partition 0", f"offset {offset}", "--replace-times=orders"), output
    assert ends(move.target, "orders") == {("orders", 0): offset, ("orders", 1): 3000}
    assert move.target.positions("shop") == {("orders", 1): 7}

    move.run("--replace-times=orders")
    theirs, ours = move.source.read("orders")[0], move.target.read("orders")[0]
    (_, odd), (_, replaced) = theirs.pop(offset), ours.pop(offset)
    assert ours == theirs and replaced[:3] == odd[:3] and abs(replaced[3] - now_ms()) < HOUR_MS

    output = move.run("--verify")
    assert lines_with(output, "accepted: topic orders, partition 0: ", "time") and "Equal" not in output, output


@pytest.mark.release("upgrades")
def test_later_runs_go_on_behind_a_replaced_time_and_still_list_it(move_to):
    move, _ = move_to("0.12")
    fill(move.source, "orders", numbered(3) + numbered(1, timestamp=NANOSECONDS), config=ANY_TIME)
    move.run("--replace-times=orders", "--replace-times=other")
    assert move.report("--verify-new")["verdict"] == "accepted"

    write(move.source, "orders", numbered(2))
    assert move.report()["records_copied"] == 2
    assert move.report("--verify-new")["verdict"] == "accepted"


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("options", [[], ["--replace-times=orders"]], ids=["plain", "allowed to replace"])
def test_the_embedded_log_keeps_a_time_in_nanoseconds(whole, options):
    fill_with_odd_time(whole.source, "orders", 7, NANOSECONDS)
    whole.run(*options)
    assert whole.assert_equal() == (3011, 0) and "Equal" in whole.run("--verify")


@pytest.fixture
def from_gateway(deploy, embedded, tmp_path):
    """By default a gateway takes any time in the future, as Kafka before 4.0 does."""
    return Move(Side(deploy("0.12").bootstrap), embedded, tmp_path)


def test_an_application_can_still_write_times_in_the_future_after_the_switch(from_gateway):
    move, tomorrow = from_gateway, numbered(1, timestamp=now_ms() + 24 * HOUR_MS)
    fill(move.source, move.name("plans"), tomorrow)
    move.source.create(move.name("empty"))
    move.run()

    for topic in (move.name("plans"), move.name("empty")):
        write(move.target, topic, tomorrow)
        assert move.target.config(topic)[AFTER_MAX] == ANY_TIME[AFTER_MAX]


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("key", ["max.message.bytes", "message.timestamp.before.max.ms"])
def test_a_limit_that_is_stricter_on_the_target_is_named(move_to, key):
    move, _ = move_to("embedded", TOPIC_DEFAULTS=f"{key}=500000")
    fill(move.source, "orders", numbered(3))
    assert lines_with(move.run(), "note: ", key, "500000")
