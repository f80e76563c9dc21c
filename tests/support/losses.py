"""The proxy Losses adds the crash rules of a single node of Iggy 0.9.0 (protocol 0.11) or 0.10 (protocol 0.12).

gap       A partition reserves offsets from its creation on. After a crash it shows its old end until the next
          write, which lands behind the reservation: at 65,537 after the first crash, also if it was empty.
          On 0.10, after a further crash its end is at least that offset, even without a message.
rollback  Only on 0.10: a partition returns to its last sync, here its creation. If the power has failed, its
          stored offsets are lost too, unless the topic has consumer_offset_durability=persisted.

On 0.10, the messages of a topic with durability=persisted are exempt from both rules. Logins name that release.

The server behind the proxy keeps everything, and must accept only one protocol. The proxy hides the lost
messages, and translates between the server's offsets (stored) and those of its clients (shown). The stand-in can
be such a client. The sums of a topic and the state of producers stay as the server has them, and only external
groups can store an offset behind a gap. cut_log() makes our listener really lose messages.
"""

import asyncio
import contextlib
import itertools
import os
import struct
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tests.support import wire
from tests.support.faults import BY_CODE, HEADER, REGISTER, REPLY, Faults, Link, Plan, name_release
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

BIND_SESSION, POLL, DEFERRED_POLL, FETCH, GET_OFFSET = 15, 100, 106, 109, 120
GET_STREAM, GET_STREAMS, GET_TOPIC = 200, 201, 300
CREATE_TOPIC, SEND, STORE_OFFSET = 132, 160, 161  # operations
FROM_OFFSET, FROM_TIME, FROM_FIRST, FROM_LAST = 1, 2, 3, 4
PROTOCOL_0_12, PROTOCOL_OF_0_10 = 0x3000, 0x3002
LEASE = 65_536  # offsets in one reservation
FIRST = LEASE + 1  # the offset of the first message after the first crash
STORED_BATCH = struct.Struct("<8xI4xQ24x")  # the payload's length and the first offset (docs/internals/STORE.md)

Options = dict[str, bytes]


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


# ---- the rules ----


@dataclass
class Partition:
    """A run is a range of messages without a gap. `runs` has the first stored and shown offset of each."""

    runs: list[tuple[int, int]] = field(default_factory=lambda: [(0, 0)])
    end_at_crash: int = 0  # shown until the next write
    rollback_wall_us: int = 0
    was_written: bool = False  # Iggy's current_offset is 0 both for no message and for one

    @property
    def lost_count(self) -> int:
        return self.runs[0][0]

    def shown(self, stored: int) -> int:
        """-1 for a lost message."""
        return next((first + stored - start for start, first in reversed(self.runs) if stored >= start), -1)

    def stored(self, shown: int) -> int:
        """For an offset in a gap, the next message."""
        for (start, first), (stop, _) in itertools.pairwise(self.runs):
            if shown < first + stop - start:
                return start + max(shown - first, 0)

        start, first = self.runs[-1]
        return start + max(shown - first, 0)

    def shown_last(self, stored: int) -> int:
        """For Iggy's current_offset."""
        if stored >= self.runs[-1][0] and (stored or self.was_written):
            return self.shown(stored)
        return max(self.end_at_crash - 1, 0)

    def crash(self, stored_end: int, is_0_10: bool, rolls_back: bool) -> None:
        reserved = FIRST + max(self.shown(stored_end) - 1, 0) // LEASE * LEASE
        kept = [] if rolls_back else [run for run in self.runs if run[0] < stored_end]
        end_min = self.runs[-1][1] if is_0_10 else 0

        self.runs = [*kept, (stored_end, reserved)]
        self.end_at_crash = max(self.shown(stored_end - 1) + 1, end_min)
        if rolls_back:
            self.rollback_wall_us = time.time_ns() // 1000


@dataclass
class Topic:
    """A topic that has been through a crash."""

    created_wall_us: int
    partitions: dict[int, Partition] = field(default_factory=dict)
    has_lost_offsets: bool = False

    # Offsets that were stored since then, by consumer and partition. The listener would lower them to its own end.
    offsets: dict[bytes, int] = field(default_factory=dict)

    def __getitem__(self, number: int) -> Partition:
        return self.partitions.setdefault(number, Partition())


