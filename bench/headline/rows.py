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
LONGEST, TO_FEWER = "longest ms", "p99 to 400 partitions"

LOGS, BRIDGES = ("log", "old-log"), ("bridge", "old-bridge")
ALL = ("kafka", *LOGS, *BRIDGES)
WITH_NOSYNC = ("kafka", "log-nosync", *LOGS, *BRIDGES)

# Kafka comes first, because the first server of a row gets its warm-up.
WRITERS, SLOW_WRITERS = ("kafka", "kafka-sync", "log-nosync", *LOGS, *BRIDGES), ("kafka-sync", *LOGS)

NO_LOSS = 0.95  # the lowest ratio to the last release that counts as noise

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
    partitions: int = 6  # of a topic; in the load spread, of all its topics
    producer: tuple[str, ...] = ()  # the settings that differ from Java's defaults
    mb_per_second: int = 0  # of a producer with a fixed rate
    round_trip_ms: int = 0  # between the gateway and Iggy, or in front of Kafka
    is_proxied: bool = False  # the round trip lies between the clients and every server
    segments_kept: int = 0  # by retention, in each partition; 0: all
    codec: str = ""  # of the producer; except with Kafka's tools, also of the topic
    records: int = 0  # that Kafka's tool writes; 0: the length of a run decides
    has_slow_disk: bool = False
    syncs_per_second: int = 0  # the quota of our servers' slow disk; 0: none

    @property
    def has_acks_all(self) -> bool:
        """The result includes the wait for such acknowledgements, so it depends on whether a server syncs."""
        writes = self.load in ("sustained", "latency", "write", "perf_write", "first_write", "one_record", "spread")
        return (writes or self.has_services) and "acks=1" not in self.producer

    @property
    def has_fresh_reads(self) -> bool:
        """The result is that of a consumer of new records, which the log syncs before it serves them."""
        return self.load in ("sustained", "latency")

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
    goals = (unsynced(1), at_least(1, server="bridge"))
    title = f"end to end at {mb_per_second} MB/s"
    return Row(title, "latency", WITH_NOSYNC, goals, "p99 ms", producer=PROMPT, mb_per_second=mb_per_second)


def distant(load: str, round_trip_ms: int, *goals: Goal) -> Row:
    return Row(f"{round_trip_ms} ms away, {load}", load, ("kafka", *BRIDGES), goals, partitions=12,
               round_trip_ms=round_trip_ms, segments_kept=2 if load == "write" else 0)


def services(title: str, servers: tuple[str, ...], *goals: Goal, round_trip_ms: int = 0) -> Row:
    return Row(title, "services", servers, goals, "p99 ms", round_trip_ms=round_trip_ms)


def perf_title(kind: str, partitions: int) -> str:
    return f"perf-test, {kind}, {partitions} partition{'s' * (partitions > 1)}"


def unsynced(ratio: float) -> Goal:
    return at_least(ratio, server="log-nosync")


def without_loss(row: Row) -> Row:
    """Adds the goal of each backend against --old."""
    goals = [at_least(NO_LOSS, f"old-{name}", name) for name in ("log", "bridge") if f"old-{name}" in row.servers]
    return replace(row, goals=(*row.goals, *goals))


def first_run(kind: str, servers: tuple[str, ...]) -> Row:
    return Row(f"perf-test, first run, {kind}", f"first_{kind}", servers, (at_least(1.3),), partitions=12,
               records=1_000_000)


def small_producer(neighbour: str, row: Row) -> Row:
    return replace(row, title=f"small producer beside {neighbour}", servers=LOGS, goals=(), unit="p99 ms",
                   producer=PROMPT, mb_per_second=1)


def perf_test(partitions: int, unsynced_write: float, bridge_write: float, bridge_read: float) -> tuple[Row, ...]:
    """The ratios are the goals that depend on the number of partitions."""

    def row(kind: str, load: str, servers: tuple[str, ...], *goals: Goal, has_slow_disk: bool = False) -> Row:
        return Row(perf_title(kind, partitions), load, servers, goals, partitions=partitions, has_slow_disk=has_slow_disk)

    return (
        row("write", "perf_write", WRITERS, unsynced(unsynced_write), at_least(1), at_least(bridge_write, server="bridge")),
        row("slow disk", "perf_write", SLOW_WRITERS, has_slow_disk=True),
        row("read", "perf_read", ALL, at_least(1.1), at_least(bridge_read, server="bridge")),
    )


def spread(partitions: int, *goals: Goal) -> Row:
    never_behind = Goal("log", Cap(LONGEST, 1000, "ms as the longest delay"))
    return Row(f"{partitions:,} partitions at 10 MB/s, slow disk", "spread", LOGS, (never_behind, *goals), "p99 ms",
               partitions, mb_per_second=10, has_slow_disk=True, syncs_per_second=3000)


