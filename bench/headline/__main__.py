"""Runs the headline rows."""

import argparse
import os
import sys
from dataclasses import replace

from compare.command import Call, Views, main
from compare.method import in_turn
from compare.options import selects
from compare.processes import clean_end
from compare.results import Result, Results
from compare.rounds import FAILURES

from . import page, report
from .chart import chart
from .loads import Loads
from .rows import ROWS, Row
from .sites import Sites

# Seconds of a run, seconds of the warm-up, and the number of services.
FULL, QUICK = (60, 30, 500), (2, 2, 50)
QUICK_RECORDS_MAX = 20_000  # of a row with a fixed size
VIEWS = Views(report.LEGEND, report.row_text, page.markdown, chart, report.summary)


def measure_row(loads: Loads, row: Row, names: list[str], repeats: int, seconds: float) -> Result:
    """A server that fails loses its earlier runs too, so that all lists have the same rounds."""
    names = [name for name in row.servers if name in names]
    result = Result(row.title, row.unit, row.goals, {name: [] for name in names})

    for name in (name for number in range(repeats) for name in in_turn(names, number)):
        if name not in result.failures:
            os.sync()
            try:
                result.runs[name].append(loads.run(row, name, seconds))
            except FAILURES as error:
                result.failures[name] = str(error)
                del result.runs[name]
    return result


def measure(options: argparse.Namespace) -> Results:
    seconds, warm_up_seconds, services_count = QUICK if options.quick else FULL
    repeats, seconds = options.repeats or 1, options.seconds or seconds

    rows = [row for row in ROWS if selects(options.only, row.title) and set(row.servers) & set(options.servers)]
    names = [name for name in options.servers if any(name in row.servers for row in rows)]
    if options.quick:
        rows = [replace(row, records=min(row.records, QUICK_RECORDS_MAX)) for row in rows]

    rounds = f"{repeats}, with runs of {seconds:g} s"
    if first_services := next((row for row in rows if row.has_services), None):
        rounds += f" and {services_count} services"

    with clean_end() as stack:
        call = Call(stack, options, VIEWS, names, rounds)
        loads = Loads(stack, Sites(stack, call.folder, options.old, seconds), services_count)
        has_kafka = any(name.startswith("kafka") for name in names)
        rehearsed = [row for row in rows
                     if (row.has_perf_test and not row.is_first_run) or (row.load == "one_record" and has_kafka)]

        if any(row.load not in ("start", "compressed", "one_record", "spread")
               and not (row.has_services or row.has_perf_test) for row in rows):
            if has_kafka:
                loads.warm_up("kafka", warm_up_seconds)
            else:
                loads.warm_up("log" if "log" in names[0] else names[0], warm_up_seconds / 3)

        for row in rows:
            if has_kafka and row is first_services:
                loads.warm_up_kafka_with_services(2 * warm_up_seconds)
            if rehearsed and row is rehearsed[0]:
                loads.rehearse(rehearsed, names, seconds, warm_up_seconds if has_kafka else warm_up_seconds / 3)
            call.add(measure_row(loads, row, names, repeats, seconds))
    return call.results


if __name__ == "__main__":
    sys.exit(main(measure, VIEWS))
