"""When a client writes, reads and commits again on all partitions."""

import itertools
import math
import time
from collections.abc import Sequence

from tests.support.ledger import Ledger

STEPS = ("write", "read", "commit")
PAUSE_SECONDS = 3  # a longer time between two events of a partition is a pause


def resumed(times: Sequence[float], since: float, now: float) -> float:
    """The seconds from `since` to the end of the last pause: 0 without a pause, and infinite if it still lasts."""
    moments = [since, *(one for one in times if one > since)]
    if len(moments) == 1 or now - moments[-1] > PAUSE_SECONDS:
        return math.inf
    return max((end - since for begin, end in itertools.pairwise(moments) if end - begin > PAUSE_SECONDS), default=0.0)


class TimedLedger(Ledger):
    """For one producer and one group."""

    def __init__(self, partitions: int, *tolerated: str) -> None:
        super().__init__(*tolerated)
        self.times: dict[str, list[list[float]]] = {step: [[] for _ in range(partitions)] for step in STEPS}

    def acknowledge(self, place: int, offset: int, record: object) -> None:
        super().acknowledge(place, offset, record)
        self.times["write"][place].append(time.monotonic())

    def read(self, name: str, place: int, offset: int, record: object) -> None:
        super().read(name, place, offset, record)
        self.times["read"][place].append(time.monotonic())

    def commit(self, name: str, place: int, end: int) -> None:
        super().commit(name, place, end)
        self.times["commit"][place].append(time.monotonic())

    def seconds(self, step: str, since: float) -> float:
        """resumed() of the slowest partition."""
        return max(resumed(times, since, time.monotonic()) for times in self.times[step])

    def longest_pause(self, step: str, since: float) -> float:
        """The longest time without this step in any partition, between `since` and now."""
        series = ([since, *(one for one in times if one > since), time.monotonic()] for times in self.times[step])
        return max(end - begin for moments in series for begin, end in itertools.pairwise(moments))

    def standing(self, since: float) -> set[int]:
        """The partitions in which a step has not succeeded since then."""
        series = (pair for step in STEPS for pair in enumerate(self.times[step]))
        return {partition for partition, times in series if not times or times[-1] <= since}
