"""The headline rows, and their goals."""

from dataclasses import dataclass, replace

from compare.results import Bound, Cap, Goal
from compare.rows import START, at_least

VALUE_BYTES = 1000  # as in Clients.java. MB/s counts the values
RECORDS_IN_MB = 1_000_000 // VALUE_BYTES
RATE = "MB/s"
SLOW_SYNC_MS = 2  # by which each sync of a slow disk is longer
MEDIAN_MS_MAX = 1000  # of the delays. Above it, a server has not kept up with a fixed rate

# Labels of Run.more.
P50, REQUESTS, SENDS, MISSING = "p50 ms", "requests to Iggy/record", "sends to Iggy/MB", "records missing"

LOGS, BRIDGES = ("log", "old-log"), ("bridge", "old-bridge")
ALL = ("kafka", *LOGS, *BRIDGES)
SYNCING = ("kafka-sync", *LOGS, "bridge-sync")  # before they answer acks=all

# Kafka comes first, because the first server of a row gets its warm-up.
WRITERS, SLOW_WRITERS = ("kafka", "kafka-sync", *LOGS, *BRIDGES), ("kafka-sync", *LOGS)

# Settings of the producer.
BULK = ("batch.size=65536",)
PROMPT = ("acks=1", "linger.ms=1")


@dataclass(frozen=True)
class Row:
    title: str
    load: str  # a method of loads.Load, loads.Loads, services.Services or perf_test.PerfTest
    servers: tuple[str, ...]
    goals: tuple[Goal, ...] = ()
    unit: str = RATE
    partitions: int = 6
    producer: tuple[str, ...] = ()  # the settings that differ from Java's defaults
    mb_per_second: int = 0  # of a producer with a fixed rate
    round_trip_ms: int = 0  # between the gateway and Iggy, or in front of Kafka
    segments_kept: int = 0  # by retention, in each partition; 0: all
    codec: str = ""  # of the producer; except with Kafka's tools, also of the topic
    records: int = 0  # that Kafka's tool writes; 0: the length of a run decides
    has_slow_disk: bool = False
    is_simulated: bool = False  # our listener stands in for Iggy 0.10, even with IGGY_SERVER

    @property
    def has_perf_test(self) -> bool:
        return self.load in ("perf_write", "perf_read") or self.is_first_run

    @property
    def is_first_run(self) -> bool:
        return self.load in ("first_write", "first_read")

    @property
    def has_small_producer(self) -> bool:
        return self.has_perf_test and self.mb_per_second > 0

    @property
    def has_services(self) -> bool:
        return self.load in ("services", "highest_rate")


def latency(mb_per_second: int) -> Row:
    goals = (at_least(1), at_least(1, server="bridge"))
    title = f"end to end at {mb_per_second} MB/s"
    return Row(title, "latency", ALL, goals, "p99 ms", producer=PROMPT, mb_per_second=mb_per_second)


def distant(load: str, round_trip_ms: int, *goals: Goal) -> Row:
    return Row(f"{round_trip_ms} ms away, {load}", load, ("kafka", *BRIDGES), goals, partitions=12,
               round_trip_ms=round_trip_ms, segments_kept=2 if load == "write" else 0)


def services(title: str, servers: tuple[str, ...], *goals: Goal, round_trip_ms: int = 0) -> Row:
    return Row(title, "services", servers, goals, "p99 ms", round_trip_ms=round_trip_ms)


def perf_title(kind: str, partitions: int) -> str:
    return f"perf-test, {kind}, {partitions} partition{'s' * (partitions > 1)}"


def to_old_log(rate: float, cpu: float) -> tuple[Goal, ...]:
    return at_least(rate, "old-log"), Goal("log", Bound("old-log", cpu, cpu=True))


def first_run(kind: str) -> Row:
    return Row(f"perf-test, first run, {kind}", f"first_{kind}", ALL, (at_least(1.3),), partitions=12, records=1_000_000)


def small_producer(neighbour: str, row: Row) -> Row:
    return replace(row, title=f"small producer beside {neighbour}", servers=LOGS, goals=(at_least(1, "old-log"),),
                   unit="p99 ms", producer=PROMPT, mb_per_second=1)


def perf_test(partitions: int, bridge_write: float, bridge_read: float, slow_to_old: float,
              write_to_old: float = 1, read_to_old: float = 1.2) -> tuple[Row, ...]:
    """The ratios are the goals that depend on the number of partitions."""

    def row(kind: str, load: str, servers: tuple[str, ...], *goals: Goal, has_slow_disk: bool = False) -> Row:
        return Row(perf_title(kind, partitions), load, servers, goals, partitions=partitions, has_slow_disk=has_slow_disk)

    return (
        row("write", "perf_write", WRITERS, at_least(1), at_least(bridge_write, server="bridge"),
            at_least(write_to_old, "old-bridge", "bridge")),
        row("slow disk", "perf_write", SLOW_WRITERS, at_least(slow_to_old, "old-log"), has_slow_disk=True),
        row("read", "perf_read", ALL, at_least(1.1), at_least(bridge_read, server="bridge"),
            Goal("bridge", Bound("old-bridge", 0.85, cpu=True)), *to_old_log(read_to_old, cpu=1)),
    )


