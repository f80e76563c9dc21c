"""The tests' Iggy client, for protocols 0.11 and 0.12. It shares no code with the product.

    Connection  frames on one socket. Its own calls have protocol 0.11
    Session     a Connection that is logged in with the server's protocol. Each call is one attempt at that node
    Client      a Session that repeats what Iggy has refused for the moment, and finds the leader and the primaries
    Topic       requests about one topic on a Session, also those that no SDK sends
"""

import collections
import contextlib
import itertools
import os
import socket
import ssl
import struct
import time

import xxhash

from tests.support.server import ROOT_PASSWORD, ROOT_USER

HEADER = 256
VERSION = 11264  # 0.11.0
VERSION_0_12 = 0x3002  # 0.12.2, that of Iggy 0.10.0

# Operations. With BY_CODE, one of the codes below names the request.
LOGIN, BY_CODE, LOGOUT = 1, 2, 3
CREATE_STREAM, DELETE_STREAM, CREATE_TOPIC, DELETE_TOPIC = 128, 130, 132, 134
CREATE_PARTITIONS, DELETE_SEGMENTS, CREATE_GROUP, DELETE_GROUP, UPDATE_RESOURCE = 136, 138, 139, 140, 150
SEND, STORE_OFFSET, DELETE_OFFSET = 160, 161, 162

PING, NODES, BIND, POLL, ROUTE, DEFERRED_POLL, CANCEL, FETCH = 1, 12, 15, 100, 105, 106, 108, 109
GET_OFFSET, GET_STREAM, GET_STREAMS, GET_TOPIC, GET_TOPICS = 120, 200, 201, 300, 301

IN_DOUBT, NOT_EXECUTED = 57, 58  # errors
INCOMPATIBLE_PROTOCOL = 14  # the reason of an eviction
PRODUCER = 77  # the id in batches that have a sequence number

xxh3 = xxhash.xxh3_64_intdigest


def xxh32(data):
    return xxhash.xxh32_intdigest(data, 0)


# ---- primitives ----


def name(text):
    data = text.encode() if isinstance(text, str) else text
    return bytes([len(data)]) + data


def ident(value):
    if isinstance(value, int):
        return b"\x01\x04" + struct.pack("<I", value)
    data = value.encode()
    return bytes([2, len(data)]) + data


def consumer(value, kind=1):
    return bytes([kind]) + ident(value)


def maybe_partition(partition):
    return b"\0" * 5 if partition is None else b"\x01" + struct.pack("<I", partition)


def to_partition(partition):
    return b"\x02\x04" + struct.pack("<I", partition)


BALANCED = b"\x01\x00"


def by_key(key):
    return bytes([3, len(key)]) + key


def tlv(pairs):
    out = b""
    for pair in pairs:
        for kind, data in pair:
            out += struct.pack("<BI", kind, len(data)) + data
    return out


def read_tlv(data):
    fields, at = [], 0
    while at < len(data):
        kind, length = struct.unpack_from("<BI", data, at)
        fields.append((kind, bytes(data[at + 5 : at + 5 + length])))
        at += 5 + length
    return list(zip(fields[0::2], fields[1::2]))


# ---- batches ----


def batch(messages, origin, broken=None):
    """messages: (id, origin time in us, payload, user headers as bytes) each. broken: "message" or "batch" has a wrong checksum."""
    frames, sums = bytearray(), bytearray()
    for delta, (identity, time_us, payload, headers) in enumerate(messages):
        rest = identity.to_bytes(16, "little") + struct.pack("<IIIIQ", delta, time_us - origin, len(headers), len(payload), 0) + payload + headers
        checksum = b"\1" * 8 if broken == "message" else struct.pack("<Q", xxh3(rest))
        frames += checksum + rest
        sums += checksum
    length = HEADER + len(frames)
    hashed = struct.pack("<QQQQQI", 0, 0, 0, origin, length, len(messages))
    checksum = xxh3(hashed + sums) ^ (broken == "batch")
    return struct.pack("<QQQQQQI", 0, 0, 0, origin, length, checksum, len(messages)).ljust(HEADER, b"\0") + frames


