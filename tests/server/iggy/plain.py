"""Short calls on a plain connection to an Iggy server, for tests that need no SDK."""

import contextlib
import os
import struct
import time

from tests.support.permissions import Root
from tests.support.wire import ident, name, tlv, to_partition

BY_OFFSET, BY_TIME, FIRST, LAST, NEXT = range(1, 6)
CREATE_STREAM, CREATE_TOPIC, PURGE_TOPIC, DELETE_SEGMENTS = 128, 132, 135, 138
GET_STREAM, GET_TOPIC = 200, 300
TEXT, U64 = 2, 12
FIRST_PARTITION = to_partition(0)
MIB = 1 << 20


def now_us():
    return time.time_ns() // 1000


def connected(server):
    return contextlib.closing(Root(server.iggy_address).client)


class Topic:
    """A new topic, unless it `exists`. Options are texts or numbers of 64 bits."""

    def __init__(self, client, stream, topic, partitions=1, *, exists=False, **options):
        self.client, self.names, self.place = client, (stream, topic), ident(stream) + ident(topic)
        if exists:
            return

        if not client.read(GET_STREAM, ident(stream)):
            client.call(CREATE_STREAM, name(stream))

        values = ((TEXT, value.encode()) if isinstance(value, str) else (U64, struct.pack("<Q", value)) for value in options.values())
        block = tlv(zip(((TEXT, key.encode()) for key in options), values, strict=True))
        client.call(CREATE_TOPIC, ident(stream) + struct.pack("<I", partitions) + name(topic) + block)

    def send(self, payloads, to=FIRST_PARTITION, origin_us=None):
        """The partition."""
        messages = [(int.from_bytes(os.urandom(16), "little"), origin_us or now_us(), payload, b"") for payload in payloads]
        return struct.unpack_from("<I", self.client.send_messages(*self.names, to, messages), 12)[0]

    def messages(self, how=FIRST, value=0, count=1000, **more):
        return self.client.poll(*self.names, 0, how, value, count, **more)[3]

    def offsets(self, *poll, **more):
        return [message["offset"] for message in self.messages(*poll, **more)]

    def described(self):
        return self.client.topic(*self.names)

    def segments(self):
        """Of partition 0."""
        return self.described()["parts"][0].segments

    def delete_segments(self, count):
        self.client.call(DELETE_SEGMENTS, self.place + struct.pack("<II", 0, count))

    def purge(self):
        self.client.call(PURGE_TOPIC, self.place)
