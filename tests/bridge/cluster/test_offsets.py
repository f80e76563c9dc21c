"""Committed offsets in the cluster log."""

import contextlib

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.support.asks import commit, commits, write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.gateways import group_in
from tests.support.kwire import Conn, mktopic, perr, pparts, rnd
from tests.support.metrics import metrics
from tests.support.permissions import Root, error, log_in, topics
from tests.support.preload import compile_library
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


@pytest.fixture(scope="module", params=["cluster", "0.11", pytest.param("apache", marks=pytest.mark.apache)])
def gateways(request):
    with deployment(request.param, gateways=2) as started:
        yield started


@pytest.fixture
def conn(gateways):
    with gateways.connect(1) as one:
        yield one


@pytest.fixture
def topic(conn):
    name = rnd("t")
    assert mktopic(conn, name, 2) == 0
    return name


@pytest.fixture
def group(gateways):
    """A group of node 1."""
    return gateways.group_of(1, rnd("g"))


def fetch(conn, group, topic):
    return conn.rq("OffsetFetch", 7, {"group": group, "topics": [{"name": topic, "parts": [0]}]})


def listed(conn):
    answer = conn.rq("ListGroups", 4)
    assert answer["err"] == 0
    return {one["group"] for one in answer["groups"]}


def consumer(gateways, group):
    settings = {"bootstrap.servers": gateways.bootstrap, "group.id": group, "enable.auto.commit": False}
    return contextlib.closing(Consumer(settings))


@contextlib.contextmanager
def mirror(gateways):
    """A connection to a gateway without CLUSTER."""
    plain = gateway(gateways.iggy_addresses[0], IGGY_USERNAME=ROOT_USER, IGGY_PASSWORD=ROOT_PASSWORD)
    with plain, contextlib.closing(Conn(plain.bootstrap, timeout=60)) as one:
        yield one


def test_pipelined_commits_keep_their_order(conn, group, topic):
    for offset in range(200, 0, -1):
        unknown = topics(rnd(), off=1)["topics"] if offset % 2 == 0 else []  # its lookup takes longer
        conn.send("OffsetCommit", 8, {"group": group, "topics": unknown + topics(topic, off=offset)["topics"]})
    for _ in range(200):
        for (name, _), part in pparts(conn.recv()).items():
            assert part["err"] == (0 if name == topic else 3)
    assert commits(conn, group) == {(topic, 0): 1}


def test_only_the_owner_serves_and_reports_a_group(gateways, conn, group, topic):
    write(conn, topic, [b"x"] * 5)
    commit(conn, group, topic, 2)
    with gateways.connect(2) as other:
        assert error(other.rq("OffsetCommit", 8, {"group": group} | topics(topic, off=1))) == 16
        assert fetch(other, group, topic)["err"] == 16
        assert other.rq("OffsetFetch", 7, {"group": group, "topics": None})["err"] == 16
        assert other.rq("OffsetDelete", 0, {"group": group} | topics(topic))["err"] == 16
        assert error(other.rq("DeleteGroups", 2, {"groups": [group]})) == 16
        assert group in listed(conn) - listed(other)

    def lags(node):
        return [lag for labels, lag in metrics(gateways[node]).get("group_lag_records", {}).items() if ("group", group) in labels]

    wait_until(lambda: lags(1) == [3])
    assert lags(2) == []


def test_offsets_and_groups_are_deleted(conn, group, topic):
    commit(conn, group, topic, 1)
    commit(conn, group, topic, 2, partition=1)
    assert error(conn.rq("OffsetCommit", 8, {"group": group} | topics(topic, p=2, off=1))) == 3

    assert error(conn.rq("OffsetDelete", 0, {"group": group} | topics(topic))) == 0
    assert commits(conn, group) == {(topic, 1): 2}
    assert [error(conn.rq("DeleteGroups", 2, {"groups": [group]})) for _ in range(2)] == [0, 69]
    assert commits(conn, group) == {}


