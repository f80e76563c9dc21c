"""A crash of Iggy that loses the last messages of a partition, with or without a gap behind the rest.

Our listener really loses the messages, and then uses their offsets again, as Iggy 0.9.0-edge.5 does. Iggy 0.9.0
and 0.10 continue far ahead instead. The proxy Losses makes that gap, for both protocols: it translates between
the listener's offsets (stored) and those of its clients (shown). The stand-in can be such a client.

The topic has one partition, and requests name it. Offsets that Iggy's consumers store are not translated.
"""

import asyncio
import contextlib
import os
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.support import wire
from tests.support.faults import BY_CODE, HEADER, REGISTER, REPLY, Faults, Link, Plan
from tests.support.server import Server

POLL, DEFERRED_POLL, FETCH, SEND, GET_TOPIC = 100, 106, 109, 160, 300
FROM_OFFSET = 1
PROTOCOL_0_12 = 0x3000
STORED_BATCH = struct.Struct("<8xI4xQ24x")  # the payload's length and the first offset (docs/internals/STORE.md)


def cut_log(server: Server, marker: bytes, kept: int) -> None:
    """The stopped listener keeps the first `kept` messages of the only segment that contains `marker`.
    A batch must begin at that offset."""
    (segment,) = (path for path in Path(server.data).glob("topics/*/*/*/*.log") if marker in path.read_bytes())
    data, at = segment.read_bytes(), 0
    while (header := STORED_BATCH.unpack_from(data, at))[1] != kept:
        at += STORED_BATCH.size + header[0]

    os.truncate(segment, at)
    segment.with_suffix(".idx").unlink(missing_ok=True)
    Path(server.data, "backup.list").unlink(missing_ok=True)  # a crash leaves none


@dataclass(frozen=True)
class Gap:
    """The partition has `kept` messages, at least 1. It shows `end` until a message is stored, at `first`."""

    topic: str
    kept: int
    end: int
    first: int

    def stored(self, shown: int) -> int:
        return shown if shown < self.kept else self.kept + max(shown - self.first, 0)

    def shown(self, stored: int) -> int:
        return stored if stored < self.kept else stored - self.kept + self.first

    def shown_last(self, stored: int) -> int:
        """For Iggy's current_offset."""
        return self.end - 1 if stored == self.kept - 1 else self.shown(stored)


class Losses(Faults):
    """Listens on `address` at once. Set `gap` only during outage()."""

    gap: Gap | None = None
    is_down = False

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        """All connections are closed, and new ones too until the block ends."""
        self.is_down = True
        self.cut_all()
        yield
        self.is_down = False

    def _link(self, number: int, client: asyncio.StreamWriter, server: asyncio.StreamWriter) -> Link:
        if self.is_down:
            raise ConnectionRefusedError
        return _GapLink(self, number, client, server) if self.gap else Link(self, number, client, server)


def _get(frame: bytearray, at: int, size: int = 8) -> int:
    return int.from_bytes(frame[at : at + size], "little")


def _put(frame: bytearray, at: int, value: int) -> None:
    struct.pack_into("<Q", frame, at, value)


def _show_batches(frame: bytearray, at: int, gap: Gap) -> None:
    while at < len(frame):
        _put(frame, at + 8, gap.shown(_get(frame, at + 8)))
        assert not frame[at + 52], "the checksum of a batch with a producer is not implemented"

        hashed, message = frame[at : at + 40] + frame[at + 48 : at + 52], at + HEADER
        for _ in range(_get(frame, at + 48, 4)):
            hashed += frame[message : message + 8]
            message += 48 + _get(frame, message + 32, 4) + _get(frame, message + 36, 4)
        _put(frame, at + 40, wire.xxh3(bytes(hashed)))
        at = message


class _GapLink(Link):
    def __init__(self, losses: Losses, number: int, client: asyncio.StreamWriter, server: asyncio.StreamWriter):
        super().__init__(losses, number, client, server)
        assert losses.gap
        self.gap, self.is_0_12 = losses.gap, False
        self.names = wire.ident("kafka") + wire.ident(self.gap.topic)
        self.asked: dict[int, tuple[int, int]] = {}  # the command and the shown offset, by the request's number

    def on_request(self, frame: bytearray, plan: Plan, draws: list[float]) -> bytearray:
        if frame[176] == REGISTER:
            self.is_0_12 = _get(frame, HEADER, 4) >= PROTOCOL_0_12
        if (names := frame.find(self.names, HEADER)) < 0:
            return frame

        command, offset = _get(frame, 196, 4) if frame[176] == BY_CODE else frame[176], 0
        strategy = names + len(self.names) + (37 if command == FETCH else 5)
        if command in (POLL, DEFERRED_POLL, FETCH) and frame[strategy] == FROM_OFFSET:
            offset = _get(frame, strategy + 1)
            _put(frame, strategy + 1, self.gap.stored(offset))

        self.asked[_get(frame, 168)] = command, offset
        return frame

    def on_reply(self, frame: bytearray, plan: Plan, draws: list[float]) -> bytearray:
        command, offset = self.asked.pop(_get(frame, 200), (0, 0))
        if frame[60] != REPLY or len(frame) <= HEADER + 4:  # an error, or a fetch without sections
            return frame

        if command == SEND:
            _put(frame, len(frame) - 8, self.gap.shown(_get(frame, len(frame) - 8)))
        elif command == GET_TOPIC:
            options = wire.short_text(frame, HEADER + (32 if self.is_0_12 else 49))[1]
            self._show_last(frame, wire.options_block(frame, wire.options_block(frame, options)[1])[1] + 16)
        elif command in (POLL, DEFERRED_POLL):
            self._show_last(frame, HEADER + 4)
            _show_batches(frame, HEADER + (40 if self.is_0_12 else 16), self.gap)
        elif command == FETCH:
            self._show_section(frame, HEADER + 4, offset)
        return frame

    def _show_last(self, frame: bytearray, at: int) -> None:
        _put(frame, at, self.gap.shown_last(_get(frame, at)))

    def _show_section(self, frame: bytearray, at: int, offset: int) -> None:
        status, count, next_offset = struct.unpack_from("<4xI8xI24xQ", frame, at)
        if not status:
            self._show_last(frame, at + 8)
            _put(frame, at + 44, self.gap.shown(next_offset - 1) + 1 if count else offset)
            _show_batches(frame, at + 56, self.gap)
