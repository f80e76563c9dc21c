"""The stand-in enforces each rule of README.md. Node 1 is the primary of the partitions 0 and 3."""

import select
import struct
import time

import pytest

from tests.bridge.standin import raw
from tests.bridge.standin.raw import Raw, refusal
from tests.support import wire
from tests.support.deployment import deployment
from tests.support.standin import Standin
from tests.support.wait import wait_until

TO_PARTITION_0 = {
    "send": (raw.SEND, 0, raw.send_body(0)),
    "store": (raw.STORE_OFFSET, 0, raw.offset_body(0) + struct.pack("<QB", 0, 1)),
    "get": (raw.BY_CODE, raw.GET_OFFSET, raw.offset_body(0)),
    "delete": (raw.DELETE_OFFSET, 0, raw.offset_body(0) + b"\1"),
    "poll": (raw.BY_CODE, raw.POLL, raw.poll_body(0)),
    "deferred": (raw.BY_CODE, raw.DEFERRED_POLL, raw.poll_body(0) + struct.pack("<QIIQ", 0, 1, 9999, 10**6)),
}


def refusals(node, context):
    """The results of all kinds of requests to partition 0."""
    return {refusal(node.call, op, body, code=code, context=context) for op, code, body in TO_PARTITION_0.values()}


@pytest.fixture
def leader(cluster):
    return Raw(cluster.address)


@pytest.fixture
def nodes(cluster, leader):
    """One session on all three nodes."""
    leader.create(6)
    return [leader, *(Raw(address, like=leader) for address in cluster.addresses[1:])]


@pytest.mark.parametrize("version", [0x2C00, 0x3001, 0x3003])
def test_only_the_protocol_of_the_release_is_accepted(cluster, version):
    assert refusal(Raw, cluster.address, version=version) == 14


def test_what_apaches_decoder_refuses_fails_the_test(cluster, nodes):
    assert refusal(nodes[1].fetch, {0: 0}, limits=(1000, 2000)) == 3
    assert refusal(nodes[1].send, 0, broken="message") == 3
    assert refusal(nodes[1].read, raw.GET_TOPIC, raw.NAMES + b"more") == 3
    assert refusal(nodes[1].read, 404, raw.NAMES) == 3
    nodes[1].begin(129)  # an operation of protocol 0.11

    wait_until(lambda: len(cluster.counters().invalid) == 5, "five invalid requests")
    with pytest.raises(AssertionError, match="invalid fetch target"):
        cluster.close()


def test_every_request_to_a_partition_needs_its_context(cluster, nodes):
    route = nodes[1].route(0)
    assert refusals(nodes[1], route) == {0}
    assert refusals(nodes[1], (route.incarnation, route.metadata_op + 1)) == {58}

    for incarnation in (0, route.incarnation ^ 1):
        assert refusals(nodes[1], (incarnation, 0)) == {87}
        assert nodes[1].fetch({0: 0}, incarnation=incarnation) == {0: (87, [])}
    cluster.close(invalid=len(TO_PARTITION_0) + 1)


def test_only_the_primary_serves_a_partition(cluster, nodes):
    replicas = [replica for replica, _, _ in nodes[0].nodes()]
    assert all(replica != place for place, replica in enumerate(replicas))
    assert [replicas.index(nodes[0].route(partition).replica) for partition in range(3)] == [1, 2, 0]
    before = nodes[0].route(0)
    assert [refusals(node, before) for node in nodes] == [{89}, {0}, {89}]

    cluster.move("t", 0, 0)
    assert nodes[2].route(0).view > before.view
    assert [refusals(node, before) for node in nodes] == [{0}, {89}, {89}]
    assert nodes[1].fetch({0: 0, 3: 0}) == {0: (89, []), 3: (0, [])}


def test_only_the_leader_changes_metadata(cluster, nodes):
    cluster.set_leader(2)
    assert [is_leader for _, is_leader, _ in nodes[0].nodes()] == [False, False, True]
    assert [refusal(node.call, raw.CREATE_STREAM, wire.name("s")) for node in nodes] == [89, 89, 0]


