"""The stand-in's controls do what tests/support/standin.py says. ../contract has the rules that need none.
Node 1 is the primary of the partitions 0 and 3."""

import select
import struct
import time

import pytest

from tests.bridge.contract.rig import Topic
from tests.support import wire
from tests.support.deployment import deployment
from tests.support.standin import Standin
from tests.support.wait import wait_until
from tests.support.wire import Session, refusal

NAMES = wire.ident("kafka") + wire.ident("t")


def at(address, like=None):
    return Topic(Session(address, like=like))


@pytest.fixture
def leader(cluster):
    return at(cluster.address)


@pytest.fixture
def nodes(cluster, leader):
    """One session on all three nodes."""
    leader.create(6)
    return [leader, *(at(address, leader.session) for address in cluster.addresses[1:])]


def test_what_apaches_decoder_refuses_fails_the_test(cluster, nodes):
    assert refusal(nodes[1].fetch, {0: 0}, limits=(1000, 2000)) == 3
    assert refusal(nodes[1].send, 0, broken="message") == 3
    assert refusal(nodes[1].session.read, wire.GET_TOPIC, NAMES + b"more") == 3
    assert refusal(nodes[1].session.read, 404, NAMES) == 3
    nodes[1].session.begin(129)  # an operation of protocol 0.11

    wait_until(lambda: len(cluster.counters().invalid) == 5, "five invalid requests")
    with pytest.raises(AssertionError, match="invalid fetch target"):
        cluster.close()


def test_the_primary_moves_with_the_view_and_its_replica_id_is_not_its_place(cluster, nodes):
    replicas = [node.replica for node in nodes[0].session.nodes()]
    assert all(replica != place for place, replica in enumerate(replicas))
    assert [replicas.index(nodes[0].route(partition).replica) for partition in range(3)] == [1, 2, 0]
    before = nodes[0].route(0)
    assert [node.refusals(before) for node in nodes] == [{89}, {0}, {89}]

    cluster.move("t", 0, 0)
    assert nodes[2].route(0).view > before.view
    assert [node.refusals(before) for node in nodes] == [{0}, {89}, {89}]
    assert nodes[1].fetch({0: 0, 3: 0}) == {0: (89, []), 3: (0, [])}


def test_the_leader_moves(cluster, nodes):
    cluster.set_leader(2)
    assert [node.is_leader for node in nodes[0].session.nodes()] == [False, False, True]
    assert [refusal(node.session.call, wire.CREATE_STREAM, wire.name("s")) for node in nodes] == [89, 89, 0]


def test_a_session_has_one_uncommitted_write_in_each_partition(cluster, nodes):
    node, other = nodes[1], at(cluster.addresses[1])
    cluster.hold_commits()
    admitted = [(node, node.begin_send(0)), (node, node.begin_send(3)), (other, other.begin_send(0))]
    wait_until(lambda: cluster.counters().uncommitted == 3, "three admitted writes")

    assert refusal(node.send, 0) == 58
    assert refusal(node.session.store_offset, "kafka", "t", 0, 0) == 58
    assert refusal(node.send, 0, number=admitted[0][1]) == 57
    assert (node.poll(0), cluster.counters().overlaps) == ([], 2)

    cluster.hold_commits(False)
    assert [refusal(connection.session.end, number) for connection, number in admitted] == [0, 0, 0]
    assert node.send(0) == 2


def test_a_commit_takes_its_time_also_on_a_single_node():
    with deployment("embedded", iggy=True) as server, Standin(server.iggy_address, nodes=1, commit_us=100_000) as single:
        node = at(single.address)
        node.create(2)

        began = time.monotonic()
        assert (node.send(0), node.send(1)) == (0, 0)
        assert time.monotonic() - began >= 0.2


@pytest.mark.parametrize(("fault", "error"), [("lost", "closed"), ("unknown", "status 57")])
def test_the_new_primary_has_the_reply_to_a_write_in_doubt(cluster, nodes, fault, error):
    cluster.fault("message.send", fault)
    with pytest.raises((ConnectionError, wire.Refusal), match=error):
        nodes[1].send(0, number=100)

    cluster.stop(1)
    assert nodes[2].poll(0) == [0]
    assert nodes[2].send(0, number=100) == 0
    assert (nodes[2].poll(0), cluster.counters().replays) == ([0], 1)


