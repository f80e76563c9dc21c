"""A commit's metadata comes back from gateways without CLUSTER (D12-43)."""

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.bridge.kinds import APACHE
from tests.support import releases
from tests.support.asks import commit, connect, done, offset_at
from tests.support.bridge import another_gateway
from tests.support.deployment import deployment
from tests.support.kwire import mktopic, pparts, rnd
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_12]

EARLIEST = -2
PARTITIONS = 8


@pytest.fixture(scope="module", name="bridge", params=["0.12", "node", APACHE[0]])
def start_bridge(request):
    with deployment(request.param, THREADS=2) as bridge:
        yield bridge


def new_topic(conn):
    topic = rnd("t")
    assert mktopic(conn, topic, PARTITIONS) == 0
    return topic


def commit_text(conn, group, topic, offset, text, partitions=(0,)):
    parts = [{"p": p, "off": offset, "epoch": 3, "meta": text} for p in partitions]
    answer = conn.rq("OffsetCommit", 8, {"group": group, "topics": [{"name": topic, "parts": parts}]})
    for part in answer["topics"][0]["parts"]:
        done(part)


def committed(conn, group, topic):
    """Offset, leader epoch and metadata of partition 0, which both forms of the request must agree on."""
    named, among_all = (
        pparts(done(conn.rq("OffsetFetch", 7, {"group": group, "topics": topics})))[topic, 0]
        for topics in ([{"name": topic, "parts": [0]}], None)
    )
    assert named == among_all
    return done(named)["off"], named["epoch"], named["meta"]


def test_a_consumer_gets_its_metadata_back(bridge):
    with connect(bridge) as conn:
        topic = new_topic(conn)

    consumer = Consumer({"bootstrap.servers": bridge.bootstrap, "group.id": rnd("g")})
    consumer.commit(offsets=[TopicPartition(topic, 1, 7, "stream time ✓")], asynchronous=False)
    (found,) = consumer.committed([TopicPartition(topic, 1)], 60)
    consumer.close()
    assert (found.offset, found.metadata) == (7, "stream time ✓")


def test_two_gateways_agree_on_the_metadata_of_the_last_commit(bridge):
    with connect(bridge) as conn, another_gateway(bridge) as second, connect(second) as other:
        topic, group = new_topic(conn), rnd("g")
        commit_text(conn, group, topic, 5, "first")
        assert committed(other, group, topic) == (5, 3, "first")

        commit(other, group, topic, 5)
        assert committed(conn, group, topic) == (5, -1, "")

        # The last of these commits repeats what its gateway has in memory.
        for one, text in (conn, "mine"), (other, "yours"), (conn, "mine"):
            commit_text(one, group, topic, 6, text)
        assert committed(other, group, topic) == (6, 3, "mine")

        commit_text(conn, group, topic, 7, "of 7")
        commit(other, group, topic, 8)
        assert committed(conn, group, topic) == (8, -1, "")

        commit_text(conn, group, topic, 9, "of a deleted group")
        done(other.rq("DeleteGroups", 2, {"groups": [group]})["groups"][0])
        commit(other, group, topic, 9)
        assert committed(conn, group, topic) == (9, -1, "")


def test_idle_metadata_outlive_the_segment_that_had_them(bridge):
    with connect(bridge) as conn:
        topic, idle, busy = new_topic(conn), rnd("idle"), rnd("busy")
        commit_text(conn, idle, topic, 5, "old")
        written = offset_at(conn, "__kafka_offsets", -1)
        offsets = iter(range(1_000_000))

        def is_trimmed():
            for _ in range(10):
                commit_text(conn, busy, topic, next(offsets), "x" * 4096, range(PARTITIONS))
            return offset_at(conn, "__kafka_offsets", EARLIEST) >= written

        wait_until(is_trimmed, "a trim", 120)

    with another_gateway(bridge) as second, connect(second) as other:
        assert committed(other, idle, topic) == (5, 3, "old")


@pytest.mark.parametrize("kind", [pytest.param("node", marks=pytest.mark.release("upgrades")), *APACHE])
def test_the_last_release_reads_and_moves_offsets_that_have_metadata(kind):
    """The offsets of a long group id share __kafka_offsets with the metadata."""
    with deployment(kind) as site, connect(site) as conn:
        program = releases.last_program()
        with another_gateway(site, program=program) as old, connect(old) as other:
            topic = new_topic(conn)
            for group in "short", "g" * 250:
                commit_text(conn, group, topic, 5, "first")
                assert committed(other, group, topic) == (5, -1, "")

                commit(other, group, topic, 6)
                assert committed(conn, group, topic) == (6, -1, "")
