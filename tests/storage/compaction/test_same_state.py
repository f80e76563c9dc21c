"""A seeded load leaves the same records after compaction here and on Apache Kafka, for every client."""

import contextlib
import random
import subprocess
import time

import pytest
from confluent_kafka import Producer

from tests.support import clients
from tests.support.asks import LATEST, commit, offset_at
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batches, fetch, mktopic, perr
from tests.support.records import FIRST_MS, Record
from tests.support.wait import wait_until

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
PARTITIONS = [(codec,) for codec in CODECS] + [CODECS]  # the codecs in each partition
ROUNDS, KEYS = 40, 150
SEGMENT_MS = 200
COMPACT = {"cleanup.policy": "compact", "segment.ms": str(SEGMENT_MS), "min.cleanable.dirty.ratio": "0"}
TOPICS = {"with-tombstones": COMPACT, "without-tombstones": COMPACT | {"delete.retention.ms": "0"}}
TICK = b"tick"  # the key of the records that end a segment of Kafka
LONG = pytest.mark.release
SHORT = ("confluent-kafka-python", "kafka-python", "franz-go", "segmentio-kafka-go")
# After Kafka's cleaner, the first fails at the framing of Snappy, and the second panics at empty batches.
FAIL_ON_KAFKA = ("platformatic-kafka", "segmentio-kafka-go")


def load_of(partition):
    """Rounds of (codec, idempotent, records). Rounds of a few hot keys vanish whole, the others in part."""
    dice, rounds, offset = random.Random(partition), [], 0
    for _ in range(ROUNDS):
        keys, records = dice.choice((3, KEYS)), []
        for _ in range(dice.choice((1, 5, 60))):
            key = b"key-%d" % dice.randrange(keys)
            value = None if dice.random() < 0.2 else dice.randbytes(4).hex().encode() * dice.randint(1, 40)
            headers = (("number", b"%d" % offset),) if dice.random() < 0.3 else ()
            records.append(Record(partition, key, value, headers, FIRST_MS + offset, offset))
            offset += 1
        rounds.append((dice.choice(PARTITIONS[partition]), dice.random() < 0.5, records))
    return rounds


def survivors(topic, partition):
    last = {record.key: record for _, _, records in load_of(partition) for record in records}
    kept = [record for record in last.values() if record.value or topic == "with-tombstones"]
    return sorted(kept, key=lambda record: record.offset)


EXPECTED = {(topic, p): survivors(topic, p) for topic in TOPICS for p in range(len(PARTITIONS))}


def stored(conn, topic, partition):
    """The records of the load that the partition still has."""
    found, offset = [], 0
    while True:
        answer = perr(fetch(conn, [(topic, partition, offset)], wait=0))
        assert answer["err"] == 0, answer
        if offset == answer["hw"]:
            return [record for record in found if record.key != TICK]

        assert answer["rec"], f"no batch at {offset}"
        for batch in batches(answer["rec"]):
            for one in batch["recs"]:
                headers = tuple((name.decode(), value) for name, value in one.hdrs)
                found.append(Record(partition, one.key, one.val, headers, one.ts, one.off))
            offset = batch["base"] + batch["lod"] + 1


def new_producer(bootstrap, codec, idempotent):
    settings = {"compression.type": codec, "enable.idempotence": idempotent, "linger.ms": 1000}
    producer = Producer({"bootstrap.servers": bootstrap} | settings)
    producer.list_topics(timeout=60)
    return producer


def send(producer, records):
    for topic in TOPICS:
        for one in records:
            fields = {"partition": one.partition, "timestamp": one.timestamp, "headers": list(one.headers)}
            producer.produce(topic, one.value, one.key, **fields)
    assert producer.flush(60) == 0


