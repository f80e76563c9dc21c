"""./test selects, builds and judges as its markers say. It runs on a copy of the harness, with sample tests."""

import os
import re
import shutil
import subprocess
import sys

import pytest
import yaml

from tests import ROOT, TESTS
from tests.support.apache import VERSION_VARIABLE
from tests.support.harness import gates, rotation
from tests.support.harness.schedule import Budget

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]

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
@mark.main
def test_first(): pass
@mark.main("0.11")
@mark.parametrize("kind", ["0.11", "0.12"])
def test_main(kind): pass
@mark.main
@mark.costly
@mark.repeated("tsan")
def test_plain(): pass
@mark.alone
@mark.build("tsan")
def test_alone(): pass
@mark.idle
@mark.build("release", reason="it judges memory")
def test_idle(): pass
@mark.release("packages")
def test_package(): assert effort.size(1, 2) == 2
@mark.ungated("hours")
@mark.release("clean-debian-all")
def test_by_name(): pass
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
    shutil.copytree(TESTS / "support", tests / "support", ignore=shutil.ignore_patterns("test_*"))
    for name in ("test", "tests/__init__.py", "tests/pytest", "tests/pytest.ini"):
        shutil.copy(ROOT / name, tmp_path / name)

    script(tests / "python", f'PYTHONPATH="{tmp_path}" exec "{sys.executable}" "$@"')
    script(tests / "peers/setup.sh", f'echo "$@" >> "{tmp_path}/installed"; [ "$1" != missing ]')
    script(tmp_path / "tools/build", "")
    script(tmp_path / "tools/setup", "")
    (tmp_path / "log").touch()
    (tests / "server").mkdir()

    def one(source, arguments, program="test", **more):
        (tests / "server/test_sample.py").write_text(HEAD + source)
        variables = {"PATH": os.environ["PATH"], "IGGY_SERVER": sys.executable, "TMPDIR": str(tmp_path), **more}
        variables[VERSION_VARIABLE] = '["0.12.2", "0.10.0"]'  # so no server is asked
        done = subprocess.run([tmp_path / program, *arguments.split()], env=variables, capture_output=True, text=True)
        print(done.stdout, done.stderr)
        return done, sorted(line.removeprefix("test_") for line in (tmp_path / "log").read_text().splitlines())

    return one


SELECTIONS = {
    "--quick": "first dev, main[0.11] dev",
    "": "first dev, main[0.11] dev",
    "--all": "alone tsan, endless dev, first dev, idle release, main[0.11] dev, main[0.12] dev, plain dev",
    "--release": "package release, plain tsan",
    "--release tsan": "plain tsan",
    "--release clean-debian-all": "by_name release",
    "--release sanitizers faults --minutes 2": "endless release, plain tsan",
    "--long 2": "endless release",
    "sample.plain apache.server.sample.on_iggy": "on_iggy release, plain dev",
}


@pytest.mark.parametrize("arguments", SELECTIONS)
def test_a_selection_runs_its_tests_once_on_their_builds(run, arguments):
    done, begun = run(SAMPLES, arguments)
    assert (done.returncode, ", ".join(begun)) == (0, SELECTIONS[arguments])
    assert ("Left to ./test --all: " in done.stdout) == (arguments in ("", "--quick"))


PARTS = """
NAMES = "clang network systems clean-debian-all server new upgrades packages".split()
@mark.parametrize("part", [pytest.param(one, marks=mark.release(one)) for one in NAMES])
def test_part(part): pass
@mark.main
@mark.repeated("asan")
def test_repeated(): pass
@mark.long(1, short=1)
def test_endless(): pass
@mark.apache
def test_on_iggy(): pass
"""
LISTED = {
    "sanitizers": "repeated clang",
    "faults": "endless network",
    "systems": "clean-debian-all systems",
    "combinations": "new server",
    "services network upgrades": "network systems upgrades",
}


