"""The rows of the comparison: the shape of each load, the servers that get it, and the goals."""

from dataclasses import dataclass

from .results import Bound, Goal

RATE = "records/s"
MEMORY_MB_MAX = 64  # the goal for the embedded log

PLAIN = ("kafka", "log", "old-log", "bridge", "old-bridge")
SYNCING = (*PLAIN, "kafka-sync")
WIDE_SERVERS = ("kafka", "log")  # with 5,000 partitions, Apache Iggy's server needs more than 20,000 open files


@dataclass(frozen=True)
class Shape:
    """The topics of a row, and the batch that raw.c writes to them."""

    partitions: int  # of each topic
    records: int = 1  # in a batch
    size: int = 100  # bytes of a value
    codec: str = "none"
    topics: int = 1
    backlog: int = 0  # batches in each partition before the first run. Above 0, all rounds use the same topics

    @property
    def stored(self) -> int:
        """Records of the backlog in each partition."""
        return self.backlog * self.records


@dataclass(frozen=True)
class Row:
    title: str
    load: str  # a method of loads.Loads
    shape: Shape
    servers: tuple[str, ...]
    goals: tuple[Goal, ...]
    unit: str = RATE
    acks: int = -1
    in_flight: int = 5
    tls: bool = False
    length: float = 1  # of a run, as a multiple of the usual time


def at_least(ratio: float, peer: str = "kafka", server: str = "log") -> Goal:
    return Goal(server, (Bound(peer, ratio),))


def durable(ratio: float) -> Goal:
    """Kafka does not sync. Where the disk forbids its speed, it is enough to be near the limit."""
    return Goal("log", (Bound("kafka", ratio), Bound("limit", 0.9)))


def describe(shape: Shape) -> str:
    size = f"{shape.size // 1024} KiB" if shape.size % 1024 == 0 else f"{shape.size} B"
    codec = "" if shape.codec == "none" else f" {shape.codec}"
    return f"{shape.records} x {size}{codec}, {shape.partitions} partition{'s' * (shape.partitions > 1)}"


def acks_1(shape: Shape) -> Row:
    return Row(f"acks=1, {describe(shape)}", "produce", shape, PLAIN, (at_least(1.5),), acks=1)


def acks_all(shape: Shape, ratio: float = 1) -> Row:
    return Row(f"acks=all, {describe(shape)}", "produce", shape, (*SYNCING, "limit"), (durable(ratio),))


def consume(shape: Shape, *goals: Goal) -> Row:
    goals = (at_least(1.1), at_least(0.9, "sdk", "bridge"), *goals)
    return Row(f"consume, {describe(shape)}", "consume", shape, (*PLAIN, "sdk"), goals)


SMALL, LARGE, SPREAD, SINGLE = Shape(1, 150, 100), Shape(6, 64, 1024), Shape(48, 16, 1024), Shape(48, 1, 200)
SMALL_BACKLOG, LARGE_BACKLOG = Shape(1, 150, 100, backlog=16_000), Shape(6, 64, 1024, backlog=800)
WIDE = Shape(1000, 16, 1024, topics=5, backlog=3)  # one of our topics has at most 1,000 partitions

# Neighbours with the same backlog share its topics. WIDE is last, so its partitions burden no other row.
ROWS = (
    *map(acks_1, (SMALL, LARGE, SPREAD, SINGLE)),
    *map(acks_all, (SMALL, LARGE, SPREAD)),
    acks_all(SINGLE, 2),
    acks_all(Shape(6, 64, 1024, "zstd")),
    Row("acks=all, one record at a time", "produce", Shape(1, 1, 200), (*SYNCING, "limit"), (durable(1),),
        unit="p50 ms", in_flight=1, length=0.5),
    Row(f"TLS, acks=1, {describe(LARGE)}", "produce", LARGE, PLAIN, (at_least(1.5),), acks=1, tls=True),
    Row(f"TLS, acks=all, {describe(LARGE)}", "produce", LARGE, PLAIN, (at_least(1),), tls=True),
    consume(SMALL_BACKLOG, at_least(1.5, "old-bridge", "bridge")),
    consume(LARGE_BACKLOG),
    Row(f"TLS, consume, {describe(LARGE)}", "consume", LARGE_BACKLOG, PLAIN, (at_least(1.1),), tls=True),
    Row("librdkafka producer with keys, 5,000/s, 100 partitions", "keyed", Shape(100, size=200), SYNCING,
        (at_least(1), Goal("log", (Bound("kafka", 0.5, cpu=True),))), unit="p99 ms", length=2),
    Row("librdkafka consumer, one record, 500 partitions", "trickle", Shape(500, backlog=1), PLAIN, (at_least(1),),
        unit="p50 ms", length=0.5),
    Row("Java producer, 100 B, 6 partitions", "java_produce", Shape(6), SYNCING, (at_least(1),)),
    Row("Java consumer, 100 B, 6 partitions", "java_consume", Shape(6, 150, 100, backlog=5000), PLAIN,
        (at_least(1.1),)),
    # The run ends with the backlog, because its first fetches are not typical.
    Row("Java consumer, backlog, 5,000 partitions", "java_consume", WIDE, WIDE_SERVERS, (at_least(1.1),), length=30),
    Row("Java consumer, one record, 5,000 partitions", "java_trickle", WIDE, WIDE_SERVERS, (at_least(1),),
        unit="p50 ms", length=1.5),
)