def load_and_compact(bootstrap):
    with contextlib.closing(Conn(bootstrap, timeout=60)) as conn:
        for topic, settings in TOPICS.items():
            assert mktopic(conn, topic, len(PARTITIONS), settings) == 0

        producers = {(c, i): new_producer(bootstrap, c, i) for c in CODECS for i in (False, True)}
        for rounds in zip(*map(load_of, range(len(PARTITIONS))), strict=True):
            for codec, idempotent, records in rounds:
                send(producers[codec, idempotent], records)

        deadline = time.monotonic() + 180
        while time.monotonic() < deadline:
            now_ms = int(time.time() * 1000)
            send(producers["none", False], [Record(p, TICK, TICK, (), now_ms) for p in range(len(PARTITIONS))])
            if all(len(stored(conn, *place)) <= len(kept) for place, kept in EXPECTED.items()):
                break
            time.sleep(2 * SEGMENT_MS / 1000)


@pytest.fixture(scope="module")
def embedded():
    with deployment("embedded") as server:
        load_and_compact(server.bootstrap)
        yield server.bootstrap


@pytest.fixture(scope="module")
def kafka():
    with deployment("kafka") as server:
        load_and_compact(server.bootstrap)
        yield server.bootstrap


@pytest.fixture(params=["embedded", pytest.param("kafka", marks=LONG)])
def bootstrap(request):
    return request.getfixturevalue(request.param)


def test_exactly_the_last_record_of_each_key_is_left(bootstrap):
    with contextlib.closing(Conn(bootstrap, timeout=60)) as conn:
        for place, kept in EXPECTED.items():
            assert stored(conn, *place) == kept, place


def state(records):
    """Some libraries cannot tell an empty value from a tombstone, so the load has no empty values."""
    return [(record.offset, record.key, record.value or None) for record in records]


def read_as_member(bootstrap, driver, topic, partitions):
    """For KafkaJS, which reads only in a group, and always all partitions of a topic."""
    with contextlib.closing(Conn(bootstrap, timeout=60)) as conn:
        for partition in set(range(len(PARTITIONS))) - set(partitions):
            commit(conn, topic, topic, offset_at(conn, topic, LATEST, partition), partition)

    found, wanted = [], [record for p in partitions for record in EXPECTED[topic, p]]

    def has_all():
        found.extend(record for record in driver.poll(1000, 200)[1] if record.key != TICK)
        return len(found) >= len(wanted)

    driver.join(topic, topic)
    wait_until(has_all, pause=0.002)
    driver.leave()
    assert state(sorted(found, key=lambda record: record.partition)) == state(wanted)


def read_from_start_and_gap(driver, topic, partition):
    kept = EXPECTED[topic, partition]
    after = max(range(1, len(kept)), key=lambda n: kept[n].offset - kept[n - 1].offset)
    for offset, rest in ((0, kept), (kept[after - 1].offset + 1, kept[after:])):
        found = driver.consume(topic, partition, offset, len(rest))
        assert state(found[: len(rest)]) == state(rest), (topic, partition, offset)


READERS = [pytest.param("embedded", name, marks=[] if name in SHORT else LONG) for name in clients.DRIVERS]
READERS += [pytest.param("kafka", name, marks=LONG) for name in clients.DRIVERS if name not in FAIL_ON_KAFKA]


@pytest.mark.parametrize("bootstrap, client", READERS, indirect=["bootstrap"])
def test_a_client_reads_the_state(bootstrap, client, tmp_path):
    with contextlib.closing(clients.start(client, bootstrap, tmp_path)) as driver:
        partitions = [p for p, codecs in enumerate(PARTITIONS) if driver.can >= {f"codec:{c}" for c in codecs}]
        assert partitions

        for topic in TOPICS:
            if "consume" not in driver.can:
                read_as_member(bootstrap, driver, topic, partitions)
                continue
            for partition in partitions:
                read_from_start_and_gap(driver, topic, partition)


def test_kcat_reads_the_state_and_finds_the_end(bootstrap):
    for topic in TOPICS:
        command = ["kcat", "-b", bootstrap, "-CeZt", topic, "-X", "fetch.wait.max.ms=10", "-f", r"%p %o %k %s\n"]
        lines = subprocess.run(command, capture_output=True, check=True, timeout=120).stdout.splitlines()
        kept = [record for p in range(len(PARTITIONS)) for record in EXPECTED[topic, p]]
        wanted = [b"%d %d %s %s" % (r.partition, r.offset, r.key, r.value or b"NULL") for r in kept]
        assert sorted(line for line in lines if TICK not in line) == sorted(wanted)
