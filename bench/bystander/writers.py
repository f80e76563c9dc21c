"""Neighbours that write."""

import functools
import itertools
import os
import time
from collections.abc import Callable

from compare.loads import IN_FLIGHT, batch_of
from compare.rows import Shape

from tests.support import kwire

from .sites import Site
from .work import LATE_SECONDS_MAX, Work, repeat, run_raw, together, write

MIB = 1 << 20
WIDE_TOPICS, WIDE = 2, Shape(1000, 5, 100)  # Apache's server needs four open files for each partition

# For compaction and retention, the producer has a fixed rate, so that it leaves time for the cleaner.
STEADY_BYTES_PER_SECOND = 50_000_000
KEYS, KEYS_IN_BATCH, UPDATE_BYTES = 100_000, 4000, 100
SEGMENT = {"segment.bytes": str(16 * MIB)}


def bulk(site: Site, codec: str = "none") -> Work:
    shape = Shape(6, 250, 1000, codec)
    topic, batch = site.new_topic(shape.partitions), site.loads.batch_file(shape)
    return lambda deadline: run_raw(site, "produce", topic, shape, deadline, batch, -1, IN_FLIGHT)


def wide_producer(site: Site) -> Work:
    """Each request has a batch for every partition of a topic, as those of Java's producer have."""
    topics = [site.new_topic(WIDE.partitions) for _ in range(WIDE_TOPICS)]
    batch = batch_of(WIDE)
    parts = [{"p": partition, "rec": batch} for partition in range(WIDE.partitions)]

    def producer(topic: str, deadline: float) -> float:
        request = kwire.encode("Produce", 7, {"acks": -1, "timeout": 30_000, "topics": [{"name": topic, "parts": parts}]})

        def produce() -> float:
            return sum(not part["err"] for part in kwire.pparts(conn.rq("Produce", 7, request)).values())

        with site.connect() as conn:
            return repeat(deadline, produce)

    return lambda deadline: together(WIDE_TOPICS, lambda number: producer(topics[number], deadline))


@functools.cache
def updates() -> list[bytes]:
    """Batches that have each key once."""
    records = [(b"%08d" % key, os.urandom(UPDATE_BYTES)) for key in range(KEYS)]
    return [kwire.batch(records[first : first + KEYS_IN_BATCH]) for first in range(0, KEYS, KEYS_IN_BATCH)]


def write_until_cleaned(site: Site, topic: str, freed_bytes: Callable[[int], float]) -> Work:
    """freed_bytes: gets the bytes that were written. The work goes on until half a segment is freed."""
    batches = updates()

    def work(deadline: float) -> float:
        start, written = time.monotonic(), 0
        with site.connect() as conn:
            for batch in itertools.cycle(batches):
                write(conn, topic, 0, batch)
                written += len(batch)
                time.sleep(max(start + written / STEADY_BYTES_PER_SECOND - time.monotonic(), 0))

                if time.monotonic() > deadline and (freed := freed_bytes(written)) > 8 * MIB:
                    return freed / 1e6
                if time.monotonic() > deadline + LATE_SECONDS_MAX:
                    break
        return 0

    return work


def compaction(site: Site) -> Work:
    topic = site.new_topic(1, SEGMENT | {"cleanup.policy": "compact"})

    def freed_bytes(written: int) -> float:
        with site.connect() as conn:
            (folder,) = conn.rq("DescribeLogDirs", 1, {"topics": [{"topic": topic, "parts": [0]}]})["dirs"]
        return written - folder["topics"][0]["parts"][0]["size"]

    return write_until_cleaned(site, topic, freed_bytes)


def retention(site: Site) -> Work:
    topic = site.new_topic(1, SEGMENT | {"retention.bytes": str(64 * MIB)})
    record_bytes = len(updates()[0]) / KEYS_IN_BATCH
    return write_until_cleaned(site, topic, lambda _: site.subject.ends(topic, 1, first=True)[0] * record_bytes)
