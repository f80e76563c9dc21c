"""Runs the comparison. Exit status 0: all runs have ended; 1: one has failed; 2: nothing was measured."""

import argparse
import os
import re
import resource
import shlex
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.support.builds import binary

from . import ROOT, chart, report
from .loads import Loads
from .options import SERVERS, parse
from .processes import clean_end
from .results import Results
from .rounds import FAILURES, Rounds
from .rows import ROWS
from .servers import Servers, iggy_description

# Rounds, seconds of a run, and seconds of Kafka's warm-up.
FULL, QUICK = (4, 1.0, 90), (2, 0.3, 40)


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, capture_output=True, text=True).stdout.strip()


def file_system(folder: Path) -> str:
    kind = output_of("df", "--output=fstype", folder).split()[-1]
    if kind in ("tmpfs", "ramfs"):
        raise RuntimeError(f"{folder.parent} is in memory, where a sync is free: set TMPDIR to a folder on a disk")
    return kind


def machine(folder: Path) -> str:
    models = re.findall(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.M) or [os.uname().machine]
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 1e9
    linux = ".".join(os.uname().release.split(".")[:2])
    cores = f"{len(os.sched_getaffinity(0))} cores of {models[0]} for servers and clients"
    tcp = Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    return f"{cores}, {memory_gb:.0f} GB, Linux {linux} with {tcp}, {file_system(folder)}"


def describe(names: list[str], folder: Path, rounds: str) -> dict[str, str]:
    about = {
        "command": shlex.join(["bench/run", *(word.rpartition("/")[2] for word in sys.argv[1:])]),
        "commit": output_of("git", "-C", ROOT, "describe", "--always", "--dirty", "--exclude=*") or "unknown",
        "machine": machine(folder),
        "rounds": rounds,
    }
    if "IGGY_KAFKA_BIN" in os.environ:
        about["program"] = f"IGGY_KAFKA_BIN={Path(binary()).name}, which may be of another commit"
    if "bridge" in names or "old-bridge" in names:
        about["bridge"] = iggy_description()
    return about


def measure(options: argparse.Namespace) -> Results:
    repeats, seconds, warm_up_seconds = QUICK if options.quick else FULL
    repeats = options.repeats or repeats

    rows = [row for row in ROWS if options.only in row.title and set(row.servers) & set(options.servers)]
    names = [name for name in SERVERS if name in options.servers and any(name in row.servers for row in rows)]
    if not rows:
        raise RuntimeError("no row has this title and one of these servers")
    if not os.access(binary(), os.X_OK):
        raise RuntimeError(f"{binary()} is missing: ./run --build-only makes it")

    # Each of 5,000 partitions can need open files.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

    with clean_end() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        results = Results(describe(names, folder, f"{repeats}, with runs of about {seconds:g} s"))
        print(report.about_text(results.about), flush=True)

        servers = Servers(stack, folder, options.old)
        subjects = [subject for name in names for subject in servers.start(name)]
        rounds = Rounds(subjects, Loads(stack, folder, servers.authority.ca), servers.pids, seconds)
        if "kafka" in names:
            rounds.warm_up_kafka(rows, min(warm_up_seconds, 30 * len(rows)))

        for row in rows:
            results.rows.append(rounds.measure(row, repeats))
            print(report.row_text(results.rows[-1]), flush=True)
            if options.json:
                Path(options.json).write_text(results.to_json())
    return results


def main() -> int:
    options, start = parse(), time.monotonic()
    if options.saved:
        results = Results.from_json(Path(options.saved).read_text())
        print(report.about_text(results.about), *map(report.row_text, results.rows), sep="\n")
    else:
        results = measure(options)
        print(f"The comparison took {(time.monotonic() - start) / 60:.1f} minutes.")
    print(report.summary(results), end="")

    if options.markdown:
        Path(options.markdown).write_text(report.markdown(results), encoding="utf-8")
    if options.chart:
        Path(options.chart).write_text(chart.draw(results), encoding="utf-8")
    return 1 if any(row.failures for row in results.rows) else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (*FAILURES, ValueError) as error:
        print(f"bench: {error}", file=sys.stderr)
        sys.exit(2)
