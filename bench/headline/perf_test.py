"""The course of a run with Kafka's own performance tools (Tools.java)."""

import contextlib
import math
import os
import random
import statistics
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
DISTINCT_VALUES = 1000


def sends_to_iggy(site: Site) -> int:
    """0 for a server that is no gateway."""
    return requests_to_iggy(site.subject.gateway, "send_messages") if site.subject.gateway else 0


class PerfTest:
    """Its public methods are the loads that rows name."""

    def __init__(self, stack: contextlib.ExitStack, folder: Path) -> None:
        self.jvm = Jvm(stack, "Tools")

        # With --record-size, the tool would spend its time on a random number for each byte.
        dice, self.values = random.Random(1), folder / "values"
        self.values.write_text("".join(dice.randbytes(VALUE_BYTES // 2).hex() + "\n" for _ in range(DISTINCT_VALUES)))

    def _run(self, tool: str, site: Site, topic: str, records: int, *options: object) -> Figures:
        """The tools end normally after failed sends and after a timeout, but count only successes."""
        assert 0 < records <= RECORDS_MAX
        place = ["--bootstrap-server", site.subject.bootstrap, "--topic", topic]
        found = self.jvm.ask(tool, *place, "--num-records", records, *options)

        if found["records"] != records:
            raise RuntimeError(f"the tool could {tool} {found['records']:.0f} records instead of {records}")
        return found

    def _produce(self, site: Site, topic: str, records: float) -> Figures:
        count = min(math.ceil(records), RECORDS_MAX)
        return self._run("produce", site, topic, count, "--throughput", -1, "--payload-file", self.values)

    def _lead_in(self, site: Site, topic: str, seconds: float) -> float:
        """The server's records per second. The tool takes a number of records, and has no limit on time."""
        found = self._produce(site, topic, FIRST_RECORDS)
        while found["records"] < min(found["rate"] * seconds, RECORDS_MAX * LEAD_IN):
            found = self._produce(site, topic, min(2 * found["rate"] * seconds, RECORDS_MAX * LEAD_IN))
        return found["rate"]

    def perf_write(self, stack: contextlib.ExitStack, site: Site, row: Row, seconds: float) -> Run:
        topic, seconds = site.new_topic(stack, row.partitions), min(seconds, SECONDS_MAX)
        rate = self._lead_in(site, topic, seconds * LEAD_IN)

        # After a low estimate, the producer's start would be too large a part of the run.
        while True:
            sends_before, costs = sends_to_iggy(site), Costs(site, self.jvm.process)
            found = self._produce(site, topic, rate * seconds)
            rate = found["rate"]
            if found["records"] >= min(rate * seconds, RECORDS_MAX) / 2:
                break

        more = {"MB": found["records"] / RECORDS_IN_MB, "p99 ms": found["p99"]}
        run = costs.finish(rate / RECORDS_IN_MB, found["records"], more)

        sends = sends_to_iggy(site) - sends_before
        return replace(run, more=run.more | {SENDS: sends / more["MB"]}) if sends else run

    def perf_read(self, stack: contextlib.ExitStack, site: Site, row: Row, seconds: float) -> Run:
        topic = site.new_topic(stack, row.partitions)
        records = int(self._produce(site, topic, BACKLOG_RECORDS * min(seconds, SECONDS_MAX))["records"])
        os.sync()

        costs = Costs(site, self.jvm.process)
        rates = [self._run("consume", site, topic, records, "--group", rnd("bench"))["rate"] for _ in range(CONSUMERS)]
        return costs.finish(statistics.harmonic_mean(rates) / RECORDS_IN_MB, records * CONSUMERS)
