"""One connection. Each public method is a command of a Call: it sends a request, and returns the comparable
part of the response. Ids, addresses and the offsets after a purge are translated in both directions."""

import math
import struct
from collections.abc import Callable
from typing import Any

from tests.server.iggy.differential import responses
from tests.server.iggy.differential.calls import BOOL, BY_OFFSET, BY_TIME, FLAGS, I64, KAFKA, NEVER, STRING, U8, U32, U64
from tests.server.iggy.differential.calls import Consumer, Grants, Messages, Target
from tests.server.iggy.differential.responses import Fields, Reader, by_name
from tests.server.iggy.differential.translation import Translation
from tests.support import wire
from tests.support.wire import ident, maybe_partition, name

OWN_PREFIXES = (KAFKA, "__")  # of streams and topics that a broker or this test makes for itself
WIDTHS = {BOOL: 1, U8: 1, U32: 4, I64: 8, U64: 8}

Options = tuple[tuple[str, Any], ...]  # a value is a text, a number of 64 bits, or (kind, number)


def u32(value: int) -> bytes:
    return struct.pack("<I", value)


def encode_options(options: Options) -> bytes:
    def typed(value: Any) -> tuple[int, bytes]:
        if isinstance(value, str):
            return STRING, value.encode()
        kind, number = value if isinstance(value, tuple) else (U64, value)
        return kind, number.to_bytes(WIDTHS[kind], "little")

    return wire.tlv(((STRING, key.encode()), typed(value)) for key, value in options)


