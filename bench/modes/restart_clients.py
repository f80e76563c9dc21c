"""The producers and groups of restart.py, whose method describes them."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from typing import Any

from compare.processes import wait_until
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.support.kwire import Conn, mktopic

TOPIC, PARTITIONS = "aged", range(2)
PATIENCE_SECONDS = 300

MEGABYTE = 4 * [os.urandom(size) for size in 100 * [100] + 40 * [1000] + 10 * [10_000] + [100_000]]
ONE_RECORD = [b"one record"]


class Clients:
    """Creates the topic with size_mb in each partition, and the clients that outlive the restart. The stack
    closes the consumers. A client that fails or stalls raises RuntimeError."""

    def __init__(self, stack: contextlib.ExitStack, bootstrap: str, size_mb: int) -> None:
        self.stack = stack
        self.settings: dict[str, Any] = {"bootstrap.servers": bootstrap, "log_level": 0}
        self.ends = dict.fromkeys(PARTITIONS, 0)
        with Conn(bootstrap, timeout=PATIENCE_SECONDS) as conn:
            if error := mktopic(conn, TOPIC, len(PARTITIONS)):
                raise RuntimeError(f"can't create the topic: {error}")

        self.idle_producer, self.old_producer, filler = (self._producer() for _ in range(3))
        self._write(self.idle_producer, ONE_RECORD)
        for _ in range(size_mb - 1):
            self._write(filler, MEGABYTE)

        self.old_member = self._member("old")
        self._write(self.old_producer, ONE_RECORD)
        self._write(filler, MEGABYTE)
        self._read(self.old_member)

    def resume(self) -> Iterator[str]:
        """After the restart. Yields the name of each step when it is done."""
        yield "start"

        producers = {"new": self._producer(), "old": self.old_producer, "idle": self.idle_producer}
        for name, producer in producers.items():
            self._write(producer, ONE_RECORD)
            yield f"{name} producer"

        self._read(self.old_member)
        yield "old group"

        member = self._member("new")
        self._write(producers["new"], ONE_RECORD)
        self._read(member)
        yield "new group"

    def _producer(self) -> Producer:
        return Producer(self.settings | {"enable.idempotence": True})

    def _write(self, producer: Producer, values: Sequence[bytes]) -> None:
        """To each partition. The offsets show that no record was lost or stored twice."""

        def note(error: Any, record: Any) -> None:
            end = self.ends[record.partition()]
            if error or record.offset() != end:
                raise RuntimeError(f"the record for offset {end} has got {error or record.offset()}")
            self.ends[record.partition()] += 1

        for partition in PARTITIONS:
            for value in values:
                producer.produce(TOPIC, value, partition=partition, on_delivery=note)
        if producer.flush(PATIENCE_SECONDS):
            raise RuntimeError("a producer gets no acknowledgement")

    def _member(self, group: str) -> Consumer:
        """Returns when it has fetched at the end of each partition."""
        member = Consumer(self.settings | {"group.id": group})
        self.stack.callback(member.close)
        member.subscribe([TOPIC])

        def has_fetched() -> bool:
            member.poll(0.01)
            seen = {one.partition: member.get_watermark_offsets(one, cached=True)[1] for one in member.assignment()}
            return seen == self.ends

        wait_until(f"the group {group} fetches", has_fetched, PATIENCE_SECONDS, pause=0)
        return member

    def _read(self, member: Consumer) -> None:
        """To the end, with a commit. That fails until a member from before the restart has joined again."""
        ends = [TopicPartition(TOPIC, *end) for end in self.ends.items()]
        reached: dict[int | None, int] = {}

        def has_committed() -> bool:
            records = member.consume(10_000, 0.1)
            reached.update((one.partition(), (one.offset() or 0) + 1) for one in records if not one.error())
            if reached != self.ends:
                return False

            with contextlib.suppress(KafkaException):
                return not any(one.error for one in member.commit(offsets=ends, asynchronous=False))
            return False

        wait_until("a group reads and commits", has_committed, PATIENCE_SECONDS, pause=0)
