"""The tests of --apache that run: those for the protocol of IGGY_SERVER, and with --one-node no cluster of Iggy."""

import sys
from collections import Counter, defaultdict

import pytest

from tests.support import apache, wire
from tests.support.harness import tiers

PROTOCOLS = {"protocol_0_11": "0.11", "protocol_0_12": "0.12"}  # markers


def _has(item: pytest.Item, marker: str) -> bool:
    return any(not one.args or one.args[0] in item.name for one in item.iter_markers(marker))


def has_three_nodes(item: pytest.Item) -> bool:
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return _has(item, "three_nodes") or any("apache-cluster" in str(value) for value in values)


def reason_against(item: pytest.Item, one_node: bool) -> str | None:
    """Why this test of --apache does not run, or None. Without IGGY_SERVER, only the option decides."""
    if one_node and has_three_nodes(item):
        return "they need three nodes, and --one-node was given"

    for marker, generation in PROTOCOLS.items():
        if _has(item, marker) and apache.is_given() and apache.version().generation != generation:
            return f"they are about protocol {generation}, and the server has {apache.version().protocol}"
    return None


def headline() -> str:
    """Raises pytest.UsageError if the server does not name its protocol."""
    try:
        version = apache.version()
    except (RuntimeError, OSError, wire.Refusal, wire.Silence) as error:
        raise pytest.UsageError(f"the version of IGGY_SERVER is unknown: {str(error) or 'no reply'}") from None

    return f"IGGY_SERVER is Iggy {version.release} with protocol {version.protocol}"


def leave_out(tests: dict[pytest.Item, tiers.Run], one_node: bool) -> str:
    """Removes the tests that do not run. Returns the lines that name the server and those tests."""
    files: dict[str, Counter[str]] = defaultdict(Counter)
    for item in list(tests):
        if reason := reason_against(item, one_node):
            files[reason][tiers.file_of(item)] += 1
            del tests[item]

    report = ""
    for reason, counts in files.items():
        report += f"NOT RUN, because {reason}:\n"
        report += "".join(f"  {count} of tests/{file}\n" for file, count in counts.items())
    report += f"{headline()}\n"

    if not tests:
        sys.exit(f"{report}./test: FAILED: no test is left")
    return report
