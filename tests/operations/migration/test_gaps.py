"""Records that one side has deleted and the other lacks: when they stop a partition, and --accept-gaps."""

import re

import pytest

from tests.operations.migration.sample_topics import HOUR_MS, fill, keys_of, noise, now_ms, numbered, trim, unread, write
from tests.support.gated import one_in
from tests.support.migration import lines_with

pytestmark = pytest.mark.build("asan")


def open_gap(move, positions):
    """In each topic the source deletes offset 10 before it is copied. positions: those of the group alerts."""
    for topic in positions:
        fill(move.source, topic, numbered(10))
        move.source.commit("alerts", (topic, 0, 5))
    move.run()

    for topic, position in positions.items():
        write(move.source, topic, numbered(10, first=10))
        move.source.commit("alerts", (topic, 0, position))
        trim(move.source, topic, 0, 11)


def assert_one_accepted_gap(move, topic, mode="--verify"):
    output = move.run(mode)
    assert lines_with(output, f"accepted: topic {topic}, partition 0: ") and "Equal" not in output, output
    assert re.match("No difference in .*, except for 1 accepted", output.splitlines()[-1]), output


# ---- on the source ----


def test_a_gap_that_every_group_has_passed_gets_a_note(whole):
    joins = ["app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic", "app-x-subscription-response-topic"]
    positions = {"metrics": 18} | dict.fromkeys(["app-x-repartition", *joins], 11)
    open_gap(whole, positions)

    output = whole.run()
    for topic in positions:
        assert lines_with(output, "note: ", topic, "deleted"), output
        assert keys_of(whole.target, topic) == [b"k%d" % n for n in range(20) if n != 10]
        assert unread(whole.target, "alerts", topic) == unread(whole.source, "alerts", topic)
    assert "Equal" in whole.run("--verify")


@pytest.mark.parametrize("kind", ["embedded", pytest.param("0.11", marks=pytest.mark.release)])
def test_a_gap_that_a_group_needs_stops_its_partition_until_it_is_accepted(move_to, kind):
    move, _ = move_to(kind)
    open_gap(move, {"metrics": 10})

    assert lines_with(move.run(code=1), "error: topic metrics, partition 0", "--accept-gaps=metrics")
    assert len(keys_of(move.target, "metrics")) == 10

    move.run("--accept-gaps=metrics")
    assert keys_of(move.target, "metrics") == [b"k%d" % n for n in range(20) if n != 10]
    assert unread(move.target, "alerts", "metrics") == unread(move.source, "alerts", "metrics")
    assert_one_accepted_gap(move, "metrics")


@pytest.mark.release("upgrades")
def test_an_acceptance_covers_neither_other_topics_nor_later_gaps(whole):
    open_gap(whole, {"app": 10, "app-x-repartition": 10})
    report = whole.report("--accept-gaps=app", code=1)
    assert report.names("stopped") - {"alerts"} == {"app-x-repartition"}

    whole.options += ("--topics=app",)
    whole.run()
    for _ in range(2):
        report = whole.report("--verify-new")
        assert report["verdict"] == "accepted" and report.row("partition", "app", 0)["accepted"]

    write(whole.source, "app", numbered(5, first=20))
    trim(whole.source, "app", 0, 22)
    assert "--accept-gaps=app" in whole.run(code=1)


@pytest.mark.release("upgrades")
def test_a_dry_run_accepts_no_gap(whole):
    open_gap(whole, {"metrics": 10})
    whole.run("--dry-run", "--accept-gaps=metrics")
    assert "--accept-gaps=metrics" in whole.run(code=1)


@pytest.mark.release("upgrades")
def test_an_excluded_group_needs_no_gap(whole):
    open_gap(whole, {"metrics": 10})
    whole.run("--exclude-groups=alerts")
    assert len(keys_of(whole.target, "metrics")) == 19


@pytest.mark.release("upgrades")
def test_a_gap_is_not_passed_while_the_position_of_a_group_is_unknown(whole, relay_to):
    open_gap(whole, {"metrics": 10})
    relay = relay_to(whole, "source")
    relay.on("OffsetFetch", lambda response: response.update(err=14, topics=[]), "alerts")  # still loading
    whole.run("--timeout=3", code=1)

    relay.hooks.clear()
    assert "--accept-gaps=metrics" in whole.run(code=1)


