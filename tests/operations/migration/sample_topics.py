"""Topics of every kind that a source can have. Each function creates and fills one on a Side."""

import json
import random
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import TopicPartition
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    OffsetSpec,
)

from tests.support.migration import PATIENCE_S
from tests.support.wait import wait_until

HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS
GROUPS = 12


def now_ms():
    return int(time.time() * 1000)


def numbered(count, partitions=1, first=0, **more):
    numbers = range(first, first + count)
    return [{"key": f"k{n}", "value": f"v{n}", "partition": n % partitions} | more for n in numbers]


def noise(count, size_bytes=1000, partition=0):
    """Records that all differ, and that no codec makes smaller."""
    return [{"value": random.randbytes(size_bytes), "partition": partition} for _ in range(count)]


def write(side, topic, records, **settings):
    """An idempotent producer needs half a second to start, and a record that is stored twice does no harm."""
    side.write(topic, records, **({"enable.idempotence": False} | settings))


def fill(side, topic, records, partitions=1, config=None):
    side.create(topic, partitions, config)
    write(side, topic, records)


def write_logs(side, topic, count):
    """Lines of JSON in zstd. Each takes about 15 bytes, twice that in lz4, and 240 in Iggy."""
    draws = random.Random(count)

    def line(number):
        fields = {"time": 1790000000000 + 7 * number, "level": draws.choice(["info", "info", "warn"])}
        fields |= {"service": "checkout", "host": f"web-{draws.randrange(20)}.internal"}
        fields |= {"path": f"/api/v1/orders/{draws.randrange(99999)}", "status": draws.choice([200, 200, 404])}
        return json.dumps(fields | {"ms": draws.randrange(900), "message": "request completed"})

    records = [{"value": line(number), "partition": 0} for number in range(count)]
    write(side, topic, records, **{"compression.type": "zstd", "linger.ms": 1000})


def own_config(side, topic):
    (answer,) = side.admin.describe_configs([ConfigResource("topic", topic)]).values()
    own = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
    return {key: entry.value for key, entry in answer.result().items() if entry.source == own}


def alter(side, topic, changes):
    """The value None removes a setting."""
    entries = [
        ConfigEntry(key, value, incremental_operation=AlterConfigOpType["DELETE" if value is None else "SET"])
        for key, value in changes.items()
    ]
    resource = ConfigResource("topic", topic, incremental_configs=entries)
    side.admin.incremental_alter_configs([resource])[resource].result()

    def is_shown():
        own = own_config(side, topic)
        return all(own.get(key) == value for key, value in changes.items())

    wait_until(is_shown, f"the new settings of {topic}", PATIENCE_S)


def trim(side, topic, partition, offset):
    (answer,) = side.admin.delete_records([TopicPartition(topic, partition, offset)]).values()
    answer.result()


def ends(side, prefix):
    """{(topic, partition): the offset after the last one}"""
    topics = {name: count for name, count in side.topics().items() if name.startswith(prefix)}
    asked = {TopicPartition(name, n): OffsetSpec.latest() for name in topics for n in range(topics[name])}
    if not asked:
        return {}

    def ask():
        """A new partition is listed before it has a leader."""
        answers = side.admin.list_offsets(asked, request_timeout=PATIENCE_S)
        if any(answer.exception() for answer in answers.values()):
            return None
        return {(one.topic, one.partition): answer.result().offset for one, answer in answers.items()}

    return wait_until(ask, f"the ends of {prefix}", PATIENCE_S)


def begin_transaction(side, topic, records, producer=None):
    """Returns the producer, when the records are stored."""
    if producer is None:
        producer = side.producer(**{"transactional.id": topic, "transaction.timeout.ms": 900_000})
        producer.init_transactions(PATIENCE_S)
        producer.list_topics(topic, PATIENCE_S)

    producer.begin_transaction()
    for record in records:
        producer.produce(topic, **record)
    assert producer.flush(PATIENCE_S) == 0
    return producer


def keys_of(side, topic):
    return [content[0] for _, content in side.read(topic)[0]]


def unread(side, group, topic):
    """The contents of the records that the group has yet to read in partition 0."""
    position = side.positions(group)[topic, 0]
    return [content for offset, content in side.read(topic)[0] if offset >= position]


def seal(side, topic, key):
    """Writes one record into a new segment of a topic with EAGER_COMPACTION. Kafka goes by the times of the
    records, and our server by the clock."""
    time.sleep(0.11)
    write(side, topic, [{"key": key, "value": "seal", "partition": 0}])


EAGER_COMPACTION = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}

# ---- the kinds ----


def shapes(side, topic):
    """The partitions 1 and 3 stay empty."""
    texts = (None, b"", b"\0", b"text", bytes(range(256)) * 2)
    headers = (
        None,
        [("a", b"1")],
        [("b", b"1"), ("a", b"2"), ("b", b"3"), ("b", b"1")],
        [("null", None), ("empty", b""), ("", b"no name"), ("grüße", bytes(1000))],
    )
    records = [{"key": key, "value": value, "headers": one} for key in texts for value in texts for one in headers]
    fill(side, topic, [one | {"partition": number} for one in records for number in (0, 2)], 4)


