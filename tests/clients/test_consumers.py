"""Fair fetches (D2-4), long and empty group ids, and the commit of -2 (D12-3, D12-12), wherever records and offsets are stored."""

import contextlib
import struct
import subprocess
from pathlib import Path

import pytest
from confluent_kafka import Consumer

from tests.support.asks import commit, commits, connect, try_commit, write
from tests.support.deployment import deployment
from tests.support.joins import described, heartbeat, join_classic, join_consumer
from tests.support.kwire import batch, fetch, mktopic, perr, pparts, produce, rnd
from tests.support.peers import HOME, installed
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
KINDS = ["embedded", "0.11", "cluster", "cluster on"]
KINDS += [pytest.param(kind, marks=pytest.mark.apache) for kind in ("apache", "apache on")]
LONGEST = 32767
UNKNOWN_TOPIC_OR_PARTITION, INVALID_GROUP_ID, GROUP_ID_NOT_FOUND = 3, 24, 69


@pytest.fixture(scope="module", params=KINDS)
def server(request):
    kind, _, cluster = request.param.partition(" ")
    with deployment(kind, gateways=1 if cluster else None, **SETTINGS) as started:
        yield started.brokers[0]


@contextlib.contextmanager
def restarted(server, groups, **settings):
    """A connection, once the server coordinates the groups again."""
    assert server.stop() == 0
    server.settings |= settings
    with connect(server.start()) as conn:
        wait_until(lambda: not any(conn.rq("OffsetFetch", 7, {"group": g, "topics": None})["err"] for g in groups))
        wait_until(lambda: not conn.rq("ListGroups", 4, {})["err"])
        yield conn


def new_topic(conn, partitions=1):
    name = rnd("t")
    assert mktopic(conn, name, partitions) == 0
    return name


def listed(conn):
    return {one["group"] for one in conn.rq("ListGroups", 4, {})["groups"]}


def offset_after(data, offset):
    while data:
        base, length, last_delta = struct.unpack_from(">qi11xi", data)
        offset, data = base + last_delta + 1, data[12 + length :]
    return offset


def test_no_partition_waits_until_the_backlog_of_another_is_read(server):
    """Each record fills a response."""
    count, record = 8, batch([(None, bytes(600_000))])
    with connect(server) as conn:
        positions = {(topic, p): 0 for topic in (new_topic(conn, 2), new_topic(conn, 2)) for p in (0, 1)}
        for place in list(positions) * count:
            assert perr(produce(conn, [(*place, record)], timeout=30000))["err"] == 0

        while min(positions.values()) < 2:
            assert max(positions.values()) < count, positions
            for _ in range(60):  # a long round trip would allow a larger response
                conn.rq("ApiVersions", 0, {})

            asked = [(*place, offset, {"max": 1 << 20}) for place, offset in positions.items()]
            answers = pparts(fetch(conn, asked, wait=0, max=50 << 20))
            assert list(answers) == list(positions)
            positions = {place: offset_after(answers[place]["rec"], at) for place, at in positions.items()}


def test_offsets_of_long_group_ids_are_stored_listed_and_deleted(server):
    """Each id is the beginning of the next, so an id that is cut anywhere gets the offset of another."""
    stem = rnd("g")
    groups = [stem.ljust(length, "g") for length in (246, 247, 255, 256, 300, LONGEST - 1, LONGEST)]
    with connect(server) as conn:
        topic = new_topic(conn)
        write(conn, topic, [b"x"] * len(groups))
        for offset, group in enumerate(groups):
            commit(conn, group, topic, offset)

    # Without CLUSTER, the gateway reads the mirror of the cluster log.
    for settings in [{"CLUSTER": "off"}, {"CLUSTER": "on"}] if "CLUSTER" in server.settings else [{}]:
        with restarted(server, groups, **settings) as conn:
            assert [commits(conn, group) for group in groups] == [{(topic, 0): n} for n in range(len(groups))]
            assert listed(conn) >= set(groups)

    with connect(server) as conn:
        assert {one["err"] for one in conn.rq("DeleteGroups", 2, {"groups": groups[::2]})["groups"]} == {0}
        assert listed(conn) & set(groups) == set(groups[1::2])
        assert commits(conn, groups[-1]) == {}


def test_groups_with_the_longest_id_have_members(server):
    groups = [rnd("g").ljust(LONGEST, "g") for _ in range(2)]
    with connect(server) as conn:
        topic = new_topic(conn)
        members = [join_classic(conn, groups[0], topic), join_consumer(conn, groups[1], "m", topics=[topic])]

    stores_members = server.settings.get("BACKEND") != "iggy" or "CLUSTER" in server.settings
    with restarted(server, groups) if stores_members else connect(server) as conn:
        assert [heartbeat(conn, member) for member in members] == [0, 0]
        assert [len(described(conn, group)["members"]) for group in groups] == [1, 1]


