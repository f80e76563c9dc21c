"""bench/run --restart: the time until the first answers after kill -9, with 100,000 partitions.

The embedded log has its default settings and 100 topics of 1,000 partitions; --quick has 2 topics. In each run,
every partition gets a record of 100 bytes with acks=all, and a commit. Then the server is killed and started
again. One connection asks for the Metadata of the last topic, then for the new record of its last partition, then
for that partition's commit. Each time counts from the start of the process. About 2 minutes with --repeats 1.

warm cache  The start follows the kill at once.
cold cache  Before the start, all dirty pages are written and the machine's page cache is dropped, which needs
            root. The boot id stays the same.
"""

import argparse
import itertools
import os
import time
from pathlib import Path
from typing import Any

from compare.method import Limit

from tests.support.kwire import Conn, batch, batches, fetch, mktopic, perr, pparts, produce
from tests.support.server import Server

from .rows import Figures, column, median, show

TOPIC_PARTITIONS = 1000  # the most that a topic may have
PATIENCE_SECONDS = 1200
DROP_CACHES = Path("/proc/sys/vm/drop_caches")


def succeeded(answer: Any) -> None:
    if isinstance(answer, str) or any(part["err"] for part in pparts(answer).values()):
        raise RuntimeError(f"a request has failed: {str(answer)[:300]}")


def fill(conn: Conn, topics: list[str], offset: int) -> None:
    """Each partition gets a record at this offset, and a commit after it."""
    record = batch([(None, b"x" * 100)])
    for topic in topics:
        records = [(topic, partition, record) for partition in range(TOPIC_PARTITIONS)]
        succeeded(produce(conn, records, timeout=PATIENCE_SECONDS * 1000))

        commits = [{"p": partition, "off": offset + 1} for partition in range(TOPIC_PARTITIONS)]
        succeeded(conn.rq("OffsetCommit", 8, {"group": "readers", "topics": [{"name": topic, "parts": commits}]}))


def first_answers(server: Server, topic: str, offset: int) -> Figures:
    """Starts the server. The seconds from then until Metadata, Fetch and OffsetFetch are answered."""
    last = TOPIC_PARTITIONS - 1
    began = time.monotonic()
    conn = Conn(server.start(seconds=PATIENCE_SECONDS).bootstrap, timeout=PATIENCE_SECONDS)

    succeeded(conn.rq("Metadata", 12, {"topics": [{"name": topic}]}))
    times = {"Metadata": time.monotonic() - began}

    fetched = fetch(conn, [(topic, last, offset)])
    times["Fetch"] = time.monotonic() - began

    committed = conn.rq("OffsetFetch", 7, {"group": "readers", "topics": [{"name": topic, "parts": [last]}]})
    times["OffsetFetch"] = time.monotonic() - began

    succeeded(fetched)
    if len(batches(perr(fetched)["rec"])) != 1 or perr(committed).get("off") != offset + 1:
        raise RuntimeError(f"the record or the commit is missing: {fetched}, {committed}")
    return times


def measure(server: Server, topics: list[str], offset: int, is_cold: bool) -> Figures:
    fill(Conn(server.bootstrap, timeout=PATIENCE_SECONDS), topics, offset)
    server.kill()
    server.port = 0  # another socket may get the earlier one
    if is_cold:
        os.sync()
        DROP_CACHES.write_text("3", encoding="ascii")
    return first_answers(server, topics[-1], offset)


def run(options: argparse.Namespace) -> None:
    topics, offsets = [f"topic-{number}" for number in range(2 if options.quick else 100)], itertools.count()
    with Server() as server:
        conn = Conn(server.bootstrap, timeout=PATIENCE_SECONDS)
        for topic in topics:
            if error := mktopic(conn, topic, TOPIC_PARTITIONS):
                raise RuntimeError(f"can't create {topic}: {error}")

        for is_cold in (False, True):
            title = f"{len(topics) * TOPIC_PARTITIONS:,} partitions, {'cold' if is_cold else 'warm'} cache"
            if is_cold and not os.access(DROP_CACHES, os.W_OK):
                print(f"{title}: not measured, because {DROP_CACHES} can't be written")
                continue

            runs = [measure(server, topics, next(offsets), is_cold) for _ in range(options.repeats)]
            earlier = ", ".join(f"{api} {median(runs, api):.2f} s" for api in ("Metadata", "Fetch"))
            show(title, column(runs, "OffsetFetch"), "s for all three answers", earlier, goal=Limit(3, share=1))
        server.kill()  # an orderly stop would sync every partition
