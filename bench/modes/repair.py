"""bench/run --repair: the time of `repair --apply` as a ratio to `verify`, and its memory.

One topic with 12 partitions, or with one, gets 1 GB or 10 GB in batches of 64 records of 1 KiB; --quick has 0.1 GB.
The segments have the default size of 1 GiB. Then the server stops. In each round, `verify` checks the sound
directory, one batch of the largest segment gets a wrong bit, and `repair --apply` rewrites that segment. Before
each command, all dirty pages are written and the files are dropped from the page cache. Peak memory is read every
2 ms. $TMPDIR needs 12 GB.

The goals are twice the time of `verify`, and 100 MB.
"""

import argparse
import contextlib
import os
import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from compare.method import Limit, ratios
from compare.processes import peak_memory_mb

from tests.support.builds import binary
from tests.support.kwire import Conn, batch, mktopic, produce
from tests.support.server import Server, environment

from .restart import PATIENCE_SECONDS, succeeded
from .rows import Figures, chosen, column, figure, show

TOPIC = "records"
POLL_SECONDS = 0.002


@dataclass(frozen=True)
class Load:
    gigabytes: float
    partitions: int

    def __str__(self) -> str:
        return f"{self.gigabytes:g} GB, {self.partitions} partition{'s' * (self.partitions > 1)}"


def fill(server: Server, load: Load) -> None:
    records = batch([(None, os.urandom(1024)) for _ in range(64)])
    parts = [(TOPIC, partition, records) for partition in range(load.partitions)]

    with contextlib.closing(Conn(server.bootstrap, timeout=PATIENCE_SECONDS)) as conn:
        if error := mktopic(conn, TOPIC, load.partitions):
            raise RuntimeError(f"can't create {TOPIC}: {error}")
        for _ in range(round(load.gigabytes * 1e9 / len(records) / load.partitions)):
            succeeded(produce(conn, parts, acks=1, timeout=PATIENCE_SECONDS * 1000))


def drop_from_cache(data: Path) -> None:
    os.sync()
    for path in filter(Path.is_file, data.rglob("*")):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def flip_bit(path: Path, position: int) -> None:
    with path.open("r+b") as file:
        (byte,) = os.pread(file.fileno(), 1, position)
        os.pwrite(file.fileno(), bytes([byte ^ 1]), position)


def run_cold(data: Path, command: str, *options: str) -> tuple[Figures, str]:
    """The seconds under the command's name, the peak memory under NAME_mb, and the output, which must fit a pipe."""
    words = [binary(), command, *options, f"--data-dir={data}"]
    drop_from_cache(data)

    with contextlib.ExitStack() as stack:
        peak_mb, began = 0.0, time.monotonic()
        process = stack.enter_context(subprocess.Popen(words, env=environment({}), stdout=subprocess.PIPE, text=True))
        stack.callback(process.kill)

        while process.poll() is None and time.monotonic() < began + PATIENCE_SECONDS:
            time.sleep(POLL_SECONDS)
            with contextlib.suppress(RuntimeError):
                peak_mb = peak_memory_mb(process.pid)

        seconds = time.monotonic() - began
        output = process.communicate(timeout=1)[0]

    if process.returncode:
        raise RuntimeError(f"{command} has ended with status {process.returncode}: {output}")
    return {command: seconds, f"{command}_mb": peak_mb}, output


def measure(data: Path, share: float) -> Figures:
    """share: the place of the wrong bit in its segment, from 0 to 1."""
    verified, _ = run_cold(data, "verify")

    size, segment = max((path.stat().st_size, path) for path in data.glob("topics/*/*/*/*.log"))
    flip_bit(segment, int(size * share))
    repaired, output = run_cold(data, "repair", "--apply")
    if output.count("  lost: offsets") != 1:
        raise RuntimeError(f"repair has not removed exactly one range of offsets: {output}")

    for originals in data.glob("repair-*"):
        shutil.rmtree(originals)
    return verified | repaired


def run(options: argparse.Namespace) -> None:
    sizes = (0.1,) if options.quick else (1, 10)
    for load in chosen([Load(size, partitions) for size in sizes for partitions in (12, 1)], options.only):
        with Server() as server:
            fill(server, load)
            if status := server.stop(PATIENCE_SECONDS):
                raise RuntimeError(f"the server has ended with status {status}")

            runs = [measure(Path(server.data), (number + 0.5) / options.repeats) for number in range(options.repeats)]
            run_cold(Path(server.data), "verify")

        repair, verify = column(runs, "repair"), column(runs, "verify")
        seconds = f"repair {figure(repair)} s, verify {figure(verify)} s"
        show(f"{load}: time", ratios(repair, verify), "times that of verify", seconds, goal=Limit(2))

        memory = f"verify {figure(column(runs, 'verify_mb'))} MB"
        show(f"{load}: peak memory", column(runs, "repair_mb"), "MB", memory, goal=Limit(100, share=1))
