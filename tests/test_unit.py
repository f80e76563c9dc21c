"""The unit tests beside the C code, on each build. CMakeLists.txt defines them for ctest."""

import os
import re
import subprocess
import sys

import pytest

from tests import ROOT
from tests.support import effort
from tests.support.builds import FUZZERS, PROGRAM, THREADED, built
from tests.support.peers import need_packages

FOLDERS = re.findall(r"^ *module\(([\w/]+)", (ROOT / "CMakeLists.txt").read_text(), re.M)
MODULES = [folder.replace("/", "_") for folder in FOLDERS if any((ROOT / "src" / folder).rglob("*_test.c"))]


def has_samples(folder):
    return any(re.search(r"\btest_(count|skips)\(", file.read_text()) for file in (ROOT / "src" / folder).rglob("*_test.c"))


SAMPLED = [folder.replace("/", "_") for folder in FOLDERS if has_samples(folder)]
EXHAUSTIVE = {"TESTS_EXHAUSTIVE": "1"}

# module: processes that share its tests. These mostly wait for timers; more processes do not help the others.
JOBS = {"backend_iggy": 8, "kafka": 8, "iggy_server": 3, "iggy_client": 3}

# module: the name of its simulator's test, and the number of histories
HISTORIES = {
    "coordinator": ("random_histories", {"GROUP_HISTORIES": "50000"}),
    "cluster": ("random_histories", {"CLUSTER_HISTORIES": "10000"}),
    "backend_iggy": ("table_histories", {"TABLE_HISTORIES": "200"}),
}

LONGER = pytest.mark.release("histories", builds=[None])
CASES = [
    *(pytest.param(one, "", {}, id=one, marks=pytest.mark.main) for one in MODULES),
    *(pytest.param(one, "", EXHAUSTIVE, id=f"exhaustive-{one}", marks=LONGER) for one in SAMPLED),
    *(pytest.param(one, *HISTORIES[one], id=f"histories-{one}", marks=LONGER) for one in HISTORIES),
]

pytestmark = [pytest.mark.build(None), pytest.mark.spread]


@pytest.fixture(autouse=True)
def depth(monkeypatch):
    """./test leaves out each TEST_COSTLY, and keeps the small quarantine that servers get. The other tiers use
    the address sanitizer's default, which finds more."""
    is_brief = effort.tier() == "main"
    monkeypatch.setenv("TESTS_BRIEF", str(int(is_brief)))
    if not is_brief:
        monkeypatch.delenv("ASAN_OPTIONS")


def run_unit_tests(capfd, command, variables=None):
    """The failure names the failed tests and checks, because a log may be cut long before their lines."""
    code = subprocess.call(command, env=os.environ | (variables or {}))
    if code == 0:
        return

    out, err = capfd.readouterr()
    sys.stdout.write(out)
    sys.stderr.write(err)
    causes = re.findall(r"^(?:FAILED: |SUMMARY: |\[ +(?:ERROR|LINE) +\]).*", err, re.M)
    pytest.fail("\n".join([f"exit code {code}", *causes]), pytrace=False)


@pytest.mark.slow
@pytest.mark.build("asan")
@pytest.mark.parametrize(("module", "name", "variables"), CASES)
def test_unit(module, name, variables, capfd):
    run_unit_tests(capfd, [built("dev") / f"{module}_tests", name], variables | {"TESTS_JOBS": str(JOBS.get(module, 1))})


@pytest.mark.main
@pytest.mark.build("asan")
def test_ctest_has_no_other_module():
    defined = re.findall(r"add_test\(\W*unit\.(\w+)", (built("dev") / "CTestTestfile.cmake").read_text())
    assert sorted(defined) == sorted(MODULES)


# In --all, server/sanitized runs these two modules with the thread sanitizer, in the whole server.
ROTATING = [pytest.param(one, marks=pytest.mark.release(builds=["tsan"])) for one in ("backend_embedded", "kafka")]


@pytest.mark.slow
@pytest.mark.build("tsan")
@pytest.mark.repeated("tsan")
@pytest.mark.parametrize("module", [*THREADED, *ROTATING])
def test_tsan(module, capfd):
    only = ["beside"] if module == "store" else []  # the word in the names of its few tests that start threads
    run_unit_tests(capfd, [built("tsan", f"{module}_tests") / f"{module}_tests", *only], effort.size({}, EXHAUSTIVE))


@pytest.mark.release("clang")
@pytest.mark.ungated("another compiler")
@pytest.mark.parametrize("module", MODULES)
def test_clang(module, capfd):
    run_unit_tests(capfd, [built("clang", f"{module}_tests") / f"{module}_tests"])


@pytest.mark.release("clang")
@pytest.mark.ungated("another compiler")
def test_clang_compiles_the_server_and_the_fuzzers():
    assert subprocess.call([built("clang", PROGRAM, *FUZZERS) / PROGRAM, "--version"]) == 0


@pytest.mark.release("arm64")
@pytest.mark.ungated("another compiler")
def test_arm64():
    need_packages("arm64")
    assert subprocess.call(["ctest", "--test-dir", built("arm64"), "--output-on-failure", "--no-tests=error"]) == 0
