"""What the clients were told, and what the server may therefore have. This file sends no requests.

A change that was refused or got no answer may have happened or not, until a later answer decides it.
"""

import random
import struct
from dataclasses import dataclass

SENT, WRITTEN, DURABLE = range(3)  # of a batch: it may be stored; it survives a kill; it survives everything
BATCH_OVERHEAD_BYTES = 400  # at most, for each record
COMMIT_LOST = "an acknowledged commit is lost"
RECORDS_LOST = ("acknowledged records are lost", "delivered, but never stored")
NOISE = random.Random(0).randbytes(2 << 20)


class Finding(Exception):
    """The server has broken a promise. Findings of one kind have the same first argument."""

    def __str__(self):
        return ": ".join(self.args)


class Facts:
    """The values that each key may have. None: it has no value."""

    def __init__(self):
        self.values, self.past = {}, {}

    def note(self, key, value, is_acknowledged):
        self.values[key] = {value} if is_acknowledged else self.possible(key) | {value}
        self.past.setdefault(key, {None}).add(value)

    def doubt(self, key):
        """It may have any of its earlier values."""
        self.values[key] = set(self.past[key])

    def possible(self, key):
        return self.values.get(key, {None})

    def compare(self, found, kind, place):
        for key in [*self.values, *found]:
            if found.get(key) not in self.possible(key):
                allowed = ", ".join(sorted(f"{value!r:.40}" for value in self.possible(key)))
                raise Finding(kind, f"{place}: {key} is {found.get(key)!r:.40}, not {allowed}")


@dataclass(eq=False)
class Batch:
    number: int
    records: list  # (key, bytes of the value); None bytes: a tombstone
    time_ms: int
    producer: int | None  # the records of one producer are in the order of their numbers
    floor: int  # its offset is at least this
    is_compressed: bool = False
    state: int = SENT
    offset: int | None = None  # None: unknown

    def __str__(self):
        owner = "" if self.producer is None else f" of producer {self.producer}"
        return f"batch {self.number}{owner} ({self.size()} bytes, offset {self.offset})"

    def size(self):
        return sum(size or 0 for _, size in self.records)

    def record(self, index):
        """(key, value, headers). The header names the record."""
        key, size = self.records[index]
        start = (self.number * 7919 + index * 31) % (1 << 20)
        value = None if size is None else bytes(size) if self.is_compressed else NOISE[start : start + size]
        return key, value, [(b"n", struct.pack(">ii", self.number, index))]


class Partition:
    def __init__(self, topic, index):
        self.topic, self.index = topic, index
        self.batches = {}
        self.durable_end = 0
        self.start_min = self.trimmed_max = 0  # DeleteRecords: acknowledged, and sent
        self.commits = Facts()
        self.lost_start = 0  # corruption has undone deletions up to here, but not all records are back
        self.lost_keys = {}  # the last offset of each key among the records that corruption has taken

    def __str__(self):
        return f"{self.topic.name}/{self.index}"

    def confirm(self):
        """The server has acknowledged something durable in it, so it must go on existing."""
        self.topic.may_be_absent = False
        self.topic.counts = {count for count in self.topic.counts if count > self.index}

    def acknowledge(self, batch, offset, state, is_shaky):
        """offset None: the batch counts as delivered because a later one was acknowledged."""
        if offset is not None:
            is_fixed = batch.state == DURABLE or (batch.state == WRITTEN and not is_shaky)
            if is_fixed and batch.offset not in (None, offset):
                raise Finding("a batch is stored twice", f"{self}: {batch} got offset {offset} when it was repeated")
            if offset < batch.floor:
                raise Finding("an offset is used again", f"{self}: {batch} got {offset}, below {batch.floor}")
            batch.offset = offset

        batch.state = max(batch.state, state)
        if state == DURABLE and offset is not None:
            self.confirm()
            self.durable_end = max(self.durable_end, offset + len(batch.records))
            if not is_shaky:
                self.make_durable(offset)

    def make_durable(self, before):
        for batch in self.batches.values():
            if batch.state == WRITTEN and batch.offset < before:
                batch.state = DURABLE
                self.durable_end = max(self.durable_end, batch.offset + len(batch.records))

    def doubt_unsynced(self):
        for batch in self.batches.values():
            if batch.state == WRITTEN:
                batch.state, batch.offset = SENT, None

    def lose(self, batch, offset):
        batch.state = SENT
        for index, (key, _) in enumerate(batch.records):
            self.lost_keys[key] = max(self.lost_keys.get(key, -1), offset + index)

    def shorten(self, end):
        """The offsets from `end` on may be used again."""
        self.durable_end, self.start_min = min(self.durable_end, end), min(self.start_min, end)

    def move_commits_back(self, end, is_sure=True):
        for group, values in list(self.commits.values.items()):
            for offset, note in [value for value in values if value and value[0] > end]:
                self.commits.note(group, (end, note), False)
                if is_sure:
                    self.commits.values[group].remove((offset, note))

    def compare(self, start, end, records, latest_ms):
        """records: all from start to end. Returns {batch: offset} of those found."""
        if start < self.start_min:
            raise Finding("deleted records are back", f"{self} starts at {start}, not {self.start_min}")
        if end < self.durable_end:
            raise Finding(RECORDS_LOST[0], f"{self} ends at {end}, not {self.durable_end}")

        found = self._identify(records)
        last_of_key = {record.key: record.off for record in records}
        for batch in self.batches.values():
            for index in range(len(batch.records) if batch.state != SENT else 0):
                if (batch, index) not in found and not self._may_be_gone(batch, index, start, last_of_key, latest_ms):
                    kind = RECORDS_LOST[batch.offset is None]
                    raise Finding(kind, f"{self} ({start} to {end}) lacks record {index} of {batch}")
        return {batch: offset - index for (batch, index), offset in found.items()}

    def _identify(self, records):
        found, latest, previous = {}, {}, -1
        for record in records:
            number, index = struct.unpack(">ii", record.hdrs[0][1])
            batch = self.batches.get(number)
            if not batch or (record.key, record.val, record.hdrs) != batch.record(index):
                raise Finding("a record was never sent", f"{self} at {record.off}: it has the number {number}")

            if (batch, index) in found:
                raise Finding("a batch is stored twice", f"{self}: {batch} at {found[batch, index]} and {record.off}")
            if batch.offset not in (None, record.off - index):
                raise Finding("a record has another offset", f"{self}: record {index} of {batch} is at {record.off}")
            if record.off <= previous or (number, index) < latest.get(batch.producer, (0, 0)):
                raise Finding("records are out of order", f"{self}: {batch} at {record.off}")

            found[batch, index] = previous = record.off
            if batch.producer is not None:
                latest[batch.producer] = (number, index)
        return found

    def _may_be_gone(self, batch, index, start, last_of_key, latest_ms):
        """Whether DeleteRecords, retention or compaction was allowed to remove the record."""
        topic, (key, _) = self.topic, batch.records[index]
        offset = (batch.floor if batch.offset is None else batch.offset) + index
        later = (other for other in self.batches.values() if other.offset is None or other.offset >= offset - index)

        if offset < max(start, self.lost_start):
            if offset < self.trimmed_max or batch.time_ms < latest_ms - topic.shortest["retention.ms"]:
                return True
            later = list(later)
            size = sum(other.size() + BATCH_OVERHEAD_BYTES * len(other.records) for other in later)
            if size >= topic.shortest["retention.bytes"]:
                return True

        is_replaced = max(last_of_key.get(key, -1), self.lost_keys.get(key, -1)) > offset
        return topic.may_compact and (is_replaced or any((key, None) in other.records for other in later))


