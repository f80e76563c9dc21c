"""Builds with other compilers than the default one, and with xxHash as its makers install it."""

import os
import subprocess

import pytest

from tests import ROOT
from tests.operations.packages.importing import assert_imports
from tests.support.peers import need_packages

pytestmark = pytest.mark.release("packages")


def test_clang_builds_a_program_that_opens_the_recorded_folders(tmp_path):
    need_packages("fuzz")
    build = tmp_path / "build"

    (tmp_path / "xxh_x86dispatch.h").write_text("#error this header is not installed\n")
    variables = os.environ | {"CC": "clang-22", "CXX": "clang++-22", "CPATH": str(tmp_path)}
    subprocess.run(["cmake", "--preset=release", "-B", build], cwd=ROOT, env=variables, check=True)
    subprocess.run(["cmake", "--build", build], env=variables, check=True)

    program = build / "iggy-gateway-kafka"
    assert_imports(program, tmp_path)
    subprocess.run([ROOT / "tests/pytest", "storage/promises", "-k", "sample"], check=True,
                   env=os.environ | {"IGGY_KAFKA_BIN": str(program)})


@pytest.mark.build(None)
def test_an_older_compiler_is_refused_with_the_versions_that_work(tmp_path):
    need_packages("gcc-12")
    done = subprocess.run(["cmake", "--preset=release", "-B", tmp_path], cwd=ROOT, env=os.environ | {"CC": "gcc-12"},
                          capture_output=True, text=True)

    assert done.returncode == 1
    assert "needs GCC 16 or Clang 22, and /usr/bin/gcc-12 is 12." in " ".join(done.stderr.split())