def empty(side, topic):
    side.create(topic, 2)


def codecs(side, topic):
    side.create(topic, 2)
    for number, codec in enumerate(("none", "gzip", "snappy", "lz4", "zstd")):
        records = numbered(200, 2, 200 * number, headers=[("codec", codec * 20)])
        write(side, topic, records, **{"compression.type": codec})


def recoded(side, topic):
    fill(side, topic, numbered(200), config={"compression.type": "zstd", "retention.bytes": "5000000000"})


def append_time(side, topic):
    fill(side, topic, numbered(50, 2, timestamp=1000), 2, {"message.timestamp.type": "LogAppendTime"})


def large(side, topic):
    record = {"value": random.Random(1).randbytes(20_000_000), "partition": 0}
    fill(side, topic, [*numbered(3), record, *numbered(3)], config={"max.message.bytes": "21000000"})


def fits_compressed(side, topic):
    """gzip finds the 4 bits of each byte that are always zero, and lz4 does not."""
    side.create(topic)
    value = random.Random(2).randbytes(750_000).hex()
    write(side, topic, [{"value": value}], **{"compression.type": "gzip"})


def small_batches(side, topic):
    side.create(topic, config={"max.message.bytes": "2000"})
    records = [{"value": random.Random(n).randbytes(500)} for n in range(60)]
    write(side, topic, records, **{"batch.num.messages": 2})


def bounded_times(side, topic):
    wide = {"retention.ms": "-1", "message.timestamp.after.max.ms": str(2 * YEAR_MS)}
    times = (now_ms(), 1, now_ms() + YEAR_MS, now_ms() - YEAR_MS)
    fill(side, topic, [{"value": "v", "timestamp": one} for one in times], config=wide)
    alter(side, topic, {f"message.timestamp.{way}.max.ms": str(HOUR_MS) for way in ("before", "after")})


def compacted_later(side, topic):
    """The records stay because their segment is the active one. They are older than retention.ms."""
    old = now_ms() - YEAR_MS
    records = [*numbered(5, timestamp=old), *numbered(20, key=None, timestamp=old)]
    fill(side, topic, records, config={"retention.ms": "-1", "segment.ms": str(10 * YEAR_MS)})
    alter(side, topic, {"cleanup.policy": "compact", "retention.ms": "1000"})


def trimmed(side, topic):
    """Partition 1 loses all its records, and partition 2 none."""
    fill(side, topic, numbered(300, 3), 3)
    trim(side, topic, 0, 37)
    trim(side, topic, 1, 100)


def compacted(side, topic):
    """Each key is left once, so a compaction of the target removes nothing."""
    dice = random.Random(3)
    records = [{"key": f"k{dice.randrange(60)}", "value": f"v{n}" if n % 7 else None} for n in range(200)]
    fill(side, topic, records, config=EAGER_COMPACTION)
    seal(side, topic, "last")
    wait_until(lambda: len(keys := keys_of(side, topic)) == len(set(keys)), f"the compaction of {topic}", PATIENCE_S)


def transactions(side, topic):
    """Partition 0 has fewer offsets than there are GROUPS, and ends in an abort. Partition 1 has aborted
    records only, and partition 2 more of them than one fetch brings."""
    side.create(topic, 3)
    noise = [{"value": random.Random(n).randbytes(100_000), "partition": 2} for n in range(30)]
    steps = [
        (False, numbered(2, 2)),
        (True, [*numbered(2, first=10), *numbered(5, partition=2)]),
        (False, [*numbered(2, 2, first=20), *noise]),
        (True, [*numbered(1, first=30), *numbered(5, partition=2)]),
        (False, numbered(1, first=40)),
    ]

    producer = None
    for commits, records in steps:
        producer = begin_transaction(side, topic, records, producer)
        (producer.commit_transaction if commits else producer.abort_transaction)(PATIENCE_S)
    wait_until(lambda: ends(side, topic)[topic, 0] == GROUPS - 1, "the last marker", PATIENCE_S)


ON_BRIDGE = (shapes, empty, codecs, recoded, append_time, large, fits_compressed, small_batches)
ON_BRIDGE += (bounded_times, compacted_later)
ON_LOG = (*ON_BRIDGE, trimmed, compacted)
ON_KAFKA = (*ON_LOG, transactions)


def fill_all(move, kinds):
    """A topic of each kind on the source, and GROUPS that are spread from offset 0 to each partition's end."""
    with ThreadPoolExecutor(len(kinds)) as pool:
        list(pool.map(lambda kind: kind(move.source, move.name(kind.__name__)), kinds))

    places = ends(move.source, move.prefix)
    for number in range(GROUPS):
        positions = [(*place, end * number // (GROUPS - 1)) for place, end in places.items()]
        move.source.commit(move.name(f"group-{number}"), *positions)
