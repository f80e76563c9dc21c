"""`restore`: which directories it takes, what it keeps, and what it refuses."""

import json
import os
import re
import shutil
import subprocess
import tarfile
import termios

import pytest

from tests import ROOT
from tests.operations.commands.inspection import fails, run, spawn, succeeds, tree
from tests.storage.durability.load import PATIENCE_S
from tests.storage.durability.test_disk import Mount, ends_badly
from tests.storage.errors.disks import NOBODY, ext4, take_space
from tests.storage.promises import folder
from tests.storage.promises.test_promises import SAMPLES, unpacked
from tests.storage.repair.directories import flip, overwrite
from tests.storage.restore.directories import LATEST, SAVED, as_user, contents, give, kept_in, owners, seen_on, served, server_on
from tests.support.builds import binary
from tests.support.gated import one_in
from tests.support.wait import wait_until

SEGMENT = f"topics/1/1/0/{0:020}.log"


def names(folder):
    return {path.name for path in folder.iterdir()}


@pytest.mark.parametrize("data", ["stopped", "killed"], indirect=True)
def test_a_restore_keeps_the_replaced_files_and_they_can_be_restored(data, backup, tmp_path):
    before, untouched = contents(data), tree(backup)
    out = succeeds(data, "restore", backup)
    (kept,) = kept_in(data)
    assert f"Restore complete in {data}: 2 topics" in out and f"The replaced data is in {kept}." in out
    assert contents(kept) == before and tree(backup) == untouched
    assert names(data) == names(backup) | {"lock", kept.name}

    assert "2 topics" in succeeds(data, "verify") and "Nothing to repair" in succeeds(data, "repair")
    succeeds(data, "backup", tmp_path / "next")
    assert names(tmp_path / "next") == names(backup)
    assert served(data) == SAVED

    succeeds(data, "restore", kept)
    assert served(data) == LATEST and contents(kept) == before and len(kept_in(data)) == 2


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_going_back_returns_the_records_that_only_the_journal_has(data, backup):
    saved = (data / SEGMENT).read_bytes()
    os.truncate(data / SEGMENT, saved.index(b"second") + len(b"second") + 1)  # as after a power cut
    assert any(b"third" in path.read_bytes() for path in data.glob("journal-*"))

    succeeds(data, "restore", backup)
    succeeds(data, "restore", *kept_in(data))
    assert served(data) == LATEST


def test_going_back_to_a_corrupt_directory_works_after_its_repair(data, backup):
    flip(data / SEGMENT, 60)
    succeeds(data, "restore", backup)
    (kept,) = kept_in(data)
    assert "is corrupt" in fails(data, "restore", kept) and served(data) == SAVED

    succeeds(kept, "repair", "--apply")
    succeeds(data, "restore", kept)
    assert served(data) == (LATEST[0] | {"t": [b"second", b"third"]}, LATEST[1])


def test_the_advice_for_a_corrupt_catalog_names_the_directory_to_repair(data, backup):
    overwrite(backup / "catalog.db", 0, bytes(512))
    code, out, errors = run(data, "restore", backup)
    assert code == 1 and "the catalog can't be used" in out and "repair --data-dir=COPY" in errors
    assert "that directory in --data-dir" in run(data, "verify", backup)[2]


def test_each_file_that_the_design_lists_is_replaced(data, backup):
    listing = (ROOT / "docs/internals/STORE.md").read_text().split("```")[1]
    columns = [line.partition("  ")[0] for line in listing.splitlines()]
    listed = {name.partition("/")[0] for column in columns for name in re.split(", | to ", column)}
    listed = {name for name in listed if name and not re.search("^lock$|restore|^replaced-", name)}
    assert {"topics", "catalog.former", "accept-loss"} < listed

    for name in listed:
        (data / name).touch()
    succeeds(data, "restore", backup)
    assert listed <= names(*kept_in(data))


@pytest.mark.parametrize("linked", ["topics", "topics/1/1"])
@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_a_link_to_another_disk_must_still_work_in_the_replaced_directory(linked, data, backup, tmp_path):
    link = data / linked
    target = link.rename(tmp_path / "other disk")
    link.symlink_to(os.path.relpath(target, link.parent))
    assert f"{link} is a relative link" in fails(data, "restore", backup) and not kept_in(data)

    link.unlink()
    link.symlink_to(target)
    succeeds(data, "restore", backup)
    succeeds(data, "restore", *kept_in(data))
    assert served(data) == LATEST


