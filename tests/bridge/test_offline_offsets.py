"""Without CLUSTER, an offline partition holds back as few committed offsets as a response can say (D12-13, D12-44)."""

import contextlib

import pytest
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.bridge.kinds import APACHE
from tests.support import command_line
from tests.support.asks import commit, commits, done, try_commit, write
from tests.support.deployment import deployment
from tests.support.kwire import Conn, list_offset, pparts
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_12]

LEADER_NOT_AVAILABLE, LOAD_IN_PROGRESS = 5, 14
SECONDS = 120
DEAD_NODE = 2
FACTORS = {"orders": 3, "debug": 1}
PLACES = [(topic, partition) for topic in FACTORS for partition in range(3)]
STRICKEN = [f"debug-{number}" for number in range(40)]  # more than a listing reads at a time


def fill(conn):
    for name, factor in FACTORS.items():
        done(conn.rq("CreateTopics", 5, {"topics": [{"name": name, "n": 3, "rf": factor}], "timeout": 60_000})["topics"][0])
    wait_until(lambda: all(list_offset(conn, *place, -1)["err"] == 0 for place in PLACES), "all partitions", SECONDS)

    for topic, partition in PLACES:
        write(conn, topic, [b"first", b"second"], partition)
        commit(conn, "shop", topic, 1, partition)
    for group in STRICKEN:
        commit(conn, group, "debug", 1)
    with_text = [{"name": "orders", "parts": [{"p": 0, "off": 1, "meta": "text"}]}]
    done(pparts(conn.rq("OffsetCommit", 8, {"group": "healthy", "topics": with_text}))["orders", 0])


def leaderless(conn):
    topics = conn.rq("Metadata", 9, {"topics": [{"name": name} for name in FACTORS], "auto": False})["topics"]
    return {(topic["name"], part["p"]) for topic in topics for part in topic["parts"] if part["leader"] < 0}


def fetch(conn, group, topics):
    return conn.rq("OffsetFetch", 7, {"group": group, "topics": topics, "stable": True})


def check_the_group_of_both_topics(site, conn, offline):
    assert fetch(conn, "shop", [{"name": name, "parts": [0, 1, 2]} for name in FACTORS])["err"] == LOAD_IN_PROGRESS
    (line, *_) = (one for one in site.gateway.log().splitlines() if "so a consumer that has it cannot start" in one)
    assert "IGGY_KAFKA_CLUSTER=on" in line and "topic=" in line and "partition=" in line

    expected = {place: (LEADER_NOT_AVAILABLE, -1) if place in offline else (0, 1) for place in PLACES}
    found = pparts(done(fetch(conn, "shop", None)))
    assert {place: (part["err"], part["off"]) for place, part in found.items()} == expected

    admin = AdminClient({"bootstrap.servers": site.gateway.bootstrap, "log_level": 0})
    listed = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("shop")])["shop"].result(SECONDS)
    assert {(one.topic, one.partition) for one in listed.topic_partitions if one.error} == offline

    table = command_line.run("groups", "--bootstrap-server", site.gateway.bootstrap, "--describe", "--group", "shop").stdout
    rows = {(cells[1], int(cells[2])): cells[3:6] for cells in map(str.split, table.splitlines()) if cells[:1] == ["shop"]}
    assert rows == {place: ["?", "-", "-"] if place in offline else ["1", "2", "1"] for place in PLACES}

    topics = [{"name": name, "parts": [{"p": p, "off": 1, "meta": "kept"} for p in range(3)]} for name in FACTORS]
    stored = pparts(conn.rq("OffsetCommit", 8, {"group": "shop", "topics": topics}))
    assert {place: part["err"] for place, part in stored.items()} == {one: LOAD_IN_PROGRESS * (one in offline) for one in PLACES}
    assert {place for place, part in pparts(fetch(conn, "shop", None)).items() if part["meta"] != "kept"} == offline


def check_the_healthy_group(site, conn):
    assert commits(conn, "healthy") == {("orders", 0): 1}
    asked = [{"group": group, "topics": [{"name": "debug", "parts": [0, 1, 2]}]} for group in STRICKEN]

    def healthy_answer():
        """On an overloaded machine the others can use up the request's time. Waits for them would always do so."""
        *stricken, healthy = conn.rq("OffsetFetch", 8, {"groups": [*asked, {"group": "healthy", "topics": None}]})["groups"]
        assert {one["err"] for one in stricken} == {LOAD_IN_PROGRESS}
        return healthy["err"] != LOAD_IN_PROGRESS and healthy

    assert pparts(done(wait_until(healthy_answer, "the last group's offsets")))["orders", 0]["meta"] == "text"

    assert {one["group"] for one in done(conn.rq("ListGroups", 4))["groups"]} == {"shop", "healthy", *STRICKEN}
    assert done(conn.rq("DescribeGroups", 5, {"groups": ["healthy"]})["groups"][0])["state"] == "Empty"
    wait_until(lambda: any("healthy" in str(labels) for labels in metrics(site.gateway).get("group_lag_records", {})), "the lag", SECONDS)


@pytest.mark.parametrize("kind", ["cluster", pytest.param("apache-cluster", marks=APACHE[1].marks)])
def test_an_offline_partition_holds_back_its_consumers_but_no_tool_and_no_other_group(kind):
    with deployment(kind, HTTP_ADDR="127.0.0.1:0") as site, contextlib.closing(Conn(site.gateway.bootstrap, timeout=SECONDS)) as conn:
        fill(conn)
        nodes = site.cluster or site.server
        (nodes.stop if site.cluster else nodes.kill)(DEAD_NODE)
        offline = wait_until(lambda: leaderless(conn), "an offline partition", SECONDS, 0.3)
        assert {topic for topic, _ in offline} == {"debug"}
        wait_until(lambda: all(try_commit(conn, "shop", "orders", 1, p)["err"] == 0 for p in range(3)), "elections", SECONDS)
        wait_until(lambda: fetch(conn, "healthy", None)["err"] == 0, "the topic of offsets", SECONDS)

        consumer = Consumer({"bootstrap.servers": site.gateway.bootstrap, "group.id": "shop", "enable.auto.commit": False})
        with contextlib.closing(consumer):
            consumer.assign([TopicPartition(*place) for place in PLACES])
            check_the_group_of_both_topics(site, conn, offline)
            check_the_healthy_group(site, conn)

            # A reset would skip these records.
            nodes.start(DEAD_NODE)
            read = set()

            def has_read_all():
                read.update((one.topic(), one.partition(), one.offset()) for one in consumer.consume(10, 0.2) if not one.error())
                return len(read) >= len(PLACES)

            wait_until(has_read_all, lambda: f"all partitions, not {read}", SECONDS)
            assert read == {(*place, 1) for place in PLACES}
