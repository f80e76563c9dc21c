"""Corruption in offsets.log costs only the commits in those bytes."""

import os
import re
import shutil

import pytest

from tests.operations.commands.inspection import run, succeeds
from tests.storage.repair.directories import NEEDS_REPAIR, RECORDS, flip, overwrite, refusal, repair, server_on
from tests.support.asks import commit, connect, offsets_of
from tests.support.peers import need_packages
from tests.support.wait import wait_until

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


def fill_and_back_up(server, backup):
    with connect(server) as conn:
        for number, group in enumerate(GROUPS):
            commit(conn, group, "t", number + 1)
    succeeds(server.data, "backup", backup)
    return {group: number + 1 for number, group in enumerate(GROUPS)}


@pytest.mark.parametrize("harm", ["zeros", "cut", "deleted"])
def test_a_stop_writes_corrupt_commits_again_from_memory(harm, data, tmp_path):
    path = data / "offsets.log"
    with server_on(data) as server:
        expected = fill_and_back_up(server, tmp_path / "nightly")
        {"zeros": lambda: overwrite(path, 1024, bytes(1024)), "cut": lambda: os.truncate(path, 1024), "deleted": path.unlink}[harm]()
        assert server.stop() == 0 and server.lines("the stop writes it from memory")

    succeeds(data, "verify")
    assert committed(data, GROUPS) == expected


@pytest.mark.parametrize("fault", ["write:error=ENOSPC", "fdatasync:signal=KILL", "renameat:signal=KILL"])
def test_a_full_disk_or_a_kill_in_that_rewrite_leaves_all_good_copies(fault, data, tmp_path):
    need_packages("strace")
    with server_on(data) as server:
        expected = fill_and_back_up(server, tmp_path / "nightly")

    # Only calls on the new file fail.
    calls = fault.replace("write", "pwritev,pwrite64").replace("renameat", "renameat,renameat2")
    server = server_on(data).start(["strace", "-D", "-f", "-qq", "-o", tmp_path / "trace", "-P", data / "offsets.new", "-P", "offsets.new",
                                    f"--inject={calls}", "-E", "ASAN_OPTIONS=detect_leaks=0"])
    overwrite(data / "offsets.log", 1024, bytes(1024))
    if "KILL" in fault:
        server.process.expect_crash()
    server.stop()
    assert "KILL" in fault or server.lines("can't be written again")
    wait_until(lambda: re.search("INJECTED|SIGKILL", (tmp_path / "trace").read_text()), "strace reports the fault")

    repair(data, f"--from={tmp_path / 'nightly'}")
    assert committed(data, GROUPS) == expected


@pytest.mark.parametrize("harm", ["zeros", "deleted"])
def test_a_second_run_takes_lost_commits_from_a_better_backup(harm, data, tmp_path):
    with server_on(data) as server:
        expected = fill_and_back_up(server, tmp_path / "nightly")
    overwrite(data / "offsets.log", 1024, bytes(1024)) if harm == "zeros" else (data / "offsets.log").unlink()

    assert run(data, "backup", tmp_path / "late")[0] == NEEDS_REPAIR
    repair(data, f"--from={tmp_path / 'late'}")
    lost = [group for group, offset in committed(data, GROUPS).items() if offset is None]
    with server_on(data) as server, connect(server) as conn:
        commit(conn, lost[0], "t", 0)

    assert f"group {lost[1]}: gets a commit of the backup" in repair(data, f"--from={tmp_path / 'nightly'}")
    assert committed(data, GROUPS) == expected | {lost[0]: 0}


def test_a_backup_from_after_the_repair_brings_back_no_deleted_group(data, tmp_path):
    flip(data / "offsets.log", 70)
    repair(data)
    with server_on(data) as server, connect(server) as conn:
        commit(conn, "brief", "t", 1)
        succeeds(data, "backup", tmp_path / "later")
        conn.rq("DeleteGroups", 1, {"groups": ["brief"]})

    assert "Nothing to repair" in succeeds(data, "repair", f"--from={tmp_path / 'later'}")
