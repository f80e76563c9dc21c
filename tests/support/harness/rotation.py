"""The rotating groups and the gates, by the age of their last pass in .ci/passed."""

import re
import subprocess

import pytest

from tests import ROOT
from tests.support.harness.gates import GATES, GROUPS, command

RECORD = ".ci/passed"
NAMES = (*GATES, *GROUPS)


def last_passes() -> dict[str, str]:
    """{name: commit}. Raises UsageError without the file, and for a malformed line or an unknown or repeated name."""
    if not (ROOT / RECORD).is_file():
        raise pytest.UsageError(f"{RECORD} is missing")

    commits: dict[str, str] = {}
    for number, line in enumerate((ROOT / RECORD).read_text().splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue

        found = re.fullmatch(r"(\S+)\s+([0-9a-f]{7,40})\s*(#.*)?", line)
        if not found or found[1] not in NAMES or found[1] in commits:
            raise pytest.UsageError(f"{RECORD}:{number}: expected NAME COMMIT, at most once for each of {', '.join(NAMES)}")
        commits[found[1]] = found[2]
    return commits


def commits_since(commit: str) -> int | None:
    """None if the commit is not in the history of HEAD, as in a shallow clone."""
    if subprocess.run(["git", "merge-base", "--is-ancestor", commit, "HEAD"], cwd=ROOT, capture_output=True).returncode:
        return None
    return int(subprocess.check_output(["git", "rev-list", "--count", f"{commit}..HEAD"], cwd=ROOT))


def report() -> str:
    """A line with the command of each group, then of each gate. The oldest is first; an unknown age is the oldest."""
    commits = last_passes()
    ages = {name: commits_since(commit) for name, commit in commits.items()}

    lines = []
    for name in sorted(NAMES, key=lambda one: (one in GATES, ages.get(one) is not None, -(ages.get(one) or 0))):
        if name not in commits:
            text = "no pass is recorded"
        elif ages[name] is None:
            text = f"passed on {commits[name]}, which is not in this history"
        else:
            text = f"passed on {commits[name]}; commits since then: {ages[name]}"
        lines.append(f"{command(name):29} # {'gate' if name in GATES else 'group'}: {text}")
    return "\n".join(lines)
