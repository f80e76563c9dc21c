"""The rows of the comparison: the shape of each load, the servers that get it, and the goals."""

from dataclasses import dataclass

from .results import Bound, Cap, Goal

RATE = "records/s"
MEMORY_MB_MAX = {"log": 64, "log-nosync": 64, "bridge": 100, "bridge-sync": 100}  # the goals for every row

LOGS = ("log", "control-log", "old-log")
BRIDGES = ("bridge", "control-bridge", "old-bridge")
PLAIN = ("kafka", *LOGS, *BRIDGES)
SYNCING = (*PLAIN, "kafka-sync")
WIDE_SERVERS = ("kafka", *LOGS)  # for 5,000 partitions, Apache Iggy's server needs over 20,000 open files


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
    tls: bool = False
    readers: int = 1  # consumers that each read all records
    length: float = 1  # of a run, as a multiple of the usual time

    @property
    def has_acks_all(self) -> bool:
        """The result includes the wait for such acknowledgements, so it depends on whether a server syncs."""
        return self.load in ("produce", "keyed") and self.acks == -1


def at_least(ratio: float, peer: str = "kafka", server: str = "log") -> Goal:
    return Goal(server, Bound(peer, ratio))


def describe(shape: Shape) -> str:
    size = f"{shape.size // 1024} KiB" if shape.size % 1024 == 0 else f"{shape.size} B"
    codec = "" if shape.codec == "none" else f" {shape.codec}"
    return f"{shape.records} x {size}{codec}, {shape.partitions} partition{'s' * (shape.partitions > 1)}"


def acks_1(shape: Shape) -> Row:
    return Row(f"acks=1, {describe(shape)}", "produce", shape, PLAIN, (at_least(1.5),), acks=1)


def acks_all(shape: Shape, ratio: float = 1, *goals: Goal) -> Row:
    return Row(f"acks=all, {describe(shape)}", "produce", shape, SYNCING, (at_least(ratio), *goals))


def cpu_at_most(ratio: float, server: str) -> Goal:
    return Goal(server, Bound("kafka", ratio, cpu=True))


def consume(shape: Shape) -> Row:
    return Row(f"consume, {describe(shape)}", "consume", shape, PLAIN, (at_least(1.1),))


def newest(count: int, *goals: Goal) -> Row:
    title = f"newest records, {count} reader{'s' * (count > 1)}"
    return Row(title, "readers", Shape(6, size=1024), PLAIN, goals, readers=count, length=max(1.5, count / 16))


def backlog(count: int) -> Row:
    title = f"librdkafka backlog, {count} consumer{'s' * (count > 1)}"
    return Row(title, "readers", Shape(12, 16, 1024, backlog=5000), PLAIN, (at_least(1, "old-log"),), readers=count, length=2)


def bytes_at_most(ratio: float, base: str) -> Goal:
    return Goal("bridge", Cap("iggy_excess", ratio, f"times {base}"))


def groups(count: int, *goals: Goal) -> Row:
    title = f"cost, 0.2 MB/s, {count} group{'s' * (count > 1)}"
    return Row(title, "groups", Shape(1, 10, 1000), BRIDGES, goals, unit="p50 ms", readers=count, length=0.75)


def idle(title: str, consumers: int, topics: int, requests_max: int) -> Row:
    goals = (Goal("bridge", Cap("iggy_requests", requests_max, "requests/s")), at_least(1, "old-bridge", "bridge"))
    shape = Shape(1, topics=topics, backlog=1)
    return Row(f"cost, idle, {title}", "idle", shape, BRIDGES, goals, unit="mean ms", readers=consumers)


SMALL, LARGE, SPREAD, SINGLE = Shape(1, 150, 100), Shape(6, 64, 1024), Shape(48, 16, 1024), Shape(48, 1, 200)
SMALL_BACKLOG, LARGE_BACKLOG = Shape(1, 150, 100, backlog=16_000), Shape(6, 64, 1024, backlog=800)
WIDE = Shape(1000, 16, 1024, topics=5, backlog=3)  # one of our topics has at most 1,000 partitions

START = Row("start", "start", Shape(1, topics=0), PLAIN, (), unit="ms", length=0.5)

# Neighbours with the same backlog share its topics. WIDE is last, so its partitions burden no other row.
ROWS = (
    START,
    *map(acks_1, (SMALL, LARGE, SPREAD, SINGLE)),
    *map(acks_all, (SMALL, LARGE, SPREAD)),
    acks_all(SINGLE, 2),
    acks_all(Shape(6, 64, 1024, "zstd"), 1),
    Row(f"TLS, acks=1, {describe(LARGE)}", "produce", LARGE, PLAIN, (at_least(1.5),), acks=1, tls=True),
    Row(f"TLS, acks=all, {describe(LARGE)}", "produce", LARGE, PLAIN, (at_least(1),), tls=True),
    consume(SMALL_BACKLOG),
    consume(LARGE_BACKLOG),
    Row(f"TLS, consume, {describe(LARGE)}", "consume", LARGE_BACKLOG, PLAIN, (at_least(1.1),), tls=True),
    backlog(1),
    backlog(10),
    newest(1),
    newest(10, at_least(1.1), at_least(0.85, server="bridge")),
    newest(50),
    groups(1),
    groups(10),
    groups(50, bytes_at_most(1.5, "the bytes for one group")),
    Row("cost, mixed sizes", "mixed", Shape(1, 1000, 100), BRIDGES, (bytes_at_most(2, "the bytes delivered"),)),
    idle("1,000 consumers", 1000, 1, requests_max=50),
    idle("500 topics", 1, 500, requests_max=100),
    Row("librdkafka producer with keys, 5,000/s, 100 partitions", "keyed", Shape(100, size=200), SYNCING,
        (at_least(1), cpu_at_most(0.5, "log")), unit="p99 ms", length=2),
    Row("librdkafka consumer, one record, 500 partitions", "trickle", Shape(500, backlog=1), PLAIN, (at_least(1),),
        unit="p50 ms", length=0.5),
    # The run ends with the backlog, because its first fetches are not typical.
    Row("Java consumer, backlog, 5,000 partitions", "java_consume", WIDE, WIDE_SERVERS, (at_least(1),), length=30),
    Row("Java consumer, one record, 5,000 partitions", "java_trickle", WIDE, WIDE_SERVERS, (at_least(1),),
        unit="p50 ms", length=1.5),
)
