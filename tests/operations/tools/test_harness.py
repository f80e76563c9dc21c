"""./test selects, builds and judges as its markers say. It runs on a copy of the harness, with sample tests."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests import ROOT, TESTS
from tests.support.harness.schedule import Budget

pytestmark = pytest.mark.build(None)

HEAD = """
import os, pytest
from pytest import mark
from tests import ROOT
from tests.support import builds, effort, peers

@pytest.fixture(autouse=True)
def note(request):
    with open(ROOT / "log", "a") as log:
        print(request.node.name, builds.binary().split("/")[-2], file=log)
"""
SAMPLES = """
@mark.quick
def test_quick(): pass
@mark.main("0.11")
@mark.parametrize("kind", ["0.11", "0.12"])
def test_main(kind): pass
@mark.repeated("tsan")
def test_plain(): pass
@mark.alone
@mark.build("tsan")
def test_alone(): pass
@mark.idle
def test_idle(): pass
@mark.release("packages")
def test_package(): assert effort.size(1, 2) == 2
@mark.long(1, short=3)
def test_endless(seconds): assert round(seconds) == effort.size(3, 120)
@mark.apache
def test_on_iggy(): pass
"""


def script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


@pytest.fixture
def run(tmp_path):
    """run(source, "ARGUMENTS") gives the process of ./test, and a line "test build" for each test that began."""
    tests = tmp_path / "tests"
    shutil.copytree(TESTS / "support", tests / "support", ignore=shutil.ignore_patterns("test_*", "__pycache__"))
    for name in ("test", "tests/__init__.py", "tests/pytest", "tests/pytest.ini"):
        shutil.copy(ROOT / name, tmp_path / name)

    script(tests / "python", f'PYTHONPATH="{tmp_path}" exec "{sys.executable}" -P "$@"')
    script(tests / "peers/setup.sh", f'echo "$@" >> "{tmp_path}/installed"; [ "$1" != missing ]')
    script(tmp_path / "tools/build", "")
    script(tmp_path / "tools/setup", "")
    (tmp_path / "log").touch()
    (tests / "server").mkdir()

    def one(source, arguments):
        (tests / "server/test_sample.py").write_text(HEAD + source)
        variables = {"PATH": os.environ["PATH"], "IGGY_SERVER": sys.executable, "TMPDIR": str(tmp_path)}
        done = subprocess.run([tmp_path / "test", *arguments.split()], env=variables, capture_output=True, text=True)
        print(done.stdout, done.stderr)
        return done, sorted(line.removeprefix("test_") for line in (tmp_path / "log").read_text().splitlines())

    return one


SELECTIONS = {
    "--quick": "quick dev",
    "": "main[0.11] dev, quick dev",
    "--all": "alone tsan, endless release, idle release, main[0.11] release, main[0.12] release, plain release, quick release",
    "--release": "package release, plain tsan",
    "--release tsan": "plain tsan",
    "--long 2": "endless release",
    "sample.plain apache.server.sample.on_iggy": "on_iggy release, plain release",
}


@pytest.mark.parametrize("arguments", SELECTIONS)
def test_a_selection_runs_its_tests_once_on_their_builds(run, arguments):
    done, begun = run(SAMPLES, arguments)
    assert (done.returncode, ", ".join(begun)) == (0, SELECTIONS[arguments])
    assert ("Left to ./test --all: " in done.stdout) == (arguments in ("", "--quick"))


FAILURES = {
    "skip": ("def test_it(): pytest.skip()", "no test may be skipped"),
    "xfail": ("@mark.xfail\ndef test_it(): assert False", "no test may be skipped"),
    "skipped file": ("pytest.importorskip('absent')", "no test may be skipped"),
    "idle": ("def test_good(): pass\n@mark.idle\ndef test_it(): assert False", "1 failed"),
    "before alone": ("def test_it(): assert False\n@mark.alone\ndef test_good(): pass", "1 failed"),
    "crash": ("def test_it(): os._exit(0)\ndef test_good(): pass", "1 failed"),
    "missing tool": ("def test_it(): peers.need('missing')", "setup.sh missing failed"),
    "java in main": ("@mark.main\ndef test_it(): peers.need('java')", "main or quick needs java"),
    "unknown marker": ("@mark.lnog\ndef test_it(): pass", "'lnog' not found"),
}


@pytest.mark.parametrize("case", FAILURES)
def test_the_run_fails_for(run, case):
    source, words = FAILURES[case]
    done, _ = run(source, "--all")
    assert done.returncode == 1 and words in done.stdout + done.stderr


INCONCLUSIVE = """
from tests.support.harness.inconclusive import Inconclusive
def test_blocked(): raise Inconclusive("Iggy stands")
"""
BESIDE = {
    "a pass": ("def test_it(): pass", 75, "INCONCLUSIVE"),
    "a failure": ("def test_it(): assert False", 1, "FAILED"),
    "its failed fixture": ("@pytest.fixture(autouse=True)\ndef check(): yield; assert False", 1, "FAILED"),
}


@pytest.mark.parametrize("case", BESIDE)
def test_an_inconclusive_test_does_not_pass_and_hides_no_failure(run, case):
    source, status, verdict = BESIDE[case]
    done, _ = run(INCONCLUSIVE + source, "--all")
    assert done.returncode == status and f"./test: {verdict} (all) after" in done.stdout
    assert all(words in done.stdout for words in ("1 inconclusive", "Iggy stands", "--seed="))


def test_a_name_without_a_test_is_refused_before_any_test_runs(run):
    done, begun = run(SAMPLES, "plain misspelled")
    assert (done.returncode, begun) == (1, []) and "is named misspelled" in done.stderr


def test_no_test_is_in_a_file_that_pytest_ignores(pytestconfig):
    def is_collected(path):
        folders = path.relative_to(TESTS).parent.parts
        is_ignored = any(name in folders for name in pytestconfig.getini("norecursedirs"))
        return not is_ignored and any(map(path.match, pytestconfig.getini("python_files")))

    files = [path for path in TESTS.rglob("*.py") if re.search(r"^\s*(async )?def test_", path.read_text(), re.M)]
    assert files and [path for path in files if not is_collected(path)] == []


def test_only_the_client_that_a_test_uses_is_installed(run, tmp_path):
    done, _ = run("def test_it(): [peers.installed([peers.HOME + '/bin/go-franz']) for _ in range(2)]", "sample")
    assert (done.returncode, (tmp_path / "installed").read_text()) == (0, "go\n")


@pytest.mark.parametrize("delay", [0, 10])
def test_the_long_tests_end_with_their_budget_though_each_is_late(delay):
    budget = Budget(600, {"a": 4, "b": 2, "c": 1, "d": 1}, {"soak": 2}, workers=2)

    ends = []
    for queue in budget.queues:
        now = 0
        for test in list(queue):
            now += budget.take(test, lambda now=now: now) + delay
        ends.append(now)

    assert ends == pytest.approx([400 + delay, 400 + delay, 200 + delay])


def test_tools_check_runs_every_check_and_names_those_that_fail(tmp_path):
    check = shutil.copy(ROOT / "tools/check", tmp_path)
    script(tmp_path / "check_format", 'echo format "$@"; exit 1')
    script(tmp_path / "check_words", 'echo words "$@"')

    done = subprocess.run([check, "--fix"], capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (1, "format --fix\nwords\n", "tools/check: FAILED: format\n")
    assert [subprocess.call([check, name]) for name in ("words", "wrods")] == [0, 2]
