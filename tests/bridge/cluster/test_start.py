"""A gateway joins its cluster, or refuses with one error and changes nothing."""

import contextlib
import json
import tarfile
import time

import pytest

from tests.bridge.cluster.stored_log import LOG, RECORDINGS, SECONDS, SETTINGS, Member
from tests.support.deployment import deployment
from tests.support.gateways import SLOTS, group_in
from tests.support.metrics import metrics
from tests.support.sdk import Client, message, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.repeated("asan", "tsan")

SANITIZED_ONLY = pytest.mark.release(builds=["asan", "tsan"])

APACHE = pytest.param("apache", marks=pytest.mark.apache)
FUTURE_RECORD = message(bytes([2]) + bytes(60))


@pytest.fixture(params=["any", APACHE])
def gateways(request):
    with deployment(request.param, gateways=0) as running:
        running.kind = request.param
        yield running


@pytest.fixture
def iggy(gateways):
    with contextlib.closing(Client(sdk_for(gateways.kind), gateways.server.iggy_address)) as client:
        client.login(user=ROOT_USER, password=ROOT_PASSWORD)
        yield client


def errors(gateway):
    return [line for line in gateway.log().splitlines() if line.split()[1:2] == ["error"]]


def refusal(gateway):
    """The only error line of a start that fails."""
    assert gateway.spawn().process.wait(SECONDS) == 1, gateway.log()
    assert "listening for Kafka" not in gateway.log()
    (line,) = errors(gateway)
    return line


def records(iggy, partitions=range(SLOTS + 1)):
    return [iggy.poll(**LOG, partition=p, consumer="c", how="first", count=10_000) for p in partitions]


@pytest.mark.parametrize("kind", ["cluster", pytest.param("apache-cluster", marks=pytest.mark.apache)])
def test_gateways_that_start_at_once_share_one_log(kind):
    with deployment(kind, gateways=0) as gateways:
        started = [gateways.add(node).spawn() for node in (1, 2, 3)]
        wait_until(lambda: all("listening for Kafka" in one.log() for one in started), "the starts", SECONDS)

        assert set(gateways.settle()) == {1, 2, 3}
        assert not any(errors(one) for one in started)


def test_a_node_id_in_use_is_refused(gateways):
    first = gateways.add(1).start()
    gateways.settle()

    assert "node id 1 is in use" in refusal(gateways.add(2, NODE_ID=1))
    assert gateways.settle() == [1] * SLOTS
    assert metrics(first)["cluster_takeovers_total"][()] == SLOTS
    assert not errors(first)


def test_a_paused_gateway_ends_if_another_has_taken_its_node_id():
    with deployment("0.12", gateways=1) as gateways:
        gateways.pause(1)
        second = gateways.add(2, NODE_ID=1).start()
        gateways.resume(1)

        assert gateways[1].process.wait(SECONDS) == 1
        (line,) = errors(gateways[1])
        assert "node id 1 is in use" in line
        assert ready(second.http_address)[0] == 200


def test_a_missing_permission_is_named(gateways, iggy):
    if not iggy.streams():
        iggy.create_stream(name="kafka")
    iggy.create_user(name="limited", password=ROOT_PASSWORD, permissions={"global": {"read_streams": True}})
    limited = gateways.add(1, IGGY_USERNAME="limited")
    assert "manage_topics" in refusal(limited)
    assert iggy.streams() == ["kafka"]

    gateways.add(2).start()
    gateways.stop(2)
    before = records(iggy)
    assert "user limited needs the permission send_messages" in refusal(limited)
    assert records(iggy) == before

    iggy.permit(user="limited", permissions={"global": {"read_streams": True, "send_messages": True}})
    limited.start()
    assert gateways.settle() == [1] * SLOTS


def test_a_running_gateway_waits_for_a_permission_that_was_withdrawn(gateways, iggy):
    rights = {"global": {"manage_streams": True}}
    iggy.create_user(name="limited", password=ROOT_PASSWORD, permissions=rights)
    limited = gateways.add(1, IGGY_USERNAME="limited").start()
    gateways.settle()

    iggy.permit(user="limited", permissions={"global": {"read_streams": True}})
    wait_until(lambda: "cluster log" in ready(limited.http_address)[1], "not ready", SECONDS)
    (line,) = errors(limited)
    assert "needs the permission send_messages" in line

    iggy.permit(user="limited", permissions=rights)
    assert gateways.settle() == [1] * SLOTS


