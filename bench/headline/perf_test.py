"""The course of a run with Kafka's own performance tools (Tools.java)."""

import contextlib
import json
import math
import os
import random
import statistics
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from compare.meter import requests_to_iggy
from compare.results import Run

from tests.support.kwire import rnd

from .costs import Costs, Figures
from .jvm import Jvm
from .rows import RECORDS_IN_MB, SENDS, VALUE_BYTES, Row
from .sites import Site

# A topic has no retention, so these two limit its size on disk.
SECONDS_MAX, RECORDS_MAX = 10, 5_000_000

FIRST_RECORDS = 2000  # of the lead-in: more than a batch for each of 100 partitions
LEAD_IN = 1 / 6  # its last step lasts at least this share of a run's time
BACKLOG_RECORDS = 200_000  # for each second of a run
CONSUMERS = 2
FIRST_READ_TIMEOUT_MS = 60_000  # a new Kafka must first create its topic for committed offsets
DISTINCT_VALUES = 1000


def sends_to_iggy(site: Site) -> int:
    """0 for a server that is no gateway."""
    return requests_to_iggy(site.subject.gateway, "send_messages") if site.subject.gateway else 0


def hex_value(dice: random.Random) -> str:
    return dice.randbytes(VALUE_BYTES // 2).hex()


def json_value(dice: random.Random) -> str:
    states = ("created", "paid", "shipped", "delivered")
    events = [{"id": dice.randrange(10**6), "shop": f"shop-{dice.randrange(60)}", "state": dice.choice(states)}
              for _ in range(VALUE_BYTES // 58)]

    text = json.dumps(events)
    assert len(text) <= VALUE_BYTES
    return text.ljust(VALUE_BYTES)


def payload_file(path: Path, value: Callable[[random.Random], str]) -> Path:
    dice = random.Random(1)
    path.write_text("".join(value(dice) + "\n" for _ in range(DISTINCT_VALUES)))
    return path


def run_tool(jvm: Jvm, tool: str, site: Site, topic: str, records: int, *options: object) -> Figures:
    """The tools end normally after failed sends and after a timeout, but count only successes."""
    assert 0 < records <= RECORDS_MAX
    place = ["--bootstrap-server", site.subject.bootstrap, "--topic", topic]
    usual = ("--throughput", -1) if tool == "produce" else ("--group", rnd("bench"))
    found = jvm.ask(tool, *place, "--num-records", records, *usual, *options)

    if found["records"] != records:
        raise RuntimeError(f"the tool could {tool} {found['records']:.0f} records instead of {records}")
    return found


def finish_write(costs: Costs, found: Figures) -> Run:
    more = {"MB": found["records"] / RECORDS_IN_MB, "p99 ms": found["p99"]}
    return costs.finish(found["rate"] / RECORDS_IN_MB, found["records"], more, "written")


def first_run(command: list[object], site: Site, row: Row) -> tuple[Run, Run]:
    """The write and the read. command: starts the new JVM of each tool."""
    topic = site.near.create_topic(row.partitions)

    with contextlib.ExitStack() as stack:
        jvm = Jvm(stack, "Tools", command)
        costs = Costs(site, jvm.process)
        write = finish_write(costs, run_tool(jvm, "produce", site, topic, row.records, "--record-size", VALUE_BYTES))

    with contextlib.ExitStack() as stack:
        jvm = Jvm(stack, "Tools", command)
        costs = Costs(site, jvm.process)
        found = run_tool(jvm, "consume", site, topic, row.records, "--timeout", FIRST_READ_TIMEOUT_MS)
        return write, costs.finish(found["rate"] / RECORDS_IN_MB, row.records)


class PerfTest:
    """Its public methods are the loads that rows name. They call `begin` when the measurement starts."""

    def __init__(self, stack: contextlib.ExitStack, folder: Path) -> None:
        self.jvm = Jvm(stack, "Tools")

        # With --record-size, the tool would spend its time on a random number for each byte.
        self.values, self.json_values = payload_file(folder / "values", hex_value), payload_file(folder / "json", json_value)

    def _produce(self, site: Site, row: Row, topic: str, records: float) -> Figures:
        options: list[object] = ["--payload-file", self.json_values if row.codec else self.values]
        if row.codec:
            options += ["--command-property", f"compression.type={row.codec}"]
        return run_tool(self.jvm, "produce", site, topic, min(math.ceil(records), RECORDS_MAX), *options)

    def _lead_in(self, site: Site, row: Row, topic: str, seconds: float) -> float:
        """The server's records per second. The tool takes a number of records, and has no limit on time."""
        found = self._produce(site, row, topic, FIRST_RECORDS)
        while found["records"] < min(found["rate"] * seconds, RECORDS_MAX * LEAD_IN):
            found = self._produce(site, row, topic, min(2 * found["rate"] * seconds, RECORDS_MAX * LEAD_IN))
        return found["rate"]

    def perf_write(self, stack: contextlib.ExitStack, site: Site, row: Row, seconds: float,
                   begin: Callable[[], object] = lambda: None) -> Run:
        topic, seconds = site.new_topic(stack, row.partitions), min(seconds, SECONDS_MAX)
        rate = self._lead_in(site, row, topic, seconds * LEAD_IN)

        # After a low estimate, the producer's start would be too large a part of the run.
        while True:
            begin()
            sends_before, costs = sends_to_iggy(site), Costs(site, self.jvm.process)
            found = self._produce(site, row, topic, row.records or rate * seconds)
            rate = found["rate"]
            if row.records or found["records"] >= min(rate * seconds, RECORDS_MAX) / 2:
                break

        run = finish_write(costs, found)
        sends = sends_to_iggy(site) - sends_before
        return replace(run, more=run.more | {SENDS: sends / run.more["MB"]}) if sends else run

    def perf_read(self, stack: contextlib.ExitStack, site: Site, row: Row, seconds: float,
                  begin: Callable[[], object] = lambda: None) -> Run:
        topic = site.new_topic(stack, row.partitions)
        records = int(self._produce(site, row, topic, BACKLOG_RECORDS * min(seconds, SECONDS_MAX))["records"])
        os.sync()

        begin()
        costs = Costs(site, self.jvm.process)
        rates = [run_tool(self.jvm, "consume", site, topic, records)["rate"] for _ in range(CONSUMERS)]
        return costs.finish(statistics.harmonic_mean(rates) / RECORDS_IN_MB, records * CONSUMERS)
