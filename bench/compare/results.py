"""The measured runs, and the ratios and verdicts that follow from them."""

import dataclasses
import json
import statistics
from dataclasses import dataclass, field

from .method import VERDICTS, Limit, Spread, ratios


@dataclass(frozen=True)
class Run:
    value: float  # in the unit of its row
    cpu_us: float  # of the server, for each record; 0: not measured
    memory_mb: float  # the highest resident size of the server during the run

    # Between a gateway and Iggy; 0: not measured.
    iggy_requests: float = 0  # per second
    iggy_mb: float = 0  # per second, from Iggy
    iggy_excess: float = 0  # the bytes from Iggy, as a ratio to the base that the row's goal names
    iggy_cpu_us: float = 0  # of Iggy's server, for each record

    more: dict[str, float] = field(default_factory=dict)  # further figures of a headline row, by their label
    kept_up: bool = True  # with the fixed rate of its row
    delays_ms: dict[str, list[float]] = field(default_factory=dict)  # of a bystander, by its operation


@dataclass(frozen=True)
class Bound:
    """At least this ratio to the speed of the peer; with cpu, at most this ratio to its CPU time; with
    efficiency, at least this Result.efficiency."""

    peer: str
    ratio: float
    cpu: bool = False
    efficiency: bool = False

    def __str__(self) -> str:
        ratio = f"{self.ratio:.2f}".removesuffix("0")
        return f"{'CPU at most ' * self.cpu}{'CPU efficiency ' * self.efficiency}{ratio} of {self.peer}"

    def verdict(self, spread: Spread) -> str:
        return Limit(self.ratio, at_least=not self.cpu).verdict((spread.low, spread.median, spread.high))


@dataclass(frozen=True)
class Cap:
    """A figure of the server's own runs is at most this."""

    figure: str  # a field of Run, or a label of Run.more
    most: float
    unit: str

    def __str__(self) -> str:
        return f"at most {self.most:g} {self.unit}"

    def verdict(self, spread: Spread) -> str:
        return VERDICTS[sum(value <= self.most for value in (spread.low, spread.median, spread.high))]


@dataclass(frozen=True)
class Goal:
    server: str
    bound: Bound | Cap


@dataclass
class Result:
    """One row. The runs of a server are in the order of the rounds."""

    title: str
    unit: str
    goals: tuple[Goal, ...] = ()
    runs: dict[str, list[Run]] = field(default_factory=dict)
    failures: dict[str, str] = field(default_factory=dict)

    @property
    def is_time(self) -> bool:
        return self.unit.endswith("ms")

    @property
    def lower_is_better(self) -> bool:
        return self.is_time or self.unit.startswith("bytes")

    def servers(self) -> list[str]:
        return list(self.runs)

    def runs_of(self, server: str) -> list[Run]:
        return self.runs.get(server, [])

    def median(self, server: str) -> float:
        return statistics.median(run.value for run in self.runs_of(server))

    def memory_mb(self, server: str) -> float:
        return max((run.memory_mb for run in self.runs_of(server)), default=0)

    def rounds_behind(self, server: str) -> int:
        """The number of rounds in which the server did not keep up."""
        return sum(not run.kept_up for run in self.runs_of(server))

    def is_comparable(self, server: str, peer: str) -> bool:
        """The figures of a server that does not keep up depend on the length of the run."""
        return server != peer and all(name in self.runs and not self.rounds_behind(name) for name in (server, peer))

    def ratio(self, server: str, peer: str, cpu: bool = False) -> Spread | None:
        """Speed as a ratio to the peer in the same round: above 1 is faster, for times too. With cpu, CPU time
        for a record: below 1 is cheaper. None if one of the two has no such figure, or did not keep up."""
        ours, theirs = ([run.cpu_us if cpu else run.value for run in self.runs_of(name)] for name in (server, peer))
        if not (self.is_comparable(server, peer) and all(ours + theirs)):
            return None

        return Spread.of(ratios(theirs, ours) if self.lower_is_better and not cpu else ratios(ours, theirs))

    def efficiency(self, server: str, peer: str) -> Spread | None:
        """The peer's CPU time for a record, as a ratio to that of the server and its Iggy: above 1 is better."""
        ours, theirs = ([run.cpu_us + run.iggy_cpu_us for run in self.runs_of(name)] for name in (server, peer))
        return Spread.of(ratios(theirs, ours)) if self.is_comparable(server, peer) and all(ours + theirs) else None

    def memory_ratio(self, server: str, peer: str) -> Spread | None:
        """The peak memory as a ratio to that of the peer in the same round: below 1 is smaller."""
        ours, theirs = ([run.memory_mb for run in self.runs_of(name)] for name in (server, peer))
        return Spread.of(ratios(ours, theirs)) if ours and theirs else None

    def own(self, server: str, figure: str) -> Spread | None:
        """A field of the server's runs, or a label of their further figures. None if it was not measured."""
        found = [vars(run) | run.more for run in self.runs_of(server)]
        values = [figures[figure] for figures in found if figure in figures]
        return Spread.of(values) if any(values) else None

    def judged(self, server: str, bound: Bound | Cap) -> Spread | None:
        """The figures that the bound limits."""
        if isinstance(bound, Cap):
            return self.own(server, bound.figure)
        return self.efficiency(server, bound.peer) if bound.efficiency else self.ratio(server, bound.peer, bound.cpu)

    def verdict(self, goal: Goal) -> str | None:
        """None if the runs do not decide, because a server is missing or the peer did not keep up."""
        if self.rounds_behind(goal.server):
            return "MISSED"

        spread = self.judged(goal.server, goal.bound)
        return goal.bound.verdict(spread) if spread else None


@dataclass
class Results:
    about: dict[str, str]  # command, commit, machine and so on
    rows: list[Result] = field(default_factory=list)

    @staticmethod
    def joined(parts: list[Results]) -> Results:
        """A later row replaces the one with its title, so each ratio still compares runs of one round."""
        keys = dict.fromkeys(key for part in parts for key in part.about)
        about = {key: "; ".join(dict.fromkeys(part.about[key] for part in parts if key in part.about)) for key in keys}
        return Results(about, list({row.title: row for part in parts for row in part.rows}.values()))

    def to_json(self) -> str:
        return json.dumps(dataclasses.asdict(self), indent=1) + "\n"

    @staticmethod
    def from_json(text: str) -> Results:
        saved = json.loads(text)
        results = Results(saved["about"])
        for row in saved["rows"]:
            goals = tuple(
                Goal(goal["server"], (Cap if "most" in goal["bound"] else Bound)(**goal["bound"])) for goal in row["goals"]
            )
            runs = {name: [Run(**run) for run in runs] for name, runs in row["runs"].items()}
            results.rows.append(Result(row["title"], row["unit"], goals, runs, row["failures"]))
        return results
