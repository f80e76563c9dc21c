"""A reader of the cluster log, written from docs/internals/CLUSTER_LOG.md and not from the gateway's code."""

import io
import itertools
import re
import struct

from tests.bridge.apache.nodes import PROBE
from tests.support import wire
from tests.support.apache import Apache
from tests.support.gateways import SLOTS, slot_of

STREAM, TOPIC = "kafka.meta", "cluster_log"
HEAD = struct.Struct("<BBiQQqQq")
CLAIM, WRITE = 4, 5
SET, DELETE_KEY, DELETE_GROUP = 1, 2, 3
FIRST = 3
MARK = re.compile(rb"<mark (\d+)>")

# Iggy keeps 64 MiB of a partition. It deletes whole segments, and only from time to time.
PARTITION_BYTES_MAX = 100 << 20


def changes(record):
    """(action, group, key, value) of each."""
    rest = io.BytesIO(record[HEAD.size :])
    while action := rest.read(1):
        yield action[0], *(rest.read(int.from_bytes(rest.read(width), "little")) for width in (2, 2, 4))


class Slot:
    """Gets every record from the first on, before Iggy deletes it."""

    def __init__(self, number):
        self.number, self.partition = number, number + 1
        self.head, self.owner, self.base = None, None, -1  # of the last record that counted
        self.table = {}  # the offset of the record with the value, by (group, key)
        self.first = self.next = self.bytes = self.claims = self.void = 0

    def take(self, offset, record):
        """The writer's node id, or None if the record does not count."""
        where = f"partition {self.partition}, offset {offset}"
        version, kind, node, incarnation, serial, *previous, base = HEAD.unpack_from(record)
        assert version == 1 and kind in (CLAIM, WRITE), where
        self.next, self.bytes = offset + 1, self.bytes + len(record)
        if self.head not in (None, previous):
            self.void += 1
            return None

        assert kind == CLAIM or incarnation == self.owner, f"a deposed gateway's write counts: {where}"
        assert base <= min(self.table.values(), default=base), f"the base leaves out a key: {where}"
        self.head, self.owner, self.base = [offset, (incarnation + serial) % 2**64], incarnation, base
        self.claims += kind == CLAIM

        for action, group, key, _ in changes(record):
            assert not group or slot_of(group.decode()) == self.number, where
            if action == SET:
                self.table[group, key] = offset
            elif action == DELETE_KEY:
                self.table.pop((group, key), None)
            else:
                assert action == DELETE_GROUP, where
                self.table = {place: at for place, at in self.table.items() if place[0] != group}
        return node


class Audit:
    """server: Apache's, or the listener behind the stand-in. Commits are the witness's, named by their offset."""

    def __init__(self, server, ca=None):
        self.ca = ca
        addresses = server.addresses if isinstance(server, Apache) else [server.iggy_address]
        self.addresses = itertools.cycle(addresses)
        self.slots = [Slot(number) for number in range(SLOTS)]
        self.counted = {}  # for each commit, the writer of its first record that counted
        self.fenced = set()  # commits in records that did not count
        self.peak_bytes = 0  # of a partition

    def _read(self, iggy, slot):
        while messages := iggy.poll(STREAM, TOPIC, slot.partition, value=slot.next, count=50)[-1]:
            for message in messages:
                assert message["offset"] == slot.next, f"slot {slot.partition} lacks offset {slot.next}"

                if message["payload"] == PROBE:
                    slot.next += 1
                    continue

                node = slot.take(message["offset"], message["payload"])
                for commit in map(int, MARK.findall(message["payload"])):
                    if node is None:
                        self.fenced.add(commit)
                    else:
                        self.counted.setdefault(commit, node)

    def _check_bounds(self, iggy):
        for number, *_, size, _ in iggy.topic(STREAM, TOPIC)["parts"]:
            assert size <= PARTITION_BYTES_MAX, f"partition {number} of the log has {size} bytes"
            self.peak_bytes = max(self.peak_bytes, size)

        for slot in self.slots:
            for oldest in iggy.poll(STREAM, TOPIC, slot.partition, kind=FIRST, count=1)[-1]:
                slot.first = oldest["offset"]
                assert slot.first <= max(slot.base, 0), f"partition {slot.partition} has lost its base"

    def missing(self, acknowledged, reported):
        """Reads on. Returns those of the commits that have not counted so far, or the error of a node."""
        try:
            with wire.Client(next(self.addresses), 30, self.ca) as iggy:
                for slot in self.slots:
                    self._read(iggy, slot)
                self._check_bounds(iggy)
        except (OSError, wire.Refusal, wire.Silence) as error:
            return repr(error)

        for commit, node in acknowledged.items():
            assert self.counted.get(commit, node) == node, f"gateway {node} did not write its commit {commit}"
        return reported.union(acknowledged).difference(self.counted)

    def __str__(self):
        busiest = max(self.slots, key=lambda slot: slot.bytes)
        return (
            f"{sum(slot.claims for slot in self.slots)} claims; "
            f"{sum(slot.void for slot in self.slots)} records did not count; "
            f"the busiest slot got {busiest.bytes >> 20} MiB, held at most {self.peak_bytes >> 20} MiB, "
            f"and begins at offset {busiest.first}"
        )
