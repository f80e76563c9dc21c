"""The course of a run. Load has the rows whose clients are those of Clients.java."""

import contextlib
import functools
import itertools
import math
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from compare import processes
from compare.loads import batch_of
from compare.meter import Meter
from compare.results import Run
from compare.rows import Shape

from .costs import Costs, Figures
from .jvm import Jvm, script_command
from .perf_test import PerfTest, first_run
from .rows import (BULK, DURABLE, FEWER_PARTITIONS, LATENCY, MEDIAN_MS_MAX, P50, RECORDS_IN_MB, SERVICES, SLOW_SYNC_MS,
                   TO_FEWER, VALUE_BYTES, Row)
from .services import Services
from .sites import Site, Sites
from .spread import write_spread

# The load runs for this share of a run's time before the clock starts. A sustained one first fills the page cache.
LEAD_IN, SUSTAINED_LEAD_IN = 1 / 20, 1 / 6
RETENTION_PATIENCE_SECONDS = 120
RECORDS_AHEAD_MAX = 200_000  # by which a producer without a rate leads its consumer
IDLE_SECONDS = 0.5

# The records of a backlog for each second of a run, up to a minute. A consumer reads them again and again.
COLD_RECORDS, WARM_RECORDS = 50_000, 20_000
PROXIED_RECORDS = 50_000  # about what the link carries, so that one consumer lasts for the run
DISTINCT_RECORDS = 50_000  # as in Clients.java. A repeated record would compress too well

WARM_UP_RECORDS_PER_SECOND = 1000  # of the services
WARM_UP_RUN_SECONDS = 1
ONE_RECORD_SECONDS_MAX = 10


class Load:
    """One run of a row on a site. The stack deletes its topics."""

    def __init__(self, stack: contextlib.ExitStack, jvm: Jvm, site: Site, row: Row, seconds: float) -> None:
        self.stack, self.jvm, self.site, self.row, self.seconds = stack, jvm, site, row, seconds

    def new_topic(self) -> str:
        return self.site.new_topic(self.stack, self.row.partitions)

    def ask(self, command: str, topic: str, *words: object) -> Figures:
        subject = self.site.near if command == "fill" else self.site.subject
        return self.jvm.ask(command, subject.bootstrap, topic, self.row.partitions, *words)

    def records_ahead(self) -> int:
        """Fewer than retention keeps in one partition, so it deletes no record that the consumer has not read."""
        kept_bytes = float(self.site.near.topic_settings.get("retention.bytes", math.inf))
        return int(min(RECORDS_AHEAD_MAX, kept_bytes * 0.75 / VALUE_BYTES))

    @contextlib.contextmanager
    def flow(self, topic: str, has_consumer: bool) -> Iterator[Figures]:
        """The row's producer runs within the block. Afterwards the figures are the delays of its records."""
        delays: Figures = {}
        try:
            if has_consumer:
                self.ask("follow", topic, self.records_ahead())
            self.ask("produce", topic, self.row.mb_per_second * RECORDS_IN_MB, *self.row.producer)
            yield delays
        finally:
            delays |= self.jvm.ask("stop")

    def window(self, counter: str, lead_in: float, disk: str = "", extend: Callable[[], None] = lambda: None) -> Run:
        """The MB/s of a flow. extend: returns when the run may end."""

        def wait_for_more_than(records: float) -> None:
            processes.wait_until("a record arrives", lambda: self.jvm.ask("count")[counter] > records)

        wait_for_more_than(0)
        time.sleep(self.seconds * lead_in)
        costs, first = Costs(self.site, self.jvm.process), self.jvm.ask("begin")

        time.sleep(self.seconds)
        wait_for_more_than(first[counter])
        extend()

        last = self.jvm.ask("count")
        records = last[counter] - first[counter]
        return costs.finish(records / RECORDS_IN_MB / (last["seconds"] - first["seconds"]), records, disk=disk)

    def backlog(self, records_per_second: int) -> tuple[str, int]:
        topic, records = self.new_topic(), math.ceil(records_per_second * min(self.seconds, 60))
        self.ask("fill", topic, records, "acks=1", *BULK)
        return topic, records

    def files(self) -> list[Path]:
        return [path for path in self.site.folder.rglob("*") if path.is_file()]

    def passes(self, topic: str, records: int, cold_files: list[Path]) -> Run:
        """New consumers read the backlog one after the other. The clock stands between two of them."""
        self.ask("drain", topic, records, self.seconds * LEAD_IN)
        self.jvm.ask("begin")
        costs = Costs(self.site, self.jvm.process)

        total: Counter[str] = Counter()
        while total["seconds"] < self.seconds:
            processes.drop_from_cache(cold_files)
            total.update(self.ask("drain", topic, records, self.seconds - total["seconds"]))

        more = {"wire bytes/record": total["wire"] / total["consumed"]}
        rate = total["consumed"] / RECORDS_IN_MB / total["seconds"]
        return costs.finish(rate, total["consumed"], more, "read" if cold_files else "")

    # ---- the loads that rows name ----

    def sustained(self) -> Run:
        """The rate of the consumer. The run goes on until retention has deleted a segment of each partition."""
        topic = self.new_topic()

        def has_deleted() -> bool:
            self.jvm.ask("count")  # raises the error of a client
            return min(self.site.near.ends(topic, self.row.partitions, first=True)) > 0

        def extend() -> None:
            processes.wait_until("retention deletes in each partition", has_deleted, RETENTION_PATIENCE_SECONDS, 0.2)

        with self.flow(topic, has_consumer=True):
            run = self.window("consumed", SUSTAINED_LEAD_IN, "written", extend)
            deleted = sum(self.site.near.ends(topic, self.row.partitions, first=True))
        return replace(run, more=run.more | {"MB deleted": deleted / RECORDS_IN_MB})

    def latency(self) -> Run:
        with self.flow(self.new_topic(), has_consumer=True) as delays:
            run = self.window("consumed", LEAD_IN)

        more = {P50: delays["p50"], "p99.9 ms": delays["p99.9"]} | run.more
        return replace(run, value=delays["p99"], more=more, kept_up=delays["p50"] <= MEDIAN_MS_MAX)

    def cold(self) -> Run:
        """The producer has its own topic, whose files stay in the page cache."""
        topic, records = self.backlog(COLD_RECORDS)
        files = self.files()
        processes.drop_from_cache(files)

        with self.flow(self.new_topic(), has_consumer=False) as delays:
            run = self.passes(topic, records, files)

        more = {"producer's p99 ms": delays["acknowledgement_p99"]} | run.more
        return replace(run, more=more, kept_up=delays["acknowledgement_p50"] <= MEDIAN_MS_MAX)

    def read(self) -> Run:
        return self.passes(*self.backlog(PROXIED_RECORDS if self.row.is_proxied else WARM_RECORDS), cold_files=[])

    def write(self) -> Run:
        with self.flow(self.new_topic(), has_consumer=False):
            return self.window("acknowledged", LEAD_IN, "written")

    def compressed(self) -> Run:
        topic = self.new_topic()
        self.ask("fill", topic, DISTINCT_RECORDS, f"compression.type={self.row.codec}")

        costs, found = Costs(self.site, self.jvm.process), self.ask("drain", topic, DISTINCT_RECORDS, "Infinity")
        return costs.finish(found["wire"] / found["consumed"], found["consumed"])


