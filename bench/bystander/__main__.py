"""bench/run --bystander: whether one client holds up another, on Kafka, the log and the bridge.

The bystander is three clients of librdkafka with default settings, on a topic of their own. One produces 100
records a second. One consumes them in a group, and commits ten times a second. The third is created anew each
second, logs in, and gets metadata. Each row runs them beside one heavy neighbour, in three rounds of 4 s.

The goal: their p99 is at most 100 ms and their longest delay at most 1 s, or no more than on Kafka in the same
run. An operation that fails counts as at least 10 s. A run fails if its neighbour achieves nothing.
A scrape of the lag monitor has a goal too: at most twice the time that it takes on Kafka.

With --old, the servers take turns and are new in each round, so that old and new are compared within a round.

The options are those of the comparison, except --chart. bench/README.md describes the neighbours.
"""

import argparse
import contextlib
import os
import sys
import time
from multiprocessing.connection import Connection

from compare.command import Call, Views, main
from compare.method import in_turn
from compare.options import selects
from compare.processes import clean_end, peak_memory_mb, reset_peak_memory
from compare.results import Result, Results, Run
from compare.rounds import FAILURES

from . import report
from .children import Child
from .clients import Bystander
from .controls import Controls
from .goal import FAILED
from .machine import Usage
from .rows import ROWS, SERVERS, WARM_UP, Row
from .sites import Site, Sites
from .work import Work

FULL, QUICK = (3, 4), (1, 2)  # rounds, and the seconds of a run
VIEWS = Views(report.LEGEND, report.row_text, report.markdown, None, report.summary)


def run_beside(bystander: Bystander, controls: Controls, site: Site, row: Row, work: Work, seconds: float) -> Run:
    """The bystander runs until the neighbour has finished. The value is the neighbour's rate."""

    def neighbour(pipe: Connection) -> None:
        start = time.monotonic()
        amount = work(start + seconds * row.length)
        pipe.send((amount / (time.monotonic() - start), sum(os.times()[:4])))

    os.sync()
    reset_peak_memory(site.subject.pid)
    usage = Usage(site, [child.pid for child in bystander.children])
    bystander.start()
    controls.start()

    with contextlib.ExitStack() as stack:
        rate, cpu_seconds = Child(stack, "the neighbour", neighbour).answer()
    figures = usage.finish(cpu_seconds)
    delays = bystander.stop()

    if row.unit and not rate > 0:
        raise RuntimeError("the neighbour has achieved nothing")
    figures[FAILED] = sum(found.failed_count for found in delays.values())
    delays_ms = {operation: found.ms for operation, found in delays.items()} | controls.delays_ms()
    return Run(rate, 0, peak_memory_mb(site.subject.pid), more=figures, delays_ms=delays_ms)


def measure_server(sites: Sites, name: str, row: Row, repeats: int, seconds: float) -> list[Run]:
    """The rounds follow each other, because an idle Iggy with many partitions would disturb others."""
    with sites.open(name, row.settings) as site, contextlib.ExitStack() as stack:
        bystander = Bystander(stack, site.login(), site.subject.create_topic(1))
        bystander.start()
        if failed := [operation for operation, found in bystander.stop().items() if found.failed_count]:
            raise RuntimeError(f"without a neighbour, the bystander fails in: {', '.join(failed)}")

        controls = Controls(stack, site, bystander.window)
        runs, work = [], row.prepare(site)
        for number in range(repeats):
            if number and row.is_renewed:
                site.delete_topics()
                work = row.prepare(site)
            runs.append(run_beside(bystander, controls, site, row, work, seconds))
        return runs


def measure_row(sites: Sites, row: Row, names: list[str], repeats: int, seconds: float) -> Result:
    """Beside an old program, each turn is one round. A server that fails loses its earlier runs too."""
    names = [name for name in names if name in row.servers]
    turns, rounds = (repeats, 1) if any(name.startswith("old-") for name in names) else (1, repeats)
    result = Result(row.title, row.unit, runs={name: [] for name in names})

    for name in (name for number in range(turns) for name in in_turn(names, number)):
        if name not in result.failures:
            try:
                result.runs[name] += measure_server(sites, name, row, rounds, seconds)
            except FAILURES as error:
                result.failures[name] = str(error)
                del result.runs[name]
    return result


def measure(options: argparse.Namespace) -> Results:
    repeats, seconds = QUICK if options.quick else FULL
    repeats, seconds = options.repeats or repeats, options.seconds or seconds

    rows = [row for row in ROWS if selects(options.only, row.title) and set(row.servers) & set(options.servers)]
    names = [name for name in SERVERS if name in options.servers and any(name in row.servers for row in rows)]

    with clean_end() as stack:
        call = Call(stack, options, VIEWS, names, f"{repeats}, with runs of {seconds:g} s")
        sites = Sites(stack, call.folder, options.old)

        for row in WARM_UP if "kafka" in names and not options.quick else ():
            measure_server(sites, "kafka", row, 1, seconds)
        for row in rows:
            call.add(measure_row(sites, row, names, repeats, seconds))
    return call.results


if __name__ == "__main__":
    sys.exit(main(measure, VIEWS))
