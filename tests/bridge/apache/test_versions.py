"""./test --apache asks the server for its version, and names the tests that it leaves out. These tests need no
server of Apache's: a copy of the harness runs sample tests, and is given the version."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests import ROOT, TESTS
from tests.support import apache, builds, peers
from tests.support.deployment import deployment

COPIED = ("test", "tests/__init__.py", "tests/pytest", "tests/pytest.ini", "tests/python", "tests/peers/env.sh")
STUBS = ("tools/build", "tools/setup", "tests/peers/setup.sh")
IGGY_0_9, IGGY_0_10 = '["0.11.0", "0.9.0"]', '["0.12.2", "0.10.0"]'

SAMPLES = """
from pytest import mark
pytestmark = [mark.apache, mark.alone]

@mark.protocol_0_11("old")
@mark.protocol_0_12("new")
@mark.three_nodes("three")
@mark.parametrize("case", ["any", "old", "new", "three", "apache-cluster"])
def test_marked(case): pass
"""

Run = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """run(version, *arguments) calls ./test --apache."""
    program = f"build/release/{builds.PROGRAM}"
    for name in (*COPIED, *STUBS, program):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)

    for name in COPIED:
        shutil.copy(ROOT / name, tmp_path / name)
    for name in STUBS:
        (tmp_path / name).write_text("#!/bin/sh\n")
        (tmp_path / name).chmod(0o755)

    shutil.copytree(TESTS / "support", tmp_path / "tests/support", ignore=shutil.ignore_patterns("test_*"))
    (tmp_path / program).symlink_to(builds.binary())
    (tmp_path / "tests/test_sample.py").write_text(SAMPLES)

    def one(version: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        variables = {"PATH": os.environ["PATH"], "PEERS_HOME": peers.HOME, "TMPDIR": str(tmp_path)}
        variables |= {"IGGY_SERVER": "/bin/false", apache.VERSION_VARIABLE: version}

        command = [tmp_path / "test", "--apache", *arguments]
        done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
        print(done.stdout, done.stderr)
        return done

    return one


def passed_cases(output: str) -> list[str]:
    return re.findall(r"test_marked\[([\w-]+)\] PASSED", output)


@pytest.mark.parametrize("generation", ["0.11", "0.12"])
def test_the_reply_to_a_login_names_protocol_and_release(generation: str) -> None:
    with deployment("embedded", iggy=True, IGGY_LISTEN_VERSIONS=generation) as server:
        found = apache.ask_version(server.iggy_address)

    assert found.generation == generation and found.protocol.startswith(f"{generation}.")
    assert re.match(r"\d+\.\d+\.\d+", found.release)


def test_the_last_lines_name_the_server_and_the_tests_that_did_not_run(run: Run) -> None:
    done = run(IGGY_0_10, "--one-node")
    assert (done.returncode, passed_cases(done.stdout)) == (0, ["any", "new"])
    assert done.stdout.splitlines()[-6:-1] == [
        "NOT RUN, because they are about protocol 0.11, and the server has 0.12.2:",
        "  1 of tests/test_sample.py",
        "NOT RUN, because they need three nodes, and --one-node was given:",
        "  2 of tests/test_sample.py",
        "IGGY_SERVER is Iggy 0.10.0 with protocol 0.12.2",
    ]


def test_iggy_0_9_runs_all_tests_but_those_about_protocol_0_12(run: Run) -> None:
    done = run(IGGY_0_9)
    assert (done.returncode, passed_cases(done.stdout)) == (0, ["any", "old", "three", "apache-cluster"])
    assert "they are about protocol 0.12, and the server has 0.11.0:\n  1 of tests/test_sample.py" in done.stdout
