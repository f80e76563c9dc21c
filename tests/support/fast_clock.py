"""A clock that runs faster than ours, for a program that a test starts."""

import os

from tests.support.preload import compile_library


def fast_clock(folder, speed, monkeypatch):
    """The programs that this test starts from now on see `speed` seconds pass in one of ours."""
    library = compile_library("support/fast_clock", folder, f"-DSPEED={speed}")
    monkeypatch.setenv("LD_PRELOAD", library)
    monkeypatch.setenv("ASAN_OPTIONS", os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
