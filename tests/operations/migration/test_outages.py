"""A coordinator, a leader, a topic or a gateway goes away. The rest is copied, and nothing twice."""

import contextlib
import itertools
import socket
import threading

import pytest
from confluent_kafka.admin import NewTopic

from tests.operations.migration.sample_topics import ends, fill, noise, numbered
from tests.support.gated import one_in
from tests.support.kafka_cluster import KafkaCluster
from tests.support.kafka_relay import KafkaRelay
from tests.support.kwire import Conn
from tests.support.migration import PATIENCE_S, Side, lines_with
from tests.support.relay import port_of
from tests.support.server import crash
from tests.support.wait import TimedOut, wait_until

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

LEADER_NOT_AVAILABLE, REQUEST_TIMED_OUT = 5, 7
COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR = 14, 15, 16


def fill_orders(side):
    fill(side, "orders", numbered(10))
    side.commit("shop", ("orders", 0, 4))


def has_orders(move):
    if "orders" not in move.target.topics() or move.target.positions("shop") != {("orders", 0): 4}:
        return False
    return move.target.read("orders") == move.source.read("orders")


def refuse(response, error):
    """Of OffsetFetch in any version, of OffsetCommit or of Produce."""
    for group in response.get("groups", [response]):
        if "err" in group:
            group.update(err=error, topics=[])
        for topic in group["topics"]:
            for partition in topic["parts"]:
                partition["err"] = error


def report_with_orders(move):
    """The report of a failed copy. On a busy machine, the short timeout can also end a run earlier."""

    def copy():
        report = move.report("--timeout=5", code=1)
        return all(row["kind"] != "run" for row in report["rows"]) and has_orders(move) and report

    return wait_until(copy, "a whole run that copies the orders", PATIENCE_S)


# ---- groups ----


@pytest.mark.parametrize(
    ("side", "api", "error"),
    [
        ("source", "OffsetFetch", NOT_COORDINATOR),
        pytest.param("source", "OffsetFetch", COORDINATOR_NOT_AVAILABLE, marks=pytest.mark.release),
        pytest.param("target", "OffsetFetch", NOT_COORDINATOR, marks=pytest.mark.release),
        pytest.param("target", "OffsetCommit", NOT_COORDINATOR, marks=pytest.mark.release),
    ],
)
def test_a_group_arrives_although_its_coordinator_moves(whole, relay_to, side, api, error):
    fill_orders(whole.source)
    errors = [error]
    relay_to(whole, side).on(api, lambda response: errors and refuse(response, errors.pop()), "shop")

    whole.run()
    assert not errors and has_orders(whole)


@pytest.mark.parametrize("side", one_in("upgrades", "source", ["source", "target"]))
def test_a_group_whose_coordinator_stays_away_is_unknown(whole, relay_to, side):
    fill_orders(whole.source)
    whole.source.commit("billing", ("orders", 0, 7))
    relay = relay_to(whole, side)
    relay.on("OffsetFetch", lambda response: refuse(response, COORDINATOR_LOAD_IN_PROGRESS), "billing")

    assert report_with_orders(whole).row("group", "billing")["state"] == "unknown"
    assert whole.report("--verify", "--timeout=5", code=1)["summary"].startswith("Not verified: ")

    relay.hooks.clear()
    whole.run()
    assert whole.assert_equal() == (10, 2)


@pytest.mark.parametrize(
    ("side", "api"),
    [
        ("source", "OffsetFetch"),
        pytest.param("source", "FindCoordinator", marks=pytest.mark.release),
        pytest.param("target", "OffsetFetch", marks=pytest.mark.release),
        pytest.param("target", "OffsetCommit", marks=pytest.mark.release),
    ],
)
def test_the_requests_for_many_groups_are_in_flight_together(whole, relay_to, side, api):
    fill(whole.source, "orders", numbered(10))
    for number in range(60):
        whole.source.commit(f"reader-{number}", ("orders", 0, number % 10))
    relay, counts = relay_to(whole, side), [0]

    def has_seen_many():
        counts.append(relay.in_flight(api))
        return max(counts) >= 10

    def hold(_):
        """Further requests can depend on responses behind this one, so it is not held for good."""
        with contextlib.suppress(TimedOut):
            wait_until(has_seen_many, seconds=0.5)

    relay.on(api, hold, "reader-")
    whole.run()
    assert max(counts) >= 10 and whole.assert_equal() == (10, 60)


