"""tools/check_suites on a small tree, with the real ctest and pytest."""

import pathlib
import subprocess
import sys

import pytest

CHECK = pathlib.Path(__file__).resolve().parents[2] / "tools/check_suites"
ONE_TEST = "def test_one(): pass\n"
VERSIONS = 'import pytest\n@pytest.mark.parametrize("v", ["old", "new"])\ndef test_both(v): pass\n' + ONE_TEST


@pytest.fixture
def complaints(tmp_path):
    def check(files, **suites):
        """files: texts by their path below tests/. suites: the arguments of pytest by label."""
        ctest = "".join(f"add_test({label} env tests/pytest {arguments})\n"
                        f"set_tests_properties({label} PROPERTIES LABELS {label})\n"
                        for label, arguments in suites.items())
        script = f'#!/bin/sh\ncd tests && exec "{sys.executable}" -m pytest -q "$@"\n'
        for path, text in (files | {"pytest": script, "../build/dev/CTestTestfile.cmake": ctest}).items():
            (tmp_path / "tests" / path).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / "tests" / path).write_text(text)
        (tmp_path / "tests/pytest").chmod(0o755)

        done = subprocess.run([CHECK, tmp_path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert done.returncode == (1 if done.stdout else 0)
        return done.stdout.splitlines()

    return check


def test_what_a_filter_drops_is_reported_although_a_long_suite_has_it(complaints):
    assert complaints({"a/test_a.py": VERSIONS}, full="a -k old", long="a") == [
        "tests/a/test_a.py::test_both[new]: belongs to no suite",
        "tests/a/test_a.py::test_one: belongs to no suite",
    ]


def test_another_label_counts_for_tests_with_its_marker_or_in_its_folder(complaints):
    files = {"a/test_a.py": "import pytest\n@pytest.mark.long\n" + ONE_TEST, "long/test_b.py": ONE_TEST}
    assert complaints(files, long="a long") == []
    assert len(complaints(files, other="a long")) == 2


def test_a_file_that_no_suite_loads_whole_is_reported(complaints):
    files = {"a/test_a.py": ONE_TEST, "a/misnamed.py": ONE_TEST, "b/test_b.py": ONE_TEST, "test_c.py": VERSIONS}
    assert complaints(files, full="a test_c.py::test_both") == [
        "tests/test_c.py::test_one: belongs to no suite",
        "tests/a/misnamed.py: has tests, but no suite loads it",
        "tests/b/test_b.py: has tests, but no suite loads it",
    ]


@pytest.mark.parametrize("text", ["import no_such_module\n", "\n"], ids=["broken", "empty"])
def test_a_suite_without_tests_is_reported(complaints, text):
    assert "selects no test, or cannot load one" in complaints({"a/test_a.py": text}, full="a")[-1]