def test_a_backup_and_other_files_in_the_data_directory_stay(data, backup):
    inside = backup.rename(data / "backup")
    others = [data / name for name in ("config.toml", "import.db", "journal-notes", "repair-plan.txt")]
    for path in others:
        path.write_text("mine")

    untouched = contents(inside)
    succeeds(data, "restore", inside)
    assert contents(inside) == untouched and all(path.read_text() == "mine" for path in others)
    assert served(data) == SAVED


@pytest.mark.parametrize("kind", ["missing", "empty", "link", "corrupt", "half repaired"])
def test_a_data_directory_in_any_state_gets_the_backup(kind, data, backup, tmp_path):
    if kind == "link":
        data.symlink_to(data.rename(tmp_path / "elsewhere"))
    elif kind == "corrupt":
        overwrite(data / "catalog.db", 0, bytes(512))
        (data / "offsets.log").unlink()
    elif kind == "half repaired":
        flip(data / SEGMENT, 60)
        succeeds(data, "repair", "--apply")
        for name in "unfinished-repair", "retention-paused", "accept-loss", "epoch-0.incomplete", "catalog.former":
            (data / name).touch()
    else:
        shutil.rmtree(data)
        if kind == "empty":
            data.mkdir()

    is_new = kind in ("missing", "empty")
    assert ("The directory had no data" in succeeds(data, "restore", backup)) == is_new
    assert len(kept_in(data)) == (not is_new) and data.is_symlink() == (kind == "link")
    assert names(data) - {path.name for path in kept_in(data)} == names(backup) | {"lock"}
    assert served(data) == SAVED


def test_a_running_broker_is_refused(data, backup):
    with server_on(data) as server:
        assert "is in use. Stop the broker first" in fails(data, "restore", backup)
        assert seen_on(server) == LATEST and not kept_in(data)


def halted(data, *words):
    """(process, resume). A stopped terminal halts the command at its first segment, where it shows progress."""
    screen, terminal = os.openpty()
    termios.tcflow(terminal, termios.TCOOFF)
    process = spawn(data, *words, stderr=terminal)

    def resume():
        with process, open(screen, "rb", buffering=0) as shown, open(terminal, "wb"):
            termios.tcflow(terminal, termios.TCOON)
            return process.wait(PATIENCE_S), shown.read(65536).decode()

    return process, resume


def test_no_broker_starts_during_a_restore(data, backup):
    process, resume = halted(data, "restore", backup)
    try:
        search = ["grep", "-rqs", "FLOCK", f"/proc/{process.pid}/fdinfo"]
        wait_until(lambda: subprocess.call(search) == 0, "the lock", PATIENCE_S)
        assert "another process uses" in ends_badly(server_on(data))
        assert "is in use" in fails(data, "restore", backup)
    finally:
        code, shown = resume()
    assert code == 0 and "Checking" in shown


def test_a_backup_that_a_restore_overtakes_fails(data, backup, tmp_path):
    _, resume = halted(data, "backup", tmp_path / "mixed")
    try:
        wait_until((tmp_path / "mixed/topics/1/1/0").exists, "the backup", PATIENCE_S)
        succeeds(data, "restore", backup)
    finally:
        code, shown = resume()
    assert code == 1 and "meanwhile. Repeat the command" in shown and not (tmp_path / "mixed").exists()