class Topic:
    def __init__(self, name, count, settings, is_acknowledged):
        self.name, self.id = name, None
        self.may_be_absent, self.is_visible = not is_acknowledged, is_acknowledged
        self.counts, self.partitions = {count}, []
        self.resize(count)

        self.settings, self.may_compact = Facts(), False
        self.shortest = {"retention.ms": float("inf"), "retention.bytes": float("inf")}  # that was ever sent
        self.segment_bytes_max = 0 if "segment.bytes" in settings else 1 << 30
        for key, value in settings.items():
            self.configure(key, value, True)

    def resize(self, count):
        self.partitions[count:] = []
        self.partitions += [Partition(self, index) for index in range(len(self.partitions), count)]

    def configure(self, key, value, is_acknowledged):
        self.settings.note(key, value, is_acknowledged)
        self.may_compact |= key == "cleanup.policy" and "compact" in value
        if key == "segment.bytes":
            self.segment_bytes_max = max(self.segment_bytes_max, int(value))
        if key in self.shortest and int(value) >= 0:
            self.shortest[key] = min(self.shortest[key], int(value))


class Model:
    def __init__(self):
        self.topics = {}
        self.unsure = set()  # names of topics about which no answer has promised anything
        self.passwords, self.acls = Facts(), Facts()
        self.numbers = 0

    def next_number(self):
        self.numbers += 1
        return self.numbers

    def visible_topics(self):
        return [topic for _, topic in sorted(self.topics.items()) if topic.is_visible]

    def partitions(self):
        return [partition for topic in self.visible_topics() for partition in topic.partitions]

    def doubt_unsynced(self):
        for partition in self.partitions():
            partition.doubt_unsynced()

    def compare_topics(self, found):
        """found: {name: (id, number of partitions)}"""
        for name in found.keys() - self.topics.keys() - self.unsure:
            raise Finding("a change of the catalog is undone", f"the topic {name} exists")

        for name, topic in self.topics.items():
            if name not in found and not topic.may_be_absent:
                raise Finding("a change of the catalog is undone", f"the topic {name} is gone")
            if name in found and (topic.id not in (None, found[name][0]) or found[name][1] not in topic.counts):
                text = f"the topic {name} is {found[name]}, not {topic.id} with {topic.counts} partitions"
                raise Finding("a change of the catalog is undone", text)

        for name, topic in list(self.topics.items()):
            if name in found:
                topic.id, topic.is_visible = found[name][0], True
                topic.resize(found[name][1])
            elif topic.is_visible:
                del self.topics[name]
                self.unsure.add(name)