# ---- topics ----


def hide_leader(response):
    for topic in response["topics"]:
        if topic["name"] == "scratch" and topic["parts"]:
            topic["parts"][0].update(err=LEADER_NOT_AVAILABLE, leader=-1, isr=[])


@pytest.mark.parametrize("side", ["source", pytest.param("target", marks=pytest.mark.release)])
def test_a_partition_without_a_leader_is_copied_after_the_rest_when_it_has_one(whole, relay_to, side):
    fill_orders(whole.source)
    fill(whole.source, "scratch", numbered(6, 2), 2)
    relay = relay_to(whole, side)
    relay.on("Metadata", hide_leader)

    with whole.start(f"--timeout={2 * PATIENCE_S}") as process:
        try:
            wait_until(lambda: has_orders(whole), "the other topic", PATIENCE_S)
            assert not ends(whole.target, "scratch").get(("scratch", 0))
            relay.hooks.clear()
            output = process.communicate(timeout=PATIENCE_S)[0]
        finally:
            process.kill()
    assert process.returncode == 0 and whole.assert_equal() == (16, 1), output


@pytest.mark.release("upgrades", builds=["release"])
def test_a_topic_that_is_deleted_during_the_copy_holds_up_nothing(whole, relay_to):
    fill_orders(whole.source)
    fill(whole.source, "scratch", noise(2000, 10_000))
    numbers = itertools.count()

    def delete_in_the_middle(_):
        if next(numbers) == 4:
            whole.source.delete("scratch")

    # A run that waits for this timeout fails the test.
    relay_to(whole, "source").on("Fetch", delete_in_the_middle)
    output = whole.run(f"--timeout={10 * PATIENCE_S}", code=1)
    assert lines_with(output, "error: topic scratch") and has_orders(whole), output
    assert "Equal" in whole.run("--verify", "--exclude-topics=scratch")


# ---- a broker that is listed, and cannot be reached ----


@pytest.fixture
def closed_port():
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


@pytest.mark.release("upgrades", builds=["release"])
def test_a_leader_that_cannot_be_reached_holds_up_only_its_partitions(whole, relay_to, closed_port):
    for topic in "orders", "scratch":
        fill(whole.source, topic, numbered(10))

    def move_scratch(response):
        response["brokers"].append(response["brokers"][0] | {"id": 77, "port": closed_port})
        for topic in response["topics"]:
            if topic["name"] == "scratch":
                topic["parts"][0]["leader"] = 77

    relay_to(whole, "source").on("Metadata", move_scratch)
    output = whole.run("--timeout=5", code=1)
    assert lines_with(output, "error: topic scratch, partition 0: its leader on the source"), output
    assert whole.target.read("orders") == whole.source.read("orders")


@pytest.mark.release("upgrades", builds=["release"])
def test_a_coordinator_that_is_named_and_then_missing_does_not_hang_the_import(whole, relay_to, closed_port):
    fill_orders(whole.source)
    whole.source.commit("billing", ("orders", 0, 7))
    numbers = itertools.count()

    def lose(response):
        response.update({"err": COORDINATOR_NOT_AVAILABLE} if next(numbers) > 1 else {"node": 77, "port": closed_port})

    relay_to(whole, "source").on("FindCoordinator", lose, "billing")
    assert report_with_orders(whole).row("group", "billing")["state"] == "unknown"


# ---- brokers of Kafka ----


def commits(kafka, group):
    """In a new cluster, the first commit of librdkafka's admin client can get no result."""
    topics = [{"name": "orders", "parts": [{"p": 0, "off": 4, "epoch": -1, "meta": ""}]}]
    with Conn(kafka.address(kafka.coordinator(group))) as conn:
        response = conn.rq("OffsetCommit", 7, {"group": group, "gen": -1, "member": "", "topics": topics})
    return response["topics"][0]["parts"][0]["err"] == 0