class Losses(Faults):
    """Listens on `address` at once. `options` has the options of each creation, by (stream, topic)."""

    def __init__(self, upstream: str, seed: int = 0) -> None:
        self.server_address, self.is_down = upstream, False
        self.options: dict[tuple[str, str], Options] = {}
        self.topics: dict[bytes, Topic] = {}  # by the identifiers of stream and topic, as names and as numbers
        super().__init__(upstream, seed)

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        """All connections are closed, and new ones too until the block ends."""
        self.is_down = True
        self.cut_all()
        yield
        self.is_down = False

    def recover(self, is_synced: bool = False, has_power: bool = False) -> None:
        """Applies the rules to all topics. Call it during outage(), while the server runs.
        is_synced: the crash came right after a sync, so there is no rollback. has_power: only the process has ended."""
        assert self.is_down
        iggy, is_0_12 = _log_in(self.server_address)
        with contextlib.closing(iggy):
            replies = [(names, bytearray(iggy.read(GET_TOPIC, names[0]))) for names in _list_topics(iggy, is_0_12)]

        for names, reply in replies:
            self.drop_if_recreated(names[0], _get(reply, 4))
            topic = self.topics.get(names[0]) or Topic(_get(reply, 4))
            self.topics |= dict.fromkeys(names, topic)

            options, rolls_back = _topic_header(reply, 0, is_0_12)[1], is_0_12 and not is_synced
            if rolls_back and not has_power and options.get("consumer_offset_durability") != b"persisted":
                topic.offsets, topic.has_lost_offsets = {}, True
            if is_0_12 and options.get("durability") == b"persisted":
                continue

            for at in _partition_places(reply, 0, is_0_12):
                last, count = _get(reply, at + 16), _get(reply, at + 32)
                topic[_get(reply, at, 4)].crash(last + 1 if last or count else 0, is_0_12, rolls_back)

    def partition(self, topic: str, number: int) -> Partition:
        """After recover()."""
        return self.topics[wire.ident("kafka") + wire.ident(topic)][number]

    def drop_if_recreated(self, names: bytes, created_wall_us: int) -> None:
        if (old := self.topics.get(names)) and old.created_wall_us != created_wall_us:
            self.topics = {key: topic for key, topic in self.topics.items() if topic is not old}

    def _link(self, number: int, client: asyncio.StreamWriter, server: asyncio.StreamWriter) -> Link:
        if self.is_down:
            raise ConnectionRefusedError
        return _Translation(self, number, client, server)


# ---- frames (src/iggy/commands) ----


def _get(frame: bytearray, at: int, size: int = 8) -> int:
    return int.from_bytes(frame[at : at + size], "little")


def _put(frame: bytearray, at: int, value: int, size: int = 8) -> None:
    frame[at : at + size] = value.to_bytes(size, "little")


def _behind_identifier(frame: bytearray, at: int) -> int:
    return at + 2 + frame[at + 1]


def _options(block: bytearray) -> Options:
    return {key.decode(): value for (_, key), (_, value) in wire.read_tlv(block)}


def _topic_header(frame: bytearray, at: int, is_0_12: bool) -> tuple[str, Options, int]:
    """The name, the options that a client has set, and the header's end."""
    name, at = wire.short_text(frame, at + (32 if is_0_12 else 49))
    derived = wire.options_block(frame, at)[1]
    return name, _options(frame[at + 4 : derived]), wire.options_block(frame, derived)[1]


def _partition_places(frame: bytearray, topic_at: int, is_0_12: bool) -> Iterator[int]:
    at = _topic_header(frame, topic_at, is_0_12)[2]
    while at < len(frame):
        yield at
        at += 64 if is_0_12 else 40
        for _ in ("members", "in_sync") if is_0_12 else ():
            at += 1 + frame[at]


def _log_in(address: str) -> tuple[wire.Connection, bool]:
    """A session, and whether it has protocol 0.12."""
    iggy = wire.Connection(address, seconds=60)
    with contextlib.suppress(wire.Refusal):
        iggy.login(ROOT_USER, ROOT_PASSWORD)
        return iggy, False
    iggy.close()

    iggy = wire.Connection(address, seconds=60)
    about = struct.pack("<I", PROTOCOL_OF_0_10) + wire.name("losses") + wire.name("1")
    login = about + os.urandom(32) + wire.name(ROOT_USER) + wire.name(ROOT_PASSWORD) + bytes(4)
    iggy.session = _get(iggy.call(REGISTER, login, request=0, session=0), 4)
    return iggy, True


