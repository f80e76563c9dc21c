"""The clients of the comparison. Each load is one run of a row on one server."""

import contextlib
import functools
import math
import random
import statistics
import subprocess
import tempfile
import time
from dataclasses import dataclass, replace
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from tests.support import kwire

from . import processes
from .followers import PATIENCE_SECONDS, Followers, Writer
from .meter import Meter, Traffic
from .results import Run
from .rows import RATE, Row, Shape
from .servers import Subject

FETCH_BYTES = 1 << 20  # for each partition; the default of Java and librdkafka
IN_FLIGHT = 5  # requests on each connection of a producer
KEYED_RATE, TRICKLE_RATE = 5000, 50  # records per second
LEAD_IN_SECONDS = 0.3  # of the keyed producer, until it has its connection and producer id
STEADY_BATCHES = 20  # per second
IDLE_LEAD_IN_SECONDS = 0.5  # the longest wait of a Fetch
PROBES, PROBE_GAP_SECONDS = 6, 0.2  # records for idle consumers, and the shortest quiet before each
MIXED_SMALL_BATCHES, MIXED_LARGE = 50, Shape(1, 1, 300_000, backlog=100)
WORDS = ('"user":', '"event":"click",', '"ts":17000', "session=", "GET /index.html ", "status=200 ")