def test_a_change_is_executed_once_and_in_the_order_of_its_number(cluster, nodes):
    first = nodes[0].call(raw.CREATE_STREAM, wire.name("s"), number=100)
    cluster.set_leader(1)
    assert nodes[1].call(raw.CREATE_STREAM, wire.name("s"), number=100) == first
    assert refusal(nodes[1].call, raw.CREATE_STREAM, wire.name("other"), number=99) == 85


def test_a_session_has_one_uncommitted_write_in_each_partition(cluster, nodes):
    node, other = nodes[1], Raw(cluster.addresses[1])
    cluster.hold_commits()
    admitted = [(node, node.begin_send(0)), (node, node.begin_send(3)), (other, other.begin_send(0))]
    wait_until(lambda: cluster.counters().uncommitted == 3, "three admitted writes")

    assert refusal(node.send, 0) == 58
    assert refusal(node.call, raw.STORE_OFFSET, TO_PARTITION_0["store"][2], context=node.route(0)) == 58
    assert refusal(node.send, 0, number=admitted[0][1]) == 57
    assert (node.poll(0), cluster.counters().overlaps) == ([], 2)

    cluster.hold_commits(False)
    assert [refusal(connection.end, number) for connection, number in admitted] == [0, 0, 0]
    assert node.send(0) == 2


def test_a_commit_takes_its_time_also_on_a_single_node():
    with deployment("embedded", iggy=True) as server, Standin(server.iggy_address, nodes=1, commit_us=100_000) as single:
        node = Raw(single.address)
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


def test_a_partition_keeps_one_reply_and_a_window_of_numbers(nodes):
    assert [nodes[1].send(0, number=number) for number in (1000, 1001, 874)] == [0, 1, 2]
    assert [refusal(nodes[1].send, 0, number=number) for number in (1000, 873)] == [85, 85]
    assert nodes[1].send(3, number=500) == 0


def test_an_unknown_producer_must_begin_at_sequence_0(cluster, nodes):
    assert refusal(nodes[1].send, 0, sequence=5) == 94
    assert [nodes[1].send(0, sequence=sequence) for sequence in (0, 1, 1)] == [0, 1, 1]


def test_a_forgotten_producer_gets_94_and_is_new_with_sequence_0(cluster, nodes):
    for first in (0, 2, 4):
        assert [nodes[1].send(0, sequence=sequence) for sequence in (0, 1, 0)] == [first, first + 1, first]
        assert refusal(nodes[1].send, 0, sequence=3) == 92
        cluster.forget_producers()
        assert [refusal(nodes[1].send, 0, sequence=sequence) for sequence in (1, 2)] == [94, 94]

    assert nodes[1].stamps(0) == [(raw.PRODUCER, 0), (raw.PRODUCER, 1)] * 3
    assert nodes[1].poll(0) == list(range(6))


def test_a_recreated_topic_holds_no_producer(nodes):
    nodes[1].send(0, sequence=0, count=2)
    number = nodes[0].begin(raw.DELETE_TOPIC, raw.NAMES)
    refusal(nodes[0].end, number)
    wait_until(lambda: refusal(nodes[0].call, raw.DELETE_TOPIC, raw.NAMES, number=number) == 0, "the deletion")
    nodes[0].create(1)

    assert refusal(nodes[1].send, 0, sequence=2) == 94
    assert [nodes[1].send(0, sequence=sequence) for sequence in (0, 1)] == [0, 1]


def test_94_comes_at_once_and_an_uncommitted_write_counts_as_its_producers_state(cluster, nodes):
    node, other = nodes[1], Raw(cluster.addresses[1])
    cluster.hold_commits()
    assert refusal(other.send, 0, sequence=1) == 94

    first = node.begin_send(0, sequence=0)
    wait_until(lambda: cluster.counters().uncommitted == 1, "the first write")
    second = other.begin_send(0, sequence=1)
    wait_until(lambda: cluster.counters().uncommitted == 2, "the second write")

    cluster.forget_producers()
    cluster.hold_commits(False)
    assert (refusal(node.end, first), refusal(other.end, second)) == (0, 0)
    assert node.stamps(0) == [(raw.PRODUCER, 0), (raw.PRODUCER, 1)]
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


