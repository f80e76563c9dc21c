"""The accepted differences of accepted.txt, and the table of the manual that declares them."""

import functools
import re
from pathlib import Path

from tests import TESTS

PAGE = TESTS.parent / "docs/reference/IGGY_CLIENTS.md"
HEADING = "## Differences from an Iggy server"


def sections() -> dict[str, list[str]]:
    """The patterns of each subject."""
    found: dict[str, list[str]] = {}
    for line in Path(__file__).with_name("accepted.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith("["):
            section = found[line[1:-1]] = []
        elif line and not line.startswith("#"):
            section.append(line)
    return found


@functools.cache
def patterns() -> dict[str, str]:
    """The subject of each pattern."""
    return {pattern: subject for subject, section in sections().items() for pattern in section}


def pattern_for(difference: str) -> str | None:
    return next((pattern for pattern in patterns() if re.fullmatch(pattern, difference)), None)


def rows_of_manual() -> list[list[str]]:
    section = PAGE.read_text(encoding="utf-8").split(HEADING)[1].split("\n## ")[0]
    lines = [line for line in section.splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]
