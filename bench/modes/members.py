"""bench/run --members [--protocol consumer]: the cost of 10,000 members in 1,000 consumer groups.

bench/members.c plays all members, on the same CPU cores as the server. Each has its own connection, joins a
group, and sends a heartbeat every 3 seconds. errors, rebalances, lost and late must be 0. About 3 minutes.

alone             6 seconds with members and nothing else, each time on a new server
produce, consume  In each round, all rows run once without members and once with them. CPU time is for one record.
"""

import argparse
import time

from compare.method import take_turns

from tests.support.members_load import EACH, GROUPS, INTERVAL_MS, SETTINGS, TOPIC, Members, load_program
from tests.support.server import Server

from .kbench import Row, Target, show_runs, with_cpu
from .rows import Figures, chosen, column, median, need_program, show

ALONE_SECONDS = 6
WITHOUT, WITH = "without", "with members"


def show_heartbeats(title: str, windows: list[Figures]) -> None:
    times = ", ".join(f"{key} {median(windows, f'{key}_us'):,.0f}" for key in ("p50", "p999", "max"))
    faults = " ".join(f"{key}={sum(column(windows, key)):.0f}" for key in ("errors", "rebalances", "lost", "late"))
    show(f"{title}: heartbeats", column(windows, "p99_us"), "us p99", times, faults)


def alone_once(protocol: str) -> Figures:
    with Server(**SETTINGS) as server:
        Target(server.bootstrap).kbench("create", TOPIC, EACH)
        memory = server.rss()

        with Members(server.bootstrap, protocol) as members:

            def wait() -> Figures:
                time.sleep(ALONE_SECONDS)
                return members.window()

            members.window()
            found = with_cpu(wait, server_cpu=server.pid)
            return found | {"bytes": (server.rss() - memory) / (GROUPS * EACH), "join_s": members.joined["join_s"]}


def alone(options: argparse.Namespace) -> None:
    runs = [alone_once(options.protocol) for _ in range(options.repeats)]
    show_heartbeats("alone", runs)
    for title, key in (("server", "server_cpu"), ("members", "cpu")):
        show(f"alone: CPU of the {title} for a heartbeat", [run[key] * 1e6 / run["heartbeats"] for run in runs], "us")
    show("alone: the server's memory for a member", column(runs, "bytes"), "bytes")
    show("alone: all members have joined after", column(runs, "join_s"), "s")


def beside(rows: list[Row], options: argparse.Namespace) -> None:
    windows: dict[Row, list[Figures]] = {row: [] for row in rows}

    def all_rows(side: str) -> dict[Row, Figures]:
        if side == WITHOUT:
            return {row: target.once(row) for row in rows}

        found = {}
        with Members(server.bootstrap, options.protocol) as members:
            for row in rows:
                members.window()
                found[row] = target.once(row)
                windows[row].append(members.window())
        return found

    with Server(**SETTINGS) as server:
        target = Target(server.bootstrap, server.pid)
        target.kbench("create", TOPIC, EACH)
        target.once(rows[0])  # to warm up
        runs = take_turns((WITHOUT, WITH), all_rows, range(options.repeats))

    for row in rows:
        show_runs(row, {side: [found[row] for found in runs[side]] for side in runs}, WITHOUT)
        show_heartbeats(row.title, windows[row])


def run(options: argparse.Namespace) -> None:
    small, large = (500_000, 150_000) if options.quick else (4_000_000, 1_000_000)
    rows = [
        Row("produce 100 B, own batches", "produce", 100, small),
        Row("produce 1 KiB x 64", "produce", 1024, large, 64),
        Row("consume 100 B", "consume", 100, small),
        Row("consume 1 KiB", "consume", 1024, large),
    ]
    rows = chosen(rows, options.only, lambda row: row.title)
    need_program(load_program())

    print(f"{GROUPS * EACH:,} members of {GROUPS:,} {options.protocol} groups, a heartbeat every {INTERVAL_MS:,} ms")
    alone(options)
    beside(rows, options)
