"""clangd and gdb work on the build dev, as CONTRIBUTING.md says."""

import os
import re
import shlex
import subprocess

import pytest

from tests import ROOT
from tests.support.peers import need_packages

pytestmark = pytest.mark.build("asan")


def output_of(*command):
    need_packages("debug")
    environment = os.environ | {"DEBUGINFOD_URLS": ""}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def test_clangd_finds_no_error_in_a_correct_file():
    assert "completed, 0 errors" in output_of("clangd-22", "--check=src/kafka/api.c", "--check-lines=1")


def test_gdb_stops_in_a_unit_test_and_shows_its_source_and_a_local_variable():
    page = (ROOT / "CONTRIBUTING.md").read_text()
    arguments = shlex.split(re.search(r"^gdb (.*)", page, re.M)[1])
    steps = [f"-ex={step}" for step in re.findall(r"^\(gdb\) (.*)", page, re.M)]

    output = output_of("gdb", "-nx", "-batch", *steps, *arguments)
    assert re.search(r"Breakpoint 1, .*\n\d+\t.*[{;]$", output, re.M), output
    assert "$1 = {partition_index = 0, offset = 7}" in output
