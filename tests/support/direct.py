"""The topics of an Iggy server, read and changed through Iggy's protocol, without a gateway."""

import collections
import struct

from tests.support.permissions import Root
from tests.support.wire import ident, read_tlv, tlv, to_partition

STREAM = "kafka"
CREATE_TOPIC, DELETE_TOPIC, PURGE_TOPIC, DELETE_SEGMENTS = 132, 134, 135, 138
FROM_OFFSET, FROM_FIRST = 1, 3
RAW, STRING = 1, 2
HEADER_PREFIX = b"kafka.h."

Record = collections.namedtuple("Record", "offset time_ms key value headers")


def record_of(message):
    """The Kafka record of a message, by docs/internals/MAPPING.md. Envelopes and kafka.ts are not decoded."""
    assert message["sum_ok"]
    fields = {key: value for (_, key), (_, value) in read_tlv(message["headers"])}
    assert not fields.keys() & {b"kafka.envelope", b"kafka.ts"}
    value, key, headers = message["payload"], None, list(fields.items())

    if b"kafka.v" in fields:
        key = fields.get(b"kafka.key")
        value = {None: value, b"null": None, b"empty": b""}[fields.get(b"kafka.value")]
        headers = [(k.removeprefix(HEADER_PREFIX), v) for k, v in headers if k.startswith(HEADER_PREFIX)]
    return Record(message["offset"], message["origin"] // 1000, key, value, headers)


class Direct(Root):
    """One connection of the root user. All topics are in the default stream."""

    def read(self, topic, partition, offset=None):
        """The records from this offset on. None: from the first."""
        found = []
        while True:
            kind = FROM_FIRST if offset is None else FROM_OFFSET
            *_, messages = self.client.poll(STREAM, topic, partition, kind, offset or 0, count=1000)
            if not messages:
                return found
            found += map(record_of, messages)
            offset = found[-1].offset + 1

    def write(self, topic, partition, records):
        """One batch of messages as an Iggy client writes them, so without keys. Offsets are ignored."""
        messages = [
            (1, one.time_ms * 1000, one.value, tlv(((STRING, k), (RAW, v)) for k, v in one.headers))
            for one in records
        ]
        self.client.send_messages(STREAM, topic, to_partition(partition), messages)

    def create_topic(self, topic, partitions, is_persisted=True):
        """On Apache's server, a gateway refuses acks=all for a topic that is not persisted."""
        options = [(key, STRING, b"persisted") for key in (b"durability", b"consumer_offset_durability")]
        self.client.create_topic(STREAM, topic, partitions, options * is_persisted)

    def delete_topic(self, topic):
        self.client.call(DELETE_TOPIC, ident(STREAM) + ident(topic))

    def purge(self, topic):
        self.client.call(PURGE_TOPIC, ident(STREAM) + ident(topic))

    def delete_segments(self, topic, partition, count):
        self.client.call(DELETE_SEGMENTS, ident(STREAM) + ident(topic) + struct.pack("<II", partition, count))
