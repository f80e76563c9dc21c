"""The four gates that a release waits for, and the four rotating groups that have all other runs."""

from collections import defaultdict

import pytest

from tests.support.harness import tiers

# Each is a tier or a part of --release.
GATES = ("all", "upgrades", "packages", "apache")

# The parts of --release, and the tier long. The last group has every part that is named nowhere else.
GROUPS = {
    "sanitizers": ("asan", "tsan", "clang"),
    "faults": ("long", "network", "storage", "histories", "mutants"),
    "systems": ("systems", "arm64", "clean-debian", "clean-debian-all"),
    "combinations": (),
}

UNGATED_REASONS = ("virtual machine", "another compiler", "hours")


def command(name: str) -> str:
    """The command that runs a tier, a gate or a group."""
    return f"./test --{name}" if name in tiers.TIERS else f"./test --release {name}"


def is_gate(run: tiers.Run) -> bool:
    return (run.part or run.tier) in GATES


def group_of(run: tiers.Run) -> str | None:
    """None for a run of a gate, and for one of the tier main, whose tests the gate `all` has too."""
    if is_gate(run) or run.tier == "main":
        return None
    return next((group for group, parts in GROUPS.items() if (run.part or run.tier) in parts), "combinations")


def check(items: list[pytest.Item]) -> None:
    """Raises UsageError unless each function has either a case in a gate or a valid marker `ungated`.
    `items` are the tests of all tiers."""
    functions = defaultdict(list)
    for item in items:
        functions[item.nodeid.partition("[")[0]].append(item)

    complaints = []
    for function, cases in functions.items():
        is_gated = any(is_gate(run) for case in cases for run in tiers.runs(case))
        reasons = [(*one.args, *one.kwargs.values()) for case in cases for one in case.iter_markers("ungated")]

        if not is_gated and not reasons:
            complaints.append(f"{function}: no case is in a gate")
        elif is_gated and reasons:
            complaints.append(f"{function}: a case is in a gate, so remove the marker ungated")
        elif any(len(one) != 1 or one[0] not in UNGATED_REASONS for one in reasons):
            complaints.append(f"{function}: ungated needs one of the reasons {UNGATED_REASONS}")

    if complaints:
        rule = "each test function needs either a case in a gate or the marker ungated (tests/README.md)"
        raise pytest.UsageError("\n  ".join([rule, *complaints]))
