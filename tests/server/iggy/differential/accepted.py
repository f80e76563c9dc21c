"""The accepted differences of accepted.txt, and the rows of the manual's table that declare them."""

import functools
import re
from pathlib import Path

from tests import TESTS

PAGE = TESTS.parent / "docs/reference/IGGY_CLIENTS.md"
HEADING = "## Differences from an Iggy server"


@functools.cache
def patterns() -> dict[str, str]:
    """The row of each pattern."""
    found, row = {}, None
    for line in Path(__file__).with_name("accepted.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith("["):
            row = line.strip("[]")
        elif line and not line.startswith("#"):
            found[line] = row
    return found


def pattern_for(difference: str) -> str | None:
    return next((pattern for pattern in patterns() if re.fullmatch(pattern, difference)), None)
