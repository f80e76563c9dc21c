"""bench/run --bridge [--iggy HOST:PORT [--iggy-pid PID]]: the cost of the way through the gateway and Iggy.

The gateway stands in front of our own Iggy listener, and is compared with the embedded log. With --iggy it
stands in front of that server (IGGY_USER and IGGY_PASSWORD log in), and is also compared with Iggy's Rust SDK.
Only then are there goals. Each server gets the same work in turn, on a new topic with one partition. CPU time
is for one record. The mode needs about 4 minutes and 2 GB of disk.

own batches     librdkafka with its default settings and acks=all
x 1,000, x 64   Batches of that many records. The SDK waits for each acknowledgement, and librdkafka sends
                several batches at the same time. So a ratio above 1 does not mean a shorter path.
single message  the time from sending one record to its acknowledgement
latency         the time from produce to consume, at 1,000 records a second

In the last two rows, a ratio compares the median times, so below 1 is faster.

The embedded log syncs to disk before it acknowledges acks=all. An Iggy topic does this only with
durability=persisted, so the produce rows promise different things.
"""

import argparse
import os
from dataclasses import dataclass

from compare import HOME
from compare.method import Limit, ratios

from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

from .kbench import Row, Target, client, compare_targets
from .rows import Figures, chosen, column, show

STREAM = "kafka"
SDK, GATEWAY, LOG = "Iggy's SDK", "gateway", "embedded log"


@dataclass(frozen=True)
class Sdk(Target):
    """The gateway at `bootstrap` makes and fills the topics."""

    iggy_address: str = ""

    def measure(self, row: Row, topic: str) -> Figures:
        place = self.iggy_address, STREAM, topic, 0, row.count
        if row.kind == "consume":
            return client(f"{HOME}/bin/sdk-bench", "consume", *place, 1000)
        batch = 1 if row.kind == "single" else row.batch or 1000
        return client(f"{HOME}/bin/sdk-bench", "produce", *place, row.size, batch)


def through_gateway(address: str, user: str = ROOT_USER, password: str = ROOT_PASSWORD) -> Server:
    return Server(BACKEND="iggy", IGGY_ADDR=address, IGGY_USERNAME=user, IGGY_PASSWORD=password, IGGY_STREAM=STREAM)


def before_ours(rows: list[Row], repeats: int) -> None:
    with (
        Server(iggy=True, IGGY_LISTEN_VERSIONS="0.11", IGGY_STREAM=STREAM) as old,
        Server(iggy=True, IGGY_LISTEN_VERSIONS="0.12", IGGY_STREAM=STREAM) as new,
        through_gateway(old.iggy_address) as before_old,
        through_gateway(new.iggy_address) as before_new,
    ):
        targets = [
            Target(new.bootstrap, new.pid, LOG),
            Target(before_old.bootstrap, before_old.pid, "gateway 0.11", old.pid),
            Target(before_new.bootstrap, before_new.pid, "gateway 0.12", new.pid),
        ]
        for row in rows:
            compare_targets(row, targets, LOG, repeats)


def show_goals(row: Row, ours: list[Figures], theirs: list[Figures], peer: str) -> None:
    if row.kind == "single":
        for key, limit in (("p50_us", 150), ("p99_us", 500)):
            over = [a[key] - b[key] for a, b in zip(ours, theirs, strict=True)]
            show(f"  the gateway's {key[:3]}", over, f"us over {peer}", goal=Limit(limit))
    elif row.kind == "produce" and not row.batch:
        show("  the gateway's rate", column(ours, row.key), "records/s", goal=Limit(700_000, at_least=True))
    elif row.kind != "latency":
        shares = ratios(column(ours, row.key), column(theirs, row.key))
        show("  the gateway's rate", shares, f"of {peer}", goal=Limit(0.5, at_least=True))


def before_another(rows: list[Row], repeats: int, address: str, pid: int | None) -> None:
    login = [os.environ.setdefault(name, "iggy") for name in ("IGGY_USER", "IGGY_PASSWORD")]  # the SDK reads them
    with through_gateway(address, *login) as gateway, Server() as log:
        sdk = Sdk(gateway.bootstrap, None, SDK, pid, iggy_address=address)
        targets = [Target(gateway.bootstrap, gateway.pid, GATEWAY, pid), Target(log.bootstrap, log.pid, LOG)]

        for row in rows:
            peer = LOG if row.kind in ("consume", "latency") else SDK
            runs = compare_targets(row, targets if row.kind == "latency" else [sdk, *targets], peer, repeats)
            show_goals(row, runs[GATEWAY], runs[peer], peer)


def run(options: argparse.Namespace) -> None:
    small, large, single = (200_000, 50_000, 1000) if options.quick else (2_000_000, 300_000, 5000)
    rows = [
        Row("produce 100 B, own batches", "produce", 100, small),
        Row("produce 100 B x 1,000", "produce", 100, small, 1000),
        Row("produce 1 KiB x 1,000", "produce", 1024, large, 1000),
        Row("produce 1 KiB x 64", "produce", 1024, large, 64),
        Row("single message 100 B", "single", 100, single),
        Row("latency at 1,000/s 100 B", "latency", 100, 3 * single),
        Row("consume 100 B", "consume", 100, small),
        Row("consume 1 KiB", "consume", 1024, large),
    ]
    rows = chosen(rows, options.only, lambda row: row.title)

    if options.iggy:
        before_another(rows, options.repeats, options.iggy, options.iggy_pid)
    else:
        before_ours(rows, options.repeats)
