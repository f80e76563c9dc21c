"""Real clients that use a server for hours, and what the server takes of the machine meanwhile."""

import contextlib
import itertools
import os
import queue
import threading
import time
from collections import Counter
from pathlib import Path
from statistics import median

import confluent_kafka as ck
from confluent_kafka.admin import AdminClient, NewTopic

from tests.storage.durability.load import create
from tests.support.ledger import MOVED, REREAD, Ledger
from tests.support.sdk import PASSWORD, USER, Client, Refused, message, payloads

PARTITIONS = 4
RECORDS = 500  # in one round of a client
PADDING = b" " * 1000
PATIENCE = 180  # s, for anything that a client waits for, restarts of the server included
UNAVAILABLE = (Refused, RuntimeError, queue.Empty, OSError)  # how a call of an SDK ends while the server restarts


class Worker(threading.Thread):
    """Repeats round() until stop(). A failed check ends it; `failure` is its text."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.server, self.rounds, self.failure, self.stopping = server, 0, None, threading.Event()

    def run(self):
        try:
            self.begin()
            while not self.stopping.wait(0.1):
                self.round()
                self.rounds += 1
            self.end()
        except Exception as error:
            self.failure = f"{type(self).__name__}, round {self.rounds}: {type(error).__name__}: {error}"

    def stop(self):
        self.stopping.set()
        self.join(2 * PATIENCE)
        assert not self.is_alive(), f"{type(self).__name__} does not end"
        assert not self.failure, self.failure
        assert self.rounds > 0, f"{type(self).__name__} has not finished a round"


class KafkaClient(Worker):
    """librdkafka writes records, reads all of them back in a consumer group, and deletes them. It is the only producer and it is idempotent, so record
    number n of a partition must have offset n, whatever happens to the server."""

    topic = "soak"

    def begin(self):
        settings = {"bootstrap.servers": self.server.bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 500}
        self.admin = AdminClient(settings)
        self.admin.create_topics([NewTopic(self.topic, PARTITIONS, 1)])[self.topic].result(PATIENCE)
        self.producer = ck.Producer(settings | {"enable.idempotence": True, "message.timeout.ms": PATIENCE * 1000})
        self.consumer = ck.Consumer(settings | {"group.id": "soak", "enable.auto.commit": False, "auto.offset.reset": "earliest"})
        self.consumer.subscribe([self.topic])
        self.written = Counter()

    def delivered(self, error, record):
        if error:
            self.ledger.fault("not delivered", f"record {int(record.value())} of partition {record.partition()}: {error}")
        else:
            self.ledger.acknowledge(*self.entry(record))

    def entry(self, record):
        if record.offset() != (number := int(record.value())):
            self.ledger.fault(MOVED, f"record {number} of partition {record.partition()} has offset {record.offset()}")
        return record.partition(), record.offset(), number

    def round(self):
        self.ledger = Ledger(REREAD)  # one for each round, because the records of hours would fill the memory
        self.ledger.add_reader(self.topic, ends=self.written)
        for number in range(RECORDS):
            partition = number % PARTITIONS
            self.producer.produce(self.topic, b"%d" % self.written[partition] + PADDING, partition=partition, on_delivery=self.delivered)
            self.written[partition] += 1
        assert self.producer.flush(PATIENCE) == 0, "records were not acknowledged in time"
        self.read_all()
        assert not self.ledger.verdict(), self.ledger.verdict()
        self.delete_all()

    def read_all(self):
        deadline = time.monotonic() + PATIENCE
        while self.ledger.unread(self.topic) and not self.ledger.verdict() and time.monotonic() < deadline:
            record = self.consumer.poll(1)
            if record and not record.error():  # the server may be restarting
                self.ledger.read(self.topic, *self.entry(record))
        self.ledger.passed(self.topic)

    def positions(self):
        return [ck.TopicPartition(self.topic, partition, count) for partition, count in self.written.items()]

    def delete_all(self):
        """Commits and deletes what was read. An interrupted call is left to the next round."""
        try:
            self.consumer.commit(offsets=self.positions(), asynchronous=False)
            for done in self.admin.delete_records(self.positions()).values():
                done.result(PATIENCE)
        except ck.KafkaException:
            pass

    def end(self):
        self.consumer.close()


class IggyClient(Worker):
    """Iggy's SDK sends messages and polls them at the offset that the server has confirmed, once more after the connection was lost."""

    place = {"stream": "kafka", "topic": "messages"}  # the stream of all Kafka topics

    def begin(self):
        create(self.server.bootstrap, "messages", 1)
        self.confirmed = None
        self.connect()

    def connect(self):
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                self.client = Client("python-0.12", self.server.iggy_address)
                self.client.login(user=USER, password=PASSWORD)
                return
            except UNAVAILABLE as error:
                assert time.monotonic() < deadline, f"no connection in time: {error}"
                time.sleep(0.2)

    def round(self):
        sent = [b"%d/%d" % (self.rounds, number) + PADDING for number in range(100)]
        try:
            if self.confirmed:
                self.check()
            _, offset = self.client.send(**self.place, to={"partition": 0}, messages=[message(payload) for payload in sent])
            self.confirmed = offset, sent
            self.check()
        except UNAVAILABLE:
            self.client.kill()
            self.connect()

    def check(self):
        offset, sent = self.confirmed
        found = self.client.poll(**self.place, partition=0, consumer="soak", how="offset", value=offset, count=len(sent), commit=True)
        assert payloads(found) == sent, f"{len(sent)} confirmed messages at {offset}, found {len(found)} or others"

    def end(self):
        self.client.close()


