"""The builds of this checkout. Each is made when a test first needs it; a failure raises CalledProcessError."""

import functools
import os
import subprocess
from pathlib import Path

from tests import ROOT, TESTS
from tests.support.peers import ENVIRONMENT, need_packages

PROGRAM = "iggy-gateway-kafka"
ASAN_OPTIONS = "quarantine_size_mb=16:verify_asan_link_order=0"  # tests preload libraries
FUZZERS = sorted(path.stem for path in TESTS.glob("fuzz/fuzz_*.c"))

# The modules whose unit tests --all runs with the thread sanitizer. test_unit.py has two more, which rotate.
THREADED = ("net", "access", "store", "iggy_client", "backend_iggy")

# The preset and the targets; no target means all.
BUILDS = {
    "asan": ["dev"],
    "release": ["release"],
    "tsan": ["tsan", PROGRAM, *(f"{module}_tests" for module in THREADED)],
}


@functools.cache
def built(preset, *targets):
    """The folder of a preset of CMakePresets.json."""
    if preset in ("clang", "fuzz"):
        need_packages("fuzz")
    subprocess.run([ROOT / "tools/build", preset, *targets], env=ENVIRONMENT, check=True)
    return ROOT / "build" / preset


def program(build):
    return str(built(*BUILDS[build]) / PROGRAM)


def fuzzers(searching):
    """Only a search for new inputs needs libFuzzer, and so clang."""
    return built("fuzz" if searching else "dev", *FUZZERS)


def binary():
    """The program of the test that runs now. It differs between tests, so do not keep it in a constant."""
    return os.environ.get("IGGY_KAFKA_BIN", str(ROOT / "build/release" / PROGRAM))


@functools.cache
def is_sanitized(path):
    code = Path(path).read_bytes()
    return b"__asan_init" in code or b"__tsan_init" in code
