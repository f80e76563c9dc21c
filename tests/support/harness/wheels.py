"""Where Iggy's SDK has no wheel for its Python, ./test leaves out the tests that need it.

In all other tiers, and in CI, the missing wheel fails the installation."""

import os
import subprocess
import sys
from collections import Counter
from typing import Any

import pytest

from tests import TESTS
from tests.support.harness import tiers

NO_WHEEL_STATUS = 4  # of peers/setup.sh
VARIABLE = "TESTS_WITHOUT_IGGY_SDK"  # ./test sets it for pytest


def needs_sdk(item: pytest.Item) -> bool:
    return any("iggy_python" in marker.args for marker in item.iter_markers("needs"))


def is_left_out(item: pytest.Item, tier: str) -> bool:
    return tier == "main" and VARIABLE in os.environ and needs_sdk(item)


def missing_wheel() -> str | None:
    """Installs the SDK, or returns the line that names the missing wheel. Any other failure raises."""
    done = subprocess.run([TESTS / "peers/setup.sh", "iggy_python"], stderr=subprocess.PIPE, text=True)
    if done.returncode == NO_WHEEL_STATUS:
        return done.stderr.splitlines()[-1]

    print(done.stderr, end="", file=sys.stderr)
    done.check_returncode()
    return None


def leave_out(steps: dict[tuple[str, str | None], Any]) -> str:
    """Removes the tests from the steps of command.plan. Returns the lines that report them, or an empty text."""
    os.environ.pop(VARIABLE, None)
    if os.environ.get("CI", "").lower() not in ("", "0", "false"):
        return ""

    _, tests = steps.get(("main", None), (None, {}))
    items = [item for item in tests if needs_sdk(item)]
    if not items or not (reason := missing_wheel()):
        return ""

    files = Counter(tiers.file_of(item) for item in items)
    report = f"NOT RUN, because {reason}:\n" + "".join(f"  {count} of tests/{file}\n" for file, count in files.items())

    os.environ[VARIABLE] = "1"
    for item in items:
        del tests[item]
    if not tests:
        sys.exit(f"{report}./test: FAILED: no test is left")

    return report
