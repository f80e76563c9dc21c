"""The figures of a row, and the verdict.

The goal: beside each neighbour, the bystander's p99 is at most 100 ms and its longest delay at most 1 s, or no
more than on Kafka in the same run. That holds for each operation, and none may fail."""

import math
from typing import NamedTuple

from compare.results import Result

from .clients import OPERATIONS

P99_MS_MAX, LONGEST_MS_MAX = 100, 1000
FAILED = "failed operations"  # a label of Run.more


class Figures(NamedTuple):
    p99_ms: float
    longest_ms: float


def figures_of(result: Result, server: str, operations: tuple[str, ...] = OPERATIONS) -> dict[str, Figures]:
    """By operation, from the delays of all rounds together. With fewer than 100, the p99 is the longest."""
    found = {}
    for operation in (one for one in operations if one in result.runs[server][0].delays_ms):
        delays = sorted(ms for run in result.runs[server] for ms in run.delays_ms[operation])
        found[operation] = Figures(delays[math.ceil(len(delays) * 99 / 100) - 1], delays[-1])
    return found


def worst_of(result: Result, server: str) -> Figures:
    found = figures_of(result, server).values()
    return Figures(max(figures.p99_ms for figures in found), max(figures.longest_ms for figures in found))


def failed_count(result: Result, server: str) -> int:
    return round(sum(run.more[FAILED] for run in result.runs[server]))


def verdict(result: Result, server: str) -> str:
    """Empty for Kafka, which has no goal."""
    if server == "kafka":
        return ""
    if failed_count(result, server):
        return "MISSED"

    ours = worst_of(result, server)
    if ours.p99_ms <= P99_MS_MAX and ours.longest_ms <= LONGEST_MS_MAX:
        return "met"

    if "kafka" not in result.runs or failed_count(result, "kafka"):
        return "MISSED"

    kafka = figures_of(result, "kafka")
    is_level = all(
        p99_ms <= max(P99_MS_MAX, kafka[operation].p99_ms) and longest_ms <= max(LONGEST_MS_MAX, kafka[operation].longest_ms)
        for operation, (p99_ms, longest_ms) in figures_of(result, server).items()
    )
    return "met, by Kafka's" if is_level else "MISSED"