def test_a_retry_must_match_both_ends_of_one_of_the_last_five_sends(nodes):
    sequences = list(range(0, 18, 3))
    assert [nodes[1].send(0, sequence=sequence, count=3) for sequence in sequences] == sequences
    assert [nodes[1].send(0, sequence=sequence, count=3) for sequence in sequences[1:]] == sequences[1:]

    for sequence, count in (0, 3), (15, 1), (16, 1), (17, 1), (12, 6), (17, 2), (19, 1):
        assert refusal(nodes[1].send, 0, sequence=sequence, count=count) == 92
    assert nodes[1].poll(0) == list(range(18))


def test_a_partition_without_new_messages_has_no_section(nodes):
    nodes[1].send(0)
    assert nodes[1].fetch({0: 0, 3: 0}) == {0: (0, [0])}
    assert nodes[1].fetch({0: 1, 3: 99}) == {}


def test_the_first_partitions_of_a_fetch_use_up_its_limits(nodes):
    for partition in (0, 3) * 3:
        nodes[1].send(partition, payload=bytes(1000))
    assert nodes[1].fetch({0: 0, 3: 0}, count=3) == {0: (0, [0, 1, 2])}
    assert nodes[1].fetch({3: 0, 0: 0}, count=4) == {3: (0, [0, 1, 2]), 0: (0, [0])}
    assert nodes[1].fetch({0: 0, 3: 0}, limits=(3000, 3000)) == {0: (0, [0]), 3: (0, [0])}


def test_a_message_above_the_limit_comes_only_first_and_alone(nodes):
    nodes[1].send(0)
    nodes[1].send(3, payload=bytes(5000))
    assert nodes[1].fetch({0: 0, 3: 0}, limits=(9000, 1000)) == {0: (0, [0]), 3: (0, [])}
    assert nodes[1].fetch({3: 0, 0: 0}, limits=(9000, 1000)) == {3: (0, [0])}


def test_a_fetch_reads_at_most_64_partitions(leader):
    leader.create(3 * 65)
    starts = {partition: leader.send(partition) for partition in range(2, 3 * 65, 3)}
    assert list(leader.fetch(starts)) == list(starts)[:64]


def test_a_wait_ends_with_a_message_or_with_a_new_primary(cluster, nodes):
    first, second = (nodes[1].begin_fetch({partition: 0}, wait_s=30) for partition in (0, 3))
    wait_until(lambda: cluster.counters().deferred == 2, "two waits")

    nodes[1].send(0)
    assert raw.sections_in(nodes[1].end(first)) == {0: (0, [0])}
    cluster.move_all()
    assert raw.sections_in(nodes[1].end(second)) == {3: (89, [])}


def test_a_session_has_64_waits_at_a_node_and_a_cancelled_one_gets_no_reply(cluster, nodes):
    waits = [nodes[1].begin_fetch({0: 0}, wait_s=30) for _ in range(64)]
    assert refusal(nodes[1].fetch, {0: 0}) == 90
    assert nodes[2].fetch({1: 0}) == {}

    nodes[1].begin(raw.BY_CODE, code=raw.CANCEL, number=waits[0])
    wait_until(lambda: cluster.counters().deferred == 63, "a free place")
    assert (nodes[1].fetch({0: 0}), nodes[1].replies) == ({}, {})


def test_a_node_has_1024_waits(cluster, nodes):
    incarnation = nodes[1].route(0).incarnation
    others = [Raw(cluster.addresses[1]) for _ in range(16)]
    for other in others * 64:
        other.begin_fetch({0: 0}, wait_s=30, incarnation=incarnation)
    wait_until(lambda: cluster.counters().deferred == 1024, "all waits")
    assert refusal(nodes[1].fetch, {0: 0}) == 90


def test_offsets_continue_after_a_gap(cluster, nodes):
    for offset in (0, 101, 202):
        assert nodes[1].send(0) == offset
        cluster.gap("t", 0, 100)
    assert [nodes[1].poll(0, at) for at in (0, 1, 101, 102, 203)] == [[0, 101, 202], [101, 202], [101, 202], [202], []]
    assert nodes[1].fetch({0: 150}) == {0: (0, [202])}
    assert nodes[1].topic()[1] == (202, 3)


