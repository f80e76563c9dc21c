"""bench/run HOST:PORT [--pid PID]: throughput and latency of any Kafka server, with librdkafka.

Each run has a new topic. The first runs are discarded, because a JVM is slow until it has compiled its code.
With the PID of a server on this machine, a row also has the server's CPU seconds and memory. A run that fails
is reported, and the other runs go on. About 8 minutes; --quick has only the smallest rows. --only is ignored.

produce, consume  2 million values of 100 bytes, or 500,000 of 1 KiB, at full speed in batches of 64 KiB
latency           the time from produce to consume, for 10,000 records at 1,000 records a second
"""

import argparse
import itertools
import sys
from dataclasses import dataclass, field

from compare.processes import memory_mb, peak_memory_mb

from .kbench import Target, with_cpu
from .rows import Figures, column, median, show


@dataclass(frozen=True)
class AnyServer(Target):
    """It may lack a codec, or the deletion of topics. A command that fails has no figures."""

    failures: list[str] = field(default_factory=list)

    def kbench(self, command: str, topic: str, *words: object) -> Figures:
        try:
            return super().kbench(command, topic, *words)
        except RuntimeError as error:
            print(f"bench: {error}", file=sys.stderr)
            self.failures.append(command)
            return {}

    def timed(self, command: str, topic: str, *words: object) -> Figures:
        found = with_cpu(lambda: self.kbench(command, topic, *words), server_cpu=self.pid)
        return found | ({"mb": memory_mb(self.pid), "peak_mb": peak_memory_mb(self.pid)} if self.pid else {})


def show_runs(title: str, runs: list[Figures]) -> None:
    if not (runs := [run for run in runs if "cpu" in run]):
        return

    medians = {key: median(runs, key) for key in runs[0]}
    costs = "CPU s: client {cpu:.2f}"
    if "server_cpu" in medians:
        costs += ", server {server_cpu:.2f}; {mb:.0f} MB, peak {peak_mb:.0f} MB"

    if "p50_us" in medians:
        tail = ", ".join(f"{key} {medians[f'{key}_us']:,.0f}" for key in ("p95", "p99", "p999", "max"))
        show(title, column(runs, "p50_us"), "us p50", tail, costs.format(**medians))
    else:
        show(title, column(runs, "records_s"), "records/s", f"{medians['mb_s']:.1f} MB/s", costs.format(**medians))


def run(options: argparse.Namespace) -> None:
    server, quick = AnyServer(options.bootstrap, options.pid), options.quick
    counts = {100: 200_000, 1024: 50_000} if quick else {100: 2_000_000, 1024: 500_000}
    widths, codecs, all_acks = ([1], ["none"], ["all"]) if quick else ([1, 6], ["none", "lz4", "zstd"], ["1", "all"])

    with server.topic(6) as topic:
        for _ in range(2):
            server.kbench("produce", topic, 6, counts[100], 100, 1, "none")
            server.kbench("consume", topic, 6, counts[100])

    for partitions, size, codec, acks in itertools.product(widths, counts, codecs, all_acks):
        produced, consumed = [], []
        for _ in range(options.repeats):
            with server.topic(partitions) as topic:
                produced.append(server.timed("produce", topic, partitions, counts[size], size, acks, codec))
                if acks == all_acks[0]:
                    consumed.append(server.timed("consume", topic, partitions, counts[size]))
        show_runs(f"produce partitions={partitions} size={size} codec={codec} acks={acks}", produced)
        show_runs(f"consume partitions={partitions} size={size} codec={codec}", consumed)

    for partitions, acks in itertools.product(widths, all_acks):
        runs = []
        for _ in range(options.repeats):
            with server.topic(partitions) as topic:
                runs.append(server.timed("latency", topic, partitions, 3000 if quick else 10_000, 100, acks, 1000))
        show_runs(f"latency partitions={partitions} size=100 acks={acks}", runs)

    if server.failures:
        raise RuntimeError(f"{len(server.failures)} commands have failed")
