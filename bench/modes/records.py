"""bench/run --records: the commands `produce` and `consume` beside kcat, with a million lines.

Each line has 100 bytes. The broker is an embedded log with its default settings, and each copy has a new topic.
Both programs run with their defaults, so both wait for all replicas; kcat's producer is not idempotent, and its
consumer checks no checksums. They read a file and write a file, and the time runs from the start of the process
to its exit. The output must have the lines of the input, or the command fails.

The programs take turns, and a first round is discarded. Each ratio is the median of the rounds' ratios. The goal
is 0.8 of kcat's rate. CPU time is that of the client alone, and says more on a busy machine. --quick has a tenth of
the lines. --only selects "1 partition" or "6 partitions", whose lines have keys.
"""

import argparse
import itertools
import os
import resource
import subprocess
import time
from pathlib import Path

from compare.method import Limit, ratios, take_turns

from tests.support.builds import binary
from tests.support.migration import Side
from tests.support.server import Server, environment

from .rows import Figures, chosen, column, figure, show

GOAL = Limit(0.8, at_least=True)
PATIENCE_SECONDS = 600
PARTITIONS = {"1 partition": 1, "6 partitions": 6}


def commands(program: str, bootstrap: str, topic: str, count: int, has_keys: bool) -> dict[str, list[str]]:
    if program == "kcat":
        common = ["kcat", "-q", "-b", bootstrap, "-t", topic, *["-K", "\t"] * has_keys]
        return {"produce": [*common, "-P"], "consume": [*common, "-C", "-o", "beginning", "-c", str(count)]}

    common = ["--bootstrap-server", bootstrap, "--topic", topic]
    limits = ["--from-beginning", "--max-messages", str(count)]
    return {
        "produce": [binary(), "produce", *common, f"--reader-property=parse.key={has_keys}"],
        "consume": [binary(), "consume", *common, *limits, f"--formatter-property=print.key={has_keys}"],
    }


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: list[str], source: Path, target: Path) -> tuple[float, float]:
    """The seconds of the run, and of its CPU time."""
    with source.open("rb") as stdin, target.open("wb") as stdout:
        cpu, began = children_cpu_seconds(), time.monotonic()
        done = subprocess.run(command, stdin=stdin, stdout=stdout, stderr=subprocess.PIPE, env=environment({}),
                              timeout=PATIENCE_SECONDS, check=False)
        seconds = time.monotonic() - began

    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: {done.stderr.decode(errors='replace')[-2000:]}")
    return seconds, children_cpu_seconds() - cpu


def rows(server: Server, title: str, count: int, rounds: int) -> None:
    side, numbers, has_keys = Side(server.bootstrap), itertools.count(), PARTITIONS[title] > 1
    source, target = Path(server.folder, "input"), Path(server.folder, "output")
    lines = [b"%09d%s%s\n" % (number, b"\t" if has_keys else b" ", os.urandom(45).hex().encode()) for number in range(count)]
    source.write_bytes(b"".join(lines))

    def copy(program: str) -> Figures:
        topic, run = f"lines-{PARTITIONS[title]}-{next(numbers)}", {}
        side.create(topic, PARTITIONS[title])
        for step, command in commands(program, server.bootstrap, topic, count, has_keys).items():
            seconds, run[f"{step} cpu"] = measure(command, source, target)
            run[step] = count / seconds / 1000

        found = target.read_bytes().splitlines(keepends=True)
        if (sorted(found) if has_keys else found) != lines:
            raise RuntimeError(f"{program} has returned other lines than it got")
        side.delete(topic)
        return run

    runs = take_turns(["ours", "kcat"], copy, range(rounds + 1))
    ours, theirs = runs["ours"][1:], runs["kcat"][1:]
    for step in "produce", "consume":
        rates, cpus = ((column(ours, key), column(theirs, key)) for key in (step, f"{step} cpu"))
        details = f"{figure(rates[0])} thousand lines/s, kcat {figure(rates[1])}"
        show(f"{step}, {count:,} lines, {title}", ratios(*rates), "of kcat's rate", details, goal=GOAL)
        show("  CPU time", ratios(*cpus), "of kcat's", f"{figure(cpus[0])} s, kcat {figure(cpus[1])} s")


def run(options: argparse.Namespace) -> None:
    with Server() as server:
        for title in chosen(list(PARTITIONS), options.only):
            rows(server, title, 100_000 if options.quick else 1_000_000, options.repeats)
