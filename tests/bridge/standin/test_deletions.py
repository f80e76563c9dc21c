"""Iggy 0.10 deletes a topic or group in two steps. A deletion that stays pending holds up nothing else."""

import pytest

from tests.bridge.standin.rig import Requests, Rig
from tests.support import wire
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

TOPIC = 2


@pytest.fixture
def rig(cluster, tmp_path):
    """With one thread, all clients share the gateway's sessions."""
    with Rig(cluster, tmp_path, THREADS=1) as one:
        one.create("t", 6)
        yield one


def begin(rig, api, version, request):
    conn = Requests(rig.bootstrap).conn
    conn.send(api, version, request)
    return conn


def check_other_work_goes_on(rig):
    rig.create("new")
    topics = [{"name": "new", "parts": [{"p": 0, "off": 0}]}]
    answer = rig.conn.rq("OffsetCommit", 7, {"group": "first", "topics": topics})
    assert answer["topics"][0]["parts"][0]["err"] == 0

    listed = rig.conn.rq("ListGroups", 4, {})
    assert listed["err"] == 0
    assert "first" in [one["group"] for one in listed["groups"]]


def test_deletions_of_topics_overlap_and_hold_up_nothing_else(cluster, rig):
    names = [f"old-{number}" for number in range(20)]
    for name in names:
        rig.create(name)

    cluster.hold_deletions()
    deleting = begin(rig, "DeleteTopics", 4, {"names": names, "timeout": 30_000})
    wait_until(lambda: cluster.counters().deleting == 8, "eight pending deletions")
    check_other_work_goes_on(rig)

    cluster.hold_deletions(False)
    assert [topic["err"] for topic in deleting.recv()["topics"]] == [0] * 20
    rig.create(names[0])
    assert rig.fill(0, topic=names[0]) == 0


def test_deletions_of_a_group_overlap_and_hold_up_nothing_else(cluster, rig):
    topics = [{"name": name, "parts": [{"p": 0, "off": 1}]} for name in "uvw"]
    for topic in topics:
        rig.create(topic["name"])
    rig.conn.rq("OffsetCommit", 7, {"group": "g", "topics": topics})
    assert rig.commit("g", 0, 5)["err"] == 0

    cluster.hold_deletions()
    deleting = begin(rig, "DeleteGroups", 2, {"groups": ["g"]})
    wait_until(lambda: cluster.counters().deleting == 4, "four pending deletions")
    check_other_work_goes_on(rig)

    cluster.hold_deletions(False)
    assert [group["err"] for group in deleting.recv()["groups"]] == [0]
    assert rig.committed("g", 0)["off"] == -1


def test_a_blocked_change_waits_alone_and_the_leader_keeps_its_route(cluster, rig):
    cluster.hold_deletions()
    assert wire.refusal(wire.Session(cluster.address).call, wire.DELETE_TOPIC, wire.ident("kafka") + wire.ident("t")) == 57

    change = {"type": TOPIC, "name": "t", "configs": [{"name": "retention.ms", "op": 0, "value": "9000"}]}
    altering = begin(rig, "IncrementalAlterConfigs", 1, {"res": [change]})
    wait_until(lambda: cluster.counters().refusals[58] >= 8, "many refusals")
    check_other_work_goes_on(rig)

    cluster.hold_deletions(False)
    assert altering.recv()["res"][0]["err"] == 3
