"""The producers and groups on the source, and a record of what the source has acknowledged.

Each record has the header `n`, which counts the records of its partition from 0. Outside the topic with
transactions, that number is also its offset on the source.
"""

import contextlib
import dataclasses
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import KafkaException, TopicPartition

from tests.support.migration import PATIENCE_S
from tests.support.wait import wait_until

STEP_S = 0.25
DAY_MS = 86_400_000
RECONNECT = {"reconnect.backoff.max.ms": 300, "retry.backoff.max.ms": 300, "topic.metadata.refresh.interval.ms": 2000}


@dataclasses.dataclass
class Topic:
    name: str
    partitions: int
    config: dict = dataclasses.field(default_factory=dict)
    value_bytes: int = 100
    has_transactions: bool = False

    @property
    def places(self):
        return [(self.name, number) for number in range(self.partitions)]

    @property
    def is_compacted(self):
        return "cleanup.policy" in self.config

    @property
    def has_retention(self):
        return "retention.ms" in self.config or "retention.bytes" in self.config


def draw_topics(dice, name):
    rolling = {"segment.ms": 1000}
    compaction = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0.01}
    return {
        "orders": Topic(name("orders"), 3),
        "payments": Topic(name("payments"), 2, has_transactions=True),
        "table": Topic(name("table"), 1, rolling | compaction | {"delete.retention.ms": dice.choice([500, DAY_MS])}),
        "timed": Topic(name("timed"), 2, rolling | {"retention.ms": dice.choice([2000, 6000, 15_000])}),
        # Uncompressed, the records within this limit fill several of the target's smallest segments.
        "sized": Topic(name("sized"), 1, rolling | {"retention.bytes": dice.choice([12_000, 25_000])}, 8000),
    }


def succeeds(call, *arguments, **more):
    """For calls that a change of the coordinator can fail. Their result is None, or a list of partitions."""
    try:
        return not any(part.error for part in call(*arguments, **more) or [])
    except KafkaException as error:
        assert not error.args[0].fatal() and not error.args[0].txn_requires_abort(), error
        return False


class Group:
    """Commits offset 0 at once. With a pace, it has a member that reads at most so many records in a step."""

    def __init__(self, source, name, topics, pace):
        self.name, self.pace = name, pace
        self.consumer = source.consumer(name, **RECONNECT, **{"fetch.wait.max.ms": 400, "fetch.min.bytes": 100_000})
        self.positions = {place: 0 for topic in topics for place in topic.places}
        self.commit()

        if pace:
            self.consumer.subscribe([topic.name for topic in topics])

    def commit(self):
        offsets = [TopicPartition(*place, offset) for place, offset in self.positions.items()]

        def is_stored():
            if succeeds(self.consumer.commit, offsets=offsets, asynchronous=False):
                return True
            self.consumer.poll(0)  # a rebalance may wait for it
            return False

        wait_until(is_stored, f"a commit of {self.name}", PATIENCE_S, pause=0.1)

    def step(self):
        messages = [one for one in self.consumer.consume(self.pace, 0) if not one.error()]
        for one in messages:
            place = one.topic(), one.partition()
            self.positions[place] = max(self.positions[place], one.offset() + 1)
        if messages:
            self.commit()


