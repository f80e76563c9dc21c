"""The checks of tools/check pass on this checkout."""

import re
import subprocess

import pytest

from tests import ROOT, TESTS

NO_BUILD = pytest.mark.build(None)
MARKS = {
    "lint": [NO_BUILD, pytest.mark.idle, pytest.mark.needs("librdkafka", "standin", "actionlint")],
    "manifests": [NO_BUILD, pytest.mark.needs("helm")],
    "settings": [pytest.mark.build("asan"), pytest.mark.main],
}
MARKS |= dict.fromkeys(("cppcheck", "format", "headers", "rules", "words"), [NO_BUILD, pytest.mark.idle])
MARKS |= dict.fromkeys(("compatibility", "layers", "manual", "size"), [NO_BUILD, pytest.mark.main])  # under a second each
NAMES = sorted(path.name.removeprefix("check_") for path in ROOT.glob("tools/check_*"))
CASES = [
    *(pytest.param("check", one, id=one, marks=MARKS.get(one, NO_BUILD)) for one in NAMES),
    pytest.param("check_lint", "--analyse-all", id="analyse-all", marks=[*MARKS["lint"], pytest.mark.release("tools")]),
    pytest.param("check_cppcheck", "--analyse-all", id="cppcheck-all", marks=[NO_BUILD, pytest.mark.release("packages")]),
]


@pytest.mark.parametrize(("tool", "argument"), CASES)
def test_check(tool, argument):
    assert subprocess.call([ROOT / "tools" / tool, argument]) == 0


@NO_BUILD
def test_no_test_is_in_a_file_that_pytest_ignores(pytestconfig):
    def is_collected(path):
        folders = path.relative_to(TESTS).parent.parts
        is_ignored = any(name in folders for name in pytestconfig.getini("norecursedirs"))
        return not is_ignored and any(map(path.match, pytestconfig.getini("python_files")))

    files = [path for path in TESTS.rglob("*.py") if re.search(r"^\s*(async )?def test_", path.read_text(), re.M)]
    files.remove(TESTS / "support/crash_samples.py")  # test_crashes.py runs it
    assert files and [path for path in files if not is_collected(path)] == []
