"""What idle groups and lag monitors cost the Iggy server (D12-40 to D12-42)."""

import collections
import contextlib
import subprocess

import pytest

from tests.bridge.kinds import APACHE
from tests.support.asks import commit, commits, connect, done
from tests.support.bridge import gateway
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.gateways import slot_of
from tests.support.kwire import mktopic, pparts, rnd, topic_id
from tests.support.metrics import metrics
from tests.support.preload import compile_library
from tests.support.wait import wait_until
from tests.support.wire import Client

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_12]

KINDS = ["0.12", "node", APACHE[0]]
LOADING, NOT_AVAILABLE = 14, 15
TOPICS, PARTITIONS, ROUNDS = 30, 4, 5


@pytest.fixture(scope="module", name="bridge", params=KINDS)
def start_bridge(request):
    with deployment(request.param, HTTP_ADDR="127.0.0.1:0", THREADS=2) as bridge:
        bridge.kind = request.param
        yield bridge


@pytest.fixture(scope="module", name="other")
def connection_to_another_gateway(bridge):
    address = bridge.proxy.address if bridge.proxy else bridge.server.iggy_address
    with gateway(address, **bridge.settings) as other, connect(other) as conn:
        yield conn


@pytest.fixture(name="conn")
def connection(bridge):
    with connect(bridge) as conn:
        yield conn


def requests_of(broker):
    """Its requests to Iggy so far, by command."""
    counts = metrics(broker)["iggy_request_duration_seconds_count"]
    return collections.Counter({dict(labels)["command"]: count for labels, count in counts.items()})


def new_topic(conn, partitions=1):
    name = rnd("t")
    assert mktopic(conn, name, partitions) == 0
    return name


def commit_all(conn, group, topic, offset, **fields):
    """Repeats the commit until it succeeds, as the partitions of a new topic may not exist yet."""
    parts = [{"p": partition, "off": offset, **fields} for partition in range(PARTITIONS)]
    request = {"group": group, "topics": [{"name": topic, "parts": parts}]}
    wait_until(lambda: not any(part["err"] for part in pparts(conn.rq("OffsetCommit", 8, request)).values()), "a commit")


def listed(conn):
    return {one["group"] for one in done(conn.rq("ListGroups", 4))["groups"]}


def state_of(conn, group):
    return done(conn.rq("DescribeGroups", 4, {"groups": [group]})["groups"][0])["state"]


# ---- idle groups ----


def test_an_idle_group_stores_nothing(bridge, conn):
    topic, group = new_topic(conn, PARTITIONS), rnd("g")
    commit_all(conn, group, topic, 5)

    before = requests_of(bridge.gateway)
    for _ in range(ROUNDS):
        with connect(bridge) as another:
            commit_all(another, group, topic, 5)
    assert (requests_of(bridge.gateway) - before)["store_consumer_offset"] == 0


def test_a_repeated_commit_undoes_the_changes_of_another_gateway(conn, other):
    topic, group = new_topic(conn, PARTITIONS), rnd("g")
    expected = {(topic, partition): 5 for partition in range(PARTITIONS)}
    commit_all(conn, group, topic, 5)

    commit(other, group, topic, 7)
    commit(other, group, topic, -1, partition=1)
    commit_all(conn, group, topic, 5)
    assert commits(other, group) == expected

    done(other.rq("DeleteGroups", 1, {"groups": [group]})["groups"][0])
    commit_all(conn, group, topic, 5)
    assert commits(other, group) == expected


@pytest.mark.parametrize("kind", ["node", APACHE[0]])
def test_an_idle_group_writes_neither_the_cluster_log_nor_its_mirror(kind):
    with deployment(kind, gateways=1) as gateways, gateways.connect(1) as conn, Client(gateways.server.iggy_address) as iggy:
        topic, group = new_topic(conn, PARTITIONS), rnd("g")

        def writes():
            wait_until(lambda: metrics(gateways[1])["cluster_unmirrored_groups"][()] == 0, "the mirror")
            slot = iggy.topic("kafka.meta", "cluster_log")["parts"][1 + slot_of(group)]
            return slot.messages, requests_of(gateways[1])["store_consumer_offset"]

        for _ in range(2):  # the first repetition renews the offsets
            commit_all(conn, group, topic, 5)
        before = writes()
        for _ in range(ROUNDS):
            commit_all(conn, group, topic, 5)
        by_id = [{"id": topic_id(conn, topic), "parts": [{"p": 0, "off": 5}]}]
        done(conn.rq("OffsetCommit", 10, {"group": group, "topics": by_id})["topics"][0]["parts"][0])
        assert writes() == before

        for change in {"meta": "new"}, {"meta": "new", "epoch": 3}:
            commit_all(conn, group, topic, 5, **change)
            found = pparts(conn.rq("OffsetFetch", 7, {"group": group, "topics": None}))[topic, 0]
            assert {field: found[field] for field in change} == change