class Client:
    def __init__(self, known: Translation) -> None:
        self.known = known
        self.connection = known.connect()
        self.read, self.write = self.connection.read, self.connection.call

    def _path(self, target: Target) -> bytes:
        parts = self.known.ids(target) if target.is_numeric else [part for part in target.names if part is not None]
        return b"".join(map(ident, parts))

    def _group(self, target: Target, group: str) -> bytes:
        path = self._path(target)
        return ident(self.known.id_of(600, path + ident(group)) if target.is_numeric else group)

    def _user(self, user: str, is_numeric: bool) -> bytes:
        return ident(self.known.id_of(31, ident(user)) if is_numeric else user)

    def _position(self, target: Target, consumer: Consumer) -> bytes:
        who = b"\2" + self._group(target, consumer.name) if consumer.is_group else wire.consumer(consumer.name)
        return who + self._path(target) + maybe_partition(target.partition)

    def _get(self, code: int, body: bytes, decode: Callable[[Reader], Any]) -> Any:
        found = self.read(code, body)
        return decode(Reader(found)) if found else None

    def _list(self, code: int, body: bytes, decode: Callable[[Reader], Fields]) -> Fields:
        return by_name(Reader(self.read(code, body)).until_end(decode))

    # ---- sessions and the server ----

    def login(self, user: str, password: str, version: int = wire.VERSION) -> bool:
        self.connection.login(user, password, version)
        return self.connection.user == self.known.id_of(31, ident(user))

    def login_with_token(self, token: str, user: str) -> bool:
        self.connection.login(None, None, token=self.known.tokens.get(token, token.encode()))
        return self.connection.user == self.known.id_of(31, ident(user))

    def logout(self) -> None:
        self.write(3)

    def ping(self) -> None:
        self.read(1)

    def has_response(self, code: int, body: bytes) -> bool:
        """For a command whose response is not decoded."""
        return bool(self.read(code, body))

    def _is_me(self, found: Fields) -> bool:
        address = "{}:{}".format(*self.connection.socket.getsockname())
        return (found["address"], found["user"], found["transport"]) == (address, self.connection.user, 1)

    def get_me(self) -> Fields:
        found = responses.client(Reader(self.read(20)))
        return {"is_me": self._is_me(found), "groups": found["groups"]}

    def get_client(self, exists: bool) -> Fields | None:
        found = self._get(21, self.read(20)[:4] if exists else u32(4_000_000_000), responses.client)
        return found and {"is_me": self._is_me(found), "groups": found["groups"]}

    def get_clients(self) -> list[int]:
        return [found["groups"] for found in Reader(self.read(22)).until_end(responses.client) if self._is_me(found)]

    def _listed(self) -> dict[str, int]:
        read = self.known.root.read
        streams = [ident(one["name"]) for one in Reader(read(201)).until_end(responses.stream)]
        topics = [(stream, topic) for stream in streams for topic in Reader(read(301, stream)).counted(responses.topic)]
        groups = [one for stream, topic in topics for one in Reader(read(601, stream + ident(topic["name"]))).until_end(responses.group)]
        return {"streams": len(streams), "topics": len(topics), "partitions": sum(topic["partitions"] for _, topic in topics), "groups": len(groups)}

    def get_stats(self) -> Fields:
        """The counts include a gateway's internal topics, so they are compared with the server's own lists."""
        listed, found = self._listed(), responses.stats(Reader(self.read(10)))
        if listed != self._listed():  # the gateway has just created a topic
            return self.get_stats()
        return {f"unlisted_{key}": found[key] - count for key, count in listed.items()} | {"has_clients": found["clients"] > 0}

    def get_cluster_metadata(self) -> list[Fields]:
        reader = Reader(self.read(12))
        reader.data()
        return [node | {"address": node["address"] == self.known.address} for node in reader.counted(responses.node)]

    def describe_options(self, scope: int) -> Fields:
        return by_name(Reader(self.read(13, bytes([scope]))).counted(responses.option_descriptor))

    # ---- streams, topics and partitions ----

    def create_stream(self, target: Target, options: Options = ()) -> Fields:
        return responses.stream(Reader(self.write(128, name(target.stream) + encode_options(options))))

    def update_stream(self, target: Target, new_name: str, options: Options = ()) -> None:
        self.write(129, self._path(target) + name(new_name) + encode_options(options))

    def delete_stream(self, target: Target) -> None:
        self.write(130, self._path(target))

    def purge_stream(self, target: Target) -> None:
        self.write(131, self._path(target))
        self.known.note_purge(target)

    def get_stream(self, target: Target) -> Fields | None:
        return self._get(200, self._path(target), lambda r: responses.stream(r) | {"list": by_name(r.until_end(responses.topic_summary))})

    def get_streams(self) -> Fields:
        return {key: found for key, found in self._list(201, b"", responses.stream).items() if not key.startswith(OWN_PREFIXES)}

    def get_ids(self, target: Target) -> Fields:
        return dict(zip(("stream", "topic"), self.known.ids(target), strict=True))

    def create_topic(self, target: Target, partitions: int, options: Options = ()) -> Fields:
        stream = self._path(target._replace(topic=None))
        reader = Reader(self.write(132, stream + u32(partitions) + name(target.topic) + encode_options(options)))
        self.known.note_new_partitions(target, 0)
        return responses.topic_summary(reader) | {"listed": len(reader.until_end(responses.partition))}

    def update_topic(self, target: Target, new_name: str, options: Options = ()) -> None:
        self.write(133, self._path(target) + name(new_name) + encode_options(options))

    def delete_topic(self, target: Target) -> None:
        self.write(134, self._path(target))

    def purge_topic(self, target: Target) -> None:
        self.write(135, self._path(target))
        self.known.note_purge(target)

    def _topic(self, target: Target) -> tuple[Fields, list[Fields]] | None:
        return self._get(300, self._path(target), lambda reader: (responses.topic(reader), reader.until_end(responses.partition)))

    def get_topic(self, target: Target) -> Fields | None:
        if not (found := self._topic(target)):
            return None

        topic, partitions = found
        return {
            "total_is_sum": topic["messages"] == sum(one["messages"] for one in partitions),
            "messages": [one["messages"] for one in partitions],
            "current_offsets": [max(one["current_offset"] - self.known.base(target.at(one["id"])), 0) for one in partitions],
            "have_segments": all(one["segments"] for one in partitions),
        }

    def get_topic_options(self, target: Target, keys: tuple[str, ...] | None = None) -> Fields | None:
        """keys: of the options to show; None: all."""
        if not (found := self._topic(target)):
            return None

        shown = {key: found[0][key] for key in ("expiry", "compression", "max_size")}
        for part in ("explicit", "derived"):
            shown |= {f"{part} {key}": value for key, value in found[0][part].items() if keys is None or key in keys}
        return shown

    def get_untranslated(self, target: Target, field: str) -> int | None:
        """A field of a partition, as the server gives it."""
        found = self._topic(target)
        return found and found[1][target.partition][field]

    def get_topics(self, target: Target) -> Fields:
        listed = by_name(Reader(self.read(301, self._path(target))).counted(responses.topic_summary))
        return {key: found for key, found in listed.items() if not key.startswith(OWN_PREFIXES)}

    def create_partitions(self, target: Target, count: int) -> None:
        self.write(136, self._path(target) + u32(count))

    def delete_partitions(self, target: Target, count: int) -> None:
        self.write(137, self._path(target) + u32(count))
        left = responses.topic(Reader(self.known.root.read(300, self._path(target))))["partitions"]
        self.known.note_new_partitions(target, left)

    def delete_segments(self, target: Target, count: int) -> None:
        self.write(138, self._path(target) + u32(target.partition) + u32(count))

    # ---- messages and offsets ----

    def send(self, target: Target, messages: Messages, key: bytes | None = None) -> Fields:
        """Without a key and a partition, the server balances."""
        to = wire.by_key(key) if key else wire.BALANCED if target.partition is None else wire.to_partition(target.partition)
        path = self._path(target) + to + u32(messages.count)
        reader = Reader(self.write(160, u32(len(path)) + path + wire.batch(messages.build(), messages.origin_us)))

        _, *ids, partition, offset = reader.numbers("IIIIQ")
        assert not target.is_numeric or ids == self.known.ids(target), f"the confirmation has the ids {ids}"
        return {"partition": partition, "offset": self.known.note_write(target.at(partition), offset, messages.count)}

    def send_in_turn(self, targets: tuple[Target, ...], partitions: tuple[int, ...]) -> list[list[int]]:
        """Whole rounds of balanced sends to the topics in turn. Counts the messages of each partition."""
        sent = [[self.send(target, Messages())["partition"] for target in targets] for _ in range(math.lcm(*partitions))]
        return [[[one[index] for one in sent].count(number) for number in range(count)] for index, count in enumerate(partitions)]

    def send_broken(self, target: Target, fault: str) -> None:
        """fault: of wire.batch, "count" or "empty". Apache's server gives no response, so its wait is short."""
        messages = Messages(0 if fault == "empty" else 1)
        path = self._path(target) + wire.to_partition(target.partition) + u32(messages.count + (fault == "count"))
        batch = wire.batch(messages.build(), messages.origin_us, fault)
        self.write(160, u32(len(path)) + path + batch, seconds=None if self.known.is_log else 0.2)

    def flush(self, target: Target, syncs: bool) -> None:
        self.read(102, self._path(target) + u32(target.partition) + bytes([syncs]))

    def _poll(self, target: Target, consumer: Consumer, strategy: int, value: int, count: int, commits: bool = False) -> tuple[Any, ...]:
        body = self.read(100, self._position(target, consumer) + struct.pack("<BQIB", strategy, value, count, commits))
        return *struct.unpack_from("<IQI", body), wire.read_batches(body[16:])

    def poll(self, target: Target, consumer: Consumer, strategy: int, value: int, count: int, commits: bool = False) -> Fields:
        base = self.known.base(target)
        value = min(value + base, 2**64 - 1) if strategy == BY_OFFSET else value
        partition, current, count, found = self._poll(target, consumer, strategy, value, count, commits)
        return {"partition": partition, "current": max(current - base, 0), "count": count} | responses.messages(found, base)

    def poll_by_time(self, target: Target, offset: int, later_us: int) -> Fields | None:
        """Each server must agree with the time that it shows itself for the message at `offset`."""

        def first(strategy: int, value: int) -> Fields | None:
            return next(iter(self._poll(target, Consumer(0), strategy, value, 1)[3]), None)

        base = self.known.base(target)
        if not (chosen := first(BY_OFFSET, base + offset)):
            return None

        wanted = chosen["stored"] + later_us
        found = first(BY_TIME, wanted)
        begin = found["offset"] if found else self.known.ends[(*target.names, target.partition)]
        earlier = [first(BY_OFFSET, one) for one in (chosen["offset"], begin - 1) if base <= one < begin]
        return {"skips": any(one["stored"] >= wanted for one in earlier), "is_early": bool(found) and found["stored"] < wanted}

    def has_first_message(self, target: Target) -> bool:
        return [one["offset"] for one in self._poll(target, Consumer(0), BY_OFFSET, 0, 1)[3]] == [0]

    def store_offset(self, target: Target, consumer: Consumer, offset: int, ack: int = 1) -> None:
        self.write(161, self._position(target, consumer) + struct.pack("<QB", min(offset + self.known.base(target), 2**64 - 1), ack))

    def delete_offset(self, target: Target, consumer: Consumer, ack: int = 1) -> None:
        self.write(162, self._position(target, consumer) + bytes([ack]))

    def get_offset(self, target: Target, consumer: Consumer) -> Fields | None:
        base = self.known.base(target)
        found = self._get(120, self._position(target, consumer), lambda reader: reader.numbers("IQQ"))
        return found and {"partition": found[0], "current": max(found[1] - base, 0), "stored": found[2] - base}

    # ---- consumer groups ----

    def create_group(self, target: Target, group: str) -> Fields:
        return responses.group(Reader(self.write(139, self._path(target) + name(group))))

    def delete_group(self, target: Target, group: str) -> None:
        self.write(140, self._path(target) + self._group(target, group))

    def join_group(self, target: Target, group: str) -> None:
        self.write(148, self._path(target) + self._group(target, group))

    def leave_group(self, target: Target, group: str) -> None:
        self.write(149, self._path(target) + self._group(target, group))

    def get_group(self, target: Target, group: str) -> Fields | None:
        path = self._path(target) + self._group(target, group)
        return self._get(600, path, lambda reader: responses.group(reader) | {"assigned": sorted(reader.until_end(responses.member))})

    def get_groups(self, target: Target) -> Fields:
        return self._list(601, self._path(target), responses.group)

    def sync_group(self, target: Target, group: str) -> list[int] | None:
        found = self.read(606, self._path(target) + self._group(target, group))
        return sorted(Reader(found[8:]).counted(Reader.number)) if found else None

    # ---- users and tokens ----

    def _permissions(self, target: Target | None, grants: Grants | None) -> bytes:
        if grants is None:
            return b"\0"

        everywhere, of_stream, of_topic = (bytes(flag in some for flag in range(size)) for some, size in zip(grants, FLAGS, strict=True))
        stream, topic = self.known.ids(target)
        topics = b"\1" + u32(topic) + of_topic + b"\0" if grants.of_topic else b"\0"
        streams = b"\1" + u32(stream) + of_stream + topics + b"\0" if grants.of_stream or grants.of_topic else b"\0"
        return b"\1" + u32(len(everywhere + streams)) + everywhere + streams

    def create_user(
        self, user: str, password: str, status: int, options: Options = (), target: Target | None = None, grants: Grants | None = None
    ) -> Fields:
        body = name(user) + name(password) + bytes([status]) + self._permissions(target, grants) + encode_options(options)
        return responses.user(Reader(self.write(141, body)))

    def update_user(self, user: str, is_numeric: bool, new_name: str | None, status: int | None, options: Options = ()) -> None:
        changes = (b"\0" if new_name is None else b"\1" + name(new_name)) + (b"\0" if status is None else bytes([1, status]))
        self.write(142, self._user(user, is_numeric) + changes + encode_options(options))

    def delete_user(self, user: str, is_numeric: bool = False) -> None:
        self.write(143, self._user(user, is_numeric))

    def change_password(self, user: str, is_numeric: bool, current: str, wanted: str) -> None:
        self.write(144, self._user(user, is_numeric) + name(current) + name(wanted))

    def update_permissions(self, user: str, target: Target, grants: Grants | None) -> bool:
        """Whether GetUser then shows them."""
        block = self._permissions(target, grants)
        self.write(145, ident(user) + block)
        return self.known.root.read(31, ident(user)).endswith(block if grants else bytes(4))

    def get_user(self, user: str, is_numeric: bool = False) -> Fields | None:
        return self._get(31, self._user(user, is_numeric), lambda reader: responses.user(reader) | {"has_permissions": reader.number("B")})

    def get_users(self) -> Fields:
        return self._list(32, b"", responses.user)

    def create_token(self, token: str, expiry_us: int) -> int:
        self.known.tokens[token] = Reader(self.write(146, name(token) + struct.pack("<Q", expiry_us))).data("B")
        return len(self.known.tokens[token])

    def delete_token(self, token: str) -> None:
        self.write(147, name(token))

    def count_token_limit(self) -> list[int]:
        """Creates tokens until the server refuses one, and deletes them. Their number, and the error."""
        count, error = 0, 0
        try:
            while count < 200:
                self.create_token(f"token-{count}", NEVER)
                count += 1
        except wire.Refusal as refusal:
            error = refusal.code

        for number in range(count):
            self.delete_token(f"token-{number}")
        return [count, error]

    def get_tokens(self) -> Fields:
        return self._list(41, b"", responses.token)
