"""The proxy Losses shows the crash rules of Iggy 0.9.0 and 0.10. A new gateway looks, which has nothing cached."""

import contextlib

import pytest

from tests.support import kwire
from tests.support.asks import EARLIEST, LATEST, commit, commits, connect, done, offset_at, write
from tests.support.deployment import deployment
from tests.support.losses import FIRST, LEASE


@contextlib.contextmanager
def filled(kind, durability):
    """Partition 0 has two records and a commit, and partition 1 is empty."""
    with deployment(kind, crash_rules=True, TOPIC_DURABILITY=durability) as bridge:
        with connect(bridge) as conn:
            assert kwire.mktopic(conn, "t", 2) == 0
            write(conn, "t", [b"old"] * 2)
            commit(conn, "group", "t", 1)
        yield bridge


def after_kill(bridge, is_synced=False):
    bridge.gateway.kill()
    bridge.kill_iggy(is_synced)
    return connect(bridge.gateway.start())


def ends(conn):
    return [offset_at(conn, "t", LATEST, partition) for partition in (0, 1)]


def append(conn, partitions=2, producer=7):
    return [write(conn, "t", [b"new"], number, pid=producer, epoch=0, seq=0) for number in range(partitions)]


def offsets(conn, partition):
    found, start = [], offset_at(conn, "t", EARLIEST, partition)
    while start < offset_at(conn, "t", LATEST, partition):
        for batch in kwire.batches(done(kwire.perr(kwire.fetch(conn, [("t", partition, start)])))["rec"]):
            found += [record.off for record in batch["recs"]]
            start = batch["base"] + batch["lod"] + 1
    return found


@pytest.mark.parametrize(("kind", "durability"), [("0.11", "persisted"), ("0.12", "replicated")])
def test_each_kill_leaves_a_gap_in_the_partitions_that_exist(kind, durability):
    with filled(kind, durability) as bridge:
        with after_kill(bridge, is_synced=True) as conn:
            assert ends(conn) == [2, 0]
            done(conn.rq("CreatePartitions", 1, {"topics": [{"name": "t", "count": 3}]})["topics"][0])
            assert append(conn, 3) == [FIRST, FIRST, 0]

        with after_kill(bridge, is_synced=True) as conn:
            assert append(conn, 3, producer=8) == [FIRST + LEASE, FIRST + LEASE, FIRST]

        with after_kill(bridge, is_synced=True) as conn:
            assert offsets(conn, 0) == [0, 1, FIRST, FIRST + LEASE]
            assert offsets(conn, 1) == [FIRST, FIRST + LEASE]
            assert commits(conn, "group") == {("t", 0): 1}

            done(conn.rq("DeleteTopics", 3, {"names": ["t"]})["topics"][0])
            assert kwire.mktopic(conn, "t", 2) == 0
            assert append(conn) == [0, 0]


@pytest.mark.parametrize("kind", ["0.12", "node"])
def test_a_replicated_topic_loses_records_and_commits(kind):
    with filled(kind, "replicated") as bridge:
        with after_kill(bridge) as conn:
            assert (ends(conn), commits(conn, "group")) == ([0, 0], {})
            assert append(conn) == [FIRST, FIRST]
            commit(conn, "group", "t", FIRST)

        with after_kill(bridge, is_synced=True) as conn:
            assert offsets(conn, 0) == offsets(conn, 1) == [FIRST]
            assert offset_at(conn, "t", 1) == FIRST
            assert commits(conn, "group") == {("t", 0): FIRST}


def test_a_persisted_topic_is_exempt_on_0_10():
    with filled("0.12", "persisted") as bridge, after_kill(bridge) as conn:
        assert bridge.losses.options["kafka", "t"]["durability"] == b"persisted"
        assert (append(conn), commits(conn, "group")) == ([2, 0], {("t", 0): 1})