@pytest.mark.parametrize("lost", one_in("upgrades", "partition", ["partition", "groups"]))
def test_what_only_a_stopped_broker_has_is_unknown_until_it_is_back(whole, tmp_path, lost):
    settings = {"offsets.topic.replication.factor": 1 if lost == "groups" else 2}
    with KafkaCluster(tmp_path, count=2, settings=settings) as kafka:
        whole.source = Side(kafka.bootstrap)
        whole.source.create("orders")
        whole.source.write("orders", numbered(10))
        groups = ["shop", *(f"app-{number}" for number in range(6))]
        for group in groups:
            wait_until(lambda group=group: commits(kafka, group), f"a commit of {group}", PATIENCE_S, pause=0.2)

        (away,) = {kafka.coordinator(group) for group in groups} - {kafka.coordinator("shop")}
        if lost == "partition":
            whole.source.admin.create_topics([NewTopic("scratch", 1, replica_assignment=[[away]])])["scratch"].result()
        kafka.stop(away)
        kafka.settle()
        whole.source = Side(kafka.address(*kafka.running()))

        report = report_with_orders(whole)
        assert report["verdict"] == "unknown" and ("scratch" in report.names("unknown")) == (lost == "partition")
        assert whole.report("--verify", "--timeout=5", code=1)["summary"].startswith("Not verified: ")

        kafka.restart(away)
        kafka.settle()
        whole.run(f"--timeout={PATIENCE_S}")
        assert all(whole.target.positions(group) == {("orders", 0): 4} for group in groups)
        assert "Equal" in whole.run("--verify")


# ---- gateways ----


FAULTS = ("killed", "disconnected", "timed out")


@pytest.mark.parametrize(
    ("kind", "fault"),
    [
        ("0.11", "killed"),
        *(pytest.param("0.11", fault, marks=pytest.mark.release) for fault in FAULTS[1:]),
        *(pytest.param("0.12", fault, marks=pytest.mark.release) for fault in FAULTS),
        *(pytest.param("apache", fault, marks=pytest.mark.apache) for fault in FAULTS),
    ],
)
def test_a_batch_that_the_gateway_has_stored_but_not_acknowledged_is_stored_once(move_to, relay_to, kind, fault):
    move, target = move_to(kind)
    fill(move.source, "orders", noise(5000) + noise(5000, partition=1), 2)
    move.source.commit("shop", ("orders", 0, 4000))
    numbers = itertools.count()

    def lose_the_third(response):
        if next(numbers) != 2:
            return
        if fault == "killed":
            crash(target.gateway)
        if fault != "timed out":
            raise ConnectionResetError
        refuse(response, REQUEST_TIMED_OUT)

    relay_to(move, "target").on("Produce", lose_the_third)
    move.run(f"--timeout={PATIENCE_S}")

    move.target = Side(target.bootstrap)  # the judge's admin client does not find its coordinator again
    assert next(numbers) > 2 and move.assert_equal() == (10_000, 1)
    assert "Equal" in move.run("--verify")


class LateRelay(KafkaRelay):
    """Cuts the connection at the first Produce request, which reaches the gateway five seconds later."""

    late = None

    def _requests(self, client):
        for frame in super()._requests(client):
            if frame[4:6] == bytes(2) and not self.late:
                self.late = threading.Timer(5, self._deliver, [frame])
                self.late.start()
                raise ConnectionResetError
            yield frame

    def _deliver(self, frame):
        with socket.create_connection(("127.0.0.1", port_of(self.broker))) as gateway:
            gateway.sendall(frame)
            gateway.recv(1)


@pytest.mark.release("upgrades", builds=["release"])
def test_a_batch_that_lands_seconds_after_its_connection_has_ended_is_stored_once(move_to):
    move, target = move_to("0.11")
    fill_orders(move.source)

    with contextlib.closing(LateRelay(target.bootstrap)) as relay:
        move.run(f"--to={relay.address}")
        relay.late.join()
    assert move.assert_equal() == (10, 1)
