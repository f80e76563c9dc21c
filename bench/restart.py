"""restart.py PARTITIONS REPEATS: the rows of `run --restart`. Needs the Python of tests/peers/setup.sh."""

import os
import statistics
import sys
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/support"))

from kwire import Conn, batch, batches, fetch, mktopic, perr, pparts, produce
from server import Server

SECONDS_MAX = 3  # the goal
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


def first_answers(server: Server, topic: str, offset: int) -> list[float]:
    """Starts the server. The seconds from then until Metadata, Fetch and OffsetFetch are answered."""
    last = TOPIC_PARTITIONS - 1
    began = time.monotonic()
    conn = Conn(server.start(seconds=PATIENCE_SECONDS).bootstrap, timeout=PATIENCE_SECONDS)

    succeeded(conn.rq("Metadata", 12, {"topics": [{"name": topic}]}))
    times = [time.monotonic() - began]

    fetched = fetch(conn, [(topic, last, offset)])
    times.append(time.monotonic() - began)

    committed = conn.rq("OffsetFetch", 7, {"group": "readers", "topics": [{"name": topic, "parts": [last]}]})
    times.append(time.monotonic() - began)

    succeeded(fetched)
    if len(batches(perr(fetched)["rec"])) != 1 or perr(committed).get("off") != offset + 1:
        raise RuntimeError(f"the record or the commit is missing: {fetched}, {committed}")
    return times


def measure(server: Server, topics: list[str], offset: int, is_cold: bool) -> list[float]:
    fill(Conn(server.bootstrap, timeout=PATIENCE_SECONDS), topics, offset)
    server.kill()
    server.port = 0  # another socket may get the earlier one
    if is_cold:
        os.sync()
        DROP_CACHES.write_text("3", encoding="ascii")
    return first_answers(server, topics[-1], offset)


def show(title: str, runs: list[list[float]]) -> None:
    medians = [statistics.median(times) for times in zip(*runs, strict=True)]
    slowest = max(times[-1] for times in runs)
    verdict = "met" if slowest <= SECONDS_MAX else "MISSED"
    text = "Metadata {:.2f} s, Fetch {:.2f} s, OffsetFetch {:.2f} s".format(*medians)
    print(f"{title}: {text}; slowest {slowest:.2f} s, goal <= {SECONDS_MAX} s {verdict}", flush=True)


def main() -> None:
    partitions, repeats = map(int, sys.argv[1:])
    topics = [f"topic-{number}" for number in range(partitions // TOPIC_PARTITIONS)]
    with Server() as server:
        conn = Conn(server.bootstrap, timeout=PATIENCE_SECONDS)
        for topic in topics:
            if error := mktopic(conn, topic, TOPIC_PARTITIONS):
                raise RuntimeError(f"can't create {topic}: {error}")

        for is_cold in (False, True):
            title = f"{partitions:,} partitions, {'cold' if is_cold else 'warm'} cache"
            if is_cold and not os.access(DROP_CACHES, os.W_OK):
                print(f"{title}: not measured, because {DROP_CACHES} can't be written")
                continue
            show(title, [measure(server, topics, is_cold * repeats + run, is_cold) for run in range(repeats)])
        server.kill()  # an orderly stop would sync every partition


if __name__ == "__main__":
    main()
