"""Decodes the bodies of responses. Each function leaves out what differs between any two servers."""

import struct
from collections.abc import Callable
from typing import Any

from tests.server.iggy.differential.calls import STRING
from tests.support import wire

Fields = dict[str, Any]


class Reader:
    def __init__(self, body: bytes) -> None:
        self.body, self.at = body, 0

    def numbers(self, layout: str) -> tuple[int, ...]:
        values = struct.unpack_from("<" + layout, self.body, self.at)
        self.at += struct.calcsize("<" + layout)
        return values

    def number(self, layout: str = "I") -> int:
        return self.numbers(layout)[0]

    def data(self, length: str = "I") -> bytes:
        """Bytes after their length, which has this layout."""
        size = self.number(length)
        self.at += size
        return self.body[self.at - size : self.at]

    def text(self, length: str = "B") -> str:
        return self.data(length).decode()

    def counted(self, decode: Callable[[Reader], Any]) -> list[Any]:
        return [decode(self) for _ in range(self.number())]

    def until_end(self, decode: Callable[[Reader], Any]) -> list[Any]:
        found = []
        while self.at < len(self.body):
            found.append(decode(self))
        return found


def by_name(entries: list[Fields]) -> Fields:
    """The order of a list follows the ids, so it is not compared."""
    return {entry.pop("name"): entry for entry in sorted(entries, key=lambda entry: entry["name"])}


def _value(kind: int, data: bytes) -> str:
    return data.decode() if kind == STRING else f"{int.from_bytes(data, 'little')} of kind {kind}"


def options(reader: Reader) -> Fields:
    return {key.decode(): _value(*value) for (_, key), value in sorted(wire.read_tlv(reader.data()))}


def option_descriptor(reader: Reader) -> Fields:
    key, kind, default, _ = reader.text(), reader.number("B"), reader.data(), reader.data()
    return {"name": key, "default": _value(kind, default)}


def stream(reader: Reader) -> Fields:
    _, _, topics, _, _ = reader.numbers("IQIQQ")
    return {"name": reader.text(), "topics": topics, "options": options(reader)}


def topic(reader: Reader) -> Fields:
    _, _, partitions, expiry, compression, size_max, size, messages = reader.numbers("IQIQBQQQ")
    found = {"name": reader.text(), "partitions": partitions, "messages": messages, "size": size}
    found |= {"expiry": expiry, "compression": compression, "max_size": size_max}
    return found | {"explicit": options(reader), "derived": options(reader)}


def topic_summary(reader: Reader) -> Fields:
    found = topic(reader)
    return {key: found[key] for key in ("name", "partitions")}


def partition(reader: Reader) -> Fields:
    return dict(zip(("id", "created", "segments", "current_offset", "size", "messages"), reader.numbers("IQIQQQ"), strict=True))


def group(reader: Reader) -> Fields:
    _, partitions, members = reader.numbers("III")
    return {"name": reader.text(), "partitions": partitions, "members": members}


def member(reader: Reader) -> list[int]:
    reader.number()
    return sorted(reader.counted(Reader.number))


def user(reader: Reader) -> Fields:
    _, _, status = reader.numbers("IQB")
    return {"name": reader.text(), "status": status, "options": options(reader)}


def token(reader: Reader) -> Fields:
    return {"name": reader.text(), "expires": reader.number("Q") != 0}


def client(reader: Reader) -> Fields:
    number, user_id, transport = reader.numbers("IIB")
    return {"id": number, "user": user_id, "transport": transport, "address": reader.text("I"), "groups": reader.number()}


def node(reader: Reader) -> Fields:
    _, ip = reader.text("I"), reader.text("I")
    port, *other_ports, role, status = reader.numbers("HHHHBB")
    return {"address": f"{ip}:{port}", "other_ports": other_ports, "role": role, "status": status}


def stats(reader: Reader) -> Fields:
    reader.numbers("Iff8Q")
    return dict(zip(("streams", "topics", "partitions", "segments", "messages", "clients", "groups"), reader.numbers("4IQ2I"), strict=True))


def _digest(parts: list[bytes]) -> str:
    return f"{wire.xxh32(repr(list(map(len, parts))).encode() + b''.join(parts)):08x}"


def _ranges(numbers: list[int]) -> str:
    """Such as 3-7 9-9."""
    present = set(numbers)
    if numbers != sorted(present):
        return str(numbers)

    firsts, lasts = ([number for number in numbers if number + step not in present] for step in (-1, 1))
    return " ".join(f"{first}-{last}" for first, last in zip(firsts, lasts, strict=True))


def messages(found: list[Fields], first_offset: int) -> Fields:
    """The id of a Kafka record depends on the backend."""
    if not found:
        return {}

    marks = [(0 if b"kafka." in one["headers"] else one["id"], one["origin"], one["sum_ok"], one["batch_ok"]) for one in found]
    return {
        "offsets": _ranges([one["offset"] - first_offset for one in found]),
        "content": _digest([one[part] for one in found for part in ("payload", "headers")]),
        "ids_and_times": _digest([repr(marks).encode()]),
    }
