"""The invariants of a Fetch response, each with a client that depends on it.

The clients' behaviour was read in their sources. kwire.Conn and fetchers.Fetcher check their responses here.
A violation raises Violation, and conftest.py fails the test even if a thread has dropped the exception.
"""

import enum
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Message = dict[str, Any]  # with the field names of kwire
Place = tuple[str, int]  # a topic's name or id, and a partition


class Rule(enum.Enum):
    # brod skips an offset, and kafka-go connects again.
    EMPTY = "below the high watermark, a partition has records or an error, unless the response is full"
    # librdkafka and kafka-go drop records if the high watermark is the fetch offset. sarama does not pass an
    # empty batch that ends above it.
    ABOVE_END = "batches end at or below the high watermark"
    # Java and sarama drop a record that is not above the previous one.
    ORDER = "offsets rise"
    # sarama skips an offset for each batch below the fetch offset, and brod goes back to its end.
    PROGRESS = "every batch reaches the fetch offset"
    # Java throws, and sarama skips an offset at its largest fetch size.
    CUT = "the first batch is whole"
    # With read_committed, librdkafka and Java take the last stable offset for the end.
    STABLE = "the last stable offset is at most the high watermark"
    # librdkafka resets to the log start of the last response, without ListOffsets.
    START = "the log start is at most the last stable offset"
    # Java throws IllegalStateException at any other code.
    CODE = "a partition's error is one that consumers handle"
    # sarama reports a missing partition to the application. franz-go drops a repeated or unrequested one.
    PARTITIONS = "a response has each requested partition once, or in a session at most once"
    # franz-go and librdkafka drop these records.
    DROPPED = "a partition with an error or a preferred replica has no records"
    # librdkafka reports the end of the partition there, and brod's fold stops.
    STALE_END = "the high watermark is above all records that were acknowledged before the request"


# Kafka sends 76 only to versions without zstd.
HANDLED_ERRORS = {-1, 1, 2, 3, 6, 9, 29, 56, 74, 75, 76, 78, 100, 103}
UNKNOWN = -1  # an offset from which no client concludes anything
FULL_BYTES = 1 << 19  # our server may stop at half of its own limit (D2-3, D2-44)
BATCH = struct.Struct(">qi11xi")  # base offset, length, last offset delta
LENGTH_END = 12

# Kafka reads the high watermark before the last stable offset and the records, so an append can come between.
KAFKA_RACES = {Rule.ABOVE_END, Rule.STABLE}
kafka_ports: set[int] = set()  # of the brokers that run now

violations: list[str] = []  # since the last test ended; any thread appends


class Violation(AssertionError):
    pass


@dataclass(slots=True)
class Asked:
    """A partition of a request. acknowledged_end: behind the records acknowledged before it was sent."""

    offset: int
    bytes_max: int
    acknowledged_end: int = 0


@dataclass(slots=True)
class Request:
    """batch_bytes_max: no stored batch is larger. Without it, any response with records may be full."""

    partitions: dict[Place, Asked]
    bytes_max: int
    is_incremental: bool = False
    is_read_committed: bool = False
    batch_bytes_max: int | None = None

    def is_full(self, asked: Asked, response_bytes: int) -> bool:
        """Whether the partition's next batch may lack room. The first batch always has room (KIP-74)."""
        room = min(asked.bytes_max, min(self.bytes_max, FULL_BYTES) - response_bytes)
        return response_bytes > 0 and (self.batch_bytes_max is None or room < self.batch_bytes_max)


def spans(records: bytes) -> list[tuple[int, int]]:
    """The first offset of each whole batch, and the offset behind the batch."""
    found, at = [], 0
    while at + BATCH.size <= len(records):
        base, length, last_delta = BATCH.unpack_from(records, at)
        at += LENGTH_END + length
        if length <= 0 or at > len(records):
            break
        found.append((base, base + last_delta + 1))
    return found


def _broken_by_batches(records: bytes, offset: int, high_watermark: int) -> Iterator[Rule]:
    found, previous_end = spans(records), 0
    if not found:
        yield Rule.CUT

    for base, end in found:
        if not previous_end <= base < end:
            yield Rule.ORDER
        if end <= offset:
            yield Rule.PROGRESS
        if end > high_watermark:
            yield Rule.ABOVE_END
        previous_end = end


def _broken_by_partition(request: Request, asked: Asked, part: Message, response_bytes: int) -> Iterator[Rule]:
    if part["err"] or part.get("prr", -1) >= 0:
        if part["err"] and part["err"] not in HANDLED_ERRORS:
            yield Rule.CODE
        if part["rec"]:
            yield Rule.DROPPED
        return

    end = part["hw"]
    stable = end if part["lstable"] == UNKNOWN else part["lstable"]
    if stable > end:
        yield Rule.STABLE
    if stable != UNKNOWN and part.get("lso", UNKNOWN) > stable:
        yield Rule.START
    if end != UNKNOWN and end < asked.acknowledged_end:
        yield Rule.STALE_END

    readable_end = stable if request.is_read_committed else end
    if part["rec"]:
        yield from _broken_by_batches(part["rec"], asked.offset, end)
    elif asked.offset < readable_end and not request.is_full(asked, response_bytes):
        yield Rule.EMPTY


def broken(request: Request, parts: list[tuple[Place, Message]]) -> Iterator[tuple[Rule, str]]:
    """Each rule that the partitions of a response break, with the evidence."""
    places, wanted = {place for place, _ in parts}, request.partitions.keys()
    if len(places) < len(parts) or not (places <= wanted if request.is_incremental else places == wanted):
        yield Rule.PARTITIONS, f"{[place for place, _ in parts][:20]} for {list(wanted)[:20]}"
        return

    response_bytes = sum(len(part["rec"] or b"") for _, part in parts)
    for place, part in parts:
        asked = request.partitions[place]
        for rule in _broken_by_partition(request, asked, part, response_bytes):
            shown = part | {"rec": spans(part["rec"] or b"")[:20]}
            yield rule, f"{place}, {asked}: {shown}; {len(parts)} partitions have {response_bytes} bytes"


def check(request: Request, parts: list[tuple[Place, Message]], port: int) -> None:
    """Raises Violation. port: that of the server which has answered."""
    for rule, evidence in broken(request, parts):
        if rule not in KAFKA_RACES or port not in kafka_ports:
            text = f'a Fetch at port {port} breaks "{rule.value}": {evidence}'
            violations.append(text)
            raise Violation(text)


def _entries(topics: list[Message] | None) -> list[tuple[str, Any]]:
    return [(one.get("name", one.get("id", "")), part) for one in topics or () for part in one["parts"] or ()]


class Checker:
    """Checks the decoded messages of one connection, and follows its fetch sessions (KIP-227)."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.sessions: dict[int, dict[Place, Asked]] = {}

    def check(self, request: Message, response: Message) -> None:
        """Raises Violation. A session that another connection has begun is not checked."""
        is_incremental = request.get("sep", -1) not in (0, -1)
        if response.get("err") or (is_incremental and request["sid"] not in self.sessions):
            return

        partitions = self.sessions[request["sid"]] if is_incremental else {}
        for topic, part in _entries(request["topics"]):
            partitions[topic, part["p"]] = Asked(part["off"], part["max"])
        for place in _entries(request["forget"]) if is_incremental else ():
            partitions.pop(place, None)
        if response.get("sid"):
            self.sessions[response["sid"]] = partitions

        parts = [((topic, part["p"]), part) for topic, part in _entries(response["topics"])]
        check(Request(partitions, request["max"], is_incremental, request["iso"] == 1), parts, self.port)