def members_come_and_go(until):
    """For a group of tests/clients/groups: two members share the partitions, and the older one is replaced again and again."""

    def act(group):
        group.join("member-0")
        for number in itertools.count(1):
            group.join(f"member-{number}")
            group.shared(f"with member-{number}")
            if time.monotonic() > until:
                return
            (group.leave if number % 2 else group.kill)(f"member-{number - 1}")
            group.shared(f"without member-{number - 1}")

    return act


class Usage(threading.Thread):
    """Measures once a second what the server uses."""

    LIMITS = {  # what a value may grow by: a share of what it was, and a fixed amount
        "memory": (0.1, 32 << 20),
        "descriptors": (0.1, 30),
        "threads": (0, 4),
        "disk": (0.2, 64 << 20),  # old segments are deleted only once a minute
    }

    def __init__(self, server):
        super().__init__(daemon=True)
        self.server, self.samples, self.stopping = server, [], threading.Event()

    def run(self):
        while not self.stopping.wait(1):
            self.samples.append(
                {
                    "memory": self.server.rss(),
                    "descriptors": self.server.descriptors(),
                    "threads": self.threads(),
                    "disk": self.disk(),
                }
            )

    def threads(self):
        """The work pool grows to its limits with the load, so each of its kinds counts only threads beyond that."""
        names = Counter()
        for path in Path(f"/proc/{self.server.pid}/task").iterdir():
            with contextlib.suppress(OSError):  # ended meanwhile
                names[(path / "comm").read_text().rstrip("-0123456789\n")] += 1

        most = max(16, 4 * int(self.server.settings.get("THREADS") or os.cpu_count()))
        limits = dict.fromkeys(("records", "cold-reads", "syncs", "openings", "commits", "group-syncs"), most)
        return (names - Counter(limits, journal=2, admin=4, trims=4, passwords=4)).total()

    def disk(self):
        size = 0
        for path, _, names in os.walk(self.server.data):
            for name in names:
                try:
                    size += os.stat(os.path.join(path, name)).st_blocks * 512
                except FileNotFoundError:  # deleted meanwhile
                    pass
        return size

    def stop(self):
        self.stopping.set()
        self.join()
        return growth(self.samples)


def growth(samples):
    """Complaints about values that are larger in the last third of the samples than in the first. Medians: a login takes 19 MiB for a moment."""
    third, complaints = len(samples) // 3, []
    for what, (share, fixed) in Usage.LIMITS.items():
        first, last = (median(sample[what] for sample in part) for part in (samples[:third], samples[-third:]))
        print(f"{what}: {first:,.0f} in the first third, {last:,.0f} in the last")
        if last > first * (1 + share) + fixed:
            complaints.append(f"{what} grew from {first:,.0f} to {last:,.0f}")
    return complaints
