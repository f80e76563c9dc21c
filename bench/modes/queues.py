"""bench/run --queues: the time of a commit beside bulk work, as a ratio to its time on the idle server.

The embedded log runs with THREADS=2 on a simulated disk (tests/support/slow_disk.c): each sync takes 5 ms longer,
and a read of the backlog takes 250 ms for each MiB. Each round has a new server. Two clients send a commit and
ask for /ready, each with pauses of 10 ms: first alone, then during the load. The goal is a median of at most 3
times the idle one. A client that waits sends nothing, so each request counts by its duration in the median.
About 2 minutes; --quick has a fifth of the partitions for syncs.

first Produce  One request with acks=all is the first for 1,000 partitions.
cold readers   48 connections each fetch 1 MB that is not in the page cache, four times.
DeleteRecords  Four connections each delete the records of 250 partitions.
"""

import argparse
import contextlib
import itertools
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from compare.method import Limit, ratios

from tests.support.kwire import Conn, batch, fetch_body, mktopic, produce
from tests.support.preload import compile_library
from tests.support.server import Server, ready

from .restart import succeeded
from .rows import Figures, chosen, column, median, show

DISK = ("SLOW_SYNC_US=5000", "COLD_READ_US=250000", "COLD_PATHS=topics/1/1/")
PATIENCE_SECONDS, IDLE_SECONDS, PAUSE_SECONDS = 300, 1, 0.01
READERS, FETCHES, DELETERS = 48, 4, 4
BACKLOG_BYTES = 1_000_000  # of each partition
RECORD = batch([(None, b"x" * 900)])

Request = tuple[str, int, dict[str, Any]]  # API, version, body
Load = Callable[[Conn, int], list[list[Request]]]  # fills so many partitions; the requests of each connection


def of_bulk(parts: list[dict[str, Any]]) -> dict[str, Any]:
    return {"timeout": PATIENCE_SECONDS * 1000, "topics": [{"name": "bulk", "parts": parts}]}


def first_produce(_conn: Conn, partitions: int) -> list[list[Request]]:
    return [[("Produce", 7, of_bulk([{"p": number, "rec": RECORD} for number in range(partitions)]) | {"acks": -1})]]


def cold_readers(conn: Conn, _partitions: int) -> list[list[Request]]:
    record = batch([(None, b"x" * BACKLOG_BYTES)])
    for number in range(READERS):
        succeeded(produce(conn, [("backlog", number, record)], timeout=PATIENCE_SECONDS * 1000))
    return [[("Fetch", 11, fetch_body(11, [("backlog", number, 0)]))] * FETCHES for number in range(READERS)]


def delete_records(conn: Conn, partitions: int) -> list[list[Request]]:
    for _ in range(2):  # the second record is only in the journal, so the deletion syncs its segment
        succeeded(conn.rq(*first_produce(conn, partitions)[0][0]))

    parts = [{"p": number, "off": -1} for number in range(partitions)]
    return [[("DeleteRecords", 1, of_bulk(parts[first::DELETERS]))] for first in range(DELETERS)]


LOADS: dict[str, Load] = {"first Produce": first_produce, "cold readers": cold_readers, "DeleteRecords": delete_records}


def weighted_median(times: list[float]) -> float:
    """Half of the total time was spent in requests that took at most so long."""
    ordered, half = sorted(times), sum(times) / 2
    return next(one for one, total in zip(ordered, itertools.accumulate(ordered), strict=True) if total >= half)


def times_during(action: Callable[[], object], steps: list[Callable[[], None]]) -> list[list[float]]:
    """Repeats each step on its own thread until the action ends. The milliseconds of each step's calls."""
    ended = threading.Event()

    def repeat(step: Callable[[], None]) -> list[float]:
        times: list[float] = []
        while not times or not ended.wait(PAUSE_SECONDS):
            began = time.monotonic()
            step()
            times.append((time.monotonic() - began) * 1000)
        return times

    with ThreadPoolExecutor(len(steps)) as threads:
        results = threads.map(repeat, steps)
        try:
            action()
        finally:
            ended.set()
        return list(results)


def send_all(server: Server, connections: list[list[Request]]) -> None:
    def send(requests: list[Request]) -> None:
        with Conn(server.bootstrap, timeout=PATIENCE_SECONDS) as conn:
            for request in requests:
                conn.send(*request)
                if request[0] != "Fetch":
                    succeeded(conn.recv())
                elif len(frame := conn.frame()) < BACKLOG_BYTES:  # decoding would delay the measuring threads
                    raise RuntimeError(f"a Fetch has failed: {frame[:300]!r}")

    with ThreadPoolExecutor(len(connections)) as threads:
        list(threads.map(send, connections))


def measure(library: str, load: Load, partitions: int) -> Figures:
    with contextlib.ExitStack() as stack:
        server = Server(THREADS=2, HTTP_ADDR="127.0.0.1:0")
        stack.enter_context(server.start(["env", f"LD_PRELOAD={library}", *DISK]))
        conn, address = stack.enter_context(Conn(server.bootstrap, timeout=PATIENCE_SECONDS)), server.http_address

        for topic, count in (("backlog", READERS), ("bulk", partitions), ("small", 1)):
            if error := mktopic(conn, topic, count):
                raise RuntimeError(f"can't create {topic}: {error}")
        connections = load(conn, partitions)

        def commit() -> None:
            topics = [{"name": "small", "parts": [{"p": 0, "off": 0}]}]
            succeeded(conn.rq("OffsetCommit", 8, {"group": "small", "topics": topics}))

        def check() -> None:
            if (answer := ready(address)) != (200, "ready"):
                raise RuntimeError(f"/ready has failed: {answer}")

        commit()  # creates offsets.log
        idle, _ = times_during(lambda: time.sleep(IDLE_SECONDS), [commit, check])
        loaded, checks = times_during(lambda: send_all(server, connections), [commit, check])
        server.kill()  # an orderly stop would sync every partition

    return {"idle": weighted_median(idle), "loaded": weighted_median(loaded), "commit": max(loaded), "/ready": max(checks)}


def run(options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as folder:
        library = compile_library("support/slow_disk", folder)
        for title in chosen(list(LOADS), options.only):
            runs = [measure(library, LOADS[title], 200 if options.quick else 1000) for _ in range(options.repeats)]

            medians = f"{median(runs, 'loaded'):.1f} ms, idle {median(runs, 'idle'):.1f} ms"
            longest = [f"longest {name} {max(column(runs, name)):.0f} ms" for name in ("commit", "/ready")]
            found = ratios(column(runs, "loaded"), column(runs, "idle"))
            show(f"a commit beside {title}", found, "times idle", medians, *longest, goal=Limit(3))
