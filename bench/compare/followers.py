"""Consumers for the rows that measure the cost for Iggy. Their loads are light, so one thread plays them all."""

import contextlib
import selectors
import socket
import struct
import time
from dataclasses import dataclass, field

from tests.support import kwire

FETCH_VERSION = 11
WAIT_MS, PARTITION_BYTES, RESPONSE_BYTES = 500, 1 << 20, 50 << 20  # the defaults of Java and librdkafka
PATIENCE_SECONDS = 30
SO_TIMESTAMPNS = 35  # of Linux; Python has no name for it
BATCH_HEADER = struct.Struct(">qi11xi")  # base offset, length, last offset delta
LENGTH_END = 12  # a batch's length counts from this byte on

Offsets = dict[tuple[str, int], int]  # by topic and partition


def batches_end(records: bytes, offset: int) -> int:
    """The offset after the whole batches. The last batch of a response can be cut off."""
    at = 0
    while at + BATCH_HEADER.size <= len(records):
        base, length, last_delta = BATCH_HEADER.unpack_from(records, at)
        at += LENGTH_END + length
        if at > len(records):
            break

        if not base <= offset <= base + last_delta:
            raise RuntimeError(f"a batch does not continue at offset {offset}")
        offset = base + last_delta + 1
    return offset


@dataclass
class Follower:
    """One connection with one Fetch in flight, without a fetch session."""

    conn: kwire.Conn
    offsets: Offsets
    request: bytes = b""  # encoded for these offsets
    arrivals: list[float] = field(default_factory=list)  # the wall time of each record

    def fetch(self) -> None:
        if not self.request:
            parts = [(*place, offset, {"max": PARTITION_BYTES}) for place, offset in self.offsets.items()]
            body = kwire.fetch_body(FETCH_VERSION, parts, wait=WAIT_MS, max=RESPONSE_BYTES)
            self.request = kwire.encode("Fetch", FETCH_VERSION, body)
        self.conn.send("Fetch", FETCH_VERSION, self.request)

    def receive(self) -> int:
        """Returns the bytes of the records. The time of arrival is the kernel's, so it does not depend on
        how many other responses this thread reads first."""
        _, notes, _, _ = self.conn.s.recvmsg(1, socket.CMSG_SPACE(16), socket.MSG_PEEK)
        seconds, nanoseconds = struct.unpack("ll", notes[0][2]) if notes else divmod(time.time_ns(), 10**9)

        answer = self.conn.recv()
        if isinstance(answer, str) or answer["err"]:
            raise RuntimeError(f"Fetch has failed: {answer}")

        size = 0
        for place, part in kwire.pparts(answer).items():
            if part["err"]:
                raise RuntimeError(f"Fetch answers with error code {part['err']}")
            if part["rec"]:
                end = batches_end(part["rec"], self.offsets[place])
                self.arrivals += [seconds + nanoseconds / 1e9] * (end - self.offsets[place])
                self.offsets[place], self.request = end, b""
                size += len(part["rec"])
        return size


class Followers:
    """Consumers that each read all these partitions. They work only during serve() and serve_until()."""

    def __init__(self, stack: contextlib.ExitStack, bootstrap: str, offsets: Offsets) -> None:
        self.stack, self.bootstrap, self.offsets = stack, bootstrap, offsets
        self.selector = stack.enter_context(selectors.DefaultSelector())
        self.all: list[Follower] = []
        self.records, self.bytes = 0, 0  # that all have received together

    def add(self, count: int, seconds: float = 0) -> None:
        """They start evenly during this time, so that their waits do not end together."""
        start = time.monotonic()
        for number in range(1, count + 1):
            conn = kwire.Conn(self.bootstrap, f"follower-{len(self.all)}", PATIENCE_SECONDS)
            self.stack.callback(conn.close)
            conn.s.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)

            self.all.append(Follower(conn, dict(self.offsets)))
            self.selector.register(conn.s, selectors.EVENT_READ, self.all[-1])
            self.all[-1].fetch()
            self.serve(start + seconds * number / count - time.monotonic())

    def serve_ready(self, wait_seconds: float) -> None:
        for key, _ in self.selector.select(wait_seconds):
            follower, before = key.data, len(key.data.arrivals)
            self.bytes += follower.receive()
            self.records += len(follower.arrivals) - before
            follower.fetch()

    def serve(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            self.serve_ready(left)

    def serve_until(self, records_each: int) -> None:
        end = time.monotonic() + PATIENCE_SECONDS
        while self.records < records_each * len(self.all):
            if time.monotonic() > end:
                raise RuntimeError("a record has not arrived")
            self.serve_ready(PATIENCE_SECONDS)
        assert all(len(follower.arrivals) == records_each for follower in self.all)

    def delays(self, sent_at: list[float]) -> list[float]:
        """Seconds, for each consumer and record. sent_at: the wall time at which each record was sent."""
        return [end - start for one in self.all for start, end in zip(sent_at, one.arrivals, strict=True)]


class Writer:
    """Sends batches with acks=1. It reads their answers only in check(), so the consumers can work meanwhile."""

    def __init__(self, stack: contextlib.ExitStack, bootstrap: str) -> None:
        self.conn = stack.enter_context(contextlib.closing(kwire.Conn(bootstrap, timeout=PATIENCE_SECONDS)))

    def send(self, topic: str, batch: bytes) -> float:
        """To partition 0. Returns the wall time."""
        topics = [{"name": topic, "parts": [{"p": 0, "rec": batch}]}]
        request = kwire.encode("Produce", 7, {"acks": 1, "timeout": PATIENCE_SECONDS * 1000, "topics": topics})

        sent_at = time.time()
        self.conn.send("Produce", 7, request)
        return sent_at

    def check(self) -> None:
        while self.conn.pend:
            answer = kwire.perr(self.conn.recv())
            if isinstance(answer, str) or answer["err"]:
                raise RuntimeError(f"Produce has failed: {answer}")
