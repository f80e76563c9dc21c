"""Three nodes."""

import struct

import pytest

from tests.bridge.contract.rig import PERSISTED, U32, Topic, settled
from tests.support import wire
from tests.support.wait import wait_until
from tests.support.wire import CREATE_STREAM, refusal


@pytest.fixture
def nodes(three):
    """The topic "t" at each node, with one session."""
    first = three.session()
    leader = settled(lambda: leader_of(three, first))
    topic = three.topic(node=leader, like=first)
    settled(lambda: topic.create(3, PERSISTED))
    nodes = [Topic(three.session(node, like=first)) for node in range(3)]
    wait_until(lambda: all(node.described() for node in nodes), "the topic at each node")
    return nodes


def leader_of(three, session):
    (leader,) = wait_until(lambda: [node for node in session.nodes() if node.is_leader], "a leader")
    return three.addresses.index(leader.address)


def primary_of(three, topic, partition=0):
    replica = settled(lambda: topic.route(partition)).replica
    return next(three.addresses.index(node.address) for node in topic.session.nodes() if node.replica == replica)


def test_only_the_primary_serves_a_partition(three, nodes):
    def results():
        route, primary = settled(lambda: nodes[0].route(0)), primary_of(three, nodes[0])
        return [node.refusals(route) for node in nodes] == [{0 if place == primary else 89} for place in range(3)]

    wait_until(results, "0 at the primary, and 89 at the other nodes")
    wait_until(lambda: {primary_of(three, nodes[0], partition) for partition in range(3)} == {0, 1, 2}, "spread primaries")


def test_only_the_leader_changes_metadata(three, nodes):
    leader = leader_of(three, nodes[0].session)
    results = [refusal(node.session.call, CREATE_STREAM, wire.name("s")) for node in nodes]
    assert results == [0 if place == leader else 89 for place in range(3)]


def test_a_topic_has_a_copy_on_each_node_unless_it_has_a_lower_factor(three, nodes):
    leader = nodes[leader_of(three, nodes[0].session)]
    assert leader.described()["options"]["replication_factor"] == struct.pack("<I", 3)

    other = Topic(leader.session, "other")
    assert refusal(other.create, 1, [(b"replication_factor", U32, struct.pack("<I", 4))]) == 2018
    other.create(1, [(b"replication_factor", U32, struct.pack("<I", 2))])
    assert other.described()["options"]["replication_factor"] == struct.pack("<I", 2)


def test_a_stopped_node_stays_a_member_and_is_not_in_sync(three, nodes):
    place = leader_of(three, nodes[0].session)
    leader, stopped = nodes[place], (place + 1) % 3
    (replica,) = (node.replica for node in leader.session.nodes() if node.address == three.addresses[stopped])
    topics = [Topic(leader.session, "one"), Topic(leader.session, "two"), leader]
    for factor in (1, 2):
        topics[factor - 1].create(3, [*PERSISTED, (b"replication_factor", U32, struct.pack("<I", factor))])

    def parts():
        return [part for topic in topics for part in topic.described()["parts"]]

    wait_until(lambda: all(part.in_sync == part.members for part in parts()), "all members in sync")
    members = [part.members for part in parts()]
    assert [len(one) for one in members] == [1] * 3 + [2] * 3 + [3] * 3
    assert {replica} in members

    def is_right(part):
        """The other one of two members is listed only if it is the primary."""
        rest = part.members - {replica}
        return part.in_sync == rest or (len(part.members) == 2 and len(rest) == 1 and not part.in_sync)

    three.stop_node(stopped)
    wait_until(lambda: all(map(is_right, parts())), "lists without the node")
    assert [part.members for part in parts()] == members


def test_the_next_primary_has_the_messages_the_producers_and_the_reply_to_the_last_write(three, nodes):
    primary = primary_of(three, nodes[0])
    assert settled(lambda: nodes[primary].send(0, sequence=0, number=100)) == 0
    three.stop_node(primary)

    other = nodes[primary - 1]
    wait_until(lambda: primary_of(three, other) != primary, "another primary")
    successor = nodes[primary_of(three, other)]
    assert [settled(lambda number=number: successor.send(0, sequence=0, number=number)) for number in (100, 101)] == [0, 0]
    assert successor.poll(0) == [0]
    assert [node.status for node in other.session.nodes()] == [0, 0, 0]


def test_without_a_quorum_a_follower_answers_only_from_its_own_metadata(three, nodes):
    leader = leader_of(three, nodes[0].session)
    follower, other = (leader + 1) % 3, (leader + 2) % 3
    route = settled(lambda: nodes[follower].route(0))
    three.stop_node(other)
    three.stop_node(leader)

    node = Topic(three.session(follower, like=nodes[0].session))
    wait_until(lambda: refusal(node.fetch, {0: 0}, incarnation=route.incarnation) == 58, "the end of the node's lease")
    assert node.refusals(route) == {58}
    assert refusal(node.session.read, wire.PING) == 0
    assert node.described()["partitions"] == 3
    assert (refusal(three.attempt, follower), refusal(node.session.call, CREATE_STREAM, wire.name("s"))) == (58, 89)


def test_a_session_ends_on_all_nodes(nodes):
    nodes[2].session.call(wire.LOGOUT)
    for node in nodes[:2]:
        wait_until(lambda node=node: refusal(node.described) == 40, "the end of the session")
