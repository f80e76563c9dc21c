"""CMake notices what is missing. On a system without apt, nothing else checks the libraries."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import ROOT

pytestmark = [pytest.mark.build(None), pytest.mark.release("packages")]


def configure(folder, *options, **variables):
    command = ["cmake", "--preset=dev", "-B", folder / "build", *options]
    return subprocess.run(command, cwd=ROOT, env=os.environ | variables, capture_output=True, text=True)


def test_each_missing_header_is_named_until_all_are_installed(tmp_path):
    options = [f"-DCMAKE_FIND_ROOT_PATH={tmp_path}", "-DCMAKE_FIND_ROOT_PATH_MODE_INCLUDE=ONLY"]
    for header in ("snappy-c.h", "uthash.h", "toml++/toml.h"):
        done = configure(tmp_path, *options)
        assert done.returncode != 0 and header in done.stderr

        path = tmp_path / "usr/include" / header
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()

    assert configure(tmp_path, *options).returncode == 0


@pytest.mark.parametrize("library", ["cmocka", "rdkafka"])
def test_a_missing_library_of_the_tests_is_named(tmp_path, library):
    folders = subprocess.check_output(["pkg-config", "--variable=pc_path", "pkg-config"], text=True)
    for folder in folders.strip().split(":"):
        for file in Path(folder).glob("*.pc"):
            if file.stem != library and file.exists():
                shutil.copy(file, tmp_path)

    done = configure(tmp_path, PKG_CONFIG_LIBDIR=str(tmp_path))
    assert done.returncode != 0 and f"'{library}'" in done.stdout + done.stderr


def test_missing_sanitizers_are_named_until_they_are_installed(tmp_path):
    compiler = tmp_path / "gcc"
    compiler.write_text('#!/bin/sh\ncase "$*" in *-fsanitize=*) [ -z "$MISSING" ] || exit 1 ;; esac\nexec gcc "$@"\n')
    compiler.chmod(0o755)

    done = configure(tmp_path, CC=str(compiler), MISSING="yes")
    assert done.returncode != 0 and "-fsanitize=address" in done.stderr
    assert configure(tmp_path, CC=str(compiler)).returncode == 0
