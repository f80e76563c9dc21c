"""The parts that no release waits for, by the age of their last pass in .ci/passed."""

import re
import subprocess

import pytest

from tests import ROOT

RECORD = ".ci/passed"
GATES = {"all", "upgrades", "packages", "apache"}


def last_passes(parts: set[str]) -> dict[str, str]:
    """{part: commit}. Raises UsageError without the file, and for a malformed line or an unknown or repeated part."""
    if not (ROOT / RECORD).is_file():
        raise pytest.UsageError(f"{RECORD} is missing")

    commits: dict[str, str] = {}
    for number, line in enumerate((ROOT / RECORD).read_text().splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue

        found = re.fullmatch(r"(\S+)\s+([0-9a-f]{7,40})\s*(#.*)?", line)
        if not found or found[1] not in parts or found[1] in commits:
            raise pytest.UsageError(f"{RECORD}:{number}: expected PART COMMIT, once for each of {', '.join(sorted(parts))}")
        commits[found[1]] = found[2]
    return commits


def commits_since(commit: str) -> int | None:
    """None if the commit is not in the history of HEAD, as in a shallow clone."""
    if subprocess.run(["git", "merge-base", "--is-ancestor", commit, "HEAD"], cwd=ROOT, capture_output=True).returncode:
        return None
    return int(subprocess.check_output(["git", "rev-list", "--count", f"{commit}..HEAD"], cwd=ROOT))


def report(release_parts: set[str]) -> str:
    """A line with the command of each rotating part. The oldest is first, and a part of unknown age counts as older."""
    commands = {part: f"./test --release {part}" for part in release_parts - GATES} | {"long": "./test --long"}
    commits = last_passes({*commands, *GATES})
    ages = {part: commits_since(commit) for part, commit in commits.items()}

    lines = []
    for part in sorted(commands, key=lambda one: (ages.get(one) is not None, -(ages.get(one) or 0), one)):
        if part not in commits:
            text = "no pass is recorded"
        elif ages[part] is None:
            text = f"passed on {commits[part]}, which is not in this history"
        else:
            text = f"passed on {commits[part]}; commits since then: {ages[part]}"
        lines.append(f"{commands[part]:35} # {text}")
    return "\n".join(lines)