def stamped(data, producer, sequence, epoch=0):
    """A result of batch() as an idempotent producer sends it."""
    data, sums, at = bytearray(data), b"", HEADER
    while at < len(data):
        sums += data[at : at + 8]
        at += 48 + sum(struct.unpack_from("<II", data, at + 32))

    struct.pack_into("<B3xQH2xI", data, 52, 1, producer, epoch, sequence)
    hashed = data[:40] + data[48:52] + struct.pack("<BQHI", 1, producer, epoch, sequence) + sums
    struct.pack_into("<Q", data, 40, xxh3(hashed))
    return bytes(data)


def read_batches(data):
    """Messages as dicts; batch_ok: the batch's checksum, count and length are right."""
    out, start = [], 0
    while start < len(data):
        partition, base, stored, origin, length, checksum, count = struct.unpack_from("<QQQQQQI", data, start)
        at, sums, messages = start + HEADER, b"", []
        if data[start + 52]:  # the checksum covers a producer's id, epoch and sequence
            sums = struct.pack("<BQHI", *struct.unpack_from("<B3xQH2xI", data, start + 52))
        while at < start + length:
            (own,) = struct.unpack_from("<Q", data, at)
            identity = int.from_bytes(data[at + 8 : at + 24], "little")
            delta, time_delta, headers, payload, _ = struct.unpack_from("<IIIIQ", data, at + 24)
            end = at + 48 + payload + headers
            messages.append(
                {
                    "offset": base + delta,
                    "stored": stored,
                    "origin": origin + time_delta,
                    "id": identity,
                    "payload": data[at + 48 : at + 48 + payload],
                    "headers": data[at + 48 + payload : end],
                    "sum_ok": xxh3(data[at + 8 : end]) == own,
                    "delta": delta,
                    "base": base,
                    "count": count,
                }
            )
            sums += data[at : at + 8]
            at = end
        good = xxh3(struct.pack("<QQQQQI", partition, base, stored, origin, length, count) + sums) == checksum
        for message in messages:
            message["batch_ok"] = good and len(messages) == count and at == start + length
        out += messages
        start += length
    return out


# ---- answers ----


def options_block(data, at):
    (length,) = struct.unpack_from("<I", data, at)
    return read_tlv(data[at + 4 : at + 4 + length]), at + 4 + length


def short_text(data, at):
    return data[at + 1 : at + 1 + data[at]].decode(), at + 1 + data[at]


def long_text(data, at):
    (length,) = struct.unpack_from("<I", data, at)
    return data[at + 4 : at + 4 + length].decode(), at + 4 + length


def is_0_12(version):
    return version >> 10 >= 12


def stream_header(data, at=0, version=VERSION):
    number, _, topics, size, messages = struct.unpack_from("<IQIQQ", data, at)
    text, at = short_text(data, at + 32)
    _, at = options_block(data, at)
    if is_0_12(version):
        _, at = options_block(data, at)
    return {"id": number, "topics": topics, "size": size, "messages": messages, "name": text}, at


def topic_header(data, at=0, version=VERSION):
    """options: {key: bytes} of the explicit and the derived options together."""
    layout = struct.Struct("<IQIQQ" if is_0_12(version) else "<IQIQxQQQ")
    number, _, partitions, *limits, size, messages = layout.unpack_from(data, at)
    text, at = short_text(data, at + layout.size)
    explicit, at = options_block(data, at)
    derived, at = options_block(data, at)

    options = {key.decode(): value for (_, key), (_, value) in derived + explicit}
    expiry, most = limits or (int.from_bytes(options.get(key, b""), "little") for key in ("message_expiry", "max_topic_size"))
    topic = {"id": number, "partitions": partitions, "expiry": expiry, "max": most, "size": size, "messages": messages, "name": text}
    return topic | {"explicit": explicit, "derived": derived, "options": options}, at


class Partition(collections.namedtuple("Partition", "id created segments last_offset size messages")):
    """With protocol 0.12 it also has `members` and `in_sync`: sets of replica ids."""


Route = collections.namedtuple("Route", "incarnation metadata_op view partitions replica")
Node = collections.namedtuple("Node", "replica is_leader status address")
Section = collections.namedtuple("Section", "status offsets")