class Applications:
    """They work only within running(). Outside it, `written` and the groups' `positions` are the source's."""

    def __init__(self, source, name, seed):
        self.source, self.name = source, name
        self.dice = dice = random.Random(f"applications {seed}")
        self.topics, self.groups, self.errors = {}, {}, []
        self.written = {}  # {(topic, partition): {number: (key, value, time)}}, without aborted records
        self.counts = {}  # {(topic, partition): the next number}
        self.steps_count = 0  # of the plain producers
        self.uncommitted = None  # the records of the open transaction

        for word, topic in draw_topics(dice, name).items():
            self.add_topic(word, topic)

        def producer(codec, **more):
            return source.producer(**RECONNECT, **{"compression.type": codec, "linger.ms": 100}, **more)

        codecs = dice.sample(["none", "gzip", "snappy", "lz4", "zstd"], 2)
        transactions = {"transactional.id": name("payer"), "transaction.timeout.ms": 900_000}
        self.plain, self.dense, self.payer = producer(codecs[0]), producer("zstd"), producer(codecs[1], **transactions)
        self.payer.init_transactions(PATIENCE_S)

    def fill(self):
        """The records and groups that exist before the first copy."""
        self.write(orders=1000, table=100, timed=100, sized=400)
        self.pay()

        everything = list(self.topics.values())
        lasting = [topic for topic in everything if not topic.has_retention]
        self.add_group("live", everything, pace=5000)
        self.add_group("slow", self.dice.choice([everything, lasting, lasting]), pace=60)
        self.add_group("idle", self.dice.choice([everything, lasting, lasting]))

    def add_topic(self, word, topic):
        self.source.create(topic.name, topic.partitions, {key: str(value) for key, value in topic.config.items()})
        self.topics[word] = topic
        for place in topic.places:
            self.written[place], self.counts[place] = {}, 0

    def add_group(self, word, topics, pace=0):
        self.groups[word] = Group(self.source, self.name(word), topics, pace)

    def close(self):
        for group in self.groups.values():
            group.consumer.close()
        del self.plain, self.dense, self.payer

    # ---- producers ----

    def _send(self, producer, topic, count):
        """So many records for each partition. Returns (place, number, record) for each."""
        sent, now_ms = [], int(1000 * time.time())
        for place in topic.places:
            for number in range(self.counts[place], self.counts[place] + count):
                # Each key has four records. In a compacted topic, every third key ends with a tombstone.
                key = b"k%d-%d" % (number // 80, number % 20)
                is_tombstone = topic.is_compacted and number % 3 == 0
                value = None if is_tombstone else (b"%d" % number).ljust(topic.value_bytes, b".")

                producer.produce(topic.name, value, key, place[1], timestamp=now_ms, headers={"n": b"%d" % number},
                                 on_delivery=lambda error, _: error and self.errors.append(error))
                sent.append((place, number, (key, value, now_ms)))
            self.counts[place] += count
        return sent

    def _flush(self, producer):
        assert producer.flush(PATIENCE_S) == 0 and not self.errors, self.errors[:1]

    def _remember(self, sent):
        for place, number, record in sent:
            self.written[place][number] = record

    def write(self, **counts):
        """So many records for each partition of these topics."""
        for word, count in counts.items():
            self._remember(self._send(self.dense if word == "sized" else self.plain, self.topics[word], count))
        self._flush(self.plain)
        self._flush(self.dense)

    def produce(self):
        self.write(orders=20, table=15, timed=10, sized=30)
        self.steps_count += 1

    def overflow(self):
        """Writes until retention by size has deleted the first of these records."""
        (place,) = self.topics["sized"].places
        first = self.counts[place]

        def is_deleted():
            self.write(sized=300)
            time.sleep(STEP_S)
            with contextlib.suppress(KafkaException):
                return consumer.get_watermark_offsets(TopicPartition(*place), PATIENCE_S)[0] > first

        with contextlib.closing(self.source.consumer()) as consumer:
            wait_until(is_deleted, "the source's retention", PATIENCE_S)

    def begin_transaction(self):
        self.payer.begin_transaction()
        self.uncommitted = self._send(self.payer, self.topics["payments"], 10)
        self._flush(self.payer)

    def end_transaction(self):
        commits = self.dice.random() < 0.7
        end = self.payer.commit_transaction if commits else self.payer.abort_transaction
        wait_until(lambda: succeeds(end, PATIENCE_S), "the end of a transaction", PATIENCE_S)

        self._remember(self.uncommitted if commits else [])
        self.uncommitted = None

    def pay(self):
        """One half of a transaction, so that runs of the import meet open ones."""
        (self.end_transaction if self.uncommitted else self.begin_transaction)()

    @contextlib.contextmanager
    def running(self):
        ends = threading.Event()

        def repeat(step):
            step()
            while not ends.wait(STEP_S):
                step()

        steps = [self.produce, self.pay, *(group.step for group in self.groups.values() if group.pace)]
        with ThreadPoolExecutor(len(steps)) as pool:
            loops = [pool.submit(repeat, step) for step in steps]
            try:
                yield
            finally:
                ends.set()

        for loop in loops:
            loop.result()
        if self.uncommitted:
            self.end_transaction()
