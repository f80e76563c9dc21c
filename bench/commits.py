"""run --commits: Kafka producers with default settings against Apache's SDK, where a commit takes 1 ms.

Both write through the tests' stand-in for three nodes of Iggy 0.10. They take turns, each time on a new topic.
"""

import argparse
import itertools
import os
import re
import statistics
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from bridge import HOME, OWN_BATCHES, ROOT, Kafka, client, through_gateway
from server import ROOT_PASSWORD, ROOT_USER, Server
from standin import Standin

RATIO_MIN, MEMORY_MB_MAX = 0.8, 100  # the goals
RUN_SECONDS = 1.5  # of the slower producer
RUN_BYTES_MAX = 600_000_000
BATCH_LIMITS = {"Java": (16_384, sys.maxsize), "librdkafka": (1_000_000, 10_000)}  # defaults: bytes, records
BATCH_HEADER_BYTES, RECORD_HEADER_BYTES = 61, 9


@dataclass(frozen=True)
class Row:
    library: str
    size: int  # of a value, in bytes
    partitions: int

    @property
    def batch(self) -> int:
        """The records in a full batch of the library."""
        bytes_max, records_max = BATCH_LIMITS[self.library]
        return min(records_max, (bytes_max - BATCH_HEADER_BYTES) // (self.size + RECORD_HEADER_BYTES))

    @property
    def title(self) -> str:
        return f"{self.library} {self.size} B x {self.batch}, {self.partitions} p."


@dataclass(frozen=True)
class Run:
    records: float
    seconds: float
    cpu: tuple[float, ...]  # seconds of client, gateway, stand-in and listener

    @property
    def rate(self) -> float:
        return self.records / self.seconds


Producer = Callable[[Row, str, int], dict[str, float]]  # row, topic, records -> n, seconds, client_cpu


class Bench:
    def __init__(self, listener: Server, cluster: Standin, gateway: Server, jvm: subprocess.Popen[str]) -> None:
        self.cluster, self.jvm = cluster, jvm
        self.pids = gateway.pid, cluster.process.pid, listener.pid
        self.kbench = Kafka("gateway", gateway).kbench
        self.topics = (f"bench-{number}" for number in itertools.count())

    def sdk(self, row: Row, topic: str, count: int) -> dict[str, float]:
        login = self.cluster.address, ROOT_USER, ROOT_PASSWORD
        return client([f"{HOME}/bin/sdk-producer", *login, topic, row.partitions, count, row.size, row.batch])

    def librdkafka(self, row: Row, topic: str, count: int) -> dict[str, float]:
        return self.kbench("produce", topic, row.partitions, count, row.size, "all", "none", *OWN_BATCHES)

    def java(self, row: Row, topic: str, count: int) -> dict[str, float]:
        assert self.jvm.stdout
        before = process_seconds(self.jvm.pid)
        print(topic, count, row.size, file=self.jvm.stdin, flush=True)
        if not (seconds := self.jvm.stdout.readline()):
            raise RuntimeError(f"the Java producer ended with {self.jvm.wait()}")
        return {"n": count, "seconds": float(seconds), "client_cpu": process_seconds(self.jvm.pid) - before}

    def once(self, producer: Producer, row: Row, count: int) -> Run:
        topic = next(self.topics)
        self.kbench("create", topic, row.partitions)

        before = {pid: process_seconds(pid) for pid in self.pids}
        found = producer(row, topic, count)
        servers = [process_seconds(pid) - seconds for pid, seconds in before.items()]

        self.kbench("delete", topic)
        return Run(found["n"], found["seconds"], (found["client_cpu"], *servers))

    def measure(self, row: Row, repeats: int) -> float:
        """Prints the row, and returns the median of its ratios."""
        producers = self.java if row.library == "Java" else self.librdkafka, self.sdk

        # Two rounds warm up, and find the number of records for a run of the right length.
        count = row.batch * max(24, 2_000_000 // (row.batch * row.size))
        for seconds in (RUN_SECONDS / 2, RUN_SECONDS):
            slower = min(self.once(producer, row, count).rate for producer in producers)
            count = min(int(slower * seconds), RUN_BYTES_MAX // row.size)

        pairs = [[self.once(producer, row, count) for producer in producers] for _ in range(repeats)]
        ratios = [ours.rate / theirs.rate for ours, theirs in pairs]
        ratio = statistics.median(ratios)
        sides = "   ".join(side_text(row, runs) for runs in zip(*pairs, strict=True))
        print(f"{row.title:32} {ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})   {sides}", flush=True)
        return ratio


def process_seconds(pid: int) -> float:
    """CPU time, with that of threads that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_megabytes(pid: int) -> float:
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(re.findall(r"VmHWM:\s+(\d+) kB", status)[0]) * 1024 / 1e6


def side_text(row: Row, runs: tuple[Run, ...]) -> str:
    seconds = sum(one.seconds for one in runs)
    cores = " ".join(f"{sum(spent) / seconds:.2f}" for spent in zip(*(one.cpu for one in runs), strict=True))
    return f"{statistics.median(one.rate for one in runs) * row.size / 1e6:6.1f} MB/s [{cores}]"


def start_java(bootstrap: str) -> subprocess.Popen[str]:
    logging = ["-Dkll=ERROR", f"-Dlog4j2.configurationFile={ROOT}/tests/peers/kafka/log4j2.properties"]
    options = ["-Xms1g", "-Xmx1g", "-XX:+UseSerialGC", *logging, "-cp", f"{HOME}/kafka/libs/*"]
    command = ["java", *options, f"{ROOT}/bench/Produce.java", bootstrap]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def measure_all(rows: list[Row], repeats: int) -> None:
    with (
        Server(iggy=True, IGGY_LISTEN_VERSIONS="0.12", FSYNC="never") as listener,
        Standin(listener.iggy_address, nodes=3, commit_us=1000) as cluster,
        through_gateway(cluster.address, ROOT_USER, ROOT_PASSWORD) as gateway,
        start_java(gateway.bootstrap) as jvm,
    ):
        print("In brackets: the CPU cores that client, gateway, stand-in and listener used.")
        print(f"{'':32} {'ratio to the SDK':22}{'through the gateway':36}SDK")
        bench = Bench(listener, cluster, gateway, jvm)
        if rows[0].library == "Java":
            bench.once(bench.java, Row("Java", 10, 12), 4_000_000)  # until the JVM has compiled the producer
        lowest = min(bench.measure(row, repeats) for row in rows)
        peak = peak_megabytes(gateway.pid)

    for reached, text in (
        (lowest >= RATIO_MIN, f"at least {RATIO_MIN} of the SDK in each row: {lowest:.2f}"),
        (peak < MEMORY_MB_MAX, f"the gateway's peak memory is below {MEMORY_MB_MAX} MB: {peak:.0f} MB"),
    ):
        print(f"goal {'reached' if reached else 'MISSED '}  {text}")


def run(options: argparse.Namespace) -> int:
    """0: done; 1: a program failed; 2: something is not installed, or no row is chosen."""
    sizes = (100,) if options.quick else (100, 1024)
    rows = [Row(*values) for values in itertools.product(BATCH_LIMITS, sizes, (1, 12))]
    rows = [row for row in rows if (options.only or "") in row.title]
    if not rows:
        print(f"bench: no row has {options.only!r} in its title", file=sys.stderr)
        return 2

    parts = ["kafka", "bench", "standin", "bench_producer"]
    if subprocess.run([f"{ROOT}/tests/peers/setup.sh", *parts], stdout=sys.stderr, check=False).returncode:
        return 2

    try:
        measure_all(rows, 1 if options.quick else options.repeats)
    except (OSError, RuntimeError, subprocess.TimeoutExpired) as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    return 0
