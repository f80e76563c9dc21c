"""`restore --topic` replaces only the topic that was meant, and keeps what it replaces."""

# ruff: noqa: F811 (tests name the imported fixtures)

import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from tests.operations.commands.test_topic_restore import (
    CREATE,
    GROUP,
    PRODUCE,
    STEPS,
    TOPIC,
    assert_restored,
    files_of,
    later,
    prepare,
    seen,
    site,  # noqa: F401
    started,
    stop_at,  # noqa: F401
)
from tests.operations.migration.sample_topics import YEAR_MS, alter, fill, noise, now_ms, numbered
from tests.storage.durability.test_disk import Mount
from tests.support.builds import binary
from tests.support.wait import wait_until

MIB = 2**20


def copies(folder):
    return sorted(Path(folder).glob("replaced-topic-*"))


def go_back(site, copy, *options):
    backup, site.backup = site.backup, copy
    site.run("--execute", *options)
    site.backup = backup
    return seen(site.side, TOPIC)


@pytest.mark.parametrize("ids", [{}, pytest.param({"CLUSTER_ID": "staging"}, marks=later)], ids=["stored", "configured"])
def test_the_backup_of_another_cluster_needs_an_option_that_names_it(site, tmp_path, ids):
    with started(tmp_path / "staging", **ids) as staging:
        fill(staging.side, TOPIC, numbered(1))
        staging.back_up()
        origin, saved = staging.origin(), seen(staging.side, TOPIC)
        os.utime(staging.backup / "backup.list", (0, now_ms() / 1000 - 71.5 * 3600))
        assert re.search(r"of this broker's cluster.*\n.*\(2 d 23 h 3\d min ago\)", staging.run())

    site.backup = staging.backup
    assert origin in site.refusal() and origin in site.refusal("--from-cluster=other")
    assert not copies(tmp_path) and not copies(staging.folder)

    assert "but the broker's is" in site.run("--execute", origin)
    assert seen(site.side, TOPIC) == saved


def test_a_data_directory_must_be_that_of_the_broker_and_gets_the_copy(site, tmp_path):
    with started(tmp_path / "other") as other:
        assert "is not the one that uses" in site.refusal(f"--data-dir={other.broker.data}")

        # Beside an address, the variable names no broker, and its directory gets no copy.
        output = site.run("--execute", IGGY_KAFKA_DATA_DIR=str(other.broker.data))
        assert f"a new directory in {tmp_path}," in output
        assert len(copies(tmp_path)) == 1 and not copies(other.broker.data)
    assert "none uses" in site.run("--execute", f"--data-dir={other.broker.data}", code=2)

    output = site.run("--execute", f"--data-dir={site.broker.data}")
    (copy,) = copies(site.broker.data)
    assert f"The replaced topic is in {copy}." in output and "rm -r" in output
    assert copy.stat().st_mode & 0o777 == 0o700

    # The broker starts beside the copy, which is no backup of a whole directory.
    site.broker.stop()
    whole = subprocess.run([binary(), "restore", copy, f"--data-dir={site.broker.data}"], env={}, capture_output=True, text=True, check=False)
    assert whole.returncode == 2 and "only one replaced topic" in whole.stderr
    site.broker.start()
    assert_restored(site)


@pytest.mark.parametrize("kind", ["embedded", pytest.param("0.12", marks=later)])
def test_the_copy_returns_with_its_settings_and_offsets_in_spite_of_retention_and_compaction(site, tmp_path, kind):
    with started(tmp_path / "target", kind, RETENTION_CHECK_MS=3_600_000) as target:
        target.backup = site.backup
        old = {"timestamp": now_ms() - YEAR_MS} if kind == "embedded" else {}
        fill(target.side, TOPIC, [one | old | {"key": "same"} for one in noise(20)], 3)
        target.side.commit(GROUP, (TOPIC, 0, 4, "note"))
        limits = {"retention.bytes": "1000", "cleanup.policy": "compact,delete"} if kind == "embedded" else {}
        alter(target.side, TOPIC, {"retention.ms": "86400000"} | limits)
        live = seen(target.side, TOPIC)

        target.run("--execute", site.origin())
        assert seen(target.side, TOPIC) == site.saved
        (copy,) = copies(site.folder)
        assert go_back(target, copy) == live and len(live["records"][0]) == 20