def _list_topics(iggy: wire.Connection, is_0_12: bool) -> Iterator[list[bytes]]:
    """For each topic, the four ways in which a request can identify it."""
    streams = iggy.read(GET_STREAMS)
    while streams:
        stream, at = wire.stream_header(streams)
        at = wire.options_block(streams, at)[1] if is_0_12 else at
        streams, topics = streams[at:], iggy.read(GET_STREAM, wire.ident(stream["id"]))[at:]

        while topics:
            name, _, at = _topic_header(topics, 0, is_0_12)
            pairs = itertools.product((stream["name"], stream["id"]), (name, _get(topics, 0, 4)))
            yield [b"".join(map(wire.ident, pair)) for pair in pairs]
            topics = topics[at:]


def _translate_start(frame: bytearray, at: int, partition: Partition) -> None:
    """at: the strategy of a poll, or of a partition in a fetch."""
    if frame[at] == FROM_OFFSET:
        _put(frame, at + 1, partition.stored(_get(frame, at + 1)))
    elif frame[at] == FROM_TIME:
        _put(frame, at + 1, max(_get(frame, at + 1), partition.rollback_wall_us))
    elif frame[at] == FROM_FIRST and partition.lost_count:
        struct.pack_into("<BQ", frame, at, FROM_OFFSET, partition.lost_count)


def _show_last(frame: bytearray, at: int, partition: Partition, messages_count: int) -> None:
    partition.was_written |= messages_count > 0
    _put(frame, at, partition.shown_last(_get(frame, at)))


def _show_batches(frame: bytearray, at: int, end: int, partition: Partition) -> None:
    while at < end:
        _put(frame, at + 8, partition.shown(_get(frame, at + 8)))

        hashed, message = frame[at : at + 40] + frame[at + 48 : at + 52], at + HEADER
        if frame[at + 52]:  # the producer's id, epoch and sequence
            hashed += b"\1" + frame[at + 56 : at + 66] + frame[at + 68 : at + 72]
        for _ in range(_get(frame, at + 48, 4)):
            hashed += frame[message : message + 8]
            message += 48 + _get(frame, message + 32, 4) + _get(frame, message + 36, 4)

        _put(frame, at + 40, wire.xxh3(bytes(hashed)))
        at = message


def _show_send(topic: Topic, frame: bytearray) -> None:
    partition, at = topic[_get(frame, len(frame) - 12, 4)], len(frame) - 8
    partition.was_written = True
    _put(frame, at, max(partition.shown(_get(frame, at)), 0))  # the server confirms the retry of a lost batch


def _show_fetch(topic: Topic, starts: dict[int, int], frame: bytearray) -> None:
    batches = HEADER + 4 + 56 * _get(frame, HEADER, 4)
    for at in range(HEADER + 4, batches, 56):
        number, status, count, next_offset, size = struct.unpack_from("<II8xI24xQI", frame, at)
        if not status:
            _show_last(frame, at + 8, topic[number], count)
            _put(frame, at + 44, topic[number].shown(next_offset - 1) + 1 if count else starts[number])
            _show_batches(frame, batches, batches + size, topic[number])
        batches += size


def _note_offset(topic: Topic, key: bytes, offset: int, frame: bytearray) -> None:
    if not _get(frame, HEADER, 4):  # the number of errors
        topic.offsets[key] = offset


def _show_offset(topic: Topic, key: bytes, frame: bytearray) -> None:
    _show_last(frame, HEADER + 4, topic[_get(frame, HEADER, 4)], 0)
    if key in topic.offsets:
        _put(frame, HEADER + 12, topic.offsets[key])
    elif topic.has_lost_offsets:
        del frame[HEADER:]


Change = Callable[[bytearray], None]


