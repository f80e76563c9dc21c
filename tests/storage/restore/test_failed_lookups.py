"""A file whose lookup fails may exist. No command or start takes it for a missing one."""

import subprocess

import pytest

from tests.storage.durability.load import PATIENCE_S
from tests.storage.restore.directories import LATEST, served
from tests.support.builds import binary
from tests.support.peers import need_packages


def run_without_lookup(name, data, *words):
    """Each lookup of that name fails as on a bad disk."""
    need_packages("strace")
    strace = ["strace", "-f", "-o", "/dev/null", "-P", name, "-e", "inject=%%stat:error=EIO"]
    command = [*strace, binary(), *words, f"--data-dir={data}"]
    variables = {"ASAN_OPTIONS": "detect_leaks=0", "PATH": "/usr/bin"}
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=PATIENCE_S, check=False)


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
