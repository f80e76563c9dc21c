"""The relays of a history. They delay all frames, and count requests that repeat without an effect (README.md)."""

import collections
import contextlib
import socket
import struct
import threading
import time

from tests.bridge.routine import old_data
from tests.bridge.routine.joined_writes import JoinedWrites
from tests.support import kwire
from tests.support.faults import BY_CODE, HEADER, REPLY
from tests.support.kafka_relay import KafkaRelay
from tests.support.losses import DEFERRED_POLL, FROM_OFFSET, POLL, SEND
from tests.support.relay import Distance, _frames

STALLED = "repeated without an effect"
REPEATS_MAX = 100
PRODUCE, FETCH = kwire.APIS["Produce"].key, kwire.APIS["Fetch"].key
BATCH_IDENTITY = slice(43, 57)  # the producer's id, its epoch and the sequence number
BATCH_CRC = slice(17, 21)


class Progress:
    """A request that is answered REPEATS_MAX times within judged() is a fault in its ledgers. Any thread may call."""

    def __init__(self):
        self.lock, self.ledgers = threading.Lock(), []
        self.counts = collections.Counter()  # by request
        self.highest = collections.Counter()  # of the whole history, by kind
        self.produce_errors = set()  # that clients have got

    @contextlib.contextmanager
    def judged(self, ledgers):
        """For a time in which all servers run. In an outage, the number of retries depends only on its length."""
        with self.lock:
            self.counts.clear()
            self.ledgers = ledgers
        yield
        with self.lock:
            self.ledgers = []

    def count(self, kind, *details):
        request = kind, *details
        with self.lock:
            if not self.ledgers:
                return

            self.counts[request] += 1
            self.highest[kind] = max(self.highest[kind], self.counts[request])
            if self.counts[request] == REPEATS_MAX:
                for ledger in self.ledgers:
                    ledger.fault(STALLED, f"{kind} {details}")


class ClientRelay(KafkaRelay):
    """Counts each batch of a producer, and each fetch of an offset unless the consumer waits at the end."""

    client_shutdown = socket.SHUT_WR  # as a broker that stops (B-50)

    def __init__(self, broker, progress, **options):
        self.progress = progress
        super().__init__(broker, **options)

    def _serve(self, client, turn):
        """A connection takes a round trip too, even to a broker that is down. Meanwhile franz-go queues further
        requests, and one of those can be the first that the restarted broker gets."""
        time.sleep(self.seconds)
        super()._serve(client, turn)

    def _changed(self, request, frame):
        if request.key == PRODUCE:
            for place, part in kwire.pparts(request.body()).items():
                self.progress.count("Produce", place, part["rec"][BATCH_IDENTITY].hex(), part["rec"][BATCH_CRC].hex())
            results = kwire.pparts(request.response_body(frame))
            self.progress.produce_errors.update(result["err"] for result in results.values())

        elif request.key == FETCH:
            results = kwire.pparts(request.response_body(frame))
            for place, part in kwire.pparts(request.body()).items():
                if (result := results.get(place)) and (result["err"] or result["hw"] > part["off"]):
                    self.progress.count("Fetch", place, part["off"])

        return super()._changed(request, frame)


class ClientRelays:
    """A relay in front of each broker; none with a round trip of 0. Clients begin at `bootstrap`."""

    def __init__(self, brokers, seconds, progress):
        self.seconds, self.progress = seconds, progress
        self.relays = {}  # by the broker's address
        self.bootstrap = ",".join(map(self.add, brokers.split(",")))

    def add(self, broker):
        """Call this before a new broker starts. Returns its address for clients."""
        if self.seconds and broker not in self.relays:
            ClientRelay(broker, self.progress, seconds=self.seconds, relays=self.relays)
        return self.relays[broker].address if self.seconds else broker

    def close(self):
        for relay in self.relays.values():
            relay.close()


def _without_last_batch(reply):
    """For a poll of protocol 0.11. A page keeps at least one batch."""
    first = last = HEADER + 16
    while (end := last + int.from_bytes(reply[last + 32 : last + 40], "little")) < len(reply):
        last = end
    if last == first:
        return reply

    page = bytearray(reply[:last])
    (count,), (removed,) = (struct.unpack_from("<I", reply, at) for at in (HEADER + 12, last + 48))
    struct.pack_into("<I", page, HEADER + 12, count - removed)
    struct.pack_into("<I", page, 48, len(page))
    return page


class IggyRelay(Distance):
    """Counts each poll from an offset before a partition's last one.
    has_short_pages: each page ends a batch early, as Iggy's do at the limit of a frame."""

    def __init__(self, target, seconds, progress, has_short_pages):
        self.progress, self.has_short_pages = progress, has_short_pages
        self.old_records = set()  # (topic, partition, offset) of those that a poll has returned
        self.joins = JoinedWrites()
        super().__init__(target, seconds)

    def _streams(self, client, target):
        polls, sends = {}, {}  # bodies and whole frames, by the request's number

        def requests(source):
            for frame in _frames(source):
                if frame[176] == BY_CODE and struct.unpack_from("<I", frame, 196)[0] in (POLL, DEFERRED_POLL):
                    polls[frame[168:176]] = frame[HEADER:]
                elif frame[176] == SEND:
                    sends[frame[168:176]] = frame
                yield frame

        def replies(source):
            for frame in _frames(source):
                if frame[208] == SEND and (send := sends.pop(frame[200:208], None)):
                    self.joins.note(send, frame)

                poll = polls.pop(frame[200:208], None)
                is_page = poll and frame[60] == REPLY and len(frame) >= HEADER + 16
                yield self._page(poll, frame) if is_page else frame

        return self.requests(client, split=requests), self.replies(target, split=replies)

    def _page(self, poll, reply):
        at = 1
        for _ in ("consumer", "stream", "topic"):
            topic, at = poll[at + 2 : at + 2 + poll[at + 1]], at + 2 + poll[at + 1]
        partition, strategy, offset = struct.unpack_from("<xIBQ", poll, at)
        last_offset, count = struct.unpack_from("<QI", reply, HEADER + 4)

        if strategy == FROM_OFFSET and offset < last_offset:
            self.progress.count("poll", topic, partition, offset)
            if last_offset + 1 >= (old_end := old_data.ENDS.get(partition, 0)):
                self.old_records.update((topic, partition, at) for at in range(offset, min(offset + count, old_end)))

        return _without_last_batch(reply) if self.has_short_pages else reply
