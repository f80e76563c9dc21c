"""A call and its arguments, in a form that is the same for both servers. A result is any value of JSON."""

import random
import re
from typing import Any, NamedTuple

KAFKA = "kafka"  # the stream with Kafka's topics
ROOT = "root"
MEMBERS = ("member-1", "member-2", "member-3")  # further connections of the root user
OWN_TOKEN = "differential"  # of the root user; a login with a password costs far more CPU time
MIB = 1 << 20
NEVER = 2**64 - 1
LONG_AGO_US = 1_600_000_000 * 10**6  # the usual origin time, which does not depend on today's date

BY_OFFSET, BY_TIME, FIRST, LAST, NEXT = range(1, 6)
ACTIVE, INACTIVE = 1, 2
FLAGS = (10, 6, 4)  # how many permissions there are: global ones, for a stream, and for a topic
RAW, STRING, BOOL, I64, U8, U32, U64 = 1, 2, 3, 7, 9, 11, 12  # kinds of options and of user headers


class Target(NamedTuple):
    """A stream, a topic or a partition. is_numeric: the request has this server's ids in place of the names."""

    stream: str
    topic: str | None = None
    partition: int | None = None
    is_numeric: bool = False

    @property
    def names(self) -> tuple[str, str | None]:
        return self.stream, self.topic

    def __repr__(self) -> str:
        return "#" * self.is_numeric + "/".join(repr(part) for part in self[:3] if part is not None)

    def at(self, partition: int | None) -> Target:
        return self._replace(partition=partition)


class Consumer(NamedTuple):
    name: str | int
    is_group: bool = False

    def __repr__(self) -> str:
        return f"{'group' if self.is_group else 'consumer'} {self.name!r}"


class Messages(NamedTuple):
    """A batch, which is built only when it is sent. Each payload has `size` bytes."""

    count: int = 1
    size: int = 10
    seed: int = 1
    headers: bytes = b""
    origin_us: int = LONG_AGO_US

    def __repr__(self) -> str:
        return f"{self.count} x {self.size} bytes of seed {self.seed} with {len(self.headers)} bytes of headers at {self.origin_us}"

    def build(self) -> list[tuple[int, int, bytes, bytes]]:
        """With the seed 0, all ids are 0."""
        dice = random.Random(self.seed)
        repeats = self.size // 64 + 1
        return [
            (self.seed and dice.getrandbits(128), self.origin_us + index, (dice.randbytes(64) * repeats)[: self.size], self.headers)
            for index in range(self.count)
        ]


class Grants(NamedTuple):
    """The numbers of the granted flags, in the order of Iggy's protocol."""

    everywhere: tuple[int, ...] = ()
    of_stream: tuple[int, ...] = ()
    of_topic: tuple[int, ...] = ()


class Call(NamedTuple):
    """command: a method of Client or of Side. case: the words that set it apart in the kind of a difference."""

    connection: str
    command: str
    arguments: tuple[Any, ...]
    case: str

    @property
    def target(self) -> Target | None:
        return next((one for one in self.arguments if isinstance(one, Target)), None)

    @property
    def is_counted(self) -> bool:
        """The other commands only prepare calls, and have no result."""
        return self.command not in ("apply_retention", "discard", "disconnect", "restart")

    @property
    def consumer(self) -> Consumer | None:
        return next((one for one in self.arguments if isinstance(one, Consumer)), None)

    @property
    def kind(self) -> str:
        return f"{self.command}, {self.case}" if self.case else self.command

    def __str__(self) -> str:
        return f"{self.connection}: {self.command}({', '.join(map(repr, self.arguments))})"


def is_refusal(result: Any) -> bool:
    return isinstance(result, str) and re.fullmatch(r"(error|eviction) \d+|silence|closed|no effect", result) is not None
