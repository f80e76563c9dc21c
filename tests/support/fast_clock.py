"""A clock that runs faster than ours, for a program that a test starts."""

import os
import subprocess

from tests import TESTS


def fast_clock(folder, speed, monkeypatch):
    """The programs that this test starts from now on see `speed` seconds pass in one of ours."""
    library = os.path.join(folder, "fast_clock.so")
    source = os.path.join(TESTS, "support", "fast_clock.c")
    subprocess.run(["cc", "-O1", "-shared", "-fPIC", f"-DSPEED={speed}", "-o", library, source], check=True)
    monkeypatch.setenv("LD_PRELOAD", library)
    monkeypatch.setenv("ASAN_OPTIONS", os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
