"""Protocol 0.12.2 on a plain socket, for requests that no SDK sends. All are about one topic, "t"."""

import collections
import itertools
import os
import struct

from tests.support import wire
from tests.support.server import ROOT_PASSWORD, ROOT_USER

VERSION = 0x3002
LOGIN, BY_CODE, LOGOUT, CREATE_STREAM, CREATE_TOPIC, CREATE_PARTITIONS = 1, 2, 3, 128, 132, 136
DELETE_TOPIC = 134
SEND, STORE_OFFSET, DELETE_OFFSET = 160, 161, 162
PING, NODES, BIND, POLL, ROUTE, DEFERRED_POLL, CANCEL, FETCH = 1, 12, 15, 100, 105, 106, 108, 109
GET_OFFSET, GET_TOPIC = 120, 300
PRODUCER = 77
NAMES = wire.ident("kafka") + wire.ident("t")

Route = collections.namedtuple("Route", "incarnation metadata_op view partitions replica")
Section = collections.namedtuple("Section", "status offsets")


def refusal(call, *arguments, **named):
    """The error code with which a call ends, or 0."""
    try:
        call(*arguments, **named)
    except wire.Refusal as refused:
        return refused.code
    return 0


def offsets_in(batches):
    messages = wire.read_batches(batches)
    assert all(message["batch_ok"] for message in messages)
    return [message["offset"] for message in messages]


def sections_in(reply):
    found, start = {}, 4 + 56 * struct.unpack_from("<I", reply)[0]
    for partition, status, size in struct.iter_unpack("<II44xI", reply[4:start]):
        found[partition] = Section(status, offsets_in(reply[start : start + size]))
        start += size
    return found


def send_body(partition, payload=b"x", sequence=None, broken=None, count=1):
    """sequence: the messages are from an idempotent producer."""
    batch = bytearray(wire.batch([(1, 1, payload, b"")] * count, 1, broken))
    if sequence is not None:
        struct.pack_into("<B3xQH2xI", batch, 52, 1, PRODUCER, 0, sequence)
        hashed = batch[:40] + batch[48:52] + struct.pack("<BQHI", 1, PRODUCER, 0, sequence)
        hashed += b"".join(batch[at : at + 8] for at in range(256, len(batch), (len(batch) - 256) // count))
        struct.pack_into("<Q", batch, 40, wire.xxh3(hashed))
    target = NAMES + wire.to_partition(partition) + struct.pack("<I", count)
    return struct.pack("<I", len(target)) + target + batch


def offset_body(partition):
    return wire.consumer(7) + NAMES + wire.maybe_partition(partition)


def poll_body(partition, offset=0):
    return offset_body(partition) + struct.pack("<BQIB", 1, offset, 100, 0)


class Raw:
    """A connection. It logs in, or it is bound to the session of `like`."""

    def __init__(self, address, like=None, version=VERSION):
        self.wire = wire.Connection(address, seconds=60)
        self.numbers, self.secret = (like.numbers, like.secret) if like else (itertools.count(1), os.urandom(32))
        self.replies = {}

        about = struct.pack("<I", version) + wire.name("raw") + wire.name("1")
        self.login = about + self.secret + wire.name(ROOT_USER) + wire.name(ROOT_PASSWORD) + bytes(4)
        if like:
            self.wire.client, self.wire.session = like.wire.client, like.wire.session
            identity = self.wire.client.to_bytes(16, "little") + struct.pack("<QQ", self.wire.session, 0)
            self.read(BIND, about + identity + self.secret)
        else:
            self.wire.session = self.log_in()

    def log_in(self):
        return struct.unpack_from("<IQ", self.wire.call(LOGIN, self.login, request=0, session=0))[1]

    def begin(self, operation, body=b"", code=0, number=None, context=(0, 0)):
        """context: incarnation and metadata operation. Returns the request's number."""
        number = number or next(self.numbers)
        frame = bytearray(self.wire.frame(operation, body, code, request=number))
        struct.pack_into("<Q8xQ", frame, 200, *context[:2])
        self.wire.send(frame)
        return number

    def end(self, number):
        while number not in self.replies:
            frame = self.wire.receive()
            self.replies[struct.unpack_from("<Q", frame, 200)[0] or number] = frame  # an eviction has no number
        return self.wire.decode(self.replies.pop(number))

    def call(self, operation, body=b"", **header):
        return self.end(self.begin(operation, body, **header))

    def read(self, code, body=b"", **header):
        return self.call(BY_CODE, body, code=code, **header)

    def create(self, partitions, options=()):
        """options: (key, kind of the value, value) each."""
        block = wire.tlv([((2, key), (kind, value)) for key, kind, value in options])
        self.call(CREATE_TOPIC, wire.ident("kafka") + struct.pack("<I", partitions) + wire.name("t") + block)

    def route(self, partition):
        return Route(*struct.unpack("<QQIIB", self.read(ROUTE, NAMES + struct.pack("<I", partition))))

    def nodes(self):
        """Replica id, whether it is the leader, and status of each."""
        reply, found = self.read(NODES), []
        at = wire.long_text(reply, 0)[1] + 4
        while at < len(reply):
            end = wire.long_text(reply, wire.long_text(reply, at + 1)[1])[1] + 10
            found.append((reply[at], reply[end - 2] == 0, reply[end - 1]))
            at = end
        return found

    def topic(self):
        """The options that were set, and the last offset and the number of messages of partition 0."""
        reply = self.read(GET_TOPIC, NAMES)
        options, at = wire.options_block(reply, wire.short_text(reply, 32)[1])
        counters = struct.unpack_from("<16xQ8xQ", reply, wire.options_block(reply, at)[1])
        return {key.decode(): value for (_, key), (_, value) in options}, counters

    def begin_send(self, partition, number=None, **message):
        return self.begin(SEND, send_body(partition, **message), number=number, context=self.route(partition))

    def send(self, partition, **how):
        """The offset of the message."""
        return int.from_bytes(self.end(self.begin_send(partition, **how))[-8:], "little")

    def poll(self, partition, offset=0):
        return offsets_in(self.read(POLL, poll_body(partition, offset), context=self.route(partition))[40:])

    def deferred_poll(self, partition, offset=0):
        """Without a wait."""
        body = poll_body(partition, offset) + struct.pack("<QIIQ", 0, 1, 1 << 20, 10**6)
        return offsets_in(self.read(DEFERRED_POLL, body, context=self.route(partition))[40:])

    def stamps(self, partition):
        """Producer id and first sequence number of each batch."""
        batches, found = self.read(POLL, poll_body(partition), context=self.route(partition))[40:], []
        while batches:
            size, *stamp = struct.unpack_from("<32xQ16xQ4xI", batches)
            found.append(tuple(stamp))
            batches = batches[size:]
        return found

    def begin_fetch(self, starts, wait_s=0, count=1000, limits=(1 << 20, 1 << 20), incarnation=None):
        """starts: an offset for each partition. limits: bytes of the request, and of each partition."""
        times = wait_s * 10**6, (wait_s + 1) * 10**6
        body = wire.consumer(7) + NAMES + struct.pack("<QQIIIBI", *times, 1, count, limits[0], 0, len(starts))
        for partition, offset in starts.items():
            named = self.route(partition).incarnation if incarnation is None else incarnation
            body += struct.pack("<IBQIQQ", partition, 1, offset, limits[1], named, 0)
        return self.begin(BY_CODE, body, FETCH)

    def fetch(self, starts, **how):
        return sections_in(self.end(self.begin_fetch(starts, **how)))