def partition_list(data, at, count, version=VERSION):
    found = []
    for _ in range(count):
        found.append(Partition(*struct.unpack_from("<IQIQQQ", data, at)))
        at += 40
        if is_0_12(version):
            at += 24  # the context
            for field in ("members", "in_sync"):
                setattr(found[-1], field, set(data[at + 1 : at + 1 + data[at]]))
                at += 1 + data[at]
    return found, at


def offsets_in(batches):
    messages = read_batches(batches)
    assert all(message["batch_ok"] for message in messages)
    return [message["offset"] for message in messages]


def sections_in(reply):
    """{partition: Section} of the reply to a fetch."""
    found, start = {}, 4 + 56 * struct.unpack_from("<I", reply)[0]
    for partition, status, size in struct.iter_unpack("<II44xI", reply[4:start]):
        found[partition] = Section(status, offsets_in(reply[start : start + size]))
        start += size
    return found


# ---- connection ----


class Refusal(Exception):
    """how: status, result, eviction or command; code: its number."""

    def __init__(self, how, code):
        self.how, self.code = how, code
        super().__init__(f"{how} {code}")


class Silence(Exception):
    pass


def refusal(call, *arguments, **named):
    """The error code with which a call ends, or 0."""
    try:
        call(*arguments, **named)
    except Refusal as refused:
        return refused.code
    return 0


FRAMED = set(range(64, 138)) | set(range(139, 151)) | {161, 162}  # operations whose answer begins with a result section