@pytest.mark.parametrize("names", LISTED)
def test_each_run_outside_the_gates_is_in_one_group_and_a_part_can_run_alone(run, names):
    done, _ = run(PARTS, f"--list --release {names}")
    assert " ".join(line.rpartition(".")[2] for line in done.stdout.splitlines()) == LISTED[names]


def test_a_pattern_that_is_the_name_of_a_group_gets_a_note(run):
    done, _ = run("def test_faults(): pass", "--list faults")
    assert done.returncode == 0 and "./test --release faults" in done.stderr


def test_pytest_takes_quick_as_a_name_of_the_tier_main(run):
    done, begun = run(SAMPLES, "--tier quick", program="tests/pytest")
    assert (done.returncode, ", ".join(begun)) == (0, SELECTIONS[""])


UNGATED = """
@mark.release
@mark.parametrize("size", [1, 2])
def test_rotates(size): pass
@mark.long(1)
def test_only_long(): pass
@mark.release("packages", builds=["asan"])
def test_only_sanitized(): pass
@mark.parametrize("size", [1, pytest.param(2, marks=[mark.release, mark.ungated("hours")])])
def test_needless(size): pass
@mark.release
@mark.ungated("slow")
def test_wrong_reason(): pass
@mark.release
@mark.ungated
def test_no_reason(): pass
@mark.release
@mark.ungated(reason="virtual machine")
def test_excused(): pass
@mark.parametrize("size", [pytest.param(1, marks=mark.release), pytest.param(2, marks=mark.release("upgrades"))])
def test_one_case(size): pass
"""


def test_all_names_each_function_without_a_gate_and_each_wrong_marker_before_any_test_runs(run):
    done, begun = run(SAMPLES + UNGATED, "--all")
    assert (done.returncode, begun) == (1, [])
    assert re.findall(r"::test_(\w+: \w+ \w+)", done.stderr) == [
        "rotates: no case",
        "only_long: no case",
        "only_sanitized: no case",
        "needless: a case",
        "wrong_reason: ungated needs",
        "no_reason: ungated needs",
    ]


def test_the_workflow_has_each_group_and_the_record_of_passes_is_valid():
    job = yaml.safe_load((ROOT / ".github/workflows/test.yaml").read_text())["jobs"]["rotation"]
    assert job["strategy"]["matrix"]["group"] == list(gates.GROUPS)
    assert rotation.last_passes().keys() >= set(gates.GATES)


def test_the_closest_folder_decides_the_build_but_no_test_of_main_loses_its_sanitizer(run, tmp_path):
    (tmp_path / "tests/clients/tls").mkdir(parents=True)
    (tmp_path / "tests/clients/test_outer.py").write_text(HEAD + "def test_outer(): pass\n@mark.main\ndef test_main(): pass")
    (tmp_path / "tests/clients/tls/test_inner.py").write_text(HEAD + "def test_inner(): pass")

    done, begun = run("", "--all")
    assert (done.returncode, begun) == (0, ["inner dev", "main dev", "outer release"])


