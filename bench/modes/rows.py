"""Which rows of a mode run, and how a row is printed."""

import os
import statistics
from collections.abc import Callable, Iterable, Sequence

from compare.method import Limit, Spread

Figures = dict[str, float]  # of one run


class NothingToMeasure(Exception):
    pass


def need_program(path: str) -> None:
    if not os.access(path, os.X_OK):
        raise NothingToMeasure(f"{path} is missing: ./run --build-only makes it")


def chosen[Row](rows: Sequence[Row], only: str, title: Callable[[Row], str] = str) -> list[Row]:
    if found := [row for row in rows if only in title(row)]:
        return found
    raise NothingToMeasure(f"no row has {only!r} in its title: {'; '.join(map(title, rows))}")


def column(runs: Iterable[Figures], key: str) -> list[float]:
    return [run[key] for run in runs]


def median(runs: Iterable[Figures], key: str) -> float:
    return statistics.median(column(runs, key))


def figure(values: Sequence[float]) -> str:
    """The median, and the range if there are several rounds."""
    spread = Spread.of(values)
    is_count = all(isinstance(value, int) for value in values)
    digits = 0 if is_count or spread.median >= 100 else 1 if spread.median >= 10 else 2
    middle, low, high = (f"{value:,.{digits}f}" for value in (spread.median, spread.low, spread.high))
    return middle if len(values) == 1 else f"{middle} ({low} to {high})"


def row_text(title: str, values: Sequence[float], unit: str, *details: str, goal: Limit | None = None) -> str:
    """values: one for each round. Empty details are left out."""
    verdict = f"goal {goal}: {goal.verdict(values)}" if goal else ""
    return f"{title:54} " + "; ".join(filter(None, [f"{figure(values)} {unit}".rstrip(), verdict, *details]))


def show(title: str, values: Sequence[float], unit: str, *details: str, goal: Limit | None = None) -> None:
    print(row_text(title, values, unit, *details, goal=goal), flush=True)
