"""The method of every mode of bench/run: subjects take turns, a ratio compares runs of the same round, and a
goal is judged on all rounds. Needs only Python's standard library."""

import math
import statistics
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

# From worst to best. "noisy": the goal lies within the range of the rounds, and the median is on that side.
VERDICTS = ("MISSED", "noisy, missed", "noisy, met", "met")


def in_turn[Subject](subjects: Sequence[Subject], number: int) -> list[Subject]:
    """The order of this round. Each round begins with the next subject."""
    first = number % len(subjects)
    return [*subjects[first:], *subjects[:first]]


def take_turns[Subject, Found](
    subjects: Sequence[Subject], run: Callable[[Subject], Found], rounds: Iterable[int]
) -> dict[Subject, list[Found]]:
    """The runs of each subject, in the order of the rounds. rounds: their numbers, usually a range."""
    runs: dict[Subject, list[Found]] = {subject: [] for subject in subjects}
    assert len(runs) == len(subjects)

    for number in rounds:
        for subject in in_turn(subjects, number):
            runs[subject].append(run(subject))
    return runs


def ratios(ours: Iterable[float], theirs: Iterable[float]) -> list[float]:
    """One for each round."""
    return [a / b for a, b in zip(ours, theirs, strict=True)]


@dataclass(frozen=True)
class Spread:
    """Of a figure in all rounds."""

    median: float
    low: float
    high: float

    @staticmethod
    def of(values: Sequence[float]) -> Spread:
        return Spread(statistics.median(values), min(values), max(values))

    def __str__(self) -> str:
        return f"{self.median:.2f} ({self.low:.2f}-{self.high:.2f})"


@dataclass(frozen=True)
class Limit:
    """The highest value that meets a goal, or with at_least the lowest."""

    value: float
    at_least: bool = False
    share: float | None = None  # of the rounds that must keep the limit; such a goal is never noisy

    def __str__(self) -> str:
        rounds = " in every run" if self.share == 1 else f" in {self.share:.0%} of the runs" if self.share else ""
        return f"{'at least' if self.at_least else 'at most'} {self.value:,g}{rounds}"

    def allows(self, value: float) -> bool:
        return value >= self.value if self.at_least else value <= self.value

    def verdict(self, values: Sequence[float]) -> str:
        if self.share:
            return "met" if sum(map(self.allows, values)) >= math.ceil(self.share * len(values)) else "MISSED"

        spread = Spread.of(values)
        return VERDICTS[sum(map(self.allows, (spread.low, spread.median, spread.high)))]
