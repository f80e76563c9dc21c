"""What `repair` promises for any corruption: the lock, the originals, the owner, and that it can be repeated."""

import json
import os
import shutil
import signal
import tempfile
from pathlib import Path

import pytest

from tests.operations.commands.inspection import fails, run, succeeds, tree
from tests.storage.durability.test_disk import Mount
from tests.storage.errors.disks import NOBODY, take_space
from tests.storage.promises import folder
from tests.storage.promises.test_promises import SAMPLES, unpacked
from tests.storage.repair.directories import RECORDS, flip, flip_batch, missing, offsets_in, overwrite, repair, segment, server_on
from tests.support.asks import connect, offsets_of
from tests.support.gated import one_in
from tests.support.peers import need_packages

CHANGING_CALLS = ("pwritev", "renameat", "renameat2", "linkat", "unlinkat", "mkdirat", "fdatasync")


@pytest.mark.parametrize("data", ["stopped", "killed", "backup"], indirect=True)
def test_nothing_changes_in_a_sound_directory(data, with_backup):
    before = tree(data)
    assert "Nothing to repair" in succeeds(data, "repair", "--apply", with_backup)
    assert tree(data) == before


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_after_a_kill_a_repair_syncs_the_records_that_a_lost_journal_had(data, preload, tmp_path):
    for path in data.glob("journal-*"):
        os.truncate(path, 0)

    succeeds(data, "repair", "--apply", wrapper=preload("storage/durability/counted_calls", CALLS=tmp_path))
    assert (tmp_path / "segment-sync").exists()


def test_a_running_server_and_a_wrong_backup_are_refused(data, tmp_path):
    flip_batch(data, 0)
    with server_on(data), server_on(tmp_path / "foreign"):
        assert "Stop the server" in fails(data, "repair") and "Stop the server" in fails(data, "repair", "--apply")

    before = tree(data)
    causes = {"foreign": "another server", "data": "itself", "absent": "No such file", ".": "not a backup"}
    for name, cause in causes.items():
        assert cause in fails(data, "repair", "--apply", f"--from={tmp_path / name}")
    assert tree(data) == before


def corrupt_each_kind(data):
    flip_batch(data, 50)
    flip_batch(data, 200)
    segment(data, 100).unlink()
    overwrite(data / "catalog.db", 0, bytes(512))
    flip(data / "offsets.log", 70)


def check_is_whole(data):
    succeeds(data, "verify")
    assert not missing(data)
    with server_on(data) as server, connect(server) as conn:
        assert offsets_of(conn, ["done", "slow"]) == {"done": RECORDS, "slow": 5}


@pytest.mark.root
def test_the_originals_and_the_owner_stay(data, with_backup):
    corrupt_each_kind(data)
    names = ["catalog.db", "offsets.log", segment(data, 0).relative_to(data)]
    before = [(data / name).read_bytes() for name in names]
    for path in tree(data):
        os.chown(path, NOBODY, NOBODY)

    report = repair(data, with_backup)
    (originals,) = data.glob("repair-*")
    assert [(originals / name).read_bytes() for name in names] == before
    assert report.startswith((originals / "report.txt").read_text() + "\n")
    assert {(path.stat().st_uid, path.stat().st_gid) for path in tree(data)} == {(NOBODY, NOBODY)}

    os.chown(segment(data, 0), 0, 0)
    assert "only root can read the file" in fails(data, "verify")


@pytest.mark.root
def test_a_repair_that_finds_the_disk_full_can_be_repeated(samples, with_backup, tmp_path):
    with Mount(tmp_path / "disk", "size=16m") as disk:
        data = shutil.copytree(samples / "stopped", Path(disk.path, "data"))
        corrupt_each_kind(data)

        for free_bytes in (0, 8192, 100_000, 400_000, 1_500_000):
            other = take_space(disk.path, free_bytes)
            assert "No space left on device" in fails(data, "repair", "--apply", with_backup)
            assert not list(data.rglob("*.new"))
            other.unlink()

        assert not offsets_in(repair(data, with_backup))
        check_is_whole(data)


@pytest.mark.parametrize("data", one_in("packages", "killed", ["stopped", "killed", "backup"]), indirect=True)
def test_a_repair_that_is_killed_at_any_change_can_be_repeated(data, with_backup, tmp_path):
    need_packages("strace")
    corrupt_each_kind(data)
    kills_count = 0

    for call in CHANGING_CALLS:
        for nth in range(1, 1000):
            with tempfile.TemporaryDirectory(dir=tmp_path) as parent:
                copy = shutil.copytree(data, Path(parent, "data"))
                killer = ["strace", "-o", os.devnull, f"--inject=?{call}:signal=KILL:when={nth}"]
                code, out, errors = run(copy, "repair", "--apply", with_backup, wrapper=killer)
                if code == 0:
                    break

                assert code == -signal.SIGKILL, out + errors
                assert not offsets_in(succeeds(copy, "repair", "--apply", with_backup)), (call, nth)
                check_is_whole(copy)
                kills_count += 1
    assert kills_count > 50


@pytest.mark.parametrize("end", folder.ENDS)
@pytest.mark.parametrize("sample", SAMPLES)
@pytest.mark.release("upgrades")
def test_a_directory_of_an_earlier_program_is_sound_and_can_be_repaired(sample, end, tmp_path):
    recorded = json.loads((folder.SAMPLES / f"{sample}.json").read_bytes())
    data = unpacked(sample, tmp_path) / end
    assert "Nothing to repair" in succeeds(data, "repair", "--apply")
    succeeds(data, "backup", tmp_path / "backup")

    for path in data.glob("topics/*/*/*/*.log"):
        if path.stat().st_size > 0:
            flip(path, 60)
    flip(data / "offsets.log", 8)
    overwrite(data / "catalog.db", 0, bytes(512))
    assert not offsets_in(repair(data, f"--from={tmp_path / 'backup'}"))

    expected = {what: one for what, one in recorded["seen"].items() if not what.startswith("members of")}
    with folder.server_on(data) as server:
        seen = folder.observe(server, recorded["token"])
    assert {what: seen.get(what) for what in expected} == folder.with_ids(expected)