def test_a_topic_that_would_lose_groups_is_refused(gateways, iggy):
    iggy.create_stream(name=LOG["stream"])
    gateway = gateways.add(1)
    for wrong in ({"partitions": 1}, {"partitions": SLOTS + 1, "expiry_us": 86_400_000_000}):
        iggy.create_topic(**LOG, **wrong)
        assert "needs 17 partitions, no message_expiry" in refusal(gateway)
        iggy.delete_topic(**LOG)


def test_a_record_of_an_unknown_version_is_left_alone(gateways, iggy):
    iggy.create_stream(name=LOG["stream"])
    iggy.create_topic(**LOG, partitions=SLOTS + 1)
    iggy.send(**LOG, to={"partition": 4}, messages=[FUTURE_RECORD])
    gateway = gateways.add(1).start()

    wait_until(lambda: gateway.log().count("took over a slot") == SLOTS - 1, "the other slots", SECONDS)

    def waits_in_vain():
        began = time.monotonic()
        return gateways.owner(group_in(3)) == -1 and time.monotonic() - began > 3

    wait_until(waits_in_vain, "FindCoordinator waits for an owner, and finds none", SECONDS)
    gateways.stop(1)
    (line,) = errors(gateway)
    assert "partition 4" in line
    assert "unknown version 2" in line
    assert len(records(iggy, [4])[0]) == 1

    iggy.send(**LOG, to={"partition": 0}, messages=[FUTURE_RECORD])
    before = records(iggy)
    assert "unknown version 2" in refusal(gateway)
    assert records(iggy) == before


def test_a_foreign_message_in_the_log_is_skipped(gateways, iggy):
    gateway = gateways.add(1).start()
    gateways.settle()
    for partition in (0, 4):
        iggy.send(**LOG, to={"partition": partition}, messages=[message(b"hello")])
    wait_until(lambda: "is no record of a gateway" in gateway.log(), "the warning", SECONDS)

    gateways.stop(1)
    gateways.restart(1)
    gateways.settle()
    assert not errors(gateway)


def test_a_signal_ends_a_start_that_waits_for_the_log():
    with deployment("node", gateways=0, CLUSTER_ID="fixed") as gateways:
        gateways.cluster.fault("message.poll", 58, count=1_000_000)
        gateway = gateways.add(1).spawn()
        wait_until(lambda: "joining the cluster" in ready(gateway.http_address)[1], "the join", SECONDS)

        gateways.stop(1)
        assert "stopped before joining" in gateway.log()


@pytest.mark.parametrize("kind", [pytest.param("any", marks=SANITIZED_ONLY), APACHE])
def test_a_deleted_log_is_reported_and_the_next_start_creates_it(kind):
    with deployment(kind, gateways=1) as gateways:
        with contextlib.closing(Client(sdk_for(kind), gateways.server.iggy_address)) as iggy:
            iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
            iggy.delete_topic(**LOG)
        wait_until(lambda: "the next start of a gateway" in gateways[1].log(), "the error", SECONDS)
        wait_until(lambda: "cluster log" in ready(gateways[1].http_address)[1], "not ready", SECONDS)
        wait_until(lambda: page(gateways[1].http_address, "/live")[0] == 503, "not live", SECONDS)

        gateways.add(2).start()
        assert set(gateways.settle()) == {1, 2}
        wait_until(lambda: page(gateways[1].http_address, "/live")[0] == 200, "live again", SECONDS)


@pytest.mark.parametrize("name", ["version-1"])
def test_a_recorded_log_opens_with_its_members_and_commits(name, tmp_path):
    with tarfile.open(RECORDINGS / f"{name}.tar.gz") as archive:
        archive.extractall(tmp_path)
    members = [Member(**one) for one in json.loads((RECORDINGS / f"{name}.json").read_bytes())]

    no_expiry = {"OFFSETS_RETENTION_MINUTES": 2**31 - 1}  # a recording gets old
    gateways = deployment("0.12", tmp_path, gateways=1, server_settings=no_expiry, **SETTINGS, **no_expiry)
    with gateways, gateways.connect(1) as conn:
        for member in members:
            member.check(conn)
            assert member.committed(conn) == 7
            assert member.commit(conn, 8) == 0
        listed = {one["group"] for one in conn.rq("ListGroups", 4, {})["groups"]}
        assert listed == {member.group for member in members}
