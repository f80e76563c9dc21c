"""This program and an earlier release take turns with one state file."""

import copy
from pathlib import Path

import pytest

from tests.operations.migration.sample_topics import fill, numbered, trim, unread, write, write_logs
from tests.operations.migration.target_disk import MIB, await_retention, stored_bytes
from tests.support import releases
from tests.support.migration import lines_with

pytestmark = pytest.mark.release("upgrades")

RELEASE = "8c11f9c"


@pytest.fixture(scope="module")
def released():
    """released(move): the same move with the earlier program."""
    program = releases.program(RELEASE)

    def twin(move):
        other = copy.copy(move)
        other.program = program
        return other

    return twin


@pytest.mark.parametrize("kind", ["embedded", "0.11"])
@pytest.mark.parametrize("first", ["earlier", "present"])
def test_each_program_goes_on_where_the_other_has_ended(move_to, released, kind, first):
    move, _ = move_to(kind)
    turns = [released(move), move] if first == "earlier" else [move, released(move)]
    fill(move.source, "orders", numbered(5), 2)
    trim(move.source, "orders", 0, 5)

    for number, turn in enumerate(2 * turns, 1):
        write(move.source, "orders", numbered(20, 2, 20 * number))
        move.source.commit("shop", ("orders", 0, 10 * number))
        assert "Copied 20 records and set 1 position" in turn.run()
        assert move.assert_equal() == (20 * number, 1)

        for reader in turns:
            assert "Equal" in reader.run("--verify") and reader.run("--translate=orders:0:7") == "2\n"
        assert move.report("--verify-new")["records_compared"] == (20 if number == 1 else 22)  # one overlaps in each partition


def test_modes_that_change_nothing_leave_an_earlier_state_file_as_it_is(whole, released):
    fill(whole.source, "orders", numbered(5))
    released(whole).run()
    content = Path(whole.state).read_bytes()

    for mode in ("--dry-run", "--verify", "--translate=orders:0:1"):
        whole.run(mode)
        assert Path(whole.state).read_bytes() == content, mode


def test_settings_that_the_earlier_program_has_left_aside_come_back(whole, released):
    fill(whole.source, "orders", numbered(5), config={"message.timestamp.type": "LogAppendTime"})
    with released(whole).following() as process:
        process.kill()

    whole.run()
    assert whole.target.config("orders")["message.timestamp.type"] == "LogAppendTime"
    assert "Equal" in whole.run("--verify")


def test_a_partition_that_the_earlier_program_has_stopped_at_a_gap_goes_on(whole, released):
    fill(whole.source, "orders", numbered(5))
    released(whole).run()
    write(whole.source, "orders", numbered(5, first=5))
    whole.source.commit("shop", ("orders", 0, 8))
    trim(whole.source, "orders", 0, 6)
    released(whole).run(code=1)

    whole.run()
    assert unread(whole.target, "shop", "orders") == unread(whole.source, "shop", "orders")
    assert "Equal" in released(whole).run("--verify")


def test_a_topic_that_the_earlier_program_has_copied_anew_is_compared_anew(whole, released):
    fill(whole.source, "orders", numbered(50))
    whole.run()
    whole.run("--verify-new")

    whole.target.delete("orders")
    released(whole).run()
    assert whole.report("--verify-new")["records_compared"] == 50


def copy_beyond_the_limit(move):
    move.source.create("logs", 1, {"retention.bytes": str(2 * MIB)})
    write_logs(move.source, "logs", 100_000)
    move.run()
    assert move.target.config("logs")["retention.bytes"] == str(2 * MIB)


def test_a_limit_that_the_earlier_program_has_left_too_small_is_raised(move_to, released):
    """All records are in one segment, so retention cannot delete any before the second run."""
    move, target = move_to("embedded")
    copy_beyond_the_limit(released(move))

    assert lines_with(move.run(), "note: ", "logs", "retention.bytes")
    assert 2 * MIB < stored_bytes(target) <= int(move.target.config("logs")["retention.bytes"])
    assert "Equal" in move.run("--verify")


def test_records_that_the_earlier_program_has_lost_to_its_limit_are_reported(move_to, released):
    move, target = move_to("0.11")
    copy_beyond_the_limit(released(move))
    await_retention(target)
    assert "--accept-gaps=logs" in move.run("--verify", code=1)

    move.run("--accept-gaps=logs")
    assert stored_bytes(target) <= int(move.target.config("logs")["retention.bytes"])
    assert move.report("--verify")["verdict"] == "accepted"