class _Translation(Link):
    def __init__(self, losses: Losses, number: int, client: asyncio.StreamWriter, server: asyncio.StreamWriter):
        super().__init__(losses, number, client, server)
        self.losses, self.is_0_12 = losses, False
        self.changes: dict[int, Change | None] = {}  # of replies, by the request's number

    def on_request(self, frame: bytearray, plan: Plan, draws: list[float]) -> bytearray | None:
        if super().on_request(frame, plan, draws) is None:
            return None

        command, number = _get(frame, 196, 4) if frame[176] == BY_CODE else frame[176], _get(frame, 168)
        if frame[176] == REGISTER or command == BIND_SESSION:
            self.is_0_12 = _get(frame, HEADER, 4) >= PROTOCOL_0_12
        elif command == CREATE_TOPIC:
            self.changes[number] = partial(self._note_creation, frame)
        elif command in (GET_TOPIC, SEND, POLL, DEFERRED_POLL, FETCH, GET_OFFSET, STORE_OFFSET):
            self.changes[number] = self._translate(command, frame)
        return frame

    def on_reply(self, frame: bytearray, plan: Plan, draws: list[float]) -> bytearray:
        name_release(frame, b"0.10.0" if self.is_0_12 else b"0.9.0")
        change = self.changes.pop(_get(frame, 200), None)
        result_bytes_min = 4 if frame[208] == STORE_OFFSET else 16  # errors and empty results are shorter
        if change and frame[60] == REPLY and len(frame) >= HEADER + result_bytes_min:
            change(frame)
            _put(frame, 48, len(frame), 4)
        return super().on_reply(frame, plan, draws)

    def _translate(self, command: int, frame: bytearray) -> Change | None:
        """Changes a request about a topic, and returns the change for its reply."""
        stream = {GET_TOPIC: HEADER, SEND: HEADER + 4}.get(command) or _behind_identifier(frame, HEADER + 1)
        at = _behind_identifier(frame, _behind_identifier(frame, stream))
        names = bytes(frame[stream:at])
        if not (topic := self.losses.topics.get(names)):
            return None

        if command in (GET_TOPIC, SEND):
            return partial(_show_send, topic) if command == SEND else partial(self._show_topic, names)

        if command in (POLL, DEFERRED_POLL):
            partition = topic[_get(frame, at + 1, 4)]
            _translate_start(frame, at + 5, partition)
            return partial(self._show_poll, partition, _get(frame, at + 14, 4) if frame[at + 5] == FROM_LAST else 0)

        if command == FETCH:
            starts = {}
            for place in range(at + 33, len(frame), 33):
                number = _get(frame, place, 4)
                starts[number] = _get(frame, place + 5)
                _translate_start(frame, place + 4, topic[number])
            return partial(_show_fetch, topic, starts)

        key = bytes(frame[HEADER:stream] + frame[at : at + 5])
        if command == STORE_OFFSET:
            return partial(_note_offset, topic, key, _get(frame, at + 5))
        return partial(_show_offset, topic, key)

    def _note_creation(self, request: bytearray, reply: bytearray) -> None:
        stream = bytes(request[HEADER : _behind_identifier(request, HEADER)])
        name, at = wire.short_text(request, HEADER + len(stream) + 4)
        self.losses.options[stream[2:].decode(), name] = _options(request[at:])
        self.losses.drop_if_recreated(stream + wire.ident(name), _get(reply, HEADER + 8))

    def _show_topic(self, names: bytes, frame: bytearray) -> None:
        self.losses.drop_if_recreated(names, _get(frame, HEADER + 4))
        if not (topic := self.losses.topics.get(names)):
            return

        for at in _partition_places(frame, HEADER, self.is_0_12):
            partition, last, count = topic[_get(frame, at, 4)], _get(frame, at + 16), _get(frame, at + 32)
            _show_last(frame, at + 16, partition, count)
            _put(frame, at + 32, min(count, last + 1 - partition.lost_count))

    def _show_poll(self, partition: Partition, last_count: int, frame: bytearray) -> None:
        """last_count: the poll asked for so many last messages. Iggy counts them in offsets, so a gap ends them."""
        _show_last(frame, HEADER + 4, partition, _get(frame, HEADER + 12, 4))
        lowest = partition.stored(_get(frame, HEADER + 4) + 1 - last_count if last_count else 0)
        run_start = max(start for start, _ in partition.runs if start <= lowest)

        at = HEADER + (40 if self.is_0_12 else 16)
        while at < len(frame) and _get(frame, at + 8) < run_start:
            _put(frame, HEADER + 12, _get(frame, HEADER + 12, 4) - _get(frame, at + 48, 4), 4)
            del frame[at : at + _get(frame, at + 32)]
        _show_batches(frame, at, len(frame), partition)
