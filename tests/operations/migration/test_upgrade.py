"""This program continues the import of each release, and takes turns with the last one."""

import contextlib
import copy
import sqlite3

import pytest

from tests.operations.migration.sample_topics import fill, numbered, trim, unread, write
from tests.operations.migration.target_disk import stored_bytes
from tests.support import releases
from tests.support.migration import Move, Side, lines_with

pytestmark = pytest.mark.release("upgrades")

SAMPLES = sorted(path.name.removesuffix(".tar.xz") for path in releases.OLD_DATA.glob("unfinished-import-*"))


@pytest.fixture
def resume(deploy, tmp_path):
    """resume(sample): the move, and its target's deployment."""

    def make(sample):
        folder = releases.unpack(sample, tmp_path / sample)
        source, target = (deploy("embedded", folder / side) for side in ("source", "target"))
        move = Move(Side(source.bootstrap), Side(target.bootstrap), folder)
        move.prefix, move.state = "", folder / "import.db"
        return move, target

    return make


def content_of(state):
    with contextlib.closing(sqlite3.connect(state)) as database:
        return list(database.iterdump())


@pytest.mark.parametrize("sample", SAMPLES)
def test_the_import_of_a_release_is_continued(resume, sample, tmp_path):
    move, _ = resume(sample)
    assert move.run("--translate=orders:0:7") == "2\n"
    for mode in ("--dry-run", "--verify"):
        move.run(mode, code=None)
        assert move.code in (0, 1)
    assert content_of(move.state) == content_of(releases.unpack(sample, tmp_path / "untouched") / "import.db")

    write(move.source, "orders", numbered(20, 2, 40))
    move.source.commit("shop", ("orders", 0, 20))
    move.run()
    assert move.target.config("aside")["message.timestamp.type"] == "LogAppendTime"
    for group, topic in ("shop", "orders"), ("late", "gap"):
        assert unread(move.target, group, topic) == unread(move.source, group, topic)
    assert [len(records) for records in move.target.read("orders")] == [20, 20]
    assert "Equal" in move.run("--verify")


def test_a_limit_that_0_3_0_has_left_too_small_is_raised(resume):
    move, target = resume("unfinished-import-0.3.0")
    assert int(move.target.config("logs")["retention.bytes"]) < stored_bytes(target)

    assert lines_with(move.run(), "note: ", "logs", "retention.bytes")
    assert stored_bytes(target) <= int(move.target.config("logs")["retention.bytes"])


@pytest.mark.parametrize("kind", ["embedded", "0.11"])
def test_this_program_and_the_last_release_go_on_where_the_other_has_ended(move_to, kind):
    move, _ = move_to(kind)
    released = copy.copy(move)
    released.program = releases.last_program()
    fill(move.source, "orders", numbered(5), 2)
    trim(move.source, "orders", 0, 5)

    for number, turn in enumerate(2 * [move, released], 1):
        write(move.source, "orders", numbered(20, 2, 20 * number))
        move.source.commit("shop", ("orders", 0, 10 * number))
        assert "Copied 20 records and set 1 position" in turn.run()
        assert move.assert_equal() == (20 * number, 1)

        for reader in move, released:
            assert "Equal" in reader.run("--verify") and reader.run("--translate=orders:0:7") == "2\n"
        assert move.report("--verify-new")["records_compared"] == (20 if number == 1 else 22)  # one overlaps in each partition
