"""run --acls OLD: produce and consume as a restricted user, compared with the program OLD.

Three servers take turns, each time on a new topic: OLD, this program, and this program with 10,000 bindings.
"""

import argparse
import contextlib
import os
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass

from bridge import HOME, ROOT, cpu_seconds
from logins import Way
from server import Server

USER, PASSWORD = "bench", "a-password"  # the password that tests/support/permissions.py sets
LOGIN = ["security.protocol=sasl_plaintext", "sasl.mechanism=PLAIN"]
LOGIN += [f"sasl.username={USER}", f"sasl.password={PASSWORD}"]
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


@dataclass(frozen=True)
class Run:
    records_s: float
    cpu_ns: float  # of the server, for one record


# Rights are checked for each request, so the last row shows their cost most clearly.
ROWS = [
    Row("100 B, acks=all", 100, 800_000, "all"),
    Row("1 KiB, acks=1", 1024, 200_000, "1"),
    Row("100 B x 10, acks=1", 100, 80_000, "1", ("batch.num.messages=10",), ("max.partition.fetch.bytes=1",)),
]


def once(way: Way, row: Row, topic: str) -> dict[str, Run]:
    """Fills a new topic and reads it."""
    commands = {"produce": (row.size, row.acks, "none", *row.producer), "consume": row.consumer}
    found = {}
    way.kbench("create", topic, 1)

    for command, words in commands.items():
        before = cpu_seconds(way.pid)
        rate = way.kbench(command, topic, 1, row.count, *words)["records_s"]
        found[command] = Run(rate, (cpu_seconds(way.pid) - before) * 1e9 / row.count)

    way.kbench("delete", topic)
    return found


def compared(values: list[float], old: list[float]) -> str:
    """The median of the values, then median and quartiles of their ratios to OLD in the same round."""
    ratios = [value / base for value, base in zip(values, old, strict=True)]
    low, middle, high = statistics.quantiles(ratios, method="inclusive")
    text = "" if values == old else f"{middle:.2f} ({low:.2f} to {high:.2f})"
    return f"{statistics.median(values):>10,.0f}  {text:20}"


def measure(ways: list[Way], row: Row, seconds: float) -> None:
    """Runs at least two rounds. Each round begins with the next server."""
    runs: dict[Way, list[dict[str, Run]]] = {way: [] for way in ways}
    rounds, deadline = 0, time.monotonic() + seconds
    while rounds < 2 or time.monotonic() < deadline:
        first = rounds % len(ways)
        for way in ways[first:] + ways[:first]:
            runs[way].append(once(way, row, f"bench-{ROWS.index(row)}-{rounds}"))
        rounds += 1

    print(f"\n{f'{row.title}, {rounds} rounds':32}{'records/s':>10}  {'to OLD':17}server CPU ns  to OLD")
    for command in ("produce", "consume"):
        for way in ways:
            mine, old = ([found[command] for found in runs[one]] for one in (way, ways[0]))
            rate = compared([one.records_s for one in mine], [one.records_s for one in old])
            cpu = compared([one.cpu_ns for one in mine], [one.cpu_ns for one in old])
            print(f"{command} {way.name:24}{rate}{cpu}".rstrip(), flush=True)


def run(options: argparse.Namespace) -> int:
    """0: done; 1: a server or a client failed; 2: something is not built."""
    setup = [f"{ROOT}/tests/peers/setup.sh", "python", "bench"]
    if subprocess.run(setup, stdout=sys.stderr, check=False).returncode:
        return 2

    old = os.path.abspath(options.acls)
    subjects = [("OLD", old, 2), ("new", None, 2), ("new, 10,000 bindings", None, 10_000)]
    try:
        with contextlib.ExitStack() as stack:
            ways = []
            for name, program, bindings in subjects:
                server = stack.enter_context(Server(iggy=True, program=program, LISTENERS=LISTENERS))
                way = Way(name, server, "SASL_PLAINTEXT", *LOGIN)
                grant = [f"{ROOT}/bench/acls_grant.py", server.iggy_address, way.secured, USER, str(bindings)]
                subprocess.run([f"{HOME}/py/bin/python", *grant], check=True)
                once(way, ROWS[-1], "warm-up")  # the first login hashes the password
                ways.append(way)

            for row in ROWS:
                if not options.only or options.only in row.title:
                    measure(ways, row, 0 if options.quick else ROW_SECONDS)
    except (OSError, RuntimeError, subprocess.SubprocessError) as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    return 0
