"""Three gateways under random faults. README.md lists the faults and the checks."""

import re
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from tests import ROOT
from tests.bridge.cluster.faults.log_audit import PARTITION_BYTES_MAX
from tests.bridge.cluster.faults.ordeal import ordeal
from tests.support import effort

pytestmark = [pytest.mark.slow, pytest.mark.needs("standin", "steady")]

BALLAST = 150_000  # bytes per second: a slot is trimmed after 8 minutes
APACHE = [pytest.mark.apache, pytest.mark.history]


def endure(kind, folder, seconds):
    """A run of ten minutes also lasts until one slot has got more than it may hold, which proves that it is trimmed."""
    bytes_min = PARTITION_BYTES_MAX if seconds >= 600 else 0
    end = time.monotonic() + seconds
    with ordeal(kind, folder, effort.seed(), BALLAST) as run:
        while True:
            run.depose()
            for _ in range(4):
                run.round()
            if time.monotonic() >= end and max(slot.bytes for slot in run.audit.slots) > bytes_min:
                break
        run.restart_all()


def test_a_late_commit_does_not_count(tmp_path):
    with ordeal("cluster", tmp_path, effort.seed(1), names=["franz-go"]) as run:
        run.depose()


@pytest.mark.release("packages")
def test_each_fault_of_a_gateway_once(tmp_path):
    with ordeal("cluster", tmp_path, effort.seed(1)) as run:
        run.depose()
        while run.untried():
            run.round()


@pytest.mark.parametrize(
    "kind", [pytest.param("cluster", marks=pytest.mark.long(20)), pytest.param("apache-cluster", marks=APACHE)]
)
def test_many_faults(kind, tmp_path, request):
    on_apache = 60 * (request.config.option.minutes or 20)
    endure(kind, tmp_path, request.getfixturevalue("seconds") if kind == "cluster" else on_apache)


def build_without(folder, file, function):
    """The program of a copy of the sources in which the function always returns true."""
    shutil.copytree(ROOT, folder, ignore=lambda at, _: {"build", ".git"} if Path(at) == ROOT else ())
    source = folder / file
    changed, count = re.subn(rf"bool {function}\([^)]*\) {{", r"\g<0> return true;", source.read_text())
    assert count == 1, f"{file} does not define {function}"
    source.write_text(changed)

    subprocess.run([folder / "tools/build", "release", "iggy-gateway-kafka"], check=True)
    return str(folder / "build/release/iggy-gateway-kafka")


@pytest.mark.release("upgrades")
def test_the_checks_fail_without_fencing(tmp_path, monkeypatch):
    monkeypatch.setenv("IGGY_KAFKA_BIN", build_without(tmp_path / "copy", "src/cluster/fold.c", "follows_head"))

    with pytest.raises(AssertionError, match="a deposed gateway's|commit went back") as failure:
        with ordeal("cluster", tmp_path, effort.seed(1)) as run:
            for _ in range(5):
                run.depose()
    assert run.counts["late_commit"]
    print(failure.value)