class Connection:
    def __init__(self, address, seconds=5.0, source=None, ca=None):
        """source: the IP address to connect from. ca: TLS with these roots, as localhost."""
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=seconds, source_address=(source, 0) if source else None)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if ca:
            self.socket = ssl.create_default_context(cafile=ca).wrap_socket(self.socket, server_hostname="localhost")
        self.client = int.from_bytes(os.urandom(16), "little") | 1
        self.session, self.next, self.seconds = 0, 1, seconds
        self.protocol = VERSION  # of the calls below

    def frame(self, operation, body=b"", code=0, request=None, session=None, checksum=0, client=None, command=5, size=None, context=(0, 0)):
        """context: the partition's incarnation and a metadata operation, as a Route begins."""
        header = bytearray(HEADER)
        struct.pack_into("<I", header, 48, HEADER + len(body) if size is None else size)
        header[60] = command
        header[128:144] = (self.client if client is None else client).to_bytes(16, "little")
        header[144:160] = checksum.to_bytes(16, "little")
        struct.pack_into("<Q", header, 168, request)
        header[176] = operation
        struct.pack_into("<Q", header, 184, self.session if session is None else session)
        struct.pack_into("<IQ8xQ", header, 196, code, *context[:2])
        return bytes(header) + body

    def send(self, data):
        self.socket.sendall(data)

    def receive(self, seconds=None):
        self.socket.settimeout(seconds or self.seconds)
        data, want = bytearray(), HEADER
        try:
            while len(data) < want:
                some = self.socket.recv(want - len(data))
                if not some:
                    raise ConnectionError("closed")
                data += some
                if len(data) == HEADER:
                    (want,) = struct.unpack_from("<I", data, 48)
        except socket.timeout:
            raise Silence() from None
        return bytes(data)

    @staticmethod
    def decode(frame):
        """The payload; raises Refusal."""
        if frame[60] == 13:
            raise Refusal("eviction", frame[255])
        if frame[60] != 8:
            raise Refusal("command", frame[60])
        (status,) = struct.unpack_from("<I", frame, 216)
        body, operation = frame[HEADER:], frame[208]
        if status:
            if body:
                raise Refusal("status with a body", status)
            raise Refusal("status", status)
        if operation in FRAMED or (operation == 1 and body):
            (entries,) = struct.unpack_from("<I", body)
            if entries:
                raise Refusal("result", struct.unpack_from("<I", body, 8)[0])
            return body[4:]
        return body

    def number(self):
        self.next += 1
        return self.next - 1

    def call(self, operation, body=b"", code=0, seconds=None, **header):
        header.setdefault("request", self.next if operation == 2 else self.number())
        self.send(self.frame(operation, body, code, **header))
        self.last = self.receive(seconds)
        return self.decode(self.last)

    def read(self, code, body=b"", **header):
        return self.call(2, body, code, **header)

    def login(self, user, password, version=VERSION, token=None, **header):
        body = struct.pack("<I", version) + name("probe") + name("1")
        body += (name(token) if token else name(user) + name(password)) + struct.pack("<I", 0)
        answer = self.call(1, body, request=0, session=0, **header)
        self.user, self.session, self.version = struct.unpack_from("<IQI", answer)
        return answer

    def at_partition(self, _stream, _topic, _partition, operation, body, code=0, **header):
        """A call that one partition executes."""
        return self.call(operation, body, code, **header)

    def send_messages(self, stream, topic, to, messages, broken=None, **header):
        origin = min(message[1] for message in messages)
        place = ident(stream) + ident(topic) + to + struct.pack("<I", len(messages))
        partition = int.from_bytes(to[2:], "little") if to[0] == 2 else None
        body = struct.pack("<I", len(place)) + place + batch(messages, origin, broken)
        return self.at_partition(stream, topic, partition, SEND, body, **header)

    def poll(self, stream, topic, partition, kind=1, value=0, count=10, commit=0, who=None):
        body = (who or consumer(7)) + ident(stream) + ident(topic) + maybe_partition(partition)
        body += struct.pack("<BQIB", kind, value, count, commit)
        answer = self.at_partition(stream, topic, partition, BY_CODE, body, POLL)
        partition, current, count = struct.unpack_from("<IQI", answer)
        return partition, current, count, read_batches(answer[40 if is_0_12(self.protocol) else 16 :])

    def store_offset(self, stream, topic, partition, offset, who=None, ack=1):
        place = (who or consumer(7)) + ident(stream) + ident(topic) + maybe_partition(partition)
        return self.at_partition(stream, topic, partition, STORE_OFFSET, place + struct.pack("<QB", offset, ack))

    def delete_offset(self, stream, topic, partition, who=None, ack=1):
        place = (who or consumer(7)) + ident(stream) + ident(topic) + maybe_partition(partition)
        return self.at_partition(stream, topic, partition, DELETE_OFFSET, place + bytes([ack]))

    def get_offset(self, stream, topic, partition, who=None):
        place = (who or consumer(7)) + ident(stream) + ident(topic) + maybe_partition(partition)
        answer = self.at_partition(stream, topic, partition, BY_CODE, place, GET_OFFSET)
        return struct.unpack("<IQQ", answer) if answer else None

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Session(Connection):
    """It logs in, or with `like` it joins the session of that Session. Without `version`, it offers the protocol
    `first`, and then one that a refusal names. `protocol` is the result, and `release` the server's release."""

    def __init__(self, address, seconds=60.0, ca=None, *, user=ROOT_USER, password=ROOT_PASSWORD, version=None, first=VERSION_0_12, like=None):
        self.address, self.ca, self.credentials, self.replies = address, ca, (user, password), {}
        self.numbers, self.secret = (like.numbers, like.secret) if like else (itertools.count(1), os.urandom(32))
        try:
            self._open(seconds, version or (like.protocol if like else first), like)
        except Refusal as refused:
            if version or (refused.how, refused.code) != ("eviction", INCOMPATIBLE_PROTOCOL):
                raise
            newest, oldest = struct.unpack_from("<II", self.last, 144)
            self._open(seconds, VERSION_0_12 if oldest <= VERSION_0_12 <= newest else newest, like)

    def _open(self, seconds, protocol, like):
        super().__init__(self.address, seconds, ca=self.ca)
        self.protocol = protocol
        try:
            if like and is_0_12(protocol):
                self.client, self.session = like.client, like.session
                identity = self.client.to_bytes(16, "little") + struct.pack("<QQ", self.session, 0)
                self.read(BIND, self._about() + identity + self.secret)
            else:
                self.session = self.log_in()
        except BaseException:
            self.socket.close()
            raise

    def _about(self):
        return struct.pack("<I", self.protocol) + name("probe") + name("1")

    def login_body(self):
        secret = self.secret if is_0_12(self.protocol) else b""
        return self._about() + secret + b"".join(map(name, self.credentials)) + bytes(4)

    def log_in(self):
        """Sends the login, also for a second time. Returns the session's number."""
        answer = Connection.call(self, LOGIN, self.login_body(), request=0, session=0)
        self.user, session, self.version = struct.unpack_from("<IQI", answer)
        self.release, _ = short_text(answer, 16)
        return session

    def number(self):
        return next(self.numbers)

    def begin(self, operation, body=b"", code=0, number=None, **header):
        """Returns the request's number, for end()."""
        number = number or self.number()
        self.send(self.frame(operation, body, code, request=number, **header))
        return number

    def end(self, number, seconds=None):
        while number not in self.replies:
            frame = self.receive(seconds)
            self.replies[struct.unpack_from("<Q", frame, 200)[0] or number] = frame  # an eviction has no number

        self.last = self.replies.pop(number)
        return self.decode(self.last)

    def call(self, operation, body=b"", code=0, seconds=None, **header):
        return self.end(self.begin(operation, body, code, **header), seconds)

    def route(self, stream, topic, partition):
        """Only with protocol 0.12."""
        reply = Session.call(self, BY_CODE, ident(stream) + ident(topic) + struct.pack("<I", partition), ROUTE)
        return Route(*struct.unpack("<QQIIB", reply))

    def context(self, stream, topic, partition):
        return self.route(stream, topic, partition) if is_0_12(self.protocol) and partition is not None else (0, 0)

    def at_partition(self, stream, topic, partition, operation, body, code=0, **header):
        return self.call(operation, body, code, context=self.context(stream, topic, partition), **header)

    def nodes(self):
        """Each Node that this one lists."""
        reply, found = Session.call(self, BY_CODE, code=NODES), []
        at = long_text(reply, 0)[1] + 4
        while at < len(reply):
            replica = reply[at] if is_0_12(self.protocol) else len(found)
            _, at = long_text(reply, at + is_0_12(self.protocol))
            host, at = long_text(reply, at)
            port, role, status = struct.unpack_from("<H6xBB", reply, at)
            found.append(Node(replica, role == 0, status, f"{host}:{port}"))
            at += 10
        return found

    def stream(self, stream):
        """As stream_header(), or None."""
        reply = self.read(GET_STREAM, ident(stream))
        return stream_header(reply, 0, self.protocol)[0] if reply else None

    def topic(self, stream, topic):
        """As topic_header(), with a Partition for each in `parts`, or None."""
        if not (reply := self.read(GET_TOPIC, ident(stream) + ident(topic))):
            return None
        found, at = topic_header(reply, 0, self.protocol)
        return found | {"parts": partition_list(reply, at, found["partitions"], self.protocol)[0]}

    def in_sync(self, stream, topic):
        """For each partition: (its members, those in sync), as sets of nodes. Only with protocol 0.12."""
        reply, found = self.read(GET_TOPIC, ident(stream) + ident(topic)), []
        header, at = topic_header(reply, 0, self.protocol)
        for _ in range(header["partitions"]):
            members = at + 64
            in_sync = members + 1 + reply[members]
            at = in_sync + 1 + reply[in_sync]
            found.append((set(reply[members + 1 : in_sync]), set(reply[in_sync + 1 : at])))
        return found

    def create_topic(self, stream, topic, partitions=1, options=()):
        """options: (key, kind of the value, value) each."""
        block = tlv([((2, key), (kind, value)) for key, kind, value in options])
        self.call(CREATE_TOPIC, ident(stream) + struct.pack("<I", partitions) + name(topic) + block)