DAMAGES = {
    "record": (lambda backup: flip(backup / SEGMENT, 60), "is corrupt. Use another backup"),
    "segment": (lambda backup: (backup / SEGMENT).unlink(), "is corrupt. Use another backup"),
    "commits": (lambda backup: os.truncate(backup / "offsets.log", 10), "is corrupt. Use another backup"),
    "catalog": (lambda backup: flip(backup / "catalog.db", 5000), "the catalog can't be used"),
    "incomplete": (lambda backup: next(backup.glob("epoch-*")).rename(backup / "epoch-0.incomplete"), "use another backup"),
    "empty": (lambda backup: (shutil.rmtree(backup), backup.mkdir()), "is not a data folder"),
    "archive": (lambda backup: (shutil.rmtree(backup), backup.touch()), "unpack an archive first"),
    "absent": (shutil.rmtree, "Name the directory that `backup` has written"),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_corrupt_backup_changes_nothing(damage, data, backup, tmp_path):
    spoil, advice = DAMAGES[damage]
    spoil(backup)

    before = tree(data)
    for target in data, tmp_path / "new":
        text = fails(target, "restore", backup)
        assert advice in text and text.endswith("Nothing was restored\n")
    assert tree(data) == before and not (tmp_path / "new").exists()


def test_a_repaired_copy_of_a_corrupt_backup_is_restored(data, backup):
    flip(backup / SEGMENT.replace("1/1/0", "1/2/0"), 60)
    succeeds(backup, "repair", "--apply")
    assert "earlier gap: offsets 0 to 0 of topic gone" in succeeds(data, "restore", backup)
    assert served(data) == ({"t": [b"first"], "gone": []}, 1)


def test_directories_that_overlap_harmfully_are_refused(data, backup, tmp_path):
    (tmp_path / "link").symlink_to(data)
    (data / "restore.partial").mkdir()
    inner = [shutil.copytree(backup, data / name / "b") for name in ("topics", "restore.partial")]

    before = tree(tmp_path / "data"), tree(backup)
    for target, source in (data, data), (data, tmp_path / "link"), (backup / "new", backup), (backup / "topics", backup):
        assert "is the backup, or lies inside it" in fails(target, "restore", source)
    for source in inner:
        assert "Move the backup elsewhere" in fails(data, "restore", source)
    assert (tree(tmp_path / "data"), tree(backup)) == before


def test_a_directory_that_is_probably_not_the_brokers_is_refused(backup, tmp_path):
    done = subprocess.run([binary(), "restore", backup], cwd=tmp_path, env={}, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "Name the broker's directory with --data-dir" in done.stderr
    assert "Check the path" in fails(tmp_path / "not mounted/data", "restore", backup)
    assert "Check the path" in fails(backup / "catalog.db", "restore", backup)
    assert names(tmp_path) == {"backup"}

    (tmp_path / "kafka").mkdir()
    (tmp_path / "kafka/meta.properties").touch()
    code, _, errors = run(tmp_path / "kafka", "restore", backup)
    assert code == 2 and "files of Apache Kafka" in errors and names(tmp_path / "kafka") == {"meta.properties"}


def test_swapped_directories_do_not_replace_the_backup(data, backup):
    before = tree(backup)
    assert f"{backup} is a backup" in fails(backup, "restore", data)
    assert tree(backup) == before


def test_verify_checks_its_operand(data, backup):
    assert succeeds(data, "verify", backup) == succeeds(backup, "verify")
    assert run(data, "verify", "")[0] == run(data, "verify", backup, backup)[0] == 2

    flip(backup / SEGMENT, 60)
    assert "For a backup, use another one" in fails(data, "verify", backup)


@pytest.mark.parametrize("marked", ["data", "backup"])
def test_the_images_marker_comes_from_either_side_and_going_back_undoes_that(marked, data, backup, tmp_path):
    (tmp_path / marked / "kafka-variables").touch()
    succeeds(data, "restore", backup)
    assert (data / "kafka-variables").exists()

    succeeds(data, "restore", *kept_in(data))
    assert (data / "kafka-variables").exists() == (marked == "data")


# ---- owners and disks ----


@pytest.mark.root
@pytest.mark.parametrize("caller", ["root", "broker"])
def test_the_broker_owns_the_result_although_the_parent_and_the_backup_are_roots(caller, data, backup):
    give(data, NOBODY)
    assert "as root or as the broker's user" in fails(data, "restore", backup, wrapper=as_user(NOBODY - 1))

    succeeds(data, "restore", backup, wrapper=as_user(NOBODY) if caller == "broker" else ())
    assert owners(data) == {(NOBODY, NOBODY)} and owners(backup) == {(0, 0)}
    assert served(data, as_user(NOBODY)) == SAVED


@pytest.mark.root
@pytest.mark.parametrize("kind", one_in("all", "tmpfs", ["tmpfs", "ext4"]))
def test_a_new_mount_point_goes_to_the_owner_of_a_read_only_backup(kind, states, tmp_path):
    data = tmp_path / "data"
    with Mount(tmp_path / "medium", "size=8m") as medium, ext4(data) if kind == "ext4" else Mount(data, "size=16m,mode=755"):
        (data / "lost+found").mkdir(0o700, exist_ok=True)
        backup = shutil.copytree(states / "backup", tmp_path / "medium/backup")
        give(backup, NOBODY)
        medium.remount("ro")

        assert f"(uid {NOBODY})" in succeeds(data, "restore", backup)
        assert served(data, as_user(NOBODY)) == SAVED
        succeeds(data, "restore", states / "stopped", wrapper=as_user(NOBODY))
        assert owners(data) == {(NOBODY, NOBODY)} and (data / "lost+found").stat().st_uid == 0
        assert served(data, as_user(NOBODY)) == LATEST


@pytest.mark.root
def test_files_that_cannot_be_moved_are_found_before_any_change(data, backup):
    with Mount(data / "topics", "size=1m"):
        assert "topics can't be moved aside" in fails(data, "restore", backup)
    with Mount(data / "topics/1/1", "size=1m"):
        assert "topics/1/1 is a mount point" in fails(data, "restore", backup)

    give(data, NOBODY)
    os.chown(data / "topics", 0, 0)
    assert "topics can't be moved aside" in fails(data, "restore", backup, wrapper=as_user(NOBODY))
    assert served(data) == LATEST


@pytest.mark.root
@pytest.mark.parametrize("limit", ["blocks", "inodes"])
def test_a_full_disk_leaves_the_data_as_it_was(limit, states, tmp_path):
    with Mount(tmp_path / "disk", "size=16m,nr_inodes=200") as disk:
        data = shutil.copytree(states / "stopped", tmp_path / "disk/data")
        before = contents(data), names(data)
        used_inodes = 200 - os.statvfs(data).f_ffree

        for step in range(100):
            if limit == "blocks":
                other = take_space(disk.path, step * 16384)
            else:
                disk.remount(f"nr_inodes={used_inodes + 2 * step}")
            code, _, errors = run(data, "restore", states / "backup")
            if limit == "blocks":
                other.unlink()
            if code == 0:
                break

            assert code == 1 and "No space left on device" in errors and "Make room" in errors and "Nothing was restored" in errors
            assert (contents(data), names(data)) == before

        disk.remount("nr_inodes=200")
        assert step > 3 and served(data) == SAVED


# ---- earlier releases ----


def check_is_restored(sample, source, data):
    recorded = json.loads((folder.SAMPLES / f"{sample}.json").read_bytes())
    before = tree(source)
    succeeds(data, "restore", source)
    assert tree(source) == before

    expected = {what: one for what, one in recorded["seen"].items() if not what.startswith("members of")}
    with folder.server_on(data) as server:
        seen = folder.observe(server, recorded["token"])
    assert {what: seen.get(what) for what in expected} == folder.with_ids(expected)


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("end", folder.ENDS)
@pytest.mark.parametrize("sample", SAMPLES)
def test_a_directory_or_backup_of_an_earlier_program_is_restored_and_replaced_whole(sample, end, data, backup, tmp_path):
    old = unpacked(sample, tmp_path) / end
    check_is_restored(sample, old, data)

    # A backup with a list is no target, until a broker has used it.
    if sample == "backup-2":
        assert "a backup that no broker has used" in fails(old, "restore", backup)
        with folder.server_on(old):
            pass

    before = contents(old)
    succeeds(old, "restore", backup)
    (kept,) = kept_in(old)
    assert contents(kept) == before


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("sample", sorted(path.name.removesuffix(".tar.xz") for path in folder.BACKUPS.iterdir()))
def test_the_backup_of_each_release_is_restored(sample, data, tmp_path):
    with tarfile.open(folder.BACKUPS / f"{sample}.tar.xz") as archive:
        archive.extractall(tmp_path / sample)
    check_is_restored(sample, tmp_path / sample / "backup", data)
