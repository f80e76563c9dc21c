"""Crashes, reports of sanitizers and failures in threads fail a test. One run of pytest has all samples."""

import os
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from tests import ROOT, TESTS
from tests.support import crash_samples

pytestmark = pytest.mark.build(None)

SAMPLES = {name: sample.__doc__ for name, sample in vars(crash_samples).items() if name.startswith("test_")}


@pytest.fixture(scope="module")
def failures(tmp_path_factory):
    """The messages of each sample that has run."""
    folder = tmp_path_factory.mktemp("crashes")
    sanitizers = ["-fsanitize=address,undefined", "-fno-sanitize-recover=all"]
    subprocess.run(["cc", *sanitizers, "-o", folder / "program", TESTS / "support/faulty_program.c"], check=True)

    variables = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    variables |= {"IGGY_KAFKA_BIN": str(folder / "program"), "PYTHONPATH": str(ROOT)}
    options = ["-o", "addopts=", "-p", "no:cacheprovider", "--tb=no", f"--basetemp={folder}/temporary"]
    command = [sys.executable, "-m", "pytest", *options, f"--junit-xml={folder}/xml", crash_samples.__file__]
    subprocess.run(["prlimit", "--core=0", *command], env=variables, check=False)

    messages = {}
    for case in ElementTree.parse(folder / "xml").iter("testcase"):
        messages.setdefault(case.get("name"), []).extend(failure.get("message") for failure in case)
    return messages


@pytest.mark.parametrize("sample", [name for name, text in SAMPLES.items() if text])
def test_a_fault_fails_its_test(failures, sample):
    assert SAMPLES[sample] in "".join(failures[sample])


@pytest.mark.parametrize("sample", [name for name, text in SAMPLES.items() if not text])
def test_an_end_that_the_test_has_asked_for_passes(failures, sample):
    assert failures[sample] == []