class Client(Session):
    """A call ends with NOT_EXECUTED or IN_DOUBT only after `seconds`. Until then, it is repeated with the same number,
    at the node that the route names, or at the nodes in turn. No connection is opened again after a restart."""

    def __init__(self, *arguments, **named):
        self.others = {}
        super().__init__(*arguments, **named)

    def log_in(self):
        return self._repeat(lambda _: Session.log_in(self))

    def _repeat(self, attempt):
        deadline = time.monotonic() + self.seconds
        for turn in itertools.count():
            try:
                return attempt(turn)
            except Refusal as refused:
                if refused.code not in (NOT_EXECUTED, IN_DOUBT) or time.monotonic() > deadline:
                    raise
            time.sleep(0.05)

    def _node(self, choose):
        """choose(nodes) names a Node. A single server's own address may not be reachable."""
        nodes = self.nodes()
        if len(nodes) == 1 or (address := choose(nodes).address) == self.address:
            return self

        if address not in self.others:
            user, password = self.credentials
            with contextlib.suppress(OSError):
                self.others[address] = Session(address, self.seconds, self.ca, user=user, password=password, like=self)
        return self.others.get(address, self)

    def call(self, operation, body=b"", code=0, seconds=None, **header):
        header.setdefault("number", self.number())

        def attempt(turn):
            node = self._node(lambda nodes: nodes[turn % len(nodes)]) if turn and code != BIND else self
            return Session.call(node, operation, body, code, seconds, **header)

        return self._repeat(attempt)

    def at_partition(self, stream, topic, partition, operation, body, code=0, **header):
        if not is_0_12(self.protocol) or partition is None:
            return self.call(operation, body, code, **header)

        header.setdefault("number", self.number())

        def attempt(_):
            route = self.route(stream, topic, partition)
            node = self._node(lambda nodes: next(one for one in nodes if one.replica == route.replica))
            return Session.call(node, operation, body, code, context=route, **header)

        return self._repeat(attempt)

    def close(self):
        for connection in self.others.values():
            connection.close()
        super().close()


