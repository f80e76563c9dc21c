"""The files of a target's deployment, and its retention."""

from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec

from tests.operations.migration.sample_topics import alter, fill, noise
from tests.support.apache import Apache
from tests.support.migration import PATIENCE_S, Side
from tests.support.wait import wait_until

MIB = 1 << 20


def storage_of(target):
    return target.iggy_server or target


def stored_bytes(target):
    """The size of the segments of the largest partition."""
    folders = {path.parent for path in Path(storage_of(target).folder).glob("data*/**/[0-9]*.log")}
    return max(sum(path.stat().st_size for path in folder.glob("[0-9]*.log")) for folder in folders)


def await_retention(target):
    """Returns when retention has deleted records of two new topics. Our server applies retention at its
    start, and Apache's needs a short `cleaner`."""
    server, side, witnesses = storage_of(target), Side(target.bootstrap), ("witness-1", "witness-2")

    def has_lost_records(topic):
        (answer,) = side.admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.earliest()}).values()
        return not answer.exception() and answer.result().offset > 0

    for topic in witnesses:
        fill(side, topic, noise(12, MIB // 4), config={"segment.bytes": str(MIB)})
        alter(side, topic, {"retention.ms": "1"})
        if isinstance(server, Apache):
            wait_until(lambda topic=topic: has_lost_records(topic), "a run of the cleaner", PATIENCE_S)

    if not isinstance(server, Apache):
        assert server.stop() == 0
        server.start()
        wait_until(lambda: all(map(has_lost_records, witnesses)), "a pass of retention", PATIENCE_S)