def simulated(partitions: int, slow_to_old: float, far_to_old: float) -> tuple[Row, ...]:
    """The ratios are the goals. Kafka has no part, so that no simulated figure gets into the chart."""

    def row(kind: str, to_old: float, *goals: Goal) -> Row:
        return Row(perf_title(f"simulated Iggy 0.10, {kind}", partitions), "perf_write", BRIDGES,
                   (at_least(to_old, "old-bridge", "bridge"), *goals), partitions=partitions, is_simulated=True)

    few_sends = Goal("bridge", Cap(SENDS, 28, "sends to Iggy for a MB"))
    return (
        replace(row("slow syncs", slow_to_old, few_sends), has_slow_disk=True),
        replace(row("round trip of 2 ms", far_to_old), round_trip_ms=2),
    )


def efficiency(ratio: float, server: str) -> Goal:
    return Goal(server, Bound("kafka", ratio, efficiency=True))


# A server that never syncs must keep more than the kernel leaves unwritten, or its segments never reach the disk.
# Releases before RETENTION_CHECK_MS check retention too rarely, so these two rows have no old-log.
SUSTAINED = Row("sustained, acks=1", "sustained", ("kafka", "log", *BRIDGES),
                (at_least(1.2), at_least(1.1, server="bridge")), producer=("acks=1", *BULK), segments_kept=6)
DURABLE = Row("sustained, acks=all", "sustained", ("kafka-sync", "kafka", "log", "bridge-sync"),
              (at_least(1), at_least(3, "kafka-sync"), at_least(1, "kafka-sync", "bridge-sync")),
              producer=BULK, segments_kept=2)

LIGHT_LATENCY, LATENCY = latency(10), latency(50)
COLD = Row("cold backlog", "cold", ALL, producer=PROMPT, mb_per_second=10)
FAR_READ, FAR_WRITE = (distant(load, 20, at_least(0.8, server="bridge")) for load in ("read", "write"))
ZSTD = Row("fetch of a zstd topic", "compressed", ALL, (at_least(1 / 1.2, server="bridge"),), "bytes/record", codec="zstd")

SERVICES = services("services at 500 records/s", ALL, at_least(1.6), efficiency(2.3, "log"), at_least(1, server="bridge"),
                    efficiency(1.4, "bridge"), Goal("bridge", Cap(REQUESTS, 1.5, "requests to Iggy for a record")))
FAR_SERVICES = services("services, 20 ms away", ("kafka", *BRIDGES), Goal("bridge", Cap(P50, 30, "ms as the median")),
                        round_trip_ms=20)
SYNCED_SERVICES = services("services with syncs", SYNCING)
HIGHEST_RATE = Row("services, highest rate", "highest_rate", ("kafka-sync", *ALL, "bridge-sync"), unit="records/s")

# The goals against an old program are for release 0.6.0, but for 0.5.0 in the rows "slow disk".
PERF_WRITE, PERF_SLOW_DISK, PERF_READ = perf_test(12, bridge_write=0.9, bridge_read=0.6, slow_to_old=1.8)
PERF_LONG = Row("perf-test, write of 3 GB", "perf_write", ALL, (at_least(1),), partitions=12, records=3_000_000)
PERF_ZSTD = Row("perf-test, write with zstd", "perf_write", ALL, to_old_log(1.15, cpu=0.85), partitions=12, codec="zstd")
FIRST_WRITE, FIRST_READ = first_run("write"), first_run("read")
PERF_TESTS = (
    FIRST_WRITE,
    FIRST_READ,
    *perf_test(1, bridge_write=1.2, bridge_read=1, slow_to_old=1.8),
    PERF_WRITE,
    PERF_SLOW_DISK,
    PERF_READ,
    *perf_test(100, bridge_write=0.8, bridge_read=0.6, slow_to_old=1.3, write_to_old=1.15, read_to_old=1.05),
    PERF_ZSTD,
    PERF_LONG,
    small_producer("a backlog reader", PERF_READ),
    small_producer("a zstd producer", PERF_ZSTD),
    *simulated(1, slow_to_old=2.8, far_to_old=2.5),
    *simulated(12, slow_to_old=2, far_to_old=1.5),
)
ONE_RECORD = Row("one record at a time", "one_record", WRITERS, (at_least(1 / 1.05, "old-log"),), "ms", partitions=1)

ROWS = (
    SUSTAINED,
    DURABLE,
    LIGHT_LATENCY,
    LATENCY,
    COLD,
    distant("read", 2),
    distant("write", 2),
    FAR_READ,
    FAR_WRITE,
    ZSTD,
    SERVICES,
    FAR_SERVICES,
    SYNCED_SERVICES,
    HIGHEST_RATE,
    *PERF_TESTS,
    ONE_RECORD,
    replace(ONE_RECORD, title=f"{ONE_RECORD.title}, slow disk", servers=SLOW_WRITERS, has_slow_disk=True),
    Row(START.title, "start", ALL, unit=START.unit),
)