def batch_of(shape: Shape) -> bytes:
    """Its values are words between random digits, which zstd shrinks to about a third."""
    dice, total = random.Random(1), shape.records * shape.size
    text = "".join(f"{dice.choice(WORDS)}{dice.getrandbits(40):010x}" for _ in range(total // 10 + 1)).encode()

    records = [(None, text[at : at + shape.size]) for at in range(0, total, shape.size)]
    return kwire.batch(records, codec=None if shape.codec == "none" else shape.codec)


@dataclass(frozen=True)
class Job:
    row: Row
    subject: Subject
    topics: list[str]
    seconds: float


def follow(job: Job, client: subprocess.Popen[str]) -> Run:
    """Meters the server between the client's line "start" and its line of figures."""
    if (line := processes.read_line(client)) != "start":
        raise RuntimeError(f"a client has printed: {line}")

    meter = Meter(job.subject)
    found = processes.figures_of(client)
    return meter.finish(found["records"] / found["seconds"] if job.row.unit == RATE else found["ms"], found["records"])


def run_client(job: Job, *command: object) -> Run:
    with contextlib.ExitStack() as stack:
        return follow(job, processes.spawn(stack, *command))


def follow_ends(stack: contextlib.ExitStack, job: Job) -> Followers:
    """For topics with one partition."""
    wanted = [{"name": topic, "parts": [{"p": 0, "ts": -1}]} for topic in job.topics]
    with contextlib.closing(kwire.Conn(job.subject.bootstrap, timeout=PATIENCE_SECONDS)) as conn:
        answer = conn.rq("ListOffsets", 1, {"topics": wanted})
    if any(part["err"] for part in kwire.pparts(answer).values()):
        raise RuntimeError(f"ListOffsets has failed: {answer}")

    return Followers(stack, job.subject.bootstrap, {place: part["off"] for place, part in kwire.pparts(answer).items()})


class Loads:
    def __init__(self, stack: contextlib.ExitStack, folder: Path, ca: str) -> None:
        self.stack, self.folder, self.ca = stack, folder, ca
        self.raw = processes.compile_c("raw", folder)
        self.readers_program = processes.compile_c("readers", folder)
        self.jvm: subprocess.Popen[str] | None = None
        self.batch_file = functools.cache(self.write_batch)

    def run(self, job: Job) -> Run:
        return getattr(self, job.row.load)(job)

    def start(self, job: Job) -> Run:
        """The time of a start without data, and the resident size after a while without clients."""
        assert job.subject.start_another
        with tempfile.TemporaryDirectory(dir=self.folder) as folder, contextlib.ExitStack() as stack:
            start = job.subject.start_another(stack, Path(folder))
            time.sleep(job.seconds)
            return Run(start.ms, 0, processes.memory_mb(start.pid))

    # ---- raw.c ----

    def write_batch(self, shape: Shape) -> Path:
        path = self.folder / f"batch-{shape.records}-{shape.size}-{shape.codec}"
        path.write_bytes(batch_of(shape))
        return path

    def fill(self, subject: Subject, topic: str, shape: Shape) -> None:
        """The backlog. Without one, a single batch opens each partition before the clock starts."""
        place = [subject.port, "-", topic, shape.partitions]
        command = [self.raw, "fill", *place, shape.backlog or 1, self.batch_file(shape), 1, IN_FLIGHT]
        if subprocess.call([str(word) for word in command], stdout=subprocess.DEVNULL):
            raise RuntimeError("cannot write the first batches of a topic")

    def run_raw(self, job: Job, verb: str, *arguments: object) -> Run:
        listener = (job.subject.tls_port, self.ca) if job.row.tls else (job.subject.port, "-")
        place = [*listener, *job.topics, job.row.shape.partitions]
        return run_client(job, self.raw, verb, *place, job.seconds, *arguments)

    def produce(self, job: Job) -> Run:
        return self.run_raw(job, "produce", self.batch_file(job.row.shape), job.row.acks, IN_FLIGHT)

    def consume(self, job: Job) -> Run:
        return self.run_raw(job, "consume", job.row.shape.stored, FETCH_BYTES)

    # ---- Java ----

    def run_java(self, job: Job, verb: str, number: int) -> Run:
        if not self.jvm or self.jvm.poll() is not None:
            self.jvm = processes.spawn(self.stack, *processes.java_command(processes.SOURCES / "Clients.java"))

        place = [job.subject.bootstrap, ",".join(job.topics), job.row.shape.partitions]
        print(verb, *place, job.seconds, number, file=self.jvm.stdin, flush=True)
        run = follow(job, self.jvm)

        end = processes.read_line(self.jvm)
        assert end == "end", end
        return run

    def java_consume(self, job: Job) -> Run:
        shape = job.row.shape
        return self.run_java(job, "consume", shape.topics * shape.partitions * shape.stored)

    def java_trickle(self, job: Job) -> Run:
        return self.run_java(job, "trickle", TRICKLE_RATE)

    # ---- the cost for Iggy ----

    def steady_groups(self, job: Job, count: int) -> tuple[Run, Traffic]:
        (topic,), shape = job.topics, job.row.shape
        batch, batches = self.batch_file(shape).read_bytes(), math.ceil(job.seconds * STEADY_BATCHES)

        with contextlib.ExitStack() as stack:
            followers, writer = follow_ends(stack, job), Writer(stack, job.subject.bootstrap)
            followers.add(count, PROBE_GAP_SECONDS)

            traffic, meter = Traffic(job.subject), Meter(job.subject)
            sent_at: list[float] = []
            for number in range(1, batches + 1):
                sent_at += [writer.send(topic, batch)] * shape.records
                followers.serve(traffic.start + number / STEADY_BATCHES - time.monotonic())
            followers.serve_until(len(sent_at))
            writer.check()

            run = meter.finish(statistics.median(followers.delays(sent_at)) * 1000, followers.records)
            traffic.stop()
            return traffic.add_to(run), traffic

    def groups(self, job: Job) -> Run:
        """The median time from a steady writer to the consumers. The base for the bytes is one consumer."""
        run, base = self.steady_groups(job, 1)
        if job.row.readers == 1:
            return run

        run, traffic = self.steady_groups(job, job.row.readers)
        return replace(run, iggy_excess=traffic.bytes / base.bytes)

    def idle(self, job: Job) -> Run:
        """The traffic while nothing is written, and then the mean delay of records from another gateway."""
        assert job.subject.gateway
        neighbour, batch = job.subject.gateway.neighbour(), self.batch_file(job.row.shape).read_bytes()
        probed = [job.topics[number * len(job.topics) // PROBES] for number in range(PROBES)]

        with contextlib.ExitStack() as stack:
            # The neighbour opens its session and looks up these topics before the clock starts.
            writer = Writer(stack, neighbour.bootstrap)
            for topic in set(probed):
                writer.send(topic, batch)
            writer.check()

            followers = follow_ends(stack, job)
            followers.add(job.row.readers, IDLE_LEAD_IN_SECONDS)

            traffic, meter = Traffic(job.subject), Meter(job.subject)
            followers.serve(job.seconds)
            traffic.stop()

            # The gaps differ, so the records meet a gateway that polls in all phases of its pause.
            sent_at, shift = [], random.random()
            for number, topic in enumerate(probed):
                followers.serve(PROBE_GAP_SECONDS * (1 + (number + shift) / PROBES))
                sent_at.append(writer.send(topic, batch))
                followers.serve_until(len(sent_at))
            writer.check()

            return traffic.add_to(meter.finish(statistics.mean(followers.delays(sent_at)) * 1000, followers.records))

    def mixed(self, job: Job) -> Run:
        """One consumer reads large records that follow many small ones. The base for the bytes is its records."""
        (topic,) = job.topics
        self.fill(job.subject, topic, replace(job.row.shape, backlog=MIXED_SMALL_BATCHES - 1))
        self.fill(job.subject, topic, MIXED_LARGE)

        with contextlib.ExitStack() as stack:
            first_large = MIXED_SMALL_BATCHES * job.row.shape.records
            followers = Followers(stack, job.subject.bootstrap, {(topic, 0): first_large})

            traffic, meter = Traffic(job.subject), Meter(job.subject)
            followers.add(1)
            followers.serve_until(MIXED_LARGE.stored)
            run = meter.finish(followers.records / (time.monotonic() - traffic.start), followers.records)
            traffic.stop()
            return replace(traffic.add_to(run), iggy_excess=traffic.bytes / followers.bytes)

    # ---- librdkafka ----

    def readers(self, job: Job) -> Run:
        shape = job.row.shape
        place = [job.subject.bootstrap, *job.topics, shape.partitions]

        with contextlib.ExitStack() as stack:
            client = processes.spawn(stack, self.readers_program, *place, job.row.readers, shape.size, job.seconds,
                                     shape.stored)
            if (line := processes.read_line(client)) != "ready":
                raise RuntimeError(f"a client has printed: {line}")

            traffic, meter = Traffic(job.subject), Meter(job.subject)
            print(file=client.stdin, flush=True)
            found = processes.figures_of(client)
            run = meter.finish(found["records"] / found["seconds"], found["records"])
            traffic.stop()
            return traffic.add_to(run, found["seconds"])

    def keyed(self, job: Job) -> Run:
        """The p99 of the time from produce() to the acknowledgement, at a fixed rate."""
        producer = Producer({"bootstrap.servers": job.subject.bootstrap, "enable.idempotence": True, "log_level": 0})
        value = b"x" * job.row.shape.size

        def delays_during(seconds: float) -> list[float]:
            delays: list[float] = []

            def note(error: KafkaError | None, message: Message) -> None:
                delays.append(math.inf if error else message.latency() or 0)

            start, count = time.monotonic(), math.ceil(seconds * KEYED_RATE)
            for number in range(count):
                producer.produce(job.topics[0], value, b"%d" % number, on_delivery=note)
                if number % 5 == 0:
                    producer.poll(0)
                    time.sleep(max(0, start + number / KEYED_RATE - time.monotonic()))

            if producer.flush(PATIENCE_SECONDS) or math.inf in delays:
                raise RuntimeError("a record was not acknowledged")
            assert len(delays) == count
            return sorted(delays)

        delays_during(LEAD_IN_SECONDS)
        meter = Meter(job.subject)
        delays = delays_during(job.seconds)
        return meter.finish(delays[len(delays) * 99 // 100] * 1000, len(delays))

    def trickle(self, job: Job) -> Run:
        """The median time from produce() to the consumer. The next record starts when the last has arrived."""
        client = {"bootstrap.servers": job.subject.bootstrap, "log_level": 0}
        (topic,), partitions = job.topics, range(job.row.shape.partitions)
        ends = job.subject.ends(topic, len(partitions))

        producer = Producer(client | {"linger.ms": 0})
        with contextlib.closing(Consumer(client | {"group.id": topic, "enable.auto.commit": False})) as consumer:

            def delay_of(partition: int) -> float:
                start = time.monotonic()
                producer.produce(topic, b"x", partition=partition)
                message = consumer.poll(PATIENCE_SECONDS)
                delay = time.monotonic() - start

                if not message or message.error() or message.partition() != partition:
                    raise RuntimeError("a record has not arrived")
                producer.flush(PATIENCE_SECONDS)
                return delay

            # The last record of each partition shows that the consumer fetches from all of them.
            consumer.assign([TopicPartition(topic, partition, ends[partition] - 1) for partition in partitions])
            if len(consumer.consume(len(partitions), PATIENCE_SECONDS)) != len(partitions):
                raise RuntimeError("the consumer does not read all partitions")
            delay_of(0)

            meter, end = Meter(job.subject), time.monotonic() + job.seconds
            delays: list[float] = []
            while time.monotonic() < end:
                delays.append(delay_of(len(delays) % len(partitions)))
            return meter.finish(statistics.median(delays) * 1000, len(delays))
