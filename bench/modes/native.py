"""bench/run --native: the rates of Apache Iggy's server without a gateway, which are the ceiling of the bridge.

IGGY_SERVER names the server. It has one shard, or SHARDS. The client has
one connection, and one request in flight for each partition. It sends prepared batches and
discards what it polls, so it costs little CPU time. Its messages are those that a gateway makes from
values of 1,000 bytes, and MB/s counts the values. Each run has a new server. There are no goals.

write  For 2 s, with sends of 16, 48 and 80 KB: one, three and five batches of Java's default producer.
       The topic is like a gateway's with TOPIC_DURABILITY=replicated, or with "synced" persisted.
read   Polls of 1 MB read 920 MB from 12 partitions. With "cold", the files first leave the page cache.
"""

import argparse
import contextlib
import itertools
import math
import os
import struct
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compare.command import file_system
from compare.processes import cpu_seconds, drop_from_cache

from tests.support import apache, wire

from .rows import Figures, NothingToMeasure, chosen, column, median, show

VALUE_BYTES, PATIENCE_SECONDS = 1000, 60
SECONDS, QUICK_SECONDS = 2, 0.2
BACKLOG_SENDS = 600  # to each partition, for each second of a run
POLL_MESSAGES = 983  # fill a MiB with their headers

BY_OFFSET = 1
RAW, STRING, U32 = 1, 2, 11  # the kinds of a value

RESPONSE_HEAD = struct.Struct("<48xI148xQ8xI36x")  # size, request number, status
POLL_HEAD = struct.Struct("<12xI")  # the number of messages
TOPIC = wire.ident("bench") + wire.ident("native")


@dataclass(frozen=True)
class Row:
    kind: str
    partitions: int
    messages: int = 64  # in a send

    def __str__(self) -> str:
        sends = f", sends of {self.messages} KB" * self.kind.startswith("write")
        return f"{self.kind}, {self.partitions} partition{'s' * (self.partitions > 1)}{sends}"


WRITES = (("write", 1), ("write", 12), ("write", 100), ("write, synced", 12))
ROWS = [*(Row(*write, messages) for write in WRITES for messages in (16, 48, 80)), Row("read", 12), Row("read, cold", 12)]


class Client:
    """Creates the row's topic."""

    def __init__(self, link: wire.Client, row: Row) -> None:
        self.link, self.row = link, row
        self.room = memoryview(bytearray(4 << 20))

        options = [] if wire.is_0_12(link.protocol) else [(b"messages_required_to_save", U32, struct.pack("<I", 1))]
        options += [(b"durability", STRING, b"persisted")] * row.kind.endswith("synced")
        link.call(wire.CREATE_STREAM, wire.name("bench"))
        link.create_topic("bench", "native", row.partitions, options)

        headers = wire.tlv([((STRING, b"kafka.v"), (RAW, b"\1"))])
        batch = wire.batch([(n + 1, 1, os.urandom(VALUE_BYTES), headers) for n in range(row.messages)], 1)
        places = [TOPIC + wire.to_partition(p) + struct.pack("<I", row.messages) for p in range(row.partitions)]
        self.sends = [struct.pack("<I", len(place)) + place + batch for place in places]

        # Iggy opens the partitions of a new topic after its response, and these calls wait for that.
        for partition, body in enumerate(self.sends):
            link.at_partition("bench", "native", partition, wire.SEND, body)
        self.contexts = [link.context("bench", "native", p) for p in range(row.partitions)]

    def receive(self, size: int) -> memoryview:
        """The bytes are valid until the next call."""
        assert size <= len(self.room)
        done = 0
        while done < size:
            if not (count := self.link.socket.recv_into(self.room[done:size])):
                raise RuntimeError("Iggy has closed the connection")
            done += count
        return self.room

    def exchange(self, operation: int, code: int, lanes: list[Iterator[bytes]], seconds: float = math.inf) -> int:
        """lanes: the requests of each partition. Returns the number of messages."""
        deadline, waiting, messages = time.monotonic() + seconds, {}, 0

        def send_next(partition: int) -> None:
            if time.monotonic() < deadline and (body := next(lanes[partition], None)):
                waiting[number := self.link.number()] = partition
                self.link.socket.sendall(self.link.frame(operation, body, code, number, context=self.contexts[partition]))

        for partition in range(len(lanes)):
            send_next(partition)

        while waiting:
            size, number, status = RESPONSE_HEAD.unpack_from(self.receive(wire.HEADER))
            if status:
                raise RuntimeError(f"Iggy has refused a request with error {status}")

            body = self.receive(size - wire.HEADER)
            messages += self.row.messages if operation == wire.SEND else POLL_HEAD.unpack_from(body)[0]
            send_next(waiting.pop(number))
        return messages


def polls(partition: int, end: int) -> Iterator[bytes]:
    place = wire.consumer(1) + TOPIC + wire.maybe_partition(partition)
    return (place + struct.pack("<BQI?", BY_OFFSET, at, POLL_MESSAGES, False) for at in range(0, end, POLL_MESSAGES))


def measure(row: Row, seconds: float) -> Figures:
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, contextlib.ExitStack() as stack:
        file_system(Path(folder))  # refuses one in memory
        server = apache.Apache(folder)
        stack.callback(server.kill)
        pid = server.start().processes[0].pid

        client = Client(stack.enter_context(wire.Client(server.iggy_address, PATIENCE_SECONDS)), row)

        backlog = round(BACKLOG_SENDS * seconds) * row.kind.startswith("read")
        client.exchange(wire.SEND, 0, [itertools.repeat(body, backlog) for body in client.sends])
        os.sync()
        if row.kind.endswith("cold"):
            drop_from_cache(list(Path(folder).rglob("*.log")))

        began, cpu_before = time.monotonic(), cpu_seconds(pid)
        if backlog:
            count = client.exchange(wire.BY_CODE, wire.POLL, [polls(p, backlog * row.messages) for p in range(row.partitions)])
        else:
            count = client.exchange(wire.SEND, 0, [itertools.repeat(body) for body in client.sends], seconds)
        passed, cpu = time.monotonic() - began, cpu_seconds(pid) - cpu_before

        if count < backlog * row.messages * row.partitions:
            raise RuntimeError("the polls have missed a part of the backlog")
        return {"rate": count * VALUE_BYTES / 1e6 / passed, "cpu": cpu / count * 1e6}


def run(options: argparse.Namespace) -> None:
    if not apache.is_given():
        raise NothingToMeasure("IGGY_SERVER must name Apache Iggy's server")

    seconds = QUICK_SECONDS if options.quick else SECONDS
    for row in chosen(ROWS, options.only):
        runs = [measure(row, seconds) for _ in range(options.repeats)]
        show(str(row), column(runs, "rate"), "MB/s", f"Iggy's CPU {median(runs, 'cpu'):.2f} µs for a record")
