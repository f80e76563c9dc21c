"""What a call needs that is each server's own: connections, ids, tokens, and the offsets after a purge."""

import collections
from typing import Any

from tests.server.iggy.differential.calls import Target
from tests.server.iggy.differential.responses import Reader
from tests.support import wire
from tests.support.apache import TRANSIENT
from tests.support.wait import wait_until

SECONDS = 60  # for a response, or for the effect of a call
NO_SUCH_ID = 999


class RepeatingConnection(wire.Connection):
    """After another connection has closed, Apache's server can refuse a change for a moment. SDKs repeat it."""

    def call(self, operation: int, *arguments: Any, **header: Any) -> bytes:
        send = super().call
        header.setdefault("request", self.next if operation == 2 else self.number())

        def attempt() -> list[bytes]:
            try:
                return [send(operation, *arguments, **header)]
            except wire.Refusal as refusal:
                if refusal.code not in TRANSIENT:
                    raise
                return []

        return wait_until(attempt, f"operation {operation}", SECONDS)[0]


class Translation:
    """What the clients of one server share. Partitions are (stream, topic, number)."""

    def __init__(self, address: str, is_log: bool) -> None:
        self.address, self.is_log = address, is_log
        self.root: wire.Connection  # looks up ids
        self.ends: dict[tuple[Any, ...], int] = {}  # the server's next offset in each partition
        self.bases: collections.Counter[tuple[Any, ...]] = collections.Counter()  # the offset that counts as 0
        self.tokens: dict[str, bytes] = {}

    def connect(self) -> wire.Connection:
        return (wire.Connection if self.is_log else RepeatingConnection)(self.address, SECONDS)

    def id_of(self, code: int, body: bytes) -> int:
        try:
            found = self.root.read(code, body)
        except wire.Refusal:
            return NO_SUCH_ID
        return Reader(found).number() if found else NO_SUCH_ID

    def ids(self, target: Target) -> list[int]:
        path = [wire.ident(part) for part in target.names if part is not None]
        return [self.id_of(code, b"".join(path[: depth + 1])) for depth, code in enumerate((200, 300)[: len(path)])]

    def base(self, target: Target) -> int:
        return self.bases[(*target.names, target.partition or 0)]

    def note_write(self, target: Target, offset: int, count: int) -> int:
        """Returns the translated offset."""
        self.ends[(*target.names, target.partition)] = offset + count
        return offset - self.base(target)

    def note_purge(self, target: Target) -> None:
        """Only the log's offsets continue."""
        for place, end in self.ends.items():
            if self.is_log and place[0] == target.stream and target.topic in (None, place[1]):
                self.bases[place] = end

    def note_new_partitions(self, target: Target, first: int) -> None:
        for place in [place for place in self.ends if place[:2] == target.names and place[2] >= first]:
            del self.ends[place], self.bases[place]