@pytest.mark.release("upgrades")
def test_the_first_copy_goes_on_when_the_source_deletes_records_ahead_of_it(whole, relay_to):
    fill(whole.source, "metrics", noise(1000, 10_000))
    whole.source.commit("alerts", ("metrics", 0, 990))
    relay_to(whole, "source").on("Fetch", lambda _: trim(whole.source, "metrics", 0, 900))

    whole.run()
    assert 100 <= len(keys_of(whole.target, "metrics")) < 1000
    assert unread(whole.target, "alerts", "metrics") == unread(whole.source, "alerts", "metrics")
    assert "Equal" in whole.run("--verify")


@pytest.mark.release("upgrades")
def test_repeated_acceptances_add_up(whole):
    open_gap(whole, {"a": 10, "b": 10})
    whole.run("--accept-gaps=a", "--accept-gaps=b")
    assert "except for 2 accepted" in whole.report("--verify")["summary"]


@pytest.mark.release("upgrades")
def test_a_gap_in_a_compacted_topic_must_be_accepted_although_no_group_needs_it(whole):
    fill(whole.source, "table", numbered(3), config={"cleanup.policy": "compact,delete"})
    whole.run()
    write(whole.source, "table", [{"key": "k0"}, *numbered(2, first=3)])
    trim(whole.source, "table", 0, 4)
    assert lines_with(whole.run(code=1), "error: topic table", "--accept-gaps=table")

    whole.run("--accept-gaps=table")
    assert_one_accepted_gap(whole, "table")


# ---- on the target ----


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("position", [2, 10], ids=["unread", "read"])
def test_records_that_the_target_has_deleted_early_can_be_accepted(whole, position):
    fill(whole.source, "orders", numbered(10))
    whole.source.commit("shop", ("orders", 0, position))
    whole.run()
    trim(whole.target, "orders", 0, 4)
    assert "--accept-gaps=orders" in whole.run("--verify", code=1)

    whole.run("--accept-gaps=orders")
    for mode in ("--verify", "--verify-new"):
        assert_one_accepted_gap(whole, "orders", mode)

    trim(whole.target, "orders", 0, 5)
    for mode in ("--verify", "--verify-new"):
        assert "--accept-gaps=orders" in whole.run(mode, code=1)


@pytest.mark.parametrize("mode", one_in("upgrades", "--verify", ["--verify", "--verify-new"]))
def test_expired_records_may_be_missing_on_the_target_unless_a_group_needs_them(whole, mode):
    """The recent records keep the retention of both sides from deleting the segment."""
    records = numbered(10, timestamp=now_ms() - 3 * HOUR_MS) + numbered(5, first=10)
    fill(whole.source, "orders", records, config={"retention.ms": str(2 * HOUR_MS)})
    whole.source.commit("shop", ("orders", 0, 9))
    whole.run()
    trim(whole.target, "orders", 0, 10)
    assert "Not equal" in whole.run(mode, code=1)

    whole.source.commit("shop", ("orders", 0, 15))
    whole.run()
    assert "Equal" in whole.run(mode)

    trim(whole.target, "orders", 0, 11)
    assert "Not equal" in whole.run(mode, code=1)


@pytest.mark.release("upgrades")
@pytest.mark.parametrize(("kind", "code"), [("embedded", 1), ("0.12", 0)])
def test_an_unread_record_that_has_expired_is_a_difference_except_in_iggy(move_to, kind, code):
    """Iggy counts the age from the time of the copy."""
    move, _ = move_to(kind)
    records = numbered(10, timestamp=now_ms() - 3 * HOUR_MS) + numbered(5, first=10)
    fill(move.source, "orders", records, config={"retention.ms": str(2 * HOUR_MS)})
    move.source.commit("shop", ("orders", 0, 9))
    move.run()
    assert len(lines_with(move.run("--verify", code=code), "error: group shop", "older than retention.ms")) == code

    move.source.commit("shop", ("orders", 0, 10))
    move.run()
    assert "Equal" in move.run("--verify")