def test_a_topic_that_another_gateway_makes_anew_has_no_offsets(gateways, conn, group, topic):
    commit(conn, group, topic, 9)
    with gateways.connect(2) as other:
        assert error(other.rq("DeleteTopics", 4, {"names": [topic]})) == 0
        assert mktopic(other, topic, 2) == 0

    wait_until(lambda: perr(fetch(conn, group, topic))["off"] == -1)
    commit(conn, group, topic, 1, partition=1)
    assert commits(conn, group) == {(topic, 1): 1}


def test_metadata_and_leader_epoch_move_with_the_group(gateways, topic):
    group = gateways.group_of(2, "moves")
    with consumer(gateways, group) as before:
        before.commit(offsets=[TopicPartition(topic, 0, 2, "stream time", 7)], asynchronous=False)

    gateways.stop(2)
    gateways.settle()
    with consumer(gateways, group) as after:
        (found,) = after.committed([TopicPartition(topic, 0)], 60)
    assert (found.offset, found.metadata, found.leader_epoch) == (2, "stream time", 7)
    gateways.restart(2)


def test_a_full_slot_refuses_only_new_offsets():
    with deployment("0.11", gateways=1) as one, one.connect(1) as conn:
        assert mktopic(conn, "t", 100) == 0
        large = [{"name": "t", "parts": [{"p": p, "off": 1, "meta": "x" * 4096} for p in range(100)]}]
        groups = [group_in(0, f"g{n}") for n in range(40)]
        codes = [error(conn.rq("OffsetCommit", 8, {"group": name, "topics": large})) for name in groups]
        assert codes == sorted(codes, reverse=True)
        assert set(codes) == {0, -1}
        assert "slot of the log is full" in one[1].log()

        commit(conn, groups[0], "t", 2)
        assert error(conn.rq("DeleteGroups", 2, {"groups": groups[:2]})) == 0
        commit(conn, groups[-1], "t", 3)


def test_a_user_needs_rights_on_the_topic():
    with deployment("0.11", gateways=0, SASL_ENABLED="true") as one:
        address = one.add(1).start().bootstrap
        admin, root = log_in(address, ROOT_USER, ROOT_PASSWORD), Root(one.server.iggy_address)
        wait_until(lambda: fetch(admin, "g", "own")["err"] == 0)
        for name in ("own", "other"):
            assert mktopic(admin, name) == 0
            commit(admin, "g", name, 1)

        root.create("reader", root.rights_on("own", (0, 1, 1, 0)))
        reader = log_in(address, "reader")
        commit(reader, "g", "own", 2)
        for name in ("other", "missing"):
            assert error(reader.rq("OffsetCommit", 8, {"group": "g"} | topics(name, off=2))) == 29
            assert error(fetch(reader, "g", name)) == 29
        assert commits(reader, "g") == {("own", 0): 2}
        assert commits(admin, "g") == {("own", 0): 2, ("other", 0): 1}


def test_offsets_expire_in_both_places_and_keep_their_age_in_a_restart(tmp_path, monkeypatch):
    library, minutes = compile_library("support/later_date", tmp_path), tmp_path / "minutes"
    settings = {"OFFSETS_RETENTION_MINUTES": 1, "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
    with deployment("cluster", gateways=0, **settings) as one, mirror(one) as plain:
        monkeypatch.setenv("LD_PRELOAD", library)
        monkeypatch.setenv("LATER_DATE", str(minutes))
        monkeypatch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
        one.add(1).start()
        one.settle()
        with one.connect(1) as conn:
            assert mktopic(conn, "t") == 0
            commit(conn, "just-left", "t", 1)
            commit(conn, "unused", "t", 1)
        with consumer(one, "just-left") as member:
            member.subscribe(["t"])
            wait_until(lambda: member.poll(0.05) is None and member.assignment())
            wait_until(lambda: commits(plain, "unused"))
            minutes.write_text("..")
        one.stop(1)

        one.restart(1)
        wait_until(lambda: "unused" not in listed(plain))
        with one.connect(1) as conn:
            assert (commits(conn, "unused"), commits(conn, "just-left")) == ({}, {("t", 0): 1})
