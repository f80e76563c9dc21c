"""Counts the joined writes of protocol 0.12 (G-49), and Iggy's refusals of their retries (G-50), from a relay's frames."""

import collections
import contextlib
import struct
import threading

from tests.support.application import PATIENCE
from tests.support.faults import HEADER

OUT_OF_ORDER, UNKNOWN_PRODUCER = 92, 94
IS_LAST = 1 << 31  # in a message's id (docs/internals/MAPPING.md)


def batches_of(send):
    """(producer, sequence number) of each Kafka batch in a request. Without a stamp there is none."""
    start = HEADER + 4 + struct.unpack_from("<I", send, HEADER)[0]
    batches, at = [], start + HEADER
    while send[start + 52] and at < len(send):
        low, high, headers_bytes, payload_bytes = struct.unpack_from("<8xI4xQ8xII", send, at)
        if low & IS_LAST and not high >> 63:
            batches.append((high % (1 << 47), low - IS_LAST))
        at += 48 + headers_bytes + payload_bytes
    return batches


class JoinedWrites:
    """`joined` and `refused` count by producer id, and `unknown_count` counts the refusals of forgotten producers.
    Any thread may call."""

    def __init__(self):
        self.lock, self.flows, self.holds = threading.Lock(), threading.Event(), threading.Event()
        self.joined, self.refused = collections.Counter(), collections.Counter()
        self.stored = set()  # the batches of joined writes
        self.unknown_count = 0
        self.flows.set()

    def note(self, send, reply):
        """Call this before the reply goes on. It waits during held()."""
        batches = batches_of(send)
        (producer,) = struct.unpack_from("<Q", send, HEADER + 60 + struct.unpack_from("<I", send, HEADER)[0])
        (status,) = struct.unpack_from("<I", reply, 216)
        is_refused = status == OUT_OF_ORDER
        is_joined = len(batches) > 1 and not status

        with self.lock:
            self.unknown_count += status == UNKNOWN_PRODUCER
            if is_joined:
                self.joined[producer] += 1
                self.stored.update(batches)
            elif is_refused and self.stored.intersection(batches):
                self.refused[producer] += 1

        if is_joined and not self.flows.is_set():
            self.holds.set()
            self.flows.wait()

    @contextlib.contextmanager
    def held(self):
        """The block begins when Iggy has stored a joined write, whose reply waits for the block's end."""
        self.holds.clear()
        self.flows.clear()
        try:
            assert self.holds.wait(PATIENCE), "no write is joined"
            yield
        finally:
            self.flows.set()

    def __str__(self):
        with self.lock:
            counts = [(count, self.refused[producer]) for producer, count in self.joined.items()]
        return f"joined writes and refused retries of each producer: {counts}; unknown producers: {self.unknown_count}"
