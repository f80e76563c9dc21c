"""A relay in front of Iggy that counts and holds the pages of searches, with either protocol."""

import struct
import threading

from tests.bridge.retries.rig import CODE_AT, OPERATION_AT, REPLY_ID, REQUEST_ID
from tests.support.faults import BY_CODE
from tests.support.losses import DEFERRED_POLL, POLL, SEND
from tests.support.relay import Relay, _frames

PAGE_BYTES_MIN = 50_000  # no reply about the gateway's own topics is so large
SESSION = slice(128, 144)  # the client's id in the header of a request


class Meter(Relay):
    """A page is the reply to a poll, if it has at least PAGE_BYTES_MIN.

    writers, readers: the sessions that have carried a write, and a page.
    pages_flow: while it is cleared, a page stops its connection. held_count counts those pages."""

    def __init__(self, target):
        self.lock, self.pages_flow = threading.Lock(), threading.Event()
        self.writers, self.readers = set(), set()
        self.clock, self.held_count = 0, 0
        self.pages = []  # the clock at the request and at the reply, and the bytes
        self.pages_flow.set()
        super().__init__([target])

    def _tick(self):
        with self.lock:
            self.clock += 1
            return self.clock

    def _streams(self, client, target):
        polls = {}  # the session and the clock, by the request's number

        def requests():
            for frame in _frames(client):
                (code,) = struct.unpack_from("<I", frame, CODE_AT)
                if frame[OPERATION_AT] == SEND:
                    self.writers.add(frame[SESSION])
                elif frame[OPERATION_AT] == BY_CODE and code in (POLL, DEFERRED_POLL):
                    polls[frame[REQUEST_ID]] = frame[SESSION], self._tick()
                yield frame

        def replies():
            for frame in _frames(target):
                if (poll := polls.pop(frame[REPLY_ID], None)) and len(frame) >= PAGE_BYTES_MIN:
                    self._note_page(*poll, len(frame))
                yield frame

        return requests(), replies()

    def _note_page(self, session, began, size):
        self.readers.add(session)
        with self.lock:
            self.held_count += not self.pages_flow.is_set()
        self.pages_flow.wait()
        self.pages.append((began, self._tick(), size))

    def read_bytes(self):
        return sum(size for _, _, size in self.pages)

    def most_in_flight(self, bytes_min):
        """Of the pages with at least this size."""
        spans = [(began, ended) for began, ended, size in self.pages if size >= bytes_min]
        return max((sum(began <= moment < ended for began, ended in spans) for moment, _ in spans), default=0)

    def close(self):
        self.pages_flow.set()
        super().close()
