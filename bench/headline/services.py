"""The course of a run with many small services. Its clients are those of services.c."""

import contextlib
import itertools
from dataclasses import replace
from pathlib import Path

from compare import processes
from compare.meter import Traffic
from compare.results import Run

from .costs import Costs, Figures
from .rows import MEDIAN_MS_MAX, MISSING, P50, REQUESTS, Row
from .sites import Site

SERVICES_PER_TOPIC, VALUE_BYTES = 5, 300
RECORDS_PER_SECOND = 500  # of all services together. The search for the highest rate begins there

# The lead-in and each step of the search last for this share of a run's time.
STEP_SHARE, STEP_SECONDS_MIN = 1 / 6, 2
STEPS_TO_DOUBLE = 3  # the rate
P99_MS_MAX = 1000  # of a rate that a server holds


class Services:
    """One run of a row on a site. The stack ends the clients, and then deletes their topics."""

    def __init__(self, stack: contextlib.ExitStack, program: Path, site: Site, row: Row, count: int,
                 seconds: float) -> None:
        """count: of the services. Returns after the lead-in."""
        assert SERVICES_PER_TOPIC <= row.partitions  # a consumer without a partition never gets ready
        self.site, self.seconds = site, seconds
        self.step_seconds = max(seconds * STEP_SHARE, STEP_SECONDS_MIN)
        topics = [site.new_topic(stack, row.partitions) for _ in range(count // SERVICES_PER_TOPIC)]

        # Linux shares the cores equally among sessions, and Kafka has its own. In a session with the clients,
        # our servers would compete with each of their thousands of threads.
        command = [program, site.subject.bootstrap, count, RECORDS_PER_SECOND, VALUE_BYTES, *topics]
        self.clients = processes.spawn(stack, *command, new_session=True)
        if (line := processes.read_line(self.clients)) != "ready":
            raise RuntimeError(f"a client has printed: {line}")

        self.send(RECORDS_PER_SECOND, self.step_seconds)

    def send(self, rate: int, seconds: float) -> Figures:
        print(rate, seconds, file=self.clients.stdin, flush=True)
        return processes.figures_of(self.clients)

    def measure(self, rate: int, seconds: float) -> Run:
        """The value is the p99 of the delays."""
        traffic = Traffic(self.site.subject)
        costs = Costs(self.site, self.clients, VALUE_BYTES)
        found = self.send(rate, seconds)
        run = costs.finish(found["p99"], found["received"])

        # An overloaded gateway may not answer a request for its metrics.
        more = {P50: found["p50"]}
        if found["missing"]:
            more[MISSING] = found["missing"]
        elif traffic.gateway:
            traffic.stop()
            more[REQUESTS] = traffic.requests / found["received"]

        return replace(run, more=more | run.more, kept_up=found["p50"] <= MEDIAN_MS_MAX and not found["missing"])

    # ---- the loads that rows name ----

    def services(self) -> Run:
        return self.measure(RECORDS_PER_SECOND, self.seconds)

    def highest_rate(self) -> Run:
        """The figures are those of the last rate that the server holds. The memory is the peak of all steps."""

        def holds(step: Run) -> bool:
            return step.kept_up and step.value < P99_MS_MAX

        steps: list[Run] = []
        best = None
        for number in itertools.count():
            rate = int(round(RECORDS_PER_SECOND * 2 ** (number / STEPS_TO_DOUBLE), -1))
            steps.append(self.measure(rate, self.step_seconds))

            # A single stall must not end the search. If records are missing, the server still has a queue.
            if not holds(steps[-1]) and MISSING not in steps[-1].more:
                steps.append(self.measure(rate, self.step_seconds))
            if not holds(last := steps[-1]):
                break
            best = replace(last, value=rate, more={"p99 ms": last.value} | last.more)

        best = best or replace(steps[-1], value=0, kept_up=False)
        return replace(best, memory_mb=max(step.memory_mb for step in steps))
