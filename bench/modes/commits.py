"""bench/run --commits: Kafka producers with default settings against Apache's SDK, where a commit takes 1 ms.

Both sides write through the stand-in (tests/peers/iggy/standin) for three nodes of Iggy 0.10, which holds each write for
1 ms. They take turns, each time on a new topic. About 3 minutes.

Java        kafka-clients 4.4 without any setting, so it is idempotent and has batches of 16 KiB. Records have
            no keys. The JVM is warm.
librdkafka  Its defaults, with batches of up to 1 MB. Records go to the partitions in turn.
the SDK     It sends as many records at once as a full batch of that library has, to all partitions at the same
            time. Like the Kafka producers, it copies each value into a new message. It runs on one thread, so a
            ratio above 1 does not mean a shorter path. The first run compiles the SDK's producer, for some minutes.

In brackets are the CPU cores that client, gateway, stand-in and Iggy listener used. Where they add up to those
of the machine, the ratio compares CPU time, the client's included.
"""

import argparse
import contextlib
import itertools
import sys
from collections.abc import Callable
from dataclasses import dataclass

from compare import HOME, ROOT
from compare.method import Limit, ratios, take_turns
from compare.processes import peak_memory_mb, read_line, spawn

from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.standin import Standin

from .bridge import through_gateway
from .kbench import OWN_BATCHES, Target, client, with_cpu
from .rows import Figures, chosen, column, median, show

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

    def __str__(self) -> str:
        return f"{self.library} {self.size} B x {self.batch}, {self.partitions} p."


Producer = Callable[[Row, str, int], Figures]  # row, topic, records -> n, seconds, client_cpu


class Bench:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        listener = stack.enter_context(Server(iggy=True, IGGY_LISTEN_VERSIONS="0.12", FSYNC="never"))
        self.cluster = stack.enter_context(Standin(listener.iggy_address, nodes=3, commit_us=1000))
        gateway = stack.enter_context(through_gateway(self.cluster.address))
        self.pids = {"gateway": gateway.pid, "standin": self.cluster.process.pid, "listener": listener.pid}
        self.target = Target(gateway.bootstrap)

        logging = ["-Dkll=ERROR", f"-Dlog4j2.configurationFile={ROOT}/tests/peers/kafka/log4j2.properties"]
        options = ["-Xms1g", "-Xmx1g", "-XX:+UseSerialGC", *logging, "-cp", f"{HOME}/kafka/libs/*"]
        self.jvm = spawn(stack, "java", *options, ROOT / "bench/Produce.java", gateway.bootstrap)

    def sdk(self, row: Row, topic: str, count: int) -> Figures:
        login = self.cluster.address, ROOT_USER, ROOT_PASSWORD
        return client(f"{HOME}/bin/sdk-producer", *login, topic, row.partitions, count, row.size, row.batch)

    def librdkafka(self, row: Row, topic: str, count: int) -> Figures:
        return self.target.kbench("produce", topic, row.partitions, count, row.size, "all", "none", *OWN_BATCHES)

    def java(self, row: Row, topic: str, count: int) -> Figures:
        def produce() -> Figures:
            print(topic, count, row.size, file=self.jvm.stdin, flush=True)
            return {"n": count, "seconds": float(read_line(self.jvm))}

        return with_cpu(produce, client_cpu=self.jvm.pid)

    def once(self, producer: Producer, row: Row, count: int) -> Figures:
        with self.target.topic(row.partitions) as topic:
            found = with_cpu(lambda: producer(row, topic, count), **self.pids)
        return found | {"rate": found["n"] / found["seconds"]}

    def side_text(self, row: Row, runs: list[Figures]) -> str:
        cores = [sum(column(runs, key)) / sum(column(runs, "seconds")) for key in ("client_cpu", *self.pids)]
        return f"{median(runs, 'rate') * row.size / 1e6:.1f} MB/s [{' '.join(f'{one:.2f}' for one in cores)}]"

    def measure(self, row: Row, repeats: int) -> None:
        producers: list[Producer] = [self.java if row.library == "Java" else self.librdkafka, self.sdk]

        # Two rounds warm up, and find the number of records for a run of the right length.
        count = row.batch * max(24, 2_000_000 // (row.batch * row.size))
        for seconds in (RUN_SECONDS / 2, RUN_SECONDS):
            slower = min(self.once(producer, row, count)["rate"] for producer in producers)
            count = min(int(slower * seconds), RUN_BYTES_MAX // row.size)

        ours, theirs = take_turns(producers, lambda one: self.once(one, row, count), range(repeats)).values()
        show(str(row), ratios(column(ours, "rate"), column(theirs, "rate")), "of the SDK",
             self.side_text(row, ours), f"SDK {self.side_text(row, theirs)}", goal=Limit(0.8, at_least=True))


def run(options: argparse.Namespace) -> None:
    sizes = (100,) if options.quick else (100, 1024)
    rows = chosen([Row(*values) for values in itertools.product(BATCH_LIMITS, sizes, (1, 12))], options.only)

    with contextlib.ExitStack() as stack:
        bench = Bench(stack)
        if rows[0].library == "Java":
            bench.once(bench.java, Row("Java", 10, 12), 4_000_000)  # until the JVM has compiled the producer
        for row in rows:
            bench.measure(row, options.repeats)
        show("the gateway's peak memory", [peak_memory_mb(bench.pids["gateway"])], "MB", goal=Limit(100))
