"""A group has one coordinator among gateways without CLUSTER (D11-130 to D11-134)."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer

from tests.bridge.kinds import APACHE
from tests.support.asks import commits, connect, done, try_commit, write
from tests.support.bridge import another_gateway
from tests.support.deployment import deployment
from tests.support.joins import heartbeat, join_classic, join_consumer
from tests.support.kwire import mktopic, rnd
from tests.support.limits import lower_limits
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root
from tests.support.wait import wait_until
from tests.support.wire import Client, to_partition

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_12("apache")]

LOADING, NOT_AVAILABLE, UNKNOWN_MEMBER, NON_EMPTY, ID_REQUIRED = 14, 15, 25, 68, 79
LOCKS = ("kafka.meta", "group_locks")
SET, DELETE, EVICT = 1, 2, 3
SETTINGS = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0, "THREADS": 2}
READ_STREAMS = bytes(5) + b"\1" + bytes(5)
ONE_NODE = ["0.12", APACHE[0]]

REFUSED = "a group is refused, because it has members at another gateway"
SILENT = "another gateway does not answer"
TAKEN = "another gateway has taken a group"
UNLOCKED = "a group is served without a lock"
NODES = "high availability needs IGGY_KAFKA_CLUSTER=on"


@contextlib.contextmanager
def two_gateways(kind):
    with deployment(kind, **SETTINGS) as bridge, another_gateway(bridge) as second:
        with connect(second) as conn:
            assert mktopic(conn, "t") == 0
        yield bridge, bridge.gateway, second


@pytest.fixture(scope="module", name="pair", params=["0.12", "cluster", *APACHE])
def shared_gateways(request):
    with two_gateways(request.param) as (_, first, second):
        yield first, second


def try_join(gateway, group, protocol="consumer"):
    """The error code."""
    with connect(gateway) as conn:
        if protocol == "classic":
            request = {"group": group, "ptype": "consumer", "protos": [{"name": "range", "meta": b""}]}
            return conn.rq("JoinGroup", 3, request)["err"]
        request = {"group": group, "member": rnd("m"), "rebalance": 60_000, "owned": [], "topics": []}
        return conn.rq("ConsumerGroupHeartbeat", 1, request)["err"]


def wait_for_refusal(gateway, group):
    def is_refused():
        code = try_join(gateway, group)
        assert code in (LOADING, NOT_AVAILABLE)
        return code == NOT_AVAILABLE

    wait_until(is_refused, "the holder's answer", seconds=120)


def wait_for_refusal_line(gateway, group):
    """A gateway names one refused group in a second."""

    def lines():
        assert try_join(gateway, group) == NOT_AVAILABLE
        return [line for line in gateway.lines(REFUSED) if group in line]

    (line,) = wait_until(lines, f"a line that names {group}")
    return line


def join(gateway, group, protocol="classic"):
    with connect(gateway) as conn:
        if protocol == "classic":
            return join_classic(conn, group, "t")
        return join_consumer(conn, group, rnd("m"), topics=["t"])


def beat(gateway, member):
    with connect(gateway) as conn:
        return heartbeat(conn, member)


def leave(gateway, member):
    with connect(gateway) as conn:
        if "gen" in member:
            done(conn.rq("LeaveGroup", 1, {"group": member["group"], "member": member["member"]}))
        else:
            done(conn.rq("ConsumerGroupHeartbeat", 1, member | {"epoch": -1}))


def actions(bridge):
    """Those of the stored changes, without marks."""
    with Client(bridge.server.iggy_address) as iggy:
        *_, messages = iggy.poll(*LOCKS, 0, 1, 0, count=1000)
    return [action for message in messages if (action := message["payload"][5])]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_another_gateway_refuses_a_group_until_it_is_empty(pair, protocol):
    first, second = pair
    group, other = rnd("g"), rnd("g")
    member, bystander = join(first, group, protocol), join(second, other, protocol)

    assert [try_join(second, group, each) for each in ("classic", "consumer") * 2] == [NOT_AVAILABLE] * 4
    line = wait_for_refusal_line(second, group)
    assert "IGGY_KAFKA_CLUSTER=on" in line
    assert first.bootstrap in line
    assert line.split()[1] == "error"  # which fires the alert IggyKafkaLogsErrors
    assert (beat(first, member), beat(second, bystander)) == (0, 0)

    leave(first, member)
    wait_until(lambda: try_join(second, group) == 0, "a join at the second gateway")
    assert try_join(first, group) == NOT_AVAILABLE


def test_groups_that_are_refused_at_once_are_each_named_once(pair):
    first, second = pair
    groups = [rnd("g") for _ in range(3)]
    for group in groups:
        join(first, group)

    with ThreadPoolExecutor(len(groups)) as pool:
        lines = list(pool.map(lambda group: wait_for_refusal_line(second, group), groups))
    assert [wait_for_refusal_line(second, group) for group in groups] == lines


def test_another_gateway_changes_no_offset_of_a_group_with_members(pair):
    first, second = pair
    group, unused = rnd("g"), rnd("g")
    with connect(first) as conn:
        for each in group, unused:
            wait_until(lambda each=each: try_commit(conn, each, "t", 5)["err"] == 0, "the first commit")
    member = join(first, group)

    with connect(second) as conn:
        assert try_join(second, group) == NOT_AVAILABLE
        wait_until(lambda: try_commit(conn, group, "t", 0)["err"] == UNKNOWN_MEMBER, "Kafka's refusal")
        deletion = {"group": group, "topics": [{"name": "t", "parts": [{"p": 0}]}]}
        assert conn.rq("OffsetDelete", 0, deletion)["err"] == NON_EMPTY
        deleted = conn.rq("DeleteGroups", 1, {"groups": [group, unused]})["groups"]
        assert [one["err"] for one in deleted] == [NON_EMPTY, 0]
        assert commits(conn, group) == {("t", 0): 5}

        leave(first, member)
        wait_until(lambda: try_commit(conn, group, "t", 1)["err"] == 0, "a commit for the empty group")


def test_one_commit_at_another_gateway_has_the_remedy_logged():
    """The commit ends before the holder has answered."""
    with two_gateways("0.12") as (_, first, second), connect(second) as conn:
        join(first, "g")
        wait_until(lambda: try_commit(conn, "unused", "t", 0)["err"] == 0, "a commit")
        first.pause()
        try:
            wait_until(lambda: try_commit(conn, "g", "t", 0)["err"] == LOADING, "a commit in doubt")
        finally:
            first.resume()
        second.wait_for_line(REFUSED)


def test_a_lock_stays_between_the_two_requests_of_a_join():
    with deployment("0.12", **SETTINGS) as bridge, connect(bridge) as conn:
        request = {"group": "g", "session": 60_000, "ptype": "consumer", "protos": [{"name": "range", "meta": b""}]}
        first = conn.rq("JoinGroup", 5, request)
        assert first["err"] == ID_REQUIRED

        time.sleep(3)  # nothing may happen
        done(conn.rq("JoinGroup", 5, request | {"member": first["member"]}))
        assert actions(bridge) == [SET]


def test_of_two_gateways_that_get_a_group_at_once_one_serves_it(pair):
    groups = [rnd("g") for _ in range(20)]
    with ThreadPoolExecutor(2 * len(groups)) as pool:
        joins = [[pool.submit(try_join, gateway, group) for gateway in pair] for group in groups]
    assert [sorted(one.result() for one in both) for both in joins] == [[0, NOT_AVAILABLE]] * len(groups)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_refused_consumer_gets_no_record_and_takes_over_later(pair, protocol):
    topic, group = rnd("t"), rnd("g")
    settings = {"group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest", "log_level": 0}

    def consumer_at(gateway):
        consumer = Consumer(settings | {"bootstrap.servers": gateway.bootstrap})
        consumer.subscribe([topic])
        return contextlib.closing(consumer)

    with connect(pair[0]) as conn, contextlib.ExitStack() as stack:
        assert mktopic(conn, topic) == 0
        write(conn, topic, [b"early"])
        with consumer_at(pair[0]) as served:
            assert served.poll(60).value() == b"early"
            refused = stack.enter_context(consumer_at(pair[1]))

            def is_refused():
                assert refused.poll(0.05) is None
                return any(group in line for line in pair[1].lines(REFUSED))

            wait_until(is_refused, "the refusal")

        write(conn, topic, [b"late"])
        assert refused.poll(60).value() == b"late"


@pytest.mark.parametrize("kind", ONE_NODE)
def test_a_lock_costs_two_messages_however_long_the_group_runs(kind):
    with deployment(kind, **SETTINGS) as bridge:
        member = join(bridge.gateway, "g")
        for _ in range(3):
            time.sleep(1)  # nothing may happen
            assert beat(bridge.gateway, member) == 0
        assert actions(bridge) == [SET]

        with connect(bridge) as conn:
            assert [one["group"] for one in conn.rq("ListGroups", 2, {})["groups"]] == ["g"]
        leave(bridge.gateway, member)
        wait_until(lambda: actions(bridge) == [SET, DELETE], "the release")


@pytest.mark.parametrize("kind", ONE_NODE)
def test_nobody_waits_for_a_gateway_that_has_restarted_or_stopped(kind):
    with two_gateways(kind) as (bridge, first, second):
        join(first, "g")
        first.kill()
        join(first.start(), "g")
        assert actions(bridge) == [SET, EVICT, SET]

        assert first.stop() == 0
        join(second, "g")
        assert actions(bridge) == [SET, EVICT, SET, EVICT, SET]


@pytest.mark.parametrize("kind", ONE_NODE)
def test_a_silent_gateway_loses_its_group_and_drops_it_when_it_returns(kind):
    """To Iggy, a paused process looks like a machine that has vanished: its connections stay open."""
    with two_gateways(kind) as (_, first, second):
        member, bystander = join(first, "g"), join(first, "other")
        first.pause()
        try:
            wait_until(lambda: try_join(second, "g") == 0, "the takeover")
        finally:
            first.resume()
        assert second.lines(SILENT)
        assert not second.lines(REFUSED)

        first.wait_for_line(TAKEN)
        assert (beat(first, member), beat(first, bystander)) == (UNKNOWN_MEMBER, 0)
        assert try_join(first, "g") == NOT_AVAILABLE
        assert try_join(second, "other") == NOT_AVAILABLE


def test_the_locks_of_a_killed_gateway_are_removed_without_a_request_for_them(monkeypatch):
    lower_limits(monkeypatch, lock_silent_scans=1)
    with two_gateways("0.12") as (bridge, first, second):
        join(first, "g")
        first.kill()
        join(second, "other")
        wait_until(lambda: actions(bridge)[-1] == EVICT, "the eviction")


@pytest.mark.parametrize("kind", ONE_NODE)
def test_a_restart_of_iggy_moves_no_group(kind):
    with two_gateways(kind) as (bridge, first, second):
        member = join(first, "g")
        assert try_join(second, "g") == NOT_AVAILABLE
        with bridge.iggy_killed():
            assert try_join(second, "g") in (LOADING, NOT_AVAILABLE)
            assert beat(first, member) == 0

        wait_for_refusal(second, "g")
        assert beat(first, member) == 0


@pytest.mark.parametrize("kind", [APACHE[1]])
def test_the_kill_of_each_node_of_iggy_moves_no_group(kind):
    with two_gateways(kind) as (bridge, first, second):
        for node in range(3):
            member = join(first, f"g{node}")
            bridge.server.kill(node)
            wait_for_refusal(second, f"g{node}")
            assert beat(first, member) == 0
            bridge.server.start(node)
        assert not second.lines(SILENT)


@pytest.mark.parametrize("kind", ONE_NODE)
def test_a_group_that_began_during_an_outage_gets_its_lock_afterwards(kind):
    with two_gateways(kind) as (bridge, first, second):
        leave(first, join(first, "early"))
        wait_until(lambda: actions(bridge) == [SET, DELETE], "the release")
        with bridge.iggy_killed():
            member = join(first, "g")
        assert first.lines(UNLOCKED)

        wait_until(lambda: actions(bridge) == [SET, DELETE, SET], "the lock")
        wait_until(lambda: try_join(second, "g") == NOT_AVAILABLE, "the refusal")
        assert beat(first, member) == 0


@pytest.mark.parametrize("kind", ONE_NODE)
def test_locks_need_the_documented_permissions_and_groups_work_without(kind):
    with deployment(kind, **SETTINGS) as bridge:
        root = Root(bridge.server.iggy_address)
        with root.client:
            root.create("reader", READ_STREAMS)
            root.create("usual", bytes(map(max, READ_STREAMS, MANAGE_TOPICS, strict=True)))

        with another_gateway(bridge, IGGY_USERNAME="reader", IGGY_PASSWORD=PASSWORD) as reader:
            assert beat(reader, join(reader, "unlocked")) == 0
            assert "manage_topics" in reader.wait_for_line(UNLOCKED)

        with another_gateway(bridge, IGGY_USERNAME="usual", IGGY_PASSWORD=PASSWORD) as usual:
            join(usual, "g")
            assert try_join(bridge.gateway, "g") == NOT_AVAILABLE
            assert not usual.lines(UNLOCKED)


def test_a_full_table_and_foreign_messages_are_logged_and_stop_no_group(monkeypatch):
    lower_limits(monkeypatch, group_locks=1)
    with deployment("0.12", **SETTINGS) as bridge, Client(bridge.server.iggy_address) as iggy:
        join(bridge.gateway, "g")
        iggy.send_messages(*LOCKS, to_partition(0), [(1, 0, b"not a lock", b"")])
        assert beat(bridge.gateway, join(bridge.gateway, "other")) == 0
        assert "is full" in bridge.gateway.wait_for_line(UNLOCKED)
        bridge.gateway.wait_for_line("messages that are not locks of groups are skipped")


def test_protocol_0_11_has_no_locks():
    with two_gateways("0.11") as (_, first, second):
        assert (try_join(first, "g"), try_join(second, "g")) == (0, 0)


@pytest.mark.parametrize(("kind", "gateways", "count"), [("cluster", None, 1), ("cluster", 1, 0), ("node", None, 0)])
def test_several_nodes_without_cluster_get_one_warning(kind, gateways, count):
    with deployment(kind, gateways=gateways) as started:
        assert len(started.brokers[0].lines(NODES)) == count
