"""Iggy 0.10 without a gateway: the stand-in or Apache's server, behind one set of methods.

The stand-in needs a control for what the real server does by itself, such as a replay. Only this file differs
between the two. A test asserts the same on both.
"""

import base64
import contextlib
import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Self

from tests.support import wire
from tests.support.bridge import STANDINS, Bridge
from tests.support.wait import wait_until
from tests.support.wire import IN_DOUBT, NOT_EXECUTED, Session, refusal

MIB = 1 << 20
NO_OFFSET = 3021  # the error for the deletion of an offset that is not stored
EXTERNAL_GROUP = 3  # a kind of consumer
STRING, U32, U64 = 2, 11, 12  # kinds of an option's value
PERSISTED = [(b"durability", STRING, b"persisted"), (b"consumer_offset_durability", STRING, b"persisted")]
SMALL_SEGMENTS = (b"segment_size", U64, struct.pack("<Q", MIB))

SHARDED = "apache-2-shards-encrypted"
ENCRYPTION = ["encryption.enabled = true", f'encryption.key = "{base64.b64encode(bytes(range(32))).decode()}"']


class Topic(wire.Topic):
    """Also the offsets of external groups, which are those of the bridge."""

    def create_loaded(self, partitions: int, options: list = PERSISTED) -> Self:
        self.create(partitions, options)
        return self.loaded()

    def loaded(self) -> Self:
        """Waits until all partitions take writes. Only for a single node."""
        for partition in range(self.described()["partitions"]):
            wait_until(lambda number=partition: self.probe(number) == NO_OFFSET, "a partition that takes writes")
        return self

    def probe(self, partition: int) -> int:
        """The error for the deletion of an offset that nobody stores."""
        return refusal(self.session.delete_offset, *self.names, partition, wire.consumer(99))

    def create_group(self, group: str = "g") -> None:
        self.session.call(wire.CREATE_GROUP, self.place + wire.name(group))

    def commit(self, partition: int, offset: int, group: str = "g") -> None:
        self.session.store_offset(*self.names, partition, offset, wire.consumer(group, EXTERNAL_GROUP))

    def committed(self, partition: int, group: str = "g") -> int | None:
        found = self.session.get_offset(*self.names, partition, wire.consumer(group, EXTERNAL_GROUP))
        return found and found[2]

    def counters(self, partition: int) -> tuple[int, int]:
        """The last offset and the number of messages."""
        found = self.described()["parts"][partition]
        return found.last_offset, found.messages

    def listed(self) -> dict[str, Any]:
        """The first entry of GetTopics."""
        return wire.topic_header(self.session.read(wire.GET_TOPICS, wire.ident("kafka")), 4, self.session.protocol)[0]

    def delete(self) -> None:
        number = self.session.number()
        delete = (self.session.call, wire.DELETE_TOPIC, self.place)
        wait_until(lambda: refusal(*delete, number=number) == 0, "the deletion")

    def refusals(self, context: tuple[int, ...]) -> set[int]:
        """The results of all kinds of requests to partition 0."""
        offset, poll = self.offset_body(0), self.poll_body(0)
        requests = [
            (wire.SEND, self.send_body(0), 0),
            (wire.STORE_OFFSET, offset + struct.pack("<QB", 0, 1), 0),
            (wire.BY_CODE, offset, wire.GET_OFFSET),
            (wire.DELETE_OFFSET, offset + b"\1", 0),
            (wire.BY_CODE, poll, wire.POLL),
            (wire.BY_CODE, poll + struct.pack("<QIIQ", 0, 1, 9999, 10**6), wire.DEFERRED_POLL),
        ]
        return {refusal(self.session.call, *request, context=context) for request in requests}


def settled[T](call: Callable[[], T]) -> T:
    """Repeats a call while a server that starts, or has an election, refuses it. The port of a killed server can
    still accept a connection."""

    def attempt() -> list[T]:
        try:
            return [call()]
        except wire.Refusal as refused:
            if refused.code not in (IN_DOUBT, NOT_EXECUTED):
                raise
            return []
        except ConnectionError:
            return []

    return wait_until(attempt, "a call that is not refused")[0]


