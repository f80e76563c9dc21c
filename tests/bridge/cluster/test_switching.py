"""CLUSTER is switched on, off and on again. OFF_PROGRAM names another program for "off"."""

import os

import pytest

from tests.bridge.kinds import protocol_of
from tests.support.asks import commit, offsets_of
from tests.support.deployment import deployment
from tests.support.kwire import mktopic, perr
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

APACHE = pytest.param("apache", marks=pytest.mark.apache)
ON, OFF = 1, 2  # nodes
INVALID_COMMAND = 3  # an error of Iggy that ends a write at once
SEND_TO_OFFSETS = b"__kafka_offsets\x02\x04"  # only in a send does a partitioning follow the topic's name
OFF_PROGRAM = os.environ.get("OFF_PROGRAM")


class Switch:
    """The gateway without CLUSTER runs all the time, and only reads while the other one runs."""

    def __init__(self, kind, gateways):
        self.gateways = gateways
        self.mirror_write = SEND_TO_OFFSETS if protocol_of(kind) == "0.11" else b"kafka.cg."
        plain = gateways.add(OFF)
        del plain.settings["CLUSTER"]
        plain.program = OFF_PROGRAM
        plain.start()
        self.on, self.off = None, gateways.cleanup.enter_context(gateways.connect(OFF))
        assert mktopic(self.off, "t", 2) == 0

    def start(self, *groups):
        self.gateways.add(ON).start()
        self.on = self.gateways.cleanup.enter_context(self.gateways.connect(ON))
        asked = {"groups": [{"group": group, "topics": None} for group in groups]}
        wait_until(lambda: not any(one["err"] for one in self.on.rq("OffsetFetch", 8, asked)["groups"]))

    def wait_for_mirror(self):
        wait_until(lambda: metrics(self.gateways[ON])["cluster_unmirrored_groups"][()] == 0)


@pytest.fixture
def switch(request):
    with deployment(request.param, gateways=0, links=True) as gateways:
        yield Switch(request.param, gateways)


def listed(conn):
    wait_until(lambda: conn.rq("ListGroups", 4)["err"] == 0)
    return {one["group"] for one in conn.rq("ListGroups", 4)["groups"]}


def delete(conn, group):
    assert conn.rq("DeleteGroups", 2, {"groups": [group]})["groups"][0]["err"] == 0


@pytest.mark.parametrize("switch", ["cluster", "0.11", APACHE], indirect=True)
def test_commits_rewinds_and_deletions_pass_in_both_directions(switch):
    expected = dict.fromkeys(["same", "ahead", "back", "gone-on", "gone-off", "one-gone"], 50)
    for group in expected:
        commit(switch.off, group, "t", 50)
    commit(switch.off, "one-gone", "t", 1, partition=1)

    switch.start(*expected)
    assert offsets_of(switch.on, expected) == expected
    assert listed(switch.on) == set(expected)
    with_text = [{"name": "t", "parts": [{"p": 0, "off": 51, "meta": "text"}]}]
    assert perr(switch.on.rq("OffsetCommit", 8, {"group": "same", "topics": with_text}))["err"] == 0
    commit(switch.on, "ahead", "t", 60)
    commit(switch.on, "back", "t", 40)
    delete(switch.on, "gone-on")
    switch.gateways.stop(ON)

    expected |= {"same": 51, "ahead": 60, "back": 40, "gone-on": None}
    assert offsets_of(switch.off, expected) == expected
    assert "gone-on" not in listed(switch.off)
    changes = {"ahead": 50, "back": 70, "new": 0}
    for group, offset in changes.items():
        commit(switch.off, group, "t", offset)
    commit(switch.off, "one-gone", "t", -1)
    delete(switch.off, "gone-off")

    expected |= changes | {"gone-off": None, "one-gone": None}
    switch.start(*expected)
    assert offsets_of(switch.on, expected) == expected
    assert listed(switch.on) == set(expected) - {"gone-on", "gone-off"}
    assert perr(switch.on.rq("OffsetFetch", 7, {"group": "same", "topics": None}))["meta"] == "text"


@pytest.mark.parametrize("switch", ["cluster", APACHE], indirect=True)
@pytest.mark.protocol_0_12
def test_metadata_are_imported_and_do_not_outlive_their_commit(switch):  # D12-43
    def committed(conn):
        found = perr(conn.rq("OffsetFetch", 7, {"group": "g", "topics": None}))
        return found["off"], found["epoch"], found["meta"]

    with_text = [{"name": "t", "parts": [{"p": 0, "off": 5, "epoch": 2, "meta": "text"}]}]
    wait_until(lambda: perr(switch.off.rq("OffsetCommit", 8, {"group": "g", "topics": with_text}))["err"] == 0, "the commit")
    switch.start("g")
    assert committed(switch.on) == (5, 2, "text")

    for offset in 6, 5:
        commit(switch.on, "g", "t", offset)
        switch.wait_for_mirror()
    assert committed(switch.off) == (5, -1, "")


@pytest.mark.parametrize("switch", ["cluster"], indirect=True)
def test_the_last_gateway_retries_the_mirror_before_it_stops(switch):
    switch.start("g")
    switch.gateways.cluster.fault("consumer_offset.store", INVALID_COMMAND, count=3)
    commit(switch.on, "g", "t", 5)
    switch.gateways.stop(ON)
    assert "cannot be mirrored yet" in switch.gateways[ON].log()
    assert offsets_of(switch.off, ["g"]) == {"g": 5}


@pytest.mark.parametrize("switch", ["cluster", pytest.param("0.11", marks=pytest.mark.release(builds=["asan"])), APACHE], indirect=True)
def test_a_crash_and_a_late_write_to_the_mirror_take_nothing_back(switch):
    gateways, groups = switch.gateways, ["late", "unmirrored", "deleted", "rewound"]
    for group in groups:
        commit(switch.off, group, "t", 50)
    switch.start(*groups)

    link = gateways.links[ON]
    link.marker = switch.mirror_write
    commit(switch.on, "late", "t", 60)
    wait_until(lambda: link.marker is None, pause=0.002)
    gateways.kill(ON)

    switch.start(*groups)
    assert offsets_of(switch.on, ["late"]) == {"late": 60}
    commit(switch.on, "late", "t", 70)
    switch.wait_for_mirror()
    commit(switch.on, "unmirrored", "t", 20)
    commit(switch.on, "rewound", "t", 80)
    delete(switch.on, "deleted")
    gateways.kill(ON)

    commit(switch.off, "rewound", "t", 10)
    link.mend()
    wait_until(lambda: offsets_of(switch.off, ["late"]) == {"late": 60})

    expected = {"late": 70, "unmirrored": 20, "deleted": None, "rewound": 10}
    switch.start(*groups)
    assert offsets_of(switch.on, groups) == expected
    gateways.stop(ON)
    assert offsets_of(switch.off, groups) == expected