FAILURES = {
    "skip": ("def test_it(): pytest.skip()", "no test may be skipped"),
    "xfail": ("@mark.xfail\ndef test_it(): assert False", "no test may be skipped"),
    "skipped file": ("pytest.importorskip('absent')", "no test may be skipped"),
    "idle": ("def test_good(): pass\n@mark.idle\ndef test_it(): assert False", "1 failed"),
    "before alone": ("def test_it(): assert False\n@mark.alone\ndef test_good(): pass", "1 failed"),
    "crash": ("def test_it(): os._exit(0)\ndef test_good(): pass", "1 failed"),
    "missing tool": ("def test_it(): peers.need('missing')", "setup.sh missing failed"),
    "java in main": ("@mark.main\ndef test_it(): peers.need('java')", "main needs java"),
    "unmarked SDK in main": ("@mark.main\ndef test_it(): peers.need('iggy_python')", "lacks the marker needs"),
    "release without a reason": ("@mark.build('release')\ndef test_it(): pass", "needs a reason"),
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


HISTORIES = """
from tests.support.harness.inconclusive import Inconclusive
pytestmark = mark.apache
def end(result):
    assert result != "fails"
    if result == "stands": raise Inconclusive("Iggy stands")
@mark.history
@mark.parametrize("seed, result", list(enumerate({0!r}.split()))[:-1])
def test_history(seed, result, tmp_path): end(result)
@mark.history
@mark.alone
def test_last_history(): end({0!r}.split()[-1])
def test_other(): end({1!r})
"""


@pytest.mark.parametrize(
    ("histories", "other", "status"),
    [
        ("passes passes stands", "passes", 0),
        ("stands passes passes", "passes", 0),
        ("stands passes passes stands", "passes", 75),
        ("passes passes passes", "stands", 75),
        ("passes passes stands", "fails", 1),
        ("passes passes passes fails stands", "passes", 1),
    ],
)
def test_apache_passes_with_no_failure_and_a_majority_of_conclusive_histories(run, histories, other, status):
    # Workers take seconds to start, so only the cases in which one reports an inconclusive history have them.
    serial = "" if histories.startswith("stands") else "pytestmark = [mark.apache, mark.alone]"
    done, _ = run(HISTORIES.format(histories, other) + serial, "--apache")
    assert done.returncode == status
    assert status != 0 or "Conclusive: 2 of 3 histories." in done.stdout


def test_the_tier_main_imports_only_its_files_and_loses_no_test_by_that(run, tmp_path):
    other = tmp_path / "tests/server/test_other.py"
    other.write_text("import absent")
    assert run("@mark.main\ndef test_it(): pass", "")[0].returncode == 0

    other.write_text("from pytest import mark as marks\n@marks.main\ndef test_hidden(): pass")
    done, _ = run("def test_it(): pass", "--all")
    assert done.returncode == 1 and "test_other.py" in done.stderr


COSTLY = """
import subprocess, sys
from tests.support import daemons
BURN = [sys.executable, "-c", "import sys, time\\nwhile time.process_time() < 1: pass\\nprint(flush=True); sys.stdin.read()"]
def test_child(): subprocess.run(BURN, input=b"")
def test_daemon(tmp_path):
    global daemon
    daemon = subprocess.Popen(BURN, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    daemon.stdout.readline()
    (tmp_path / "pid").write_text(str(daemon.pid))
    daemons.count(tmp_path / "pid")
"""


def test_the_cpu_time_of_children_and_daemons_counts_for_their_test_file_and_phase(run, tmp_path):
    done, _ = run(COSTLY, "--all")
    rows = re.findall(r"^ +(\d+) +\d+  (server/test_sample.py|all parallel|total)$", done.stdout, re.M)
    assert [name for cpu, name in rows if int(cpu) >= 2] == ["server/test_sample.py", "all parallel", "total"]

    tests = (tmp_path / "build/test-times.tsv").read_text().splitlines()
    assert [float(line.split()[0]) >= 0.9 for line in tests] == [True, True]


@pytest.fixture
def git(tmp_path):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
    return lambda *words: subprocess.check_output(["git", *identity, *words], cwd=tmp_path, text=True)


def test_the_groups_and_then_the_gates_are_listed_with_the_oldest_pass_first(run, git, tmp_path):
    git("init")
    for message in "123":
        git("commit", "--allow-empty", "-m", message)
    new, middle, old = git("log", "--format=%h").split()
    record = f"all {new}\npackages {old}\n\nsanitizers {new} # a comment\nfaults  {middle}\r\nsystems 0123abcd"
    script(tmp_path / ".ci/passed", record)

    done, begun = run(SAMPLES, "--oldest")
    assert (done.returncode, begun) == (0, [])
    assert [" ".join(line.split()) for line in done.stdout.splitlines()] == [
        "./test --release systems # group: passed on 0123abcd, which is not in this history",
        "./test --release combinations # group: no pass is recorded",
        f"./test --release faults # group: passed on {middle}; commits since then: 1",
        f"./test --release sanitizers # group: passed on {new}; commits since then: 0",
        "./test --release upgrades # gate: no pass is recorded",
        "./test --apache # gate: no pass is recorded",
        f"./test --release packages # gate: passed on {old}; commits since then: 2",
        f"./test --all # gate: passed on {new}; commits since then: 0",
    ]


@pytest.mark.parametrize("line", ["tsan 0123abcd", "faults HEAD", "faults", "all 0123abcd"])
def test_a_wrong_line_in_the_record_of_passes_is_named(run, tmp_path, line):
    script(tmp_path / ".ci/passed", f"all 0123abcd\n{line}")
    done, _ = run(SAMPLES, "--oldest")
    assert done.returncode == 1
    assert ".ci/passed:3: expected NAME COMMIT" in done.stderr


def test_a_missing_record_of_passes_is_named(run):
    done, _ = run(SAMPLES, "--oldest")
    assert done.returncode == 1
    assert ".ci/passed is missing" in done.stderr


def test_changed_files_are_those_that_differ_from_the_commit_that_has_passed(git, tmp_path):
    def changed():
        done = subprocess.run([ROOT / "tools/changed", tmp_path], capture_output=True, text=True)
        return done.returncode, sorted(done.stdout.splitlines())

    git("init")
    for name in ("same", "committed", "edited", "old name", ".ci/passed"):
        script(tmp_path / name, name)
    git("add", ".")
    git("commit", "-m", "first")
    assert changed() == (1, [])

    (tmp_path / ".ci/passed").write_text("# a comment\nclean-debian-all 0123abcd\nall " + git("rev-parse", "HEAD"), newline="\r\n")
    script(tmp_path / "committed", "changed")
    git("mv", "old name", "new näme")
    git("commit", "-am", "second")
    script(tmp_path / "edited", "changed")
    script(tmp_path / "untracked", "")
    assert changed() == (0, [".ci/passed", "committed", "edited", "new näme", "old name", "untracked"])


WITH_SDK = """
@mark.main
def test_plain(): pass
@mark.main
@mark.repeated("asan")
@mark.needs("iggy_python")
def test_sdk(): pass
"""


def fail_sdk(tmp_path, status):
    script(tmp_path / "tests/peers/setup.sh", f'echo "the SDK has no wheel" >&2; exit {status}')


@pytest.mark.parametrize(("arguments", "ci"), [("", ""), ("--quick", "false")])
def test_the_last_lines_name_the_tests_whose_sdk_has_no_wheel(run, tmp_path, arguments, ci):
    fail_sdk(tmp_path, 4)
    done, begun = run(WITH_SDK, arguments, CI=ci)

    assert (done.returncode, begun) == (0, ["plain dev"])
    assert done.stdout.splitlines()[-3:-1] == ["NOT RUN, because the SDK has no wheel:", "  1 of tests/server/test_sample.py"]


NOT_LEFT_OUT = {
    "--all": ("--all", "", 4),
    "--release": ("--release", "", 4),
    "CI=true": ("", "true", 4),
    "CI=1": ("--quick", "1", 4),
    "another error": ("", "", 1),
    "no other test": ("--quick sdk", "", 4),
}


@pytest.mark.parametrize("case", NOT_LEFT_OUT)
def test_a_missing_sdk_fails_the_run_with(run, tmp_path, case):
    arguments, ci, status = NOT_LEFT_OUT[case]
    fail_sdk(tmp_path, status)
    done, begun = run(WITH_SDK, arguments, CI=ci)

    assert (done.returncode, begun) == (1, []) and "the SDK has no wheel" in done.stderr


def test_a_name_without_a_test_is_refused_before_any_test_runs(run):
    done, begun = run(SAMPLES, "plain misspelled")
    assert (done.returncode, begun) == (1, []) and "is named misspelled" in done.stderr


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