def test_a_commit_to_the_cluster_log_follows_one_that_is_in_doubt():
    with deployment("node", gateways=1) as gateways, gateways.connect(1) as conn:
        topic, group = new_topic(conn, PARTITIONS), rnd("g")
        for _ in range(2):
            commit_all(conn, group, topic, 5)

        def send(offset):
            conn.send("OffsetCommit", 8, {"group": group, "topics": [{"name": topic, "parts": [{"p": 0, "off": offset}]}]})

        # First the commit of 7 is under way, and then it has timed out. The table has 5 all the time.
        gateways.cluster.hold_commits()
        send(7)
        send(5)
        assert [pparts(conn.recv())[topic, 0]["err"] != 0 for _ in range(2)] == [True, True]
        send(5)
        assert pparts(conn.recv())[topic, 0]["err"] != 0

        gateways.cluster.hold_commits(False)
        commit_all(conn, group, topic, 5)
        assert commits(conn, group)[topic, 0] == 5


def count_offsets(conn, group):
    """Asks again while the coordinator has no lease, as a client does."""

    def answer():
        found = conn.rq("OffsetFetch", 7, {"group": group, "topics": None})
        return found["err"] not in (LOADING, NOT_AVAILABLE) and found

    return len(pparts(done(wait_until(answer, "the coordinator"))))


def test_a_commit_that_is_not_written_keeps_its_offsets_from_expiring(tmp_path, monkeypatch):
    library, minutes = compile_library("support/later_date", tmp_path), tmp_path / "minutes"
    with deployment("node", gateways=0, OFFSETS_RETENTION_MINUTES=1) as gateways:
        monkeypatch.setenv("LD_PRELOAD", library)
        monkeypatch.setenv("LATER_DATE", str(minutes))
        monkeypatch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
        gateways.add(1).start()
        gateways.settle()

        with gateways.connect(1) as conn:
            topic = new_topic(conn, PARTITIONS)
            for group in "idle", "idle", "stopped":
                commit_all(conn, group, topic, 5)

            # The groups are checked in the order of their names.
            minutes.write_text("." * 9)
            wait_until(lambda: count_offsets(conn, "stopped") == 0, "the expiry")
            assert count_offsets(conn, "idle") == PARTITIONS

            commit_all(conn, "idle", topic, 5)
            minutes.write_text("." * 12)
            wait_until(lambda: count_offsets(conn, "idle") == 0, "the expiry")


# ---- lag monitors ----


@pytest.fixture(scope="module", name="watched")
def groups_with_a_topic_each(bridge):
    """The offsets, by group."""
    with connect(bridge) as conn:
        topics = [new_topic(conn, PARTITIONS) for _ in range(TOPICS)]
        for number, topic in enumerate(topics):
            commit_all(conn, f"of-{topic}", topic, number)
    return {f"of-{topic}": {(topic, p): number for p in range(PARTITIONS)} for number, topic in enumerate(topics)}


def one_request_each(_, conn, groups):
    return {group: commits(conn, group) for group in groups if state_of(conn, group) == "Empty"}


def one_request(_, conn, groups):
    found = conn.rq("OffsetFetch", 8, {"groups": [{"group": group, "topics": None} for group in groups]})["groups"]
    return {one["group"]: {place: part["off"] for place, part in pparts(done(one)).items()} for one in found}


def our_command(bridge, _, groups):
    words = [binary(), "groups", f"--bootstrap-server={bridge.bootstrap}", "--describe", "--all-groups"]
    rows = [line.split() for line in subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()]
    return {group: {(row[1], int(row[2])): int(row[3]) for row in rows if row[:1] == [group]} for group in groups}


@pytest.mark.parametrize("monitor", [one_request_each, one_request, our_command])
def test_a_lag_monitor_does_not_ask_each_topic_for_each_group(bridge, conn, watched, monitor):
    before = requests_of(bridge.gateway)
    new_topic(conn)  # no earlier scan serves the monitor
    assert monitor(bridge, conn, watched) == watched

    # The product is 30 scans. Each of two loops needs up to three, and one more after a session of Iggy has begun.
    asked = requests_of(bridge.gateway) - before
    assert asked["get_group"] + asked["get_groups"] <= 12 * TOPICS, asked


def test_each_request_sees_a_first_commit_through_another_gateway(conn, other):
    first, second = new_topic(conn, PARTITIONS), new_topic(conn, PARTITIONS)
    for is_seen in (lambda g: g in listed(conn), lambda g: state_of(conn, g) == "Empty", lambda g: commits(conn, g)):
        group = rnd("g")
        assert group not in listed(conn)
        commit_all(other, group, first, 5)
        assert is_seen(group)

        assert group in listed(conn)
        commit_all(other, group, second, 6)
        assert {topic for topic, _ in commits(conn, group)} == {first, second}


def test_a_group_is_gone_with_a_topic_that_was_deleted_behind_the_gateway(bridge, conn, other):
    """Our listener also has Kafka clients of its own."""
    topic, group = new_topic(conn, PARTITIONS), rnd("g")
    commit_all(conn, group, topic, 5)

    with connect(bridge.server) if bridge.kind == "0.12" else contextlib.nullcontext(other) as direct:
        assert group in listed(conn)
        done(direct.rq("DeleteTopics", 4, {"names": [topic], "timeout": 30000})["topics"][0])
    assert group not in listed(conn)