def test_a_late_follower_has_old_counters_and_routes(cluster, nodes):
    nodes[1].send(0)
    cluster.lag(0)
    nodes[1].send(0)
    cluster.move("t", 0, 2)
    assert (nodes[0].topic()[1], nodes[2].topic()[1]) == ((0, 1), (1, 2))
    assert nodes[0].route(0).view < nodes[2].route(0).view

    cluster.lag(0, False)
    assert nodes[0].route(0) == nodes[2].route(0)
    wait_until(lambda: nodes[0].topic()[1] == (1, 2), "new counters")


def test_a_session_reads_at_most_64_mib_at_a_time_at_each_node(cluster, nodes):
    def begin(node, starts, mib):
        return node.begin_fetch(starts, wait_s=30, limits=(16 << 20, mib << 20))

    for node, partition in ((1, 0), (1, 3), (2, 1)):
        nodes[node].send(partition)
    other = Raw(cluster.addresses[1])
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
        assert list(raw.sections_in(node.end(number)).values()) == [(0, [0])]
    assert nodes[1].fetch({0: 0}) == {0: (0, [0])}


def test_a_read_that_misses_the_deadline_of_its_fetch_gets_11001(cluster, nodes):
    nodes[1].send(0)
    cluster.hold_reads()
    assert nodes[1].fetch({0: 0, 3: 0}) == {0: (11001, [])}

    number = nodes[1].begin_fetch({0: 0}, wait_s=30)
    wait_until(lambda: cluster.counters().reading == 1, "the read")
    cluster.age_reads(30_600)  # the timeout of 31 s, less 400 ms
    assert raw.sections_in(nodes[1].end(number)) == {0: (11001, [])}


def test_a_late_follower_lacks_a_new_topic_until_a_request_names_its_operation(cluster, leader):
    follower = Raw(cluster.addresses[1])
    cluster.lag(1)
    leader.call(raw.CREATE_STREAM, wire.name("s"))  # takes 1 ms: the stand-in compares times of creation
    leader.create(1)
    assert follower.read(raw.GET_TOPIC, raw.NAMES) == b""
    assert follower.read(raw.GET_TOPIC, raw.NAMES, context=(0, leader.route(0).metadata_op)) != b""


def test_a_late_primary_refuses_a_newer_metadata_operation_until_the_next_broadcast(cluster, nodes):
    old = nodes[0].route(0)
    cluster.lag(1)
    Raw(cluster.address).call(raw.CREATE_STREAM, wire.name("s"))
    new = nodes[0].route(0)
    assert nodes[1].route(0).metadata_op == old.metadata_op < new.metadata_op

    assert 58 not in refusals(nodes[1], old)
    assert refusal(nodes[1].call, raw.SEND, raw.send_body(0), context=new) == 58
    wait_until(lambda: 58 not in refusals(nodes[1], new), "the broadcast")


def test_a_deletion_gets_57_and_blocks_the_changes_of_its_topic_until_it_is_done(cluster, nodes):
    leader, other = nodes[0], Raw(cluster.address)
    cluster.hold_deletions()
    number = leader.begin(raw.DELETE_TOPIC, raw.NAMES)
    assert refusal(leader.end, number) == refusal(leader.call, raw.DELETE_TOPIC, raw.NAMES, number=number) == 57

    assert leader.read(raw.GET_TOPIC, raw.NAMES) != b""
    assert refusal(other.call, raw.DELETE_TOPIC, raw.NAMES) == 58
    assert refusal(other.call, raw.CREATE_PARTITIONS, raw.NAMES + struct.pack("<I", 1)) == 58
    assert refusal(other.call, raw.CREATE_STREAM, wire.name("s")) == 0

    cluster.hold_deletions(False)
    wait_until(lambda: refusal(leader.call, raw.DELETE_TOPIC, raw.NAMES, number=number) == 0, "the result")
    assert leader.read(raw.GET_TOPIC, raw.NAMES) == b""


