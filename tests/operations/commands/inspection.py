"""Runs `backup` and `verify`, fills servers for them, and reads a restored folder with librdkafka."""

import contextlib
import os
import subprocess
import time
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from tests.storage.durability.load import PATIENCE_S
from tests.support.builds import binary
from tests.support.kwire import batch, perr, produce

TIMED_OUT = 7  # the records were not written


def spawn(data, *words, wrapper=(), stderr=subprocess.PIPE):
    environment = {key: value for key, value in os.environ.items() if not key.startswith("IGGY_KAFKA_")}
    command = [*wrapper, binary(), *words, f"--data-dir={data}"]
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=stderr, text=True)


def run(data, *words, wrapper=()):
    """(exit code, stdout, stderr)"""
    with spawn(data, *words, wrapper=wrapper) as process:
        out, errors = process.communicate()
    return process.returncode, out, errors


def succeeds(data, *words, wrapper=()):
    code, out, errors = run(data, *words, wrapper=wrapper)
    assert (code, errors) == (0, ""), out + errors
    return out


def fails(data, *words, wrapper=()):
    code, out, errors = run(data, *words, wrapper=wrapper)
    assert code == 1 and errors.count("\n") == 1, out + errors
    return out + errors


def tree(folder):
    """Changes with each write in the folder, and with each change of a name, owner or mode."""
    paths = [Path(folder), *Path(folder).rglob("*")]
    return {path: (path.stat().st_ctime_ns, path.is_file() and path.read_bytes()) for path in paths}


def append(conn, topic, records, partition=0, acks=1):
    """The offset after the records."""
    answer = {"err": TIMED_OUT}
    while answer["err"] == TIMED_OUT:
        answer = perr(produce(conn, [(topic, partition, batch(records))], acks=acks))
    assert answer["err"] == 0, answer
    return answer["base"] + len(records)


def append_segment(conn, topic, records):
    """For a topic with segment.ms=1."""
    time.sleep(0.003)
    return append(conn, topic, records)


def commit(conn, topic, offset, metadata=""):
    """Whether the commit of the group g was acknowledged."""
    topics = [{"name": topic, "parts": [{"p": 0, "off": offset, "epoch": -1, "meta": metadata}]}]
    answer = conn.rq("OffsetCommit", 7, {"group": "g", "gen": -1, "member": "", "topics": topics})
    return answer["topics"][0]["parts"][0]["err"] == 0


def consumer_of(server):
    settings = {"bootstrap.servers": server.bootstrap, "group.id": "g", "enable.auto.commit": False}
    settings |= {"check.crcs": True, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    return contextlib.closing(Consumer(settings | {"auto.offset.reset": "earliest"}))


def read_topics(consumer, topics):
    """{topic: ({offset: (key, value)}, end)} of the partitions 0."""
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
    consumer.list_topics(timeout=PATIENCE_S)
    found, ends = {topic: {} for topic in topics}, {}
    while len(ends) < len(topics):
        record = consumer.poll(PATIENCE_S)
        if record.error():
            assert record.error().code() == KafkaError._PARTITION_EOF
            ends[record.topic()] = record.offset()
        else:
            found[record.topic()][record.offset()] = record.key(), record.value()
    return {topic: (found[topic], ends[topic]) for topic in topics}


def read_all(consumer, topic):
    return read_topics(consumer, [topic])[topic]


def state(records):
    return {key: value for key, value in dict(records).items() if value is not None}
