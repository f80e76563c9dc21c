"""A build with gcc 11 and CMake 3.22, as in Ubuntu 22.04, and with xxHash as its makers install it."""

import os
import subprocess
import sys

import pytest

from tests import ROOT
from tests.operations.packages.importing import assert_imports
from tests.support.peers import need_packages

pytestmark = pytest.mark.release("packages")


def test_old_tools_build_a_program_that_opens_the_recorded_folders(tmp_path):
    need_packages("gcc-11")
    subprocess.run([sys.executable, "-m", "pip", "install", "-q", "--target", tmp_path, "cmake==3.22.6"], check=True)
    cmake, build = tmp_path / "cmake/data/bin/cmake", tmp_path / "build"

    (tmp_path / "xxh_x86dispatch.h").write_text("#error this header is not installed\n")
    variables = os.environ | {"CC": "gcc-11", "CXX": "g++-11", "CPATH": str(tmp_path)}
    subprocess.run([cmake, "--preset=release", "-B", build], cwd=ROOT, env=variables, check=True)
    subprocess.run([cmake, "--build", build], env=variables, check=True)

    program = build / "iggy-gateway-kafka"
    assert_imports(program, tmp_path)
    subprocess.run([ROOT / "tests/pytest", "storage/promises", "-k", "sample"], check=True,
                   env=os.environ | {"IGGY_KAFKA_BIN": str(program)})