def test_a_forgotten_producer_gets_94_and_is_new_with_sequence_0(cluster, nodes):
    for first in (0, 2, 4):
        assert [nodes[1].send(0, sequence=sequence) for sequence in (0, 1, 0)] == [first, first + 1, first]
        assert refusal(nodes[1].send, 0, sequence=3) == 92
        cluster.forget_producers()
        assert [refusal(nodes[1].send, 0, sequence=sequence) for sequence in (1, 2)] == [94, 94]

    assert nodes[1].stamps(0) == [(wire.PRODUCER, 0), (wire.PRODUCER, 1)] * 3
    assert nodes[1].poll(0) == list(range(6))


def test_94_comes_at_once_and_an_uncommitted_write_counts_as_its_producers_state(cluster, nodes):
    node, other = nodes[1], at(cluster.addresses[1])
    cluster.hold_commits()
    assert refusal(other.send, 0, sequence=1) == 94

    first = node.begin_send(0, sequence=0)
    wait_until(lambda: cluster.counters().uncommitted == 1, "the first write")
    second = other.begin_send(0, sequence=1)
    wait_until(lambda: cluster.counters().uncommitted == 2, "the second write")

    cluster.forget_producers()
    cluster.hold_commits(False)
    assert (refusal(node.session.end, first), refusal(other.session.end, second)) == (0, 0)
    assert node.stamps(0) == [(wire.PRODUCER, 0), (wire.PRODUCER, 1)]
    assert refusal(node.send, 0, sequence=2) == 94


@pytest.mark.parametrize(("corrupt", "error"), [(False, 58), (True, 4011)])
def test_only_a_plain_poll_hides_a_fault_of_the_disk(cluster, nodes, corrupt, error):
    node = nodes[1]
    for partition in (0, 0, 0, 0, 3):
        node.send(partition)
    cluster.disk_fault("t", 0, corrupt, range(2, 3))

    assert (node.poll(0, 2), refusal(node.deferred_poll, 0, 2)) == ([], error)
    assert node.fetch({0: 2, 3: 0}) == {0: (error, []), 3: (0, [0])}
    for read in (node.poll, node.deferred_poll):
        assert [read(0, offset) for offset in (0, 3, 4)] == [[0, 1], [3], []]

    cluster.mend_disks()
    assert node.poll(0, 2) == node.deferred_poll(0, 2) == [2, 3]


def test_a_wait_ends_with_a_message_or_with_a_new_primary(cluster, nodes):
    first, second = (nodes[1].begin_fetch({partition: 0}, wait_s=30) for partition in (0, 3))
    wait_until(lambda: cluster.counters().deferred == 2, "two waits")

    nodes[1].send(0)
    assert wire.sections_in(nodes[1].session.end(first)) == {0: (0, [0])}
    cluster.move_all()
    assert wire.sections_in(nodes[1].session.end(second)) == {3: (89, [])}


def test_offsets_continue_after_a_gap(cluster, nodes):
    for offset in (0, 101, 202):
        assert nodes[1].send(0) == offset
        cluster.gap("t", 0, 100)
    assert [nodes[1].poll(0, at) for at in (0, 1, 101, 102, 203)] == [[0, 101, 202], [101, 202], [101, 202], [202], []]
    assert nodes[1].fetch({0: 150}) == {0: (0, [202])}
    assert nodes[1].counters(0) == (202, 3)


def test_a_late_follower_has_old_counters_and_routes(cluster, nodes):
    nodes[1].send(0)
    cluster.lag(0)
    nodes[1].send(0)
    cluster.move("t", 0, 2)
    assert (nodes[0].counters(0), nodes[2].counters(0)) == ((0, 1), (1, 2))
    assert nodes[0].route(0).view < nodes[2].route(0).view

    cluster.lag(0, False)
    assert nodes[0].route(0) == nodes[2].route(0)
    wait_until(lambda: nodes[0].counters(0) == (1, 2), "new counters")


