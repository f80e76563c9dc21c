"""bench/run --restart: what a restart costs until clients work again, with 50 and 500 MB in each partition.

Each run has new servers with default settings, and a topic of 2 partitions. Its records have 100 bytes to
100 KB. The clients are librdkafka's, with default settings and idempotence. After the restart, these steps
follow each other. A producer writes one record to each partition. A group reads to the end, and commits.

start          until the broker listens
new producer   is created after the restart
old producer   has written its last batch 1 MB before the end
idle producer  has written its last batch before all other records
old group      has one member, which was at the end and keeps running
new group      starts at the end, and the new producer writes records for it

For the embedded log, the figures are the read calls of the process and their bytes, from /proc/PID/io. They
include the clients' few requests. For the gateway, a relay counts the requests to Iggy, and the bytes in both
directions. Waiting clients cause some calls and requests, so those counts also depend on the time.
The goal for each figure is at most 1.5 times as much with 500 MB as with 50 MB.

The gateway's rows need IGGY_SERVER. They also show Iggy's CPU time, and the bytes that it reads from the disk.
Its files leave the page cache at the restart, so a byte counts once, however often Iggy reads it.

IGGY_KAFKA_BIN can name an earlier release. --quick has a tenth of the data, and no goal.
"""

import argparse
import contextlib
import functools
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compare.method import Limit, ratios, take_turns
from compare.processes import cpu_seconds, drop_from_cache

from tests.support import apache
from tests.support.bridge import Bridge
from tests.support.relay import Link
from tests.support.server import Server

from .restart_clients import Clients
from .rows import Figures, NothingToMeasure, chosen, column, figure, median, show

SIZES_MB, QUICK_SIZES_MB = (50, 500), (5, 50)
GROWTH = Limit(1.5)

Steps = dict[str, Figures]  # the costs of one run, by the name of the step


@dataclass(frozen=True)
class Restart:
    title: str
    is_kill: bool = False
    is_gateway: bool = False
    includes_iggy: bool = False


RESTARTS = (
    Restart("log, stopped"),
    Restart("log, killed", is_kill=True),
    Restart("gateway, killed", is_kill=True, is_gateway=True),
    Restart("gateway and Iggy, stopped", is_gateway=True, includes_iggy=True),
)


class CountingLink(Link):
    """Notes the size of each frame between a gateway and one Iggy node."""

    def __init__(self, node: str) -> None:
        self.sent: list[int] = []
        self.received: list[int] = []
        super().__init__([node])
        self.address = self.addresses[0]

    def _requests(self, source: socket.socket) -> Iterator[bytes]:
        for frame in super()._requests(source):
            self.sent.append(len(frame))
            yield frame

    def _replies(self, source: socket.socket) -> Iterator[bytes]:
        for frame in super()._replies(source):
            self.received.append(len(frame))
            yield frame


def io_counters(pid: int) -> dict[str, int]:
    pairs = (line.split(":") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return {name: int(value) for name, value in pairs}


def counters(site: Server | Bridge) -> Figures:
    """Since the start of the process or relay that counts them."""
    if isinstance(site, Server):
        own = io_counters(site.pid)
        return {"read calls": own["syscr"], "MB read": own["rchar"] / 1e6}

    link, iggy_pid = site.proxy, site.server.processes[0].pid
    return {
        "requests": len(link.sent),
        "MB": (sum(link.sent) + sum(link.received)) / 1e6,
        "Iggy's MB read": io_counters(iggy_pid)["read_bytes"] / 1e6,  # rchar leaves out io_uring
        "Iggy's CPU seconds": cpu_seconds(iggy_pid),
    }


def is_ours(key: str) -> bool:
    return not key.startswith("Iggy's")


def carry_out(restart: Restart, site: Server | Bridge) -> Figures:
    """Returns the counters that outlast the restart, as they were before it."""
    (broker,) = site.brokers
    if restart.is_kill:
        broker.kill()
    else:
        broker.stop()

    before = {}
    if isinstance(site, Bridge):
        before = {key: value for key, value in counters(site).items() if is_ours(key) or not restart.includes_iggy}
        if restart.includes_iggy:
            site.server.stop()
        drop_from_cache([path for path in site.server.folder.rglob("*") if path.is_file()])
        if restart.includes_iggy:
            site.server.start()

    broker.start()
    return before


def measure(restart: Restart, size_mb: int) -> Steps:
    with contextlib.ExitStack() as stack:
        site = stack.enter_context(Bridge("apache", between=CountingLink) if restart.is_gateway else Server())
        clients = Clients(stack, site.bootstrap, size_mb)
        before, steps = carry_out(restart, site), {}

        for step in clients.resume():
            now = counters(site)
            steps[step] = {key: value - before.get(key, 0) for key, value in now.items()}
            before = now
        return steps


def report(title: str, runs: dict[int, list[Steps]], goal: Limit | None) -> None:
    """runs: by the size in MB, the smaller one first."""
    first = next(iter(runs.values()))[0]
    for key in first["start"]:
        totals = {size: [sum(column(steps.values(), key)) for steps in rounds] for size, rounds in runs.items()}
        for size, rounds in runs.items():
            parts = (f"{step} {figure([median((steps[step] for steps in rounds), key)])}" for step in first)
            show(f"{title}: {key}, {size} MB", totals[size], "", ", ".join(parts))

        if is_ours(key):
            small, large = totals.values()
            show(f"{title}: {key}, growth", ratios(large, small), "times", goal=goal)


def run(options: argparse.Namespace) -> None:
    restarts = chosen(RESTARTS, options.only, lambda one: one.title)
    if any(one.is_gateway for one in restarts) and not apache.is_given():
        raise NothingToMeasure("the gateway's rows need IGGY_SERVER; --only log leaves them out")

    sizes, goal = (QUICK_SIZES_MB, None) if options.quick else (SIZES_MB, GROWTH)
    for restart in restarts:
        report(restart.title, take_turns(sizes, functools.partial(measure, restart), range(options.repeats)), goal)
