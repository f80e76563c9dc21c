"""Runs the short rows of the comparison."""

import argparse
import sys

from headline import page, report

from .command import Call, Views, main
from .loads import Loads
from .options import SERVERS, selects
from .processes import clean_end
from .results import Results
from .rounds import Rounds
from .rows import ROWS
from .servers import Servers

# Rounds, seconds of a run, and seconds of Kafka's warm-up.
FULL, QUICK = (4, 1.0, 90), (2, 0.3, 40)
VIEWS = Views(report.LEGEND, report.row_text, page.markdown, None, report.summary)


def measure(options: argparse.Namespace) -> Results:
    repeats, seconds, warm_up_seconds = QUICK if options.quick else FULL
    repeats, seconds = options.repeats or repeats, options.seconds or seconds

    rows = [row for row in ROWS if selects(options.only, row.title) and set(row.servers) & set(options.servers)]
    names = [name for name in SERVERS if name in options.servers and any(name in row.servers for row in rows)]

    with clean_end() as stack:
        call = Call(stack, options, VIEWS, names, f"{repeats}, with runs of about {seconds:g} s")
        servers = Servers(stack, call.folder, options.old)
        subjects = [servers.start(name) for name in names]
        rounds = Rounds(subjects, Loads(stack, call.folder, servers.authority.ca), servers.pids, seconds)
        if "kafka" in names:
            rounds.warm_up_kafka(rows, min(warm_up_seconds, 30 * len(rows)))

        for row in rows:
            call.add(rounds.measure(row, repeats))
    return call.results


if __name__ == "__main__":
    sys.exit(main(measure, VIEWS))