def test_a_session_reads_at_most_64_mib_at_a_time_at_each_node(cluster, nodes):
    def begin(node, starts, mib):
        return node.begin_fetch(starts, wait_s=30, limits=(16 << 20, mib << 20))

    for node, partition in ((1, 0), (1, 3), (2, 1)):
        nodes[node].send(partition)
    other = at(cluster.addresses[1])
    cluster.hold_reads()
    held = [(nodes[1], begin(nodes[1], {0: 0}, mib)) for mib in (16, 16, 16, 8)]
    wait_until(lambda: cluster.counters().reading == 4, "56 MiB of reads")

    # Only one of these two partitions has room.
    held.append((nodes[1], begin(nodes[1], {0: 0, 3: 0}, 8)))
    wait_until(lambda: cluster.counters().reading == 5, "64 MiB of reads")
    assert refusal(nodes[1].fetch, {0: 0}) == 90

    held += [(other, begin(other, {0: 0}, 16)), (nodes[2], begin(nodes[2], {1: 0}, 16))]
    wait_until(lambda: cluster.counters().reading == 7, "reads of another session, and at another node")

    cluster.hold_reads(False)
    for node, number in held:
        assert list(wire.sections_in(node.session.end(number)).values()) == [(0, [0])]
    assert nodes[1].fetch({0: 0}) == {0: (0, [0])}


def test_a_read_that_misses_the_deadline_of_its_fetch_gets_11001(cluster, nodes):
    nodes[1].send(0)
    cluster.hold_reads()
    assert nodes[1].fetch({0: 0, 3: 0}) == {0: (11001, [])}

    number = nodes[1].begin_fetch({0: 0}, wait_s=30)
    wait_until(lambda: cluster.counters().reading == 1, "the read")
    cluster.age_reads(30_600)  # the timeout of 31 s, less 400 ms
    assert wire.sections_in(nodes[1].session.end(number)) == {0: (11001, [])}


def test_a_late_follower_lacks_a_new_topic_until_a_request_names_its_operation(cluster, leader):
    follower = at(cluster.addresses[1])
    cluster.lag(1)
    leader.session.call(wire.CREATE_STREAM, wire.name("s"))  # takes 1 ms: the stand-in compares times of creation
    leader.create(1)
    assert follower.session.read(wire.GET_TOPIC, NAMES) == b""
    assert follower.session.read(wire.GET_TOPIC, NAMES, context=(0, leader.route(0).metadata_op)) != b""


def test_a_late_primary_refuses_a_newer_metadata_operation_until_the_next_broadcast(cluster, nodes):
    old = nodes[0].route(0)
    cluster.lag(1)
    at(cluster.address).session.call(wire.CREATE_STREAM, wire.name("s"))
    new = nodes[0].route(0)
    assert nodes[1].route(0).metadata_op == old.metadata_op < new.metadata_op

    assert 58 not in nodes[1].refusals(old)
    assert refusal(nodes[1].session.call, wire.SEND, nodes[0].send_body(0), context=new) == 58
    wait_until(lambda: 58 not in nodes[1].refusals(new), "the broadcast")


def test_a_deletion_gets_57_and_blocks_the_changes_of_its_topic_until_it_is_done(cluster, nodes):
    leader, other = nodes[0], at(cluster.address)
    cluster.hold_deletions()
    number = leader.session.begin(wire.DELETE_TOPIC, NAMES)
    assert refusal(leader.session.end, number) == refusal(leader.session.call, wire.DELETE_TOPIC, NAMES, number=number) == 57

    assert leader.session.read(wire.GET_TOPIC, NAMES) != b""
    assert refusal(other.session.call, wire.DELETE_TOPIC, NAMES) == 58
    assert refusal(other.session.call, wire.CREATE_PARTITIONS, NAMES + struct.pack("<I", 1)) == 58
    assert refusal(other.session.call, wire.CREATE_STREAM, wire.name("s")) == 0

    cluster.hold_deletions(False)
    wait_until(lambda: refusal(leader.session.call, wire.DELETE_TOPIC, NAMES, number=number) == 0, "the result")
    assert leader.session.read(wire.GET_TOPIC, NAMES) == b""


def test_only_a_ping_passes_an_uncommitted_change_on_its_connection(cluster, nodes):
    leader = nodes[0]
    cluster.hold_changes()
    change = leader.session.begin(wire.CREATE_STREAM, wire.name("s"))
    read = leader.session.begin(wire.BY_CODE, code=wire.NODES)
    leader.session.read(wire.PING)
    assert not leader.session.replies

    cluster.hold_changes(False)
    leader.session.end(read)
    assert change in leader.session.replies