def efficiency(ratio: float, server: str) -> Goal:
    return Goal(server, Bound("kafka", ratio, efficiency=True))


# A server that never syncs must keep more than the kernel leaves unwritten, or its segments never reach the disk.
# Releases before RETENTION_CHECK_MS check retention too rarely, so these two rows have no old-log.
SUSTAINED = Row("sustained, acks=1", "sustained", ("kafka", "log-nosync", "log", *BRIDGES),
                (unsynced(1.2), at_least(1.1, server="bridge")), producer=("acks=1", *BULK), segments_kept=6)
DURABLE = Row("sustained, acks=all", "sustained", ("kafka-sync", "kafka", "log-nosync", "log", "bridge-sync"),
              (unsynced(1), at_least(1), at_least(3, "kafka-sync"), at_least(1, "kafka-sync", "bridge-sync")),
              producer=BULK, segments_kept=2)

LIGHT_LATENCY, LATENCY = latency(10), latency(50)
COLD = Row("cold backlog", "cold", ALL, producer=PROMPT, mb_per_second=10)
FAR_READ, FAR_WRITE = (distant(load, 20, at_least(0.8, server="bridge")) for load in ("read", "write"))
PROXIED_READ = Row("behind a proxy, 80 ms away", "read", ALL, (at_least(0.9),),
                   partitions=12, round_trip_ms=80, is_proxied=True)
ZSTD = Row("fetch of a zstd topic", "compressed", ALL, (at_least(1 / 1.2, server="bridge"),), "bytes/record", codec="zstd")

SERVICES = services("services at 500 records/s", (*WITH_NOSYNC, "bridge-sync"), at_least(1.6), efficiency(2.3, "log"),
                    at_least(1, server="bridge"), efficiency(1.4, "bridge"),
                    Goal("bridge", Cap(REQUESTS, 1.5, "requests to Iggy for a record")))
FAR_SERVICES = services("services, 20 ms away", ("kafka", *BRIDGES), Goal("bridge", Cap(P50, 30, "ms as the median")),
                        round_trip_ms=20)
SYNCED_SERVICES = services("services with syncs", (*SLOW_WRITERS, "bridge-sync"))
HIGHEST_RATE = Row("services, highest rate", "highest_rate", ("kafka-sync", *WITH_NOSYNC, "bridge-sync"), unit="records/s")

PERF_WRITE, PERF_SLOW_DISK, PERF_READ = perf_test(12, unsynced_write=1.2, bridge_write=0.9, bridge_read=0.6)
PERF_WRITE = replace(PERF_WRITE, servers=(*WRITERS, "bridge-sync"))  # the README has it in all pairs of guarantees
PERF_LONG = Row("perf-test, write of 3 GB", "perf_write", WRITERS, (unsynced(1.2), at_least(1)), partitions=12,
                records=3_000_000)
PERF_ZSTD = Row("perf-test, write with zstd", "perf_write", WRITERS, (unsynced(1.1),), partitions=12, codec="zstd")
FIRST_WRITE, FIRST_READ = first_run("write", WITH_NOSYNC), first_run("read", ALL)
PERF_TESTS = (
    FIRST_WRITE,
    FIRST_READ,
    *perf_test(1, unsynced_write=1.5, bridge_write=1.2, bridge_read=1),
    PERF_WRITE,
    PERF_SLOW_DISK,
    PERF_READ,
    *perf_test(100, unsynced_write=1.1, bridge_write=0.8, bridge_read=0.6),
    PERF_ZSTD,
    PERF_LONG,
    small_producer("a backlog reader", PERF_READ),
    small_producer("a zstd producer", PERF_ZSTD),
)
ONE_RECORD = Row("one record at a time", "one_record", (*WRITERS, "bridge-sync"), unit="ms", partitions=1)
FEWER_PARTITIONS = spread(400)

ROWS = tuple(map(without_loss, (
    SUSTAINED,
    DURABLE,
    LIGHT_LATENCY,
    LATENCY,
    COLD,
    distant("read", 2),
    distant("write", 2),
    FAR_READ,
    FAR_WRITE,
    PROXIED_READ,
    ZSTD,
    SERVICES,
    FAR_SERVICES,
    SYNCED_SERVICES,
    HIGHEST_RATE,
    *PERF_TESTS,
    ONE_RECORD,
    replace(ONE_RECORD, title=f"{ONE_RECORD.title}, slow disk", servers=SLOW_WRITERS, has_slow_disk=True),
    FEWER_PARTITIONS,
    spread(4000, Goal("log", Cap(TO_FEWER, 2, "times the p99 of 400 partitions"))),
    Row(START.title, "start", ALL, unit=START.unit),
)))
