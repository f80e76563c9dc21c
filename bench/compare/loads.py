"""The clients of the comparison. Each load is one run of a row on one server."""

import contextlib
import functools
import math
import os
import random
import statistics
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from bridge import HOME, ROOT, ROOT_PASSWORD, ROOT_USER  # also adds tests/support to the path

import kwire
from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from . import processes
from .results import Run
from .rows import RATE, Row, Shape
from .servers import Subject

FETCH_BYTES = 1 << 20  # for each partition; the default of Java and librdkafka
KEYED_RATE, TRICKLE_RATE = 5000, 50  # records per second
LEAD_IN_SECONDS = 0.3  # of the keyed producer, until it has its connection and producer id
PATIENCE_SECONDS = 30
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


class Meter:
    """The server's CPU time and peak memory from now on."""

    def __init__(self, subject: Subject) -> None:
        self.pid = subject.pid
        if self.pid:
            processes.reset_peak_memory(self.pid)
            self.cpu_before = processes.cpu_seconds(self.pid)

    def finish(self, value: float, records: float) -> Run:
        if records == 0:
            raise RuntimeError("no record has arrived")
        if not self.pid:
            return Run(value, 0, 0)

        cpu_seconds = processes.cpu_seconds(self.pid) - self.cpu_before
        return Run(value, cpu_seconds / records * 1e6, processes.peak_memory_mb(self.pid))


def follow(job: Job, client: subprocess.Popen[str]) -> Run:
    """Meters the server between the client's line "start" and its line of figures."""
    if (line := processes.read_line(client)) != "start":
        raise RuntimeError(f"a client has printed: {line}")

    meter = Meter(job.subject)
    words = processes.read_line(client).split()
    found = {key: float(value) for key, value in (word.split("=") for word in words)}
    return meter.finish(found["records"] / found["seconds"] if job.row.unit == RATE else found["ms"], found["records"])


def run_client(job: Job, *command: object) -> Run:
    with contextlib.ExitStack() as stack:
        return follow(job, processes.spawn(stack, *command))


class Loads:
    def __init__(self, stack: contextlib.ExitStack, folder: Path, ca: str) -> None:
        self.stack, self.folder, self.ca = stack, folder, ca
        self.raw = processes.compile_c("raw", folder)
        self.jvm: subprocess.Popen[str] | None = None
        self.batch_file = functools.cache(self.write_batch)

    def run(self, job: Job) -> Run:
        return getattr(self, job.row.load)(job)

    # ---- raw.c ----

    def write_batch(self, shape: Shape) -> Path:
        path = self.folder / f"batch-{shape.records}-{shape.size}-{shape.codec}"
        path.write_bytes(batch_of(shape))
        return path

    def fill(self, subject: Subject, topic: str, shape: Shape) -> None:
        """The backlog. Without one, a single batch opens each partition before the clock starts."""
        place = [subject.port, "-", topic, shape.partitions]
        command = [self.raw, "fill", *place, shape.backlog or 1, self.batch_file(shape), 1, 5]
        if subprocess.call([str(word) for word in command], stdout=subprocess.DEVNULL):
            raise RuntimeError("cannot write the first batches of a topic")

    def run_raw(self, job: Job, verb: str, *arguments: object) -> Run:
        listener = (job.subject.tls_port, self.ca) if job.row.tls else (job.subject.port, "-")
        place = [*listener, *job.topics, job.row.shape.partitions]
        return run_client(job, self.raw, verb, *place, job.seconds, *arguments)

    def produce(self, job: Job) -> Run:
        return self.run_raw(job, "produce", self.batch_file(job.row.shape), job.row.acks, job.row.in_flight)

    def consume(self, job: Job) -> Run:
        shape = job.row.shape
        if not job.subject.reads_topics_of:
            return self.run_raw(job, "consume", shape.stored, FETCH_BYTES)

        # The SDK polls as many messages as a fetch of raw.c has room for.
        poll_count = FETCH_BYTES * shape.records // self.batch_file(shape).stat().st_size
        os.environ.update(IGGY_USER=ROOT_USER, IGGY_PASSWORD=ROOT_PASSWORD)
        place = [job.subject.bootstrap, job.subject.reads_topics_of, *job.topics, shape.partitions]
        return run_client(job, f"{HOME}/bin/sdk-bench", "reread", *place, shape.stored, poll_count, job.seconds)

    # ---- Java ----

    def run_java(self, job: Job, verb: str, number: int) -> Run:
        if not self.jvm or self.jvm.poll() is not None:
            logging = ["-Dkll=OFF", f"-Dlog4j2.configurationFile={ROOT}/tests/peers/kafka/log4j2.properties"]
            options = ["-Xms1g", "-Xmx1g", "-XX:+UseSerialGC", *logging, "-cp", f"{HOME}/kafka/libs/*"]
            self.jvm = processes.spawn(self.stack, "java", *options, processes.SOURCES / "Clients.java")

        place = [job.subject.bootstrap, ",".join(job.topics), job.row.shape.partitions]
        print(verb, *place, job.seconds, number, file=self.jvm.stdin, flush=True)
        run = follow(job, self.jvm)

        end = processes.read_line(self.jvm)
        assert end == "end", end
        return run

    def java_produce(self, job: Job) -> Run:
        return self.run_java(job, "produce", job.row.shape.size)

    def java_consume(self, job: Job) -> Run:
        shape = job.row.shape
        return self.run_java(job, "consume", shape.topics * shape.partitions * shape.stored)

    def java_trickle(self, job: Job) -> Run:
        return self.run_java(job, "trickle", TRICKLE_RATE)

    # ---- librdkafka ----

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
