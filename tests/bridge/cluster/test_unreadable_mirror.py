"""A gateway with CLUSTER=on starts while partition 0 of the topic t is offline, and so is its part of the mirror."""

import pytest

from tests.support.asks import commit, commits
from tests.support.deployment import deployment
from tests.support.gateways import group_in
from tests.support.kwire import mktopic, perr
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

FIRST, SECOND, PLAIN = 1, 2, 9  # gateways
DEAD_NODE = 2
HEALTHY, WAITING, ACTIVE, DELETING = (group_in(0, name) for name in ("healthy", "waiting", "active", "deleting"))


class Outage:
    """The gateway PLAIN has no CLUSTER, so it reads and writes the mirror."""

    def __init__(self, gateways):
        self.gateways, self.cluster = gateways, gateways.cluster
        self.cluster.stop(DEAD_NODE)
        del gateways.add(PLAIN).settings["CLUSTER"]
        gateways[PLAIN].start()

        self.plain = gateways.cleanup.enter_context(gateways.connect(PLAIN))
        assert mktopic(self.plain, "t", 2) == mktopic(self.plain, "other", 1) == 0
        commit(self.plain, HEALTHY, "other", 1)

    def begin(self):
        self.cluster.move("t", 0, DEAD_NODE)

    def end(self):
        self.cluster.move("t", 0, 0)
        wait_until(lambda: offset(self.plain, "nobody") == -1)

    def start(self, node=FIRST):
        """Returns a connection when the gateway serves the slot of the groups."""
        self.gateways.add(node).start()
        return self.serving(node)

    def serving(self, node):
        conn = self.gateways.cleanup.enter_context(self.gateways.connect(node))
        wait_until(lambda: offset(conn, HEALTHY, "other") == 1)
        return conn

    def unmirrored(self, node=FIRST):
        return metrics(self.gateways[node])["cluster_unmirrored_groups"][()]


@pytest.fixture
def outage():
    with deployment("cluster", gateways=0) as gateways:
        yield Outage(gateways)


def offset(conn, group, topic="t", partition=0):
    """None: the response has an error."""
    answer = conn.rq("OffsetFetch", 7, {"group": group, "topics": [{"name": topic, "parts": [partition]}]})
    return None if answer["err"] or perr(answer)["err"] else perr(answer)["off"]


def first_offset(conn, group):
    """The first one that the gateway shows."""
    return wait_until(lambda: [found] if (found := offset(conn, group)) is not None else None)[0]


def listed(conn):
    wait_until(lambda: conn.rq("ListGroups", 4)["err"] == 0)
    return sorted(one["group"] for one in conn.rq("ListGroups", 4)["groups"])


def test_at_the_first_switch_only_the_unreadable_offset_waits(outage):
    commit(outage.plain, WAITING, "t", 50)
    commit(outage.plain, WAITING, "t", 51, partition=1)
    outage.begin()
    conn = outage.start()
    assert offset(conn, WAITING, partition=1) == 51

    commit(conn, HEALTHY, "other", 2)
    assert listed(conn) == [HEALTHY, WAITING]
    assert offset(conn, WAITING) is None
    assert conn.rq("OffsetFetch", 7, {"group": WAITING, "topics": None})["err"] == 14
    assert conn.rq("DeleteGroups", 2, {"groups": [WAITING]})["groups"][0]["err"] in (14, 15)
    assert "an offset waits" in outage.gateways[FIRST].log()

    outage.end()
    assert first_offset(conn, WAITING) == 50
    assert commits(conn, HEALTHY) == {("other", 0): 2}


@pytest.mark.parametrize("how", ["stays", "restarts", "is killed", "hands over"])
def test_a_commit_wins_against_the_unread_mirror_and_other_changes_are_imported(outage, how):
    gateways, groups = outage.gateways, (WAITING, ACTIVE, DELETING)
    conn = outage.start()
    for group in groups:
        commit(conn, group, "t", 40)
    gateways.stop(FIRST)
    for group in groups:
        commit(outage.plain, group, "t", 50)

    outage.begin()
    conn = outage.start()
    commit(conn, ACTIVE, "t", 40)  # the value that the log has
    commit(conn, DELETING, "t", -1)
    if how == "hands over":
        gateways.add(SECOND).start()
        wait_until(lambda: len(conn.rq("Metadata", 5, {"topics": []})["brokers"]) == 2)
    if how != "stays":
        (gateways.kill if how == "is killed" else gateways.stop)(FIRST)
        conn = outage.serving(SECOND) if how == "hands over" else outage.start()
    assert [offset(conn, group) for group in groups] == [None, 40, -1]

    outage.end()
    assert [first_offset(conn, group) for group in groups] == [50, 40, -1]
    wait_until(lambda: [offset(outage.plain, group) for group in groups] == [50, 40, -1])


def test_a_commit_wins_if_the_partition_returns_while_no_gateway_runs(outage):
    commit(outage.plain, ACTIVE, "t", 50)
    outage.begin()
    commit(outage.start(), ACTIVE, "t", 60)
    outage.gateways.kill(FIRST)

    outage.end()
    assert first_offset(outage.start(), ACTIVE) == 60
    wait_until(lambda: outage.unmirrored() == 0)
    outage.gateways.stop(FIRST)

    commit(outage.plain, ACTIVE, "t", 70)
    assert first_offset(outage.start(), ACTIVE) == 70


def test_the_last_gateway_gives_up_the_offline_partition_and_mirrors_the_others(outage):
    conn = outage.start()
    outage.begin()
    commit(conn, ACTIVE, "t", 5)
    commit(conn, ACTIVE, "t", 6, partition=1)
    commit(conn, HEALTHY, "other", 7)
    outage.gateways.stop(FIRST)

    assert "a partition is offline" in outage.gateways[FIRST].log()
    assert (offset(outage.plain, ACTIVE, partition=1), offset(outage.plain, HEALTHY, "other")) == (6, 7)


def test_the_mirror_does_not_overwrite_an_offset_that_was_not_compared(outage):
    conn = outage.start()
    commit(conn, WAITING, "t", 30)
    wait_until(lambda: outage.unmirrored() == 0)
    outage.begin()
    commit(conn, WAITING, "t", 40)
    outage.gateways.kill(FIRST)

    outage.end()
    commit(outage.plain, WAITING, "t", 50)
    outage.cluster.fault("consumer_offset.get", 3, count=1_000_000)
    outage.gateways.add(FIRST).start()
    with outage.gateways.connect(FIRST) as conn:
        wait_until(lambda: conn.rq("ListGroups", 4)["groups"])
        commit(conn, WAITING, "t", 7, partition=1)
        assert outage.unmirrored() == 1
    outage.gateways.stop(FIRST)
    assert "the mirror of offsets stays behind" in outage.gateways[FIRST].log()

    outage.cluster.fault("consumer_offset.get", 3, count=0)
    assert commits(outage.plain, WAITING) == {("t", 0): 50, ("t", 1): 7}
    assert commits(outage.start(), WAITING) == {("t", 0): 50, ("t", 1): 7}
