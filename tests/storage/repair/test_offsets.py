"""Corruption in offsets.log costs only the commits in those bytes."""

import shutil

import pytest

from tests.operations.commands.inspection import run
from tests.storage.repair.directories import NEEDS_REPAIR, RECORDS, flip, overwrite, refusal, repair, server_on
from tests.support.asks import commit, connect, offsets_of

pytestmark = pytest.mark.repeated("asan")

GROUPS = [f"group-{number}" for number in range(50)]


def committed(data, groups):
    with server_on(data) as server, connect(server) as conn:
        return offsets_of(conn, groups)


def test_later_commits_count_also_without_the_header_of_the_file(data, tmp_path):
    with server_on(data) as server, connect(server) as conn:
        for offset in (1, 2):
            for group in GROUPS:
                commit(conn, group, "t", offset)

    zeroed = shutil.copytree(data, tmp_path / "zeroed")
    overwrite(zeroed / "offsets.log", 0, bytes(4096))
    flip(data / "offsets.log", 3000)
    assert run(data, "backup", tmp_path / "copy")[0] == NEEDS_REPAIR

    for one in (data, zeroed):
        refusal(one)
        assert "group group-" not in repair(one)
    for one in (data, zeroed, tmp_path / "copy"):
        assert committed(one, GROUPS) == dict.fromkeys(GROUPS, 2)


def test_a_group_that_loses_its_only_commit_is_named(data):
    path = data / "offsets.log"
    flip(path, path.read_bytes().index(b"kdone") - 1)

    assert "group done: has probably lost a committed offset" in repair(data)
    assert committed(data, ["done", "slow"]) == {"done": None, "slow": 5}


def test_after_a_stop_zeros_at_the_end_are_no_unfinished_write(data, with_backup):
    path = data / "offsets.log"
    overwrite(path, path.stat().st_size - 50, bytes(50))
    refusal(data)

    repair(data, with_backup)
    assert committed(data, ["slow"]) == {"slow": 5}


def test_a_backup_replaces_a_missing_file(data, with_backup):
    (data / "offsets.log").unlink()
    assert "offsets.log: the file is missing" in refusal(data)

    repair(data, with_backup)
    assert committed(data, ["done", "slow"]) == {"done": RECORDS, "slow": 5}


def test_a_backup_does_not_bring_back_a_deleted_group(data, with_backup):
    with server_on(data) as server, connect(server) as conn:
        conn.rq("DeleteGroups", 1, {"groups": ["slow"]})
    flip(data / "offsets.log", 70)

    repair(data, with_backup)
    assert committed(data, ["done", "slow"]) == {"done": RECORDS, "slow": None}