@pytest.mark.parametrize("steps", [("keeping", "records"), pytest.param(("opened", "created", "commit", "deleted"), marks=later)], ids=["some", "others"])
def test_no_kill_or_repetition_loses_or_changes_the_copy_of_the_live_records(tmp_path, stop_at, steps):
    places = STEPS | {"opened": (CREATE, 3), "keeping": (PRODUCE, 3)}
    with started(tmp_path) as site:
        live = seen(prepare(site, noise(1500) + noise(2, partition=1)).side, TOPIC)
        files = None

        for step in steps:
            process, _ = site.stopped_at(stop_at, *places[step])
            os.killpg(process.pid, signal.SIGKILL)
            site.finish(process, -signal.SIGKILL)

            assert not list(tmp_path.glob("*-scratch-*"))
            if step == "deleted":
                wait_until(lambda: TOPIC not in site.side.topics(), "the deletion")
            if step not in STEPS:
                assert seen(site.side, TOPIC) == live and not copies(tmp_path)
            else:
                files = files or files_of(copies(tmp_path)[0])
                assert files_of(copies(tmp_path)[0]) == files

        first = copies(tmp_path)[0]
        assert f"An unfinished restore has kept the topic in {first}." in site.run("--execute")
        assert_restored(site)
        assert "unfinished" not in site.run()
        assert go_back(site, first) == live


@later
def test_an_unreadable_live_topic_is_replaced_only_on_request(tmp_path):
    with started(tmp_path) as site:
        prepare(site, numbered(10, 2))
        site.broker.stop()
        segment = next(Path(site.broker.data).glob("topics/*/1/1/*.log"))
        segment.write_bytes(segment.read_bytes().replace(b"v3", b"v4"))
        site.broker.start()

        output = site.run("--execute", code=1)
        assert "--discard-live" in output and "Nothing was changed" in output, output
        assert "without a copy" in site.run("--execute", "--discard-live")
        assert_restored(site)
        assert not copies(tmp_path)


@pytest.mark.root
def test_a_small_disk_is_found_before_anything_changes(tmp_path):
    with Mount(tmp_path / "disk", "size=200m") as disk, started(tmp_path, data=str(tmp_path / "disk/data")) as site:
        fill(site.side, TOPIC, noise(60, 100_000))
        site.back_up()
        saved = seen(site.side, TOPIC)
        site.side.delete(TOPIC)
        fill(site.side, TOPIC, noise(20, 100_000))

        def leave(mib):
            disk.remount(f"size={shutil.disk_usage(disk.path).used + int(mib * MIB)}")

        leave(4)
        assert "the broker's disk has no room" in site.refusal()
        assert "the broker's disk has no room" in site.refusal("--discard-live")

        # The deletion frees enough, unless the copy takes that space again.
        leave(37)
        assert "--keep-in" in site.refusal(f"--data-dir={site.broker.data}")
        site.run("--execute")
        assert seen(site.side, TOPIC) == saved and len(copies(tmp_path)) == 1


@pytest.mark.root
@later
def test_a_disk_that_fills_during_the_copy_leaves_the_live_topic_and_no_files(site, tmp_path, stop_at):
    live = seen(site.side, TOPIC)
    with Mount(tmp_path / "disk", "size=200m") as disk:
        site.backup = shutil.copytree(site.backup, tmp_path / "disk/backup")
        process, _ = site.stopped_at(stop_at, CREATE, 3)
        disk.remount(f"size={shutil.disk_usage(disk.path).used + 20 * MIB}")

        output = site.finish(process, 1)
        assert "has no room for a copy" in output and "Nothing was changed" in output
        assert os.listdir(disk.path) == ["backup"] and seen(site.side, TOPIC) == live
