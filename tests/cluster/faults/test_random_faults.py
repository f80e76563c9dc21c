"""Three gateways under random faults. README.md lists the faults and the checks."""

import os
import random
import re
import shutil
import subprocess
import time
from pathlib import Path

import pytest
import server
from log_audit import PARTITION_BYTES_MAX
from ordeal import ordeal

ROOT = Path(server.TESTS).parent
BALLAST = 150_000  # bytes per second: a slot is trimmed after 8 minutes


def seed(default):
    return int(os.environ.get("SEED", default))


def endure(kind, folder, seconds):
    """A full run also lasts until one slot has got more than it may hold, which proves that it is trimmed."""
    bytes_min = 0 if "CLUSTER_SECONDS" in os.environ else PARTITION_BYTES_MAX
    end = time.monotonic() + int(os.environ.get("CLUSTER_SECONDS", seconds))
    with ordeal(kind, folder, seed(random.randrange(10**6)), BALLAST) as run:
        while time.monotonic() < end or max(slot.bytes for slot in run.audit.slots) <= bytes_min:
            run.depose()
            for _ in range(4):
                run.round()
        run.restart_all()


def test_each_fault_of_a_gateway_once(tmp_path):
    with ordeal("cluster", tmp_path, seed(1)) as run:
        run.depose()
        while run.untried():
            run.round()


@pytest.mark.long
def test_an_hour_of_faults(tmp_path):
    endure("cluster", tmp_path, 3600)


@pytest.mark.apache
def test_twenty_minutes_on_apaches_nodes(tmp_path):
    endure("apache-cluster", tmp_path, 1200)


def build_without(folder, file, function):
    """The program of a copy of the sources in which the function always returns true."""
    shutil.copytree(ROOT, folder, ignore=lambda at, _: {"build", ".git"} if Path(at) == ROOT else ())
    source = folder / file
    changed, count = re.subn(rf"bool {function}\([^)]*\) {{", r"\g<0> return true;", source.read_text())
    assert count == 1, f"{file} does not define {function}"
    source.write_text(changed)

    subprocess.run([folder / "tools/build", "release", "iggy-gateway-kafka"], check=True)
    return str(folder / "build/release/iggy-gateway-kafka")


@pytest.mark.long
def test_the_checks_fail_without_fencing(tmp_path, monkeypatch):
    monkeypatch.setattr(server, "BINARY", build_without(tmp_path / "copy", "src/cluster/fold.c", "follows_head"))

    with pytest.raises(AssertionError, match="a deposed gateway's|commit went back") as failure:
        with ordeal("cluster", tmp_path, seed(1)) as run:
            for _ in range(5):
                run.depose()
    assert run.counts["late_commit"]
    print(failure.value)
