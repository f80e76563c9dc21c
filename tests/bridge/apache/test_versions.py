"""./test --apache asks the server for its version, and names the tests that it leaves out. These tests need no
server of Apache's: a copy of the harness runs sample tests on the stand-in."""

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

pytestmark = pytest.mark.needs("standin")

COPIED = (
    "test",
    "tests/__init__.py",
    "tests/pytest",
    "tests/pytest.ini",
    "tests/python",
    "tests/peers/env.sh",
    "tests/bridge/apache/standin-server",
    "tests/bridge/apache/standin_server.py",
)
STUBS = ("tools/build", "tools/setup", "tests/peers/setup.sh")
OLD_SERVER = {apache.VERSION_VARIABLE: '["0.11.0", "0.9.0"]', "IGGY_SERVER": "/bin/false"}

SAMPLES = """
from pytest import mark
from tests.support import sdk, wire
pytestmark = [mark.apache, mark.alone]

@mark.protocol_0_11("old")
@mark.real_iggy("real")
@mark.parametrize("case", ["any", "old", "real"])
def test_marked(case): pass

def test_wrong_wire(): wire.Connection("no address")
def test_wrong_sdk(): sdk.Client("python-0.11", "no address")
"""

Run = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """run(*arguments, **variables) calls ./test --apache."""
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

    def one(*arguments: str, **more: str) -> subprocess.CompletedProcess[str]:
        server = tmp_path / apache.STANDIN.relative_to(ROOT)
        variables = {"PATH": os.environ["PATH"], "PEERS_HOME": peers.HOME, "TMPDIR": str(tmp_path)}
        variables |= {"IGGY_SERVER": str(server), **more}

        command = [tmp_path / "test", "--apache", *arguments]
        done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
        print(done.stdout, done.stderr)
        return done

    return one


def passed_cases(output: str) -> list[str]:
    return re.findall(r"test_marked\[(\w+)\] PASSED", output)


def test_the_reply_to_a_login_names_protocol_and_release() -> None:
    with deployment("embedded", iggy=True, IGGY_LISTEN_VERSIONS="0.11") as server:
        found = apache.ask_version(server.iggy_address)

    assert (found.protocol, found.generation) == ("0.11.0", "0.11")
    assert re.match(r"\d+\.\d+\.\d+", found.release)


def test_the_last_lines_name_a_newer_protocol_and_the_tests_that_did_not_run(run: Run) -> None:
    done = run("marked")
    assert (done.returncode, passed_cases(done.stdout)) == (0, ["any"])
    assert done.stdout.splitlines()[-6:-1] == [
        "NOT RUN, because they need an Iggy client or the rules of protocol 0.11, and the server has 0.12.2:",
        "  1 of tests/test_sample.py",
        "NOT RUN, because the stand-in lacks the separate nodes, storage, TLS and variables of Apache's server:",
        "  1 of tests/test_sample.py",
        "IGGY_SERVER is the stand-in with protocol 0.12.2",
    ]


def test_protocol_0_11_runs_all_tests_and_fails_those_that_lack_the_marker(run: Run) -> None:
    done = run(**OLD_SERVER)
    assert (done.returncode, passed_cases(done.stdout)) == (1, ["any", "old", "real"])
    assert len(re.findall(r"(?m)^E .* needs the marker protocol_0_11$", done.stdout)) == 2
    assert "NOT RUN" not in done.stdout


def test_an_option_selects_the_same_part_with_protocol_0_11(run: Run) -> None:
    done = run("--any-version", "marked", **OLD_SERVER)
    assert (done.returncode, passed_cases(done.stdout)) == (0, ["any", "real"])
    assert "--any-version was given:\n  1 of tests/test_sample.py\nIGGY_SERVER is Iggy 0.9.0 with" in done.stdout
