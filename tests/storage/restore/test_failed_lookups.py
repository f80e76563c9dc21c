"""A file whose lookup fails may exist. No command or start takes it for a missing one."""

import subprocess

import pytest

from tests.operations.commands.inspection import fails, run, succeeds
from tests.storage.durability.load import PATIENCE_S
from tests.storage.repair.directories import flip
from tests.storage.restore.directories import LATEST, served, server_on
from tests.support.asks import connect
from tests.support.builds import binary
from tests.support.peers import need_packages
from tests.support.server import reserve_port


def without_lookup(*names):
    """A wrapper. Each lookup of these names fails as on a bad disk."""
    need_packages("strace")
    paths = [f"--trace-path={name}" for name in names]
    faults = "inject=%%stat,faccessat,faccessat2:error=EIO"
    return ["env", "ASAN_OPTIONS=detect_leaks=0", "strace", "-D", "-f", "--quiet=all", "-o", "/dev/null", *paths, "-e", faults]


def run_without_lookup(name, data, *words):
    command = [*without_lookup(name), binary(), *words, f"--data-dir={data}"]
    return subprocess.run(command, env={"PATH": "/usr/bin"}, capture_output=True, text=True, timeout=PATIENCE_S, check=False)


@pytest.mark.parametrize("command", ["backup", "restore"])
def test_the_images_marker_is_not_lost(command, data, backup, tmp_path):
    (data / "kafka-variables").touch()
    done = run_without_lookup("kafka-variables", data, command, backup if command == "restore" else tmp_path / "next")
    assert done.returncode == 1 and "Input/output error" in done.stderr, done.stderr
    assert (data / "kafka-variables").exists() and served(data) == LATEST


def test_a_backup_keeps_retention_paused(data, tmp_path):
    (data / "retention-paused").touch()
    done = run_without_lookup("retention-paused", data, "backup", tmp_path / "next")
    assert done.returncode == 0 and (tmp_path / "next/retention-paused").exists(), done.stderr


def test_a_log_with_an_interrupted_repair_stays_closed(data, tmp_path):
    (data / "unfinished-repair").touch()
    (tmp_path / "password").write_text("one-tea")
    done = run_without_lookup("unfinished-repair", data, "users", "passwd", "iggy", f"--password-file={tmp_path}/password")
    assert done.returncode == 1 and "Input/output error" in done.stderr, done.stderr


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_a_backup_still_takes_a_corrupt_record_from_the_journal(data, tmp_path):
    (segment,) = data.glob("topics/1/1/0/*.log")
    flip(segment, segment.read_bytes().index(b"third"))

    run(data, "backup", tmp_path / "next", wrapper=without_lookup(*(path.name for path in data.glob("journal-*"))))
    assert served(tmp_path / "next") == LATEST


def test_the_next_start_removes_the_files_of_a_deleted_topic(data):
    with server_on(data).start(without_lookup("topics/1/1")) as server, connect(server) as conn:
        assert conn.rq("DeleteTopics", 3, {"names": ["t"]})["topics"][0]["err"] == 0
    assert (data / "topics/1/1").exists()

    with server_on(data):
        assert not (data / "topics/1/1").exists()
    succeeds(data, "verify")


def test_a_new_topic_takes_no_folder_that_may_be_in_use(data):
    with server_on(data).start(without_lookup(*(f"topics/1/{n}" for n in range(2, 9)))) as server, connect(server) as conn:
        created = conn.rq("CreateTopics", 2, {"topics": [{"name": "new", "n": 1, "rf": 1}], "timeout": 10_000})
        assert created["topics"][0]["err"] != 0
        server.wait_for_line("topic not created")


def test_no_backup_is_made_beside_a_restore_that_may_be_running(data, tmp_path):
    done = run_without_lookup("unfinished-restore", data, "backup", tmp_path / "next")
    assert done.returncode == 1 and "Input/output error" in done.stderr, done.stderr


def test_the_restore_of_a_topic_reads_no_directory_that_may_be_in_use(data, backup):
    with reserve_port() as unused:
        address = f"--bootstrap-server=127.0.0.1:{unused.getsockname()[1]}"
        errors = fails(data, "restore", backup, "--topic=t", address, wrapper=without_lookup(backup / "catalog.db"))
    assert "may not read it" in errors


def test_a_repair_does_not_deny_that_a_backup_has_a_catalog(data, backup):
    assert "Input/output error" in fails(data, "repair", f"--from={backup}", wrapper=without_lookup(backup))


def test_an_emptied_catalog_of_a_used_directory_is_not_taken_for_a_new_one(tmp_path):
    data = tmp_path / "data"
    with server_on(data) as server:
        server.kill()
    for name in ("catalog.witness", "catalog.copy"):
        (data / name).unlink(missing_ok=True)
    (data / "catalog.db").write_bytes(b"")

    with server_on(data).spawn(without_lookup("reserve", "offsets.log")) as server:
        server.process.expect_exit()
        server.wait_for_line("there is data in catalog.db-wal")
        assert server.process.wait(PATIENCE_S) == 1
