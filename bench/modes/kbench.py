"""Loads from librdkafka (../kbench.c) on any Kafka server."""

import contextlib
import resource
import subprocess
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from compare import HOME
from compare.method import ratios, take_turns
from compare.processes import cpu_seconds

from tests.support.kwire import rnd

from .rows import Figures, column, figure, median, show

KBENCH = f"{HOME}/bin/kbench"
CLIENT_SECONDS_MAX = 400

# librdkafka's defaults, where kbench has others.
OWN_QUEUE = ("queue.buffering.max.messages=100000", "queue.buffering.max.kbytes=1048576")
OWN_BATCHES = ("batch.size=1000000", *OWN_QUEUE)


def client(*words: object) -> Figures:
    """The line of key=value that a load generator prints, and its CPU seconds as client_cpu."""
    command = [str(word) for word in words]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=CLIENT_SECONDS_MAX)
    spent = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: status {done.returncode}: {done.stdout.strip()}")

    pairs = (word.partition("=") for word in done.stdout.split())
    return {key: float(value) for key, _, value in pairs if value[:1].isdigit()} | {"client_cpu": spent}


def with_cpu(run: Callable[[], Figures], **pids: int | None) -> Figures:
    """Adds the CPU seconds that each process spent during the run, under the name of its argument."""
    before = {key: (pid, cpu_seconds(pid)) for key, pid in pids.items() if pid}
    return run() | {key: cpu_seconds(pid) - seconds for key, (pid, seconds) in before.items()}


@dataclass(frozen=True)
class Row:
    """A load on one partition, with acks=all."""

    title: str
    kind: str  # produce, consume, single or latency
    size: int  # of a value, in bytes
    count: int
    batch: int | None = None  # records; None: as librdkafka does by default

    @property
    def settings(self) -> Sequence[str]:
        return (*OWN_QUEUE, "batch.size=4000000", f"batch.num.messages={self.batch}") if self.batch else OWN_BATCHES

    @property
    def key(self) -> str:
        return "p50_us" if self.kind in ("single", "latency") else "records_s"


@dataclass(frozen=True)
class Target:
    """A server as kbench sees it."""

    bootstrap: str
    pid: int | None = None
    name: str = ""
    iggy_pid: int | None = None  # of the server behind a gateway

    def kbench(self, command: str, topic: str, *words: object) -> Figures:
        return client(KBENCH, command, self.bootstrap, topic, *words)

    @contextlib.contextmanager
    def topic(self, partitions: int = 1, prefix: str = "bench") -> Iterator[str]:
        name = rnd(prefix)
        self.kbench("create", name, partitions)
        yield name
        self.kbench("delete", name)

    def fill(self, topic: str, row: Row) -> Figures:
        return self.kbench("produce", topic, 1, row.count, row.size, "all", "none", *row.settings)

    def measure(self, row: Row, topic: str) -> Figures:
        if row.kind == "produce":
            return self.fill(topic, row)
        words = {"consume": (), "single": (row.size, "all"), "latency": (row.size, "all", 1000)}
        return self.kbench(row.kind, topic, 1, row.count, *words[row.kind])

    def once(self, row: Row) -> Figures:
        """One run on a new topic."""
        with self.topic() as topic:
            if row.kind == "consume":
                self.fill(topic, row)
            return with_cpu(lambda: self.measure(row, topic), server_cpu=self.pid, Iggy_cpu=self.iggy_pid)


def show_runs(row: Row, runs: dict[str, list[Figures]], peer: str) -> None:
    """A line for each target, by its name."""
    for name, own in runs.items():
        values, is_rate = column(own, row.key), row.key == "records_s"
        ratio = f"{figure(ratios(values, column(runs[peer], row.key)))} of {peer}" if name != peer else ""
        more = f"{median(own, 'mb_s'):.1f} MB/s" if is_rate else f"p99 {median(own, 'p99_us'):,.0f} us"

        spenders = [process for process in ("server", "Iggy", "client") if f"{process}_cpu" in own[0]]
        cpu = ", ".join(f"{process} {median(own, f'{process}_cpu') * 1e6 / row.count:.2f}" for process in spenders)
        show(f"{row.title}: {name}", values, "records/s" if is_rate else "us p50", more, ratio, f"CPU us: {cpu}")


def compare_targets(row: Row, targets: list[Target], peer: str, repeats: int) -> dict[str, list[Figures]]:
    """Measures and prints a row. Returns the runs by the name of their target."""
    by_name = {target.name: target for target in targets}
    runs = take_turns(list(by_name), lambda name: by_name[name].once(row), range(repeats))
    show_runs(row, runs, peer)
    return runs
