"""Readers that fetch without waiting, as brod does, and check each response with fetch_rules.py.

They pack Fetch v11 themselves and decode no records, because kwire's codec costs more CPU than the server.
"""

import contextlib
import itertools
import struct
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence

from tests.support import fetch_rules
from tests.support.fetch_rules import Asked, Message, Place, Request
from tests.support.kwire import Conn, NoResponse, list_offset
from tests.support.wait import wait_until

NO_WAIT = ((10_000, 0), (0, 1))  # max_wait_ms and min_bytes
BYTES_MAX = 1 << 20
OUT_OF_RANGE, LATEST = 1, -1

REQUEST = struct.Struct(">iiiibiii")
ASKED = struct.Struct(">iiqqi")
RESPONSE = struct.Struct(">i4xh4xi")
PART = struct.Struct(">ihqqqiii")
PART_FIELDS = ("p", "err", "hw", "lstable", "lso", "aborted", "prr", "size")


class Fetcher:
    """One connection that follows partitions of a topic without transactions. For one thread.

    offsets: the position in each partition, which fetch() advances in place. batch_bytes_max: see Request."""

    def __init__(self, conn: Conn, topic: str, offsets: dict[int, int], batch_bytes_max: int | None = None):
        self.conn, self.topic, self.offsets, self.batch_bytes_max = conn, topic, offsets, batch_bytes_max
        self.topic_head = struct.pack(f">h{len(topic)}si", len(topic), topic.encode(), len(offsets))
        self.heads = itertools.cycle([REQUEST.pack(-1, *wait, BYTES_MAX, 0, 0, -1, 1) for wait in NO_WAIT])

    def _receive(self) -> list[tuple[Place, Message]]:
        frame = self.conn.frame()
        if isinstance(frame, str):
            raise ConnectionError(frame)

        self.conn.pend.clear()
        assert RESPONSE.unpack_from(frame) == (self.conn.n, 0, 1), frame[:100]

        parts, at = [], RESPONSE.size + len(self.topic_head)
        while at < len(frame):
            part = dict(zip(PART_FIELDS, PART.unpack_from(frame, at), strict=True))
            assert part["aborted"] <= 0

            start = at + PART.size
            at = start + max(part["size"], 0)
            part["rec"] = frame[start:at]
            parts.append(((self.topic, part["p"]), part))
        return parts

    def fetch(self, acknowledged_ends: Sequence[int] = ()) -> list[Message]:
        """The partitions of one response. Raises Violation, or ConnectionError if no response comes."""
        body, asked = next(self.heads) + self.topic_head, {}
        for p, offset in self.offsets.items():
            body += ASKED.pack(p, -1, offset, -1, BYTES_MAX)
            asked[self.topic, p] = Asked(offset, BYTES_MAX, acknowledged_ends[p] if acknowledged_ends else 0)

        self.conn.send("Fetch", 11, body + bytes(6))  # no forgotten topics, no rack
        parts = self._receive()
        request = Request(asked, BYTES_MAX, batch_bytes_max=self.batch_bytes_max)
        fetch_rules.check(request, parts, self.conn.addr[1])

        for (_, p), part in parts:
            if part["rec"]:
                self.offsets[p] = fetch_rules.spans(part["rec"])[-1][1]
        return [part for _, part in parts]


def _fetch_or_reset(fetcher: Fetcher) -> int:
    """The number of partitions that had no error."""
    parts = fetcher.fetch()
    for p in [part["p"] for part in parts if part["err"] == OUT_OF_RANGE]:
        end = list_offset(fetcher.conn, fetcher.topic, p, LATEST)
        if not end["err"]:
            fetcher.offsets[p] = end["off"]
    return sum(not part["err"] for part in parts)


@contextlib.contextmanager
def checked_fetches(bootstrap: str, topics: Mapping[str, int], pause: float = 0.05) -> Iterator[None]:
    """During the block, a thread for each address of `bootstrap` sends a Fetch every `pause` seconds, through
    all faults. It reads each partition alone, and each topic as a whole. topics: their numbers of partitions.

    The block begins when a partition has been served. Its end fails after a violation."""
    served, closing, failures = threading.Event(), threading.Event(), list[Exception]()

    def follow(address: str) -> None:
        positions = []
        for topic, count in topics.items():
            choices: list[Iterable[int]] = [range(count), *([p] for p in range(count))]
            positions += [(topic, dict.fromkeys(partitions, 0)) for partitions in choices]

        while not closing.wait(pause):
            try:
                with contextlib.suppress(OSError, NoResponse), Conn(address, "checked-fetches", timeout=30) as conn:
                    fetchers = itertools.cycle([Fetcher(conn, *position) for position in positions])
                    while not closing.wait(pause):
                        if _fetch_or_reset(next(fetchers)):
                            served.set()
            except Exception as error:
                failures.append(error)
                return

    threads = [threading.Thread(target=follow, args=[one], daemon=True) for one in bootstrap.split(",")]
    for thread in threads:
        thread.start()

    try:
        wait_until(lambda: served.is_set() or failures, f"a Fetch of {list(topics)} is served")
        yield
    finally:
        closing.set()
        for thread in threads:
            thread.join()
        if failures:  # also instead of a stall, which could count as inconclusive
            raise failures[0]