class Loads:
    def __init__(self, stack: contextlib.ExitStack, sites: Sites, services_count: int) -> None:
        self.stack, self.sites, self.services_count = stack, sites, services_count
        self.services_program = processes.compile_c("services", sites.folder, Path(__file__).parent)
        self.first_reads: dict[str, list[Run]] = defaultdict(list)  # by server, in the order of the rounds
        self.fewer_partitions: dict[str, list[Run]] = defaultdict(list)  # the same

    @functools.cached_property
    def script_command(self) -> list[object]:
        return script_command("Tools", self.sites.folder)

    @functools.cached_property
    def jvm(self) -> Jvm:
        return Jvm(self.stack, "Clients")

    @functools.cached_property
    def perf_test(self) -> PerfTest:
        return PerfTest(self.stack, self.sites.folder)

    @functools.cached_property
    def raw_program(self) -> Path:
        return processes.compile_c("raw", self.sites.folder)

    @contextlib.contextmanager
    def services(self, row: Row, name: str, seconds: float) -> Iterator[Services]:
        with self.sites.open(name, row) as site, contextlib.ExitStack() as stack:
            yield Services(stack, self.services_program, site, row, self.services_count, seconds)

    def start(self, row: Row, name: str) -> Run:
        """The time of a start without data, and the resident size after a while without clients."""
        with self.sites.new_servers(name, row) as servers:
            if name.endswith("bridge"):
                assert servers.iggy_address  # Iggy runs before the clock starts

            start = servers.start_another(name, servers.stack, servers.subfolder(name))
            time.sleep(IDLE_SECONDS)
            return Run(start.ms, 0, processes.memory_mb(start.pid))

    def one_record(self, stack: contextlib.ExitStack, site: Site, row: Row, seconds: float) -> Run:
        """The median time until the acknowledgement, with acks=all and one request in flight."""
        batch = self.sites.folder / "batch"
        batch.write_bytes(batch_of(Shape(row.partitions, 1, VALUE_BYTES)))
        place = [site.subject.port, "-", site.new_topic(stack, row.partitions), row.partitions]

        client = processes.spawn(stack, self.raw_program, "produce", *place, min(seconds, ONE_RECORD_SECONDS_MAX), batch, -1, 1)
        processes.read_line(client)  # it is connected
        meter, found = Meter(site.subject), processes.figures_of(client)

        if found["ms"] < SLOW_SYNC_MS * row.has_slow_disk:
            raise RuntimeError("the server has answered without a slow sync")
        return meter.finish(found["ms"], found["records"])

    def first_write(self, row: Row, name: str) -> Run:
        """Also measures the read, which would otherwise need the same write again."""
        command = self.script_command
        with self.sites.open(name, row) as site:
            write, read = first_run(command, site, row)

        self.first_reads[name].append(read)
        return write

    def first_read(self, row: Row, name: str) -> Run:
        if not self.first_reads[name]:
            self.first_write(row, name)
        return self.first_reads[name].pop(0)

    def spread(self, row: Row, name: str, seconds: float) -> Run:
        """A row with more partitions is compared with FEWER_PARTITIONS, which runs first if it was not selected."""
        is_base, bases = row.partitions == FEWER_PARTITIONS.partitions, self.fewer_partitions[name]
        if not is_base and not bases:
            self.spread(FEWER_PARTITIONS, name, seconds)

        with self.sites.open(name, row) as site:
            run = write_spread(site, row, seconds)

        if is_base:
            bases.append(run)
            return run
        return replace(run, more={TO_FEWER: run.value / bases.pop(0).value} | run.more)

    def small_producer(self, stack: contextlib.ExitStack, site: Site, row: Row, seconds: float) -> Run:
        """The p99 of the time until the acknowledgement, while the row's tool runs in another JVM."""
        load = Load(stack, self.jvm, site, replace(row, partitions=1), seconds)
        with load.flow(load.new_topic(), has_consumer=False) as delays:
            run = getattr(self.perf_test, row.load)(stack, site, row, seconds, lambda: self.jvm.ask("begin"))

        more = {P50: delays["acknowledgement_p50"], "tool's MB/s": run.value}
        return replace(run, value=delays["acknowledgement_p99"], more=more, kept_up=more[P50] <= MEDIAN_MS_MAX)

    def run(self, row: Row, name: str, seconds: float) -> Run:
        if row.load == "start" or row.is_first_run:
            return getattr(self, row.load)(row, name)
        if row.load == "spread":
            return self.spread(row, name, seconds)
        if row.has_services:
            with self.services(row, name, seconds) as services:
                return getattr(services, row.load)()

        with self.sites.open(name, row) as site, contextlib.ExitStack() as stack:
            if row.load == "one_record":
                return self.one_record(stack, site, row, seconds)
            if row.has_small_producer:
                return self.small_producer(stack, site, row, seconds)
            if row.has_perf_test:
                return getattr(self.perf_test, row.load)(stack, site, row, seconds)
            return getattr(Load(stack, self.jvm, site, row, seconds), row.load)()

    def warm_up(self, name: str, seconds: float) -> None:
        """The JVMs of Kafka and the clients compile their code: first with many small requests, then with bulk."""
        for row in (replace(LATENCY, mb_per_second=10), DURABLE):
            with self.sites.open(name, row) as site, contextlib.ExitStack() as stack:
                load = Load(stack, self.jvm, site, row, seconds)
                with load.flow(load.new_topic(), has_consumer=True):
                    time.sleep(seconds / 2)

    def rehearse(self, rows: list[Row], names: list[str], run_seconds: float, seconds: float) -> None:
        """The JVMs compile the code of these rows. Each runs at least once, on its first server among the names."""
        deadline = time.monotonic() + seconds
        for number, row in enumerate(itertools.cycle(rows)):
            if number >= len(rows) and time.monotonic() > deadline:
                break

            name = next(name for name in row.servers if name in names)
            self.run(replace(row, has_slow_disk=False, records=0), name, min(run_seconds, WARM_UP_RUN_SECONDS))

    def warm_up_kafka_with_services(self, seconds: float) -> None:
        """Kafka's JVM compiles the code for groups and for many connections."""
        with self.services(SERVICES, "kafka", seconds) as services:
            services.send(WARM_UP_RECORDS_PER_SECOND, seconds)
