"""Whether a compacted topic stops growing while a program keeps updating a few keys."""

import contextlib
from collections import Counter

from tests.support.kwire import Conn

MIB = 1 << 20
WRITTEN_BYTES, SIZE_BYTES_MAX = 10 * MIB, 3 * MIB  # of one partition; a segment is sealed at 1 MiB


def sizes(conn, topic):
    """{partition: bytes on disk}"""
    (folder,) = conn.rq("DescribeLogDirs", 2, {})["dirs"]
    return {one["p"]: one["size"] for t in folder["topics"] if t["name"] == topic for one in t["parts"]}


def assert_stays_flat(bootstrap, topic, program, update):
    """Calls update() until one partition has got WRITTEN_BYTES. program: the Java that writes the topic."""
    last, written, peak = Counter(), Counter(), Counter()

    def is_enough():
        nonlocal last, peak
        update()
        now = Counter(sizes(conn, topic))
        written.update(now - last)
        last, peak = now, peak | now
        assert max(now.values(), default=0) < SIZE_BYTES_MAX, f"{topic} has {now} after {written} bytes"
        return max(written.values(), default=0) >= WRITTEN_BYTES

    with contextlib.closing(Conn(bootstrap, timeout=60)) as conn:
        program.until(f"enough updates of {topic}", is_enough, seconds=900)
    print(f"{topic}: at least {written.total():,} bytes written, at most {peak.total():,} on disk")