def test_only_a_ping_passes_an_uncommitted_change_on_its_connection(cluster, nodes):
    leader = nodes[0]
    cluster.hold_changes()
    change = leader.begin(raw.CREATE_STREAM, wire.name("s"))
    read = leader.begin(raw.BY_CODE, code=raw.NODES)
    leader.read(raw.PING)
    assert not leader.replies

    cluster.hold_changes(False)
    leader.end(read)
    assert change in leader.replies


@pytest.mark.parametrize("why", ["election", "two nodes down"])
def test_without_a_quorum_a_node_answers_only_from_its_own_metadata(cluster, nodes, why):
    if why == "election":
        cluster.election()
    else:
        cluster.stop(0)
        cluster.hang(2)

    node = Raw(cluster.addresses[1], like=nodes[0])
    assert refusal(node.read, raw.PING) == 0
    assert refusals(node, node.route(0)) == {58}
    assert refusal(node.fetch, {0: 0}) == 58
    assert refusal(node.call, raw.CREATE_STREAM, wire.name("s")) == 58
    assert refusal(Raw, cluster.addresses[1]) == 58


def test_a_stopped_node_refuses_connections_and_is_listed_as_healthy(cluster, nodes):
    cluster.stop(1, failover=False)
    for action in (lambda: nodes[1].read(raw.PING), lambda: Raw(cluster.addresses[1])):
        with pytest.raises(ConnectionError):
            action()
    assert [status for _, _, status in nodes[0].nodes()] == [0, 0, 0]
    assert cluster.primary("t", 0) == 1

    cluster.start(1)
    assert Raw(cluster.addresses[1], like=nodes[0]).send(0) == 0


def test_a_hung_node_answers_when_it_continues(cluster, nodes):
    cluster.hang(1)
    late = nodes[1].begin(raw.SEND, raw.send_body(0), context=nodes[0].route(0))
    assert nodes[2].send(0) == 0
    assert select.select([nodes[1].wire.socket], [], [], 0)[0] == []

    cluster.start(1)
    assert refusal(nodes[1].end, late) == 89


@pytest.mark.parametrize("how", ["logout", "lease"])
def test_a_session_ends_on_all_nodes(cluster, nodes, how):
    assert nodes[2].log_in() == nodes[0].wire.session
    if how == "logout":
        nodes[2].call(raw.LOGOUT)
    else:
        cluster.lease(1)
    wait_until(lambda: cluster.counters().sessions == 0, "no session")

    assert refusal(nodes[0].route, 0) == 40
    assert refusal(Raw, cluster.address, like=nodes[0]) == 40
    with pytest.raises(wire.Refusal, match="eviction 1"):
        nodes[1].call(raw.SEND, raw.send_body(0))


def test_new_partitions_share_the_size_of_their_topic(leader):
    size = struct.pack("<Q", 16 << 30)
    leader.create(2, [(b"max_topic_size", 12, size)])
    leader.call(raw.CREATE_PARTITIONS, raw.NAMES + struct.pack("<I", 6))
    assert (leader.route(0).partitions, leader.topic()[0]["max_topic_size"]) == (8, size)


def test_a_topic_has_at_most_one_copy_on_each_node(leader):
    assert refusal(leader.create, 1, [(b"replication_factor", 11, struct.pack("<I", 4))]) == 2018
    leader.create(1, [(b"replication_factor", 11, struct.pack("<I", 3))])
    assert leader.topic()[0]["replication_factor"] == struct.pack("<I", 3)


def test_a_leader_without_its_peers_names_itself_and_leaves_partitions_unanswered(cluster, nodes):
    old, listed, route = nodes[0], nodes[0].nodes(), nodes[0].route(2)
    cluster.isolate(0)
    old.begin_send(2)
    wait_until(lambda: nodes[1].nodes() != listed, "an election")
    old.begin(raw.BY_CODE, raw.poll_body(2), raw.POLL, context=route)

    assert nodes[cluster.primary("t", 2)].send(2) == 0
    assert (old.nodes(), old.route(2).replica, old.replies) == (listed, route.replica, {})

    cluster.isolate(0, False)
    assert old.nodes() == nodes[1].nodes()
