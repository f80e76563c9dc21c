"""What the comparison, its headline rows and the bystander share: the description of a call, its files, and its exit status."""

import argparse
import contextlib
import os
import re
import resource
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.support.builds import binary

from . import ROOT
from .options import parse
from .results import Result, Results
from .rounds import FAILURES
from .servers import iggy_description


@dataclass(frozen=True)
class Views:
    """The forms in which results are shown."""

    legend: str
    row_text: Callable[[Result], str]
    markdown: Callable[[Results], str]
    chart: Callable[[Results], str] | None
    summary: Callable[[Results], str]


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
    if any("bridge" in name for name in names):
        about["bridge"] = iggy_description()
    return about


def about_text(about: dict[str, str], legend: str) -> str:
    return "".join(f"{key + ':':9}{value}\n" for key, value in about.items()) + f"\n{legend}\n"


class Call:
    """One call of bench/run that measures. The stack deletes its folder."""

    def __init__(self, stack: contextlib.ExitStack, options: argparse.Namespace, views: Views, names: list[str],
                 rounds: str) -> None:
        """names: the servers that have a selected row."""
        if not names:
            raise RuntimeError("no row has this title and one of these servers")
        if not os.access(binary(), os.X_OK):
            raise RuntimeError(f"{binary()} is missing: ./run --build-only makes it")

        # Each of 5,000 partitions can need open files.
        _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

        self.json, self.views = options.json, views
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        self.results = Results(describe(names, self.folder, rounds))
        print(about_text(self.results.about, views.legend), flush=True)

    def add(self, row: Result) -> None:
        """Saves all rows at once, so a call that is interrupted keeps them."""
        self.results.rows.append(row)
        if self.json:
            Path(self.json).write_text(self.results.to_json())
        print(self.views.row_text(row), flush=True)


def run(measure: Callable[[argparse.Namespace], Results], views: Views) -> int:
    options, start = parse(), time.monotonic()
    if options.saved:
        results = Results.joined([Results.from_json(Path(name).read_text()) for name in options.saved])
        print(about_text(results.about, views.legend), *map(views.row_text, results.rows), sep="\n")
    else:
        results = measure(options)
        print(f"The comparison took {(time.monotonic() - start) / 60:.1f} minutes.")
    print(views.summary(results), end="")

    if options.markdown:
        Path(options.markdown).write_text(views.markdown(results), encoding="utf-8")
    if options.chart:
        assert views.chart
        Path(options.chart).write_text(views.chart(results), encoding="utf-8")
    return 1 if any(row.failures for row in results.rows) else 0


def main(measure: Callable[[argparse.Namespace], Results], views: Views) -> int:
    """The exit status. 0: all runs have ended; 1: one has failed; 2: nothing was measured."""
    try:
        return run(measure, views)
    except FAILURES as error:
        print(f"bench: {error}", file=sys.stderr)
        return 2