def test_errors_that_quote_the_longest_id_arrive_and_a_longer_id_is_refused(server):
    group = "n" + "é" * (LONGEST // 2)
    with connect(server) as conn:
        for api, version in (("DescribeGroups", 6), ("ConsumerGroupDescribe", 1)):
            assert conn.rq(api, version, {"groups": [group]})["groups"][0]["err"] == GROUP_ID_NOT_FOUND
        assert heartbeat(conn, {"group": group, "member": "m", "epoch": 1}) == 25

        topics = [{"name": new_topic(conn), "parts": [{"p": 0, "off": 0}]}]
        answer = conn.rq("OffsetCommit", 8, {"group": group + "g", "topics": topics})
        assert perr(answer)["err"] == INVALID_GROUP_ID


def test_librdkafka_reads_and_commits_with_a_long_group_id(server):
    group = rnd("g").ljust(1000, "g")
    settings = {"bootstrap.servers": server.bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
    with connect(server) as conn, contextlib.closing(Consumer(settings | {"fetch.wait.max.ms": 10})) as member:
        topic = new_topic(conn)
        write(conn, topic, [b"x"])
        member.subscribe([topic])
        record = member.poll(60)
        assert record.value() == b"x"

        member.commit(record, asynchronous=False)
        assert commits(conn, group) == {(topic, 0): 1}


def test_the_empty_group_id_has_no_offsets_and_takes_none(server):
    """A consumer that assigns its partitions asks for these offsets before it reads, and ends at an error."""
    with connect(server) as conn:
        topic = new_topic(conn)
        assert conn.rq("FindCoordinator", 2, {"key": "", "type": 0})["err"] == 0
        for version in (1, 5):
            answer = conn.rq("OffsetFetch", version, {"group": "", "topics": [{"name": topic, "parts": [0]}]})
            assert answer.get("err", 0) == 0
            assert [(one["off"], one["err"]) for one in answer["topics"][0]["parts"]] == [(-1, 0)]

        assert try_commit(conn, "", topic, 1)["err"] == INVALID_GROUP_ID
        assert commits(conn, "") == {}


def test_a_commit_of_minus_two_stores_the_start_of_the_log(server):
    with connect(server) as conn:
        topic, group = new_topic(conn, 3), rnd("g")
        write(conn, topic, [b"x"] * 10)
        start = 0
        if server.settings.get("BACKEND") != "iggy":
            start = 4
            conn.rq("DeleteRecords", 1, {"topics": [{"name": topic, "parts": [{"p": 0, "off": start}]}], "timeout": 5000})
        wait_until(lambda: try_commit(conn, group, topic, 9)["err"] == 0)

        parts = [{"p": 0, "off": -2}, {"p": 1, "off": -2}, {"p": 2, "off": -1}, {"p": 3, "off": -2}]
        answer = conn.rq("OffsetCommit", 8, {"group": group, "topics": [{"name": topic, "parts": parts}]})
        assert [part["err"] for part in answer["topics"][0]["parts"]] == [0, 0, 0, UNKNOWN_TOPIC_OR_PARTITION]
        assert commits(conn, group) == {(topic, 0): start, (topic, 1): 0}

        (found,) = conn.rq("Metadata", 12, {"topics": [{"name": topic}]})["topics"]
        for offsets, last in ((7, -2), start), ((-2, 7), 7), ((-2, 8, -2, -2, 9), 9):
            for offset in offsets:
                topics = [{"id": found["id"], "parts": [{"p": 0, "off": offset}]}]
                conn.send("OffsetCommit", 10, {"group": group, "topics": topics})
            assert [perr(conn.recv(60))["err"] for _ in offsets] == [0] * len(offsets)
            assert commits(conn, group)[topic, 0] == last


@pytest.mark.parametrize("kind", ["embedded", "0.12", pytest.param("apache", marks=pytest.mark.apache)])
def test_kafkajs_resets_a_group_to_the_start(kind):
    with deployment(kind, **SETTINGS) as started, connect(started.brokers[0]) as conn:
        topic = new_topic(conn)
        write(conn, topic, [b"x"] * 10)
        commit(conn, "g", topic, 6)

        command = installed(["env", f"NODE_PATH={HOME}/js/node_modules", "node", Path(__file__).with_name("reset_to_start.js")])
        printed = subprocess.run([*command, started.brokers[0].bootstrap, "g", topic], capture_output=True, timeout=120, check=True)
        assert (printed.stdout, commits(conn, "g")) == (b"0\n", {(topic, 0): 0})