class Topic:
    """Each method is one attempt at the node of `session`. Offsets are those of consumer(7)."""

    def __init__(self, session, topic="t", stream="kafka"):
        self.session, self.names, self.place = session, (stream, topic), ident(stream) + ident(topic)

    def create(self, partitions, options=()):
        self.session.create_topic(*self.names, partitions, options)

    def described(self):
        return self.session.topic(*self.names)

    def route(self, partition):
        return self.session.route(*self.names, partition)

    def begin(self, partition, operation, body, code=0, number=None):
        return self.session.begin(operation, body, code, number, context=self.session.context(*self.names, partition))

    def send_body(self, partition, payload=b"x", sequence=None, broken=None, count=1, producer=PRODUCER, epoch=0):
        """sequence: the messages are from an idempotent producer."""
        data = batch([(1, 1, payload, b"")] * count, 1, broken)
        target = self.place + to_partition(partition) + struct.pack("<I", count)
        return struct.pack("<I", len(target)) + target + (data if sequence is None else stamped(data, producer, sequence, epoch))

    def offset_body(self, partition):
        return consumer(7) + self.place + maybe_partition(partition)

    def poll_body(self, partition, offset=0):
        return self.offset_body(partition) + struct.pack("<BQIB", 1, offset, 100, 0)

    def begin_send(self, partition, number=None, **message):
        return self.begin(partition, SEND, self.send_body(partition, **message), number=number)

    def send(self, partition, **how):
        """The offset of the first message."""
        return int.from_bytes(self.session.end(self.begin_send(partition, **how))[-8:], "little")

    def _batches(self, partition, code, body):
        reply = self.session.end(self.begin(partition, BY_CODE, body, code))
        return reply[40 if is_0_12(self.session.protocol) else 16 :]

    def poll(self, partition, offset=0):
        """The offsets of at most 100 messages."""
        return offsets_in(self._batches(partition, POLL, self.poll_body(partition, offset)))

    def deferred_poll(self, partition, offset=0):
        """Without a wait."""
        body = self.poll_body(partition, offset) + struct.pack("<QIIQ", 0, 1, 1 << 20, 10**6)
        return offsets_in(self._batches(partition, DEFERRED_POLL, body))

    def stamps(self, partition):
        """Producer id and first sequence number of each batch."""
        batches, found = self._batches(partition, POLL, self.poll_body(partition)), []
        while batches:
            size, *stamp = struct.unpack_from("<32xQ16xQ4xI", batches)
            found.append(tuple(stamp))
            batches = batches[size:]
        return found

    def begin_fetch(self, starts, wait_s=0, count=1000, limits=(1 << 20, 1 << 20), incarnation=None):
        """starts: an offset for each partition. limits: bytes of the request, and of each partition."""
        times = wait_s * 10**6, (wait_s + 1) * 10**6
        body = consumer(7) + self.place + struct.pack("<QQIIIBI", *times, 1, count, limits[0], 0, len(starts))
        for partition, offset in starts.items():
            named = self.route(partition).incarnation if incarnation is None else incarnation
            body += struct.pack("<IBQIQQ", partition, 1, offset, limits[1], named, 0)
        return self.session.begin(BY_CODE, body, FETCH)

    def fetch(self, starts, **how):
        return sections_in(self.session.end(self.begin_fetch(starts, **how)))