@pytest.mark.parametrize("why", ["election", "two nodes down"])
def test_without_a_quorum_a_node_answers_only_from_its_own_metadata(cluster, nodes, why):
    if why == "election":
        cluster.election()
    else:
        cluster.stop(0)
        cluster.hang(2)

    node = at(cluster.addresses[1], like=nodes[0].session)
    assert refusal(node.session.read, wire.PING) == 0
    assert node.refusals(node.route(0)) == {58}
    assert refusal(node.fetch, {0: 0}) == 58
    assert refusal(node.session.call, wire.CREATE_STREAM, wire.name("s")) == 58
    assert refusal(Session, cluster.addresses[1]) == 58


def test_a_stopped_node_refuses_connections_and_is_listed_as_healthy(cluster, nodes):
    cluster.stop(1, failover=False)
    for action in (lambda: nodes[1].session.read(wire.PING), lambda: at(cluster.addresses[1])):
        with pytest.raises(ConnectionError):
            action()
    assert [node.status for node in nodes[0].session.nodes()] == [0, 0, 0]
    assert cluster.primary("t", 0) == 1

    cluster.start(1)
    assert at(cluster.addresses[1], like=nodes[0].session).send(0) == 0


def test_a_hung_node_answers_when_it_continues(cluster, nodes):
    cluster.hang(1)
    late = nodes[1].session.begin(wire.SEND, nodes[0].send_body(0), context=nodes[0].route(0))
    assert nodes[2].send(0) == 0
    assert select.select([nodes[1].session.socket], [], [], 0)[0] == []

    cluster.start(1)
    assert refusal(nodes[1].session.end, late) == 89


def test_a_leader_without_its_peers_names_itself_and_leaves_partitions_unanswered(cluster, nodes):
    old, listed, route = nodes[0], nodes[0].session.nodes(), nodes[0].route(2)
    cluster.isolate(0)
    old.begin_send(2)
    wait_until(lambda: nodes[1].session.nodes() != listed, "an election")
    old.session.begin(wire.BY_CODE, nodes[0].poll_body(2), wire.POLL, context=route)

    assert nodes[cluster.primary("t", 2)].send(2) == 0
    assert (old.session.nodes(), old.route(2).replica, old.session.replies) == (listed, route.replica, {})

    cluster.isolate(0, False)
    assert old.session.nodes() == nodes[1].session.nodes()


def test_a_held_fetch_lacks_a_partition_that_is_written_before_its_reply(cluster, nodes):
    node = nodes[1]
    node.send(0)
    cluster.hold_fetches()
    number = node.begin_fetch({0: 0, 3: 0})
    wait_until(lambda: cluster.counters().held_fetches == 1, "the held reply")

    node.send(3)
    assert not node.session.replies
    cluster.hold_fetches(False)
    assert wire.sections_in(node.session.end(number)) == {0: (0, [0])}


def test_a_stalled_partition_leaves_only_its_own_reads_unanswered(cluster, nodes):
    node = nodes[1]
    assert (node.send(0), node.send(3)) == (0, 0)
    cluster.stall("t", 0)
    number = node.begin(0, wire.BY_CODE, node.poll_body(0), wire.POLL)
    assert node.fetch({3: 0, 0: 0}) == {3: (0, [0]), 0: (11001, [])}
    assert not node.session.replies

    cluster.stall("t", 0, False)
    assert wire.offsets_in(node.session.end(number)[40:]) == [0]


def test_the_counters_tell_sessions_from_logins_and_count_each_stored_offset(cluster, nodes):
    nodes[0].create_group()
    for _ in range(3):
        nodes[1].commit(0, 5)
        nodes[1].session.log_in()

    cluster.hold_retirement()
    Session(cluster.address).call(wire.LOGOUT)
    found = cluster.counters()
    assert (found.logins, found.sessions, found.ended, found.unretired, found.stored_offsets) == (2, 1, 1, 1, 3)


def test_a_replay_can_begin_with_counters_that_have_the_end_but_no_message(cluster, nodes):
    nodes[1].send(0, count=3)
    cluster.replay("t", [0], end=3, is_counted=False)
    assert (nodes[1].counters(0), nodes[1].listed()["messages"], nodes[1].probe(0)) == ((2, 0), 0, 58)

    cluster.replay("t", [0], end=2)
    assert (nodes[1].counters(0), nodes[1].poll(0)) == ((1, 2), [0, 1])
