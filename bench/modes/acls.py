"""bench/run --acls OLD: produce and consume as a restricted user, compared with the program OLD.

Three servers take turns, each time on a new topic: OLD, this program, and this program with 10,000 bindings.
The user may only read and write topics. Half of the bindings apply to this user, on other topics with similar
names. In the row "x 10" each request has 10 records, so the check of rights weighs most there.

A row runs as many rounds as fit into 30 seconds, and with --quick two, whatever --repeats says. It shows records
per second, and the server's CPU time for each record.
"""

import argparse
import contextlib
import itertools
import os
import sys
import time
from dataclasses import dataclass
from functools import partial

from compare import ROOT
from compare.method import ratios, take_turns

from tests.support.server import Server

from .kbench import Target, client, with_cpu
from .rows import Figures, chosen, column, figure, median, show

USER, PASSWORD = "bench", "a-password"  # the password that tests/support/permissions.py sets
LOGIN = "security.protocol=sasl_plaintext", "sasl.mechanism=PLAIN", f"sasl.username={USER}", f"sasl.password={PASSWORD}"
LISTENERS = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
ROW_SECONDS = 30  # no round starts after this time


@dataclass(frozen=True)
class Row:
    title: str
    size: int  # of a value, in bytes
    count: int
    acks: str
    producer: tuple[str, ...] = ()  # settings of librdkafka
    consumer: tuple[str, ...] = ()


ROWS = [
    Row("100 B, acks=all", 100, 800_000, "all"),
    Row("1 KiB, acks=1", 1024, 200_000, "1"),
    Row("100 B x 10, acks=1", 100, 80_000, "1", ("batch.num.messages=10",), ("max.partition.fetch.bytes=1",)),
]


def once(row: Row, target: Target) -> dict[str, Figures]:
    """Fills a new topic and reads it."""
    commands = {"produce": (row.size, row.acks, "none", *row.producer), "consume": row.consumer}
    with target.topic(prefix=f"bench-{ROWS.index(row)}") as topic:
        return {
            command: with_cpu(partial(target.kbench, command, topic, 1, row.count, *words), server_cpu=target.pid)
            for command, words in commands.items()
        }


def measure(targets: list[Target], row: Row, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    rounds = itertools.takewhile(lambda number: number < 2 or time.monotonic() < deadline, itertools.count())
    runs = take_turns(targets, partial(once, row), rounds)

    print(f"{row.title}, {len(runs[targets[0]])} rounds")
    for command, target in itertools.product(("produce", "consume"), targets):
        own, old = ([found[command] for found in runs[one]] for one in (target, targets[0]))
        rate, cpu = ("" if own == old else f"{figure(ratios(column(own, key), column(old, key)))} of OLD"
                     for key in ("records_s", "server_cpu"))
        cpu_ns = f"server CPU {median(own, 'server_cpu') * 1e9 / row.count:,.0f} ns{cpu and ', '}{cpu}"
        show(f"  {command}: {target.name}", column(own, "records_s"), "records/s", rate, cpu_ns)


def run(options: argparse.Namespace) -> None:
    rows = chosen(ROWS, options.only, lambda row: row.title)
    subjects = [("OLD", os.path.abspath(options.acls), 2), ("new", None, 2), ("new, 10,000 bindings", None, 10_000)]

    with contextlib.ExitStack() as stack:
        targets = []
        for name, program, bindings in subjects:
            server = stack.enter_context(Server(iggy=True, program=program, LISTENERS=LISTENERS))
            plain, secured = (server.listeners()[protocol] for protocol in ("PLAINTEXT", "SASL_PLAINTEXT"))
            client(sys.executable, ROOT / "bench/modes/acls_grant.py", server.iggy_address, secured, USER, bindings)
            targets.append(Target(plain, server.pid, name, secured=secured, login=LOGIN))
            once(ROWS[-1], targets[-1])  # the first login hashes the password

        for row in rows:
            measure(targets, row, 0 if options.quick else ROW_SECONDS)
