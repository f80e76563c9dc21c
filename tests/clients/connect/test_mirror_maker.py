"""MirrorMaker copies from Apache Kafka, and keeps its own state here."""

import json

import pytest

from tests.clients.connect.workers import properties
from tests.support.asks import LATEST, connect, offset_at
from tests.support.deployment import deployment
from tests.support.flat import assert_stays_flat
from tests.support.java import Java
from tests.support.kwire import batch, fetch_all, mktopic, pparts, produce
from tests.support.places import place

pytestmark = pytest.mark.alone

TOPIC = "orders".ljust(240, "s")  # each stored position repeats the name
PARTITIONS = range(100)
POSITIONS = "mm2-offsets.old.internal"
OWN_TOPICS = ("heartbeats.topic", "checkpoints.topic", "offset-syncs.topic", "config.storage", "offset.storage",
              "status.storage")
SETTINGS = {
    "clusters": "old, new",
    "old->new.enabled": "true",
    "sync.group.offsets.enabled": "true",
    "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
    "replication.factor": 1,
    "new.offset.flush.interval.ms": 50,
    "offset.storage.partitions": 1,
} | {f"{topic}.replication.factor": 1 for topic in OWN_TOPICS}


def start(folder, name, old, new):
    addresses = {"old.bootstrap.servers": old, "new.bootstrap.servers": new}
    path = properties(folder / "mirror.properties", SETTINGS | addresses)
    return Java(folder, name, ["connect/libs/*"], "org.apache.kafka.connect.mirror.MirrorMaker", path)


def positions(conn):
    """The last offset that MirrorMaker has copied and committed, for each partition."""
    last = {one.key: one.val for one in fetch_all(conn, POSITIONS, t=60) if TOPIC.encode() in one.key}
    return [json.loads(value)["offset"] for value in last.values()]


@pytest.mark.release("packages")
def test_its_positions_stay_small_and_it_copies_nothing_twice_after_a_restart(tmp_path):
    sent = []

    def send():
        sent.append(b"%d" % len(sent))
        answer = produce(source, [(TOPIC, p, batch([(None, sent[-1])])) for p in PARTITIONS], timeout=60000)
        assert {one["err"] for one in pparts(answer).values()} == {0}

    def has_committed(conn):
        return positions(conn) == [len(sent) - 1] * len(PARTITIONS)

    with deployment("kafka") as old, place("run", tmp_path) as new, connect(old) as source:
        assert mktopic(source, TOPIC, len(PARTITIONS)) == 0
        with start(tmp_path, "first", old.bootstrap, new.bootstrap) as first, connect(new) as conn:
            assert_stays_flat(new.bootstrap, POSITIONS, first, send)
            first.until("commits", lambda: has_committed(conn))

        new.restart()
        send()
        with start(tmp_path, "second", old.bootstrap, new.bootstrap) as second, connect(new) as conn:
            second.until("the last records", lambda: offset_at(conn, TOPIC, LATEST) >= len(sent))
            second.until("commits", lambda: has_committed(conn))
            for partition in PARTITIONS:
                assert [one.val for one in fetch_all(conn, TOPIC, partition, t=60)] == sent