class Iggy(Bridge):
    """kind: one of STANDINS or APACHE_NODES, or SHARDED. places: of the table of sessions. has_short_lease: a session
    ends after a silence of a few seconds. A test sets `invalid` to the number of its invalid requests."""

    def __init__(self, kind: str, folder: Path, places: int = 8192, has_short_lease: bool = False) -> None:
        self.is_real, self.places, self.has_short_lease = kind not in STANDINS, places, has_short_lease
        self.sessions: list[Session] = []
        self.invalid = 0

        config = [f"metadata.clients_table_max = {places}"]
        if has_short_lease:
            config += ['heartbeat.interval = "6417ms"', 'consumer_group.heartbeat_interval = "500ms"']
        settings = {"cleaner": "1 s", "config": config} if self.is_real else {"FSYNC": "never"}
        if kind == SHARDED:
            kind, settings = "apache", settings | {"shards": 2, "config": config + ENCRYPTION}
        super().__init__(kind, str(folder), server_settings=settings, crash_rules=kind == "node")

    def _start_gateway(self) -> None:
        self.addresses = self.server.addresses if self.is_real else self.cluster.addresses
        self.shards = self.server.shards if self.is_real else 1
        if not self.is_real:
            self.cluster.limit_sessions(self.places)
            self.cluster.lease(8000 if self.has_short_lease else 36_000)

    def _close_proxy(self) -> None:
        for session in self.sessions:
            session.close()
        with contextlib.ExitStack() as stack:
            stack.callback(super()._close_proxy)
            if not self.is_real:
                self.cluster.close(self.invalid)

    def attempt(self, node: int = 0, **how: Any) -> Session:
        """One attempt at a login or a binding."""
        self.sessions.append(Session(self.addresses[node], **how))
        return self.sessions[-1]

    def session(self, node: int = 0, **how: Any) -> Session:
        return settled(lambda: self.attempt(node, **how))

    def topic(self, name: str = "t", **how: Any) -> Topic:
        """On a new connection, which has a new session unless it is `like` another. It creates the stream."""
        session = self.session(**how)
        if not session.stream("kafka"):
            session.call(wire.CREATE_STREAM, wire.name("kafka"))
        return Topic(session, name)

    def restart(self) -> None:
        """A graceful one."""
        if self.is_real:
            self.server.stop()
            self.server.start()
        else:
            with self.cluster.restart():
                pass

    def fill_log(self, topic: Topic, end: int) -> None:
        """Partition 0 gets so many messages, and the group commits them. Only the real server needs many writes for a
        long replay."""
        step = 1 if self.is_real else end
        for offset in range(step, end + 1, step):
            topic.send(0, count=step)
            topic.commit(0, offset)

    @contextlib.contextmanager
    def replaying(self) -> Iterator[None]:
        """Restarts the node. The topic "t" replays its log during the block, on the real server only as long as it needs."""
        self.restart()
        if not self.is_real:
            self.cluster.replay("t", end=1, offset=0)
        yield
        if not self.is_real:
            self.cluster.end_replay("t")

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Node 0 executes nothing during the block."""
        if self.is_real:
            self.server.pause(0)
        else:
            self.cluster.hang(0, failover=False)
        yield
        (self.server.resume if self.is_real else self.cluster.start)(0)

    def stop_node(self, node: int) -> None:
        (self.server.kill if self.is_real else self.cluster.stop)(node)

    def let_expire(self) -> None:
        """All messages of the topic "t" are in closed segments, and older than its message_expiry."""
        if not self.is_real:
            self.cluster.expire("t")

    @contextlib.contextmanager
    def slow_retirement(self) -> Iterator[None]:
        """The real server retires an ended session only at its next round, so a test can be faster."""
        if not self.is_real:
            self.cluster.hold_retirement()
        yield
        if not self.is_real:
            self.cluster.hold_retirement(False)

    def corrupt(self, offset: int) -> None:
        """Flips a bit in this message of partition 0 of "t". Each batch has one message, and all have the same size."""
        if not self.is_real:
            self.cluster.disk_fault("t", 0, True, range(offset, offset + 1))
            return

        (segment,) = self.server.folder.glob("data-0/streams/*/topics/*/partitions/0/*.log")
        with segment.open("r+b") as file:
            data = file.read()
            last = (offset + 1) * struct.unpack_from("<Q", data, 32)[0] - 1
            file.seek(last)
            file.write(bytes([data[last] ^ 1]))
