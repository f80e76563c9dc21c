"""Settings of groups are stored in Iggy, and all gateways show and apply them (D9-19)."""

import contextlib
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bridge.kinds import APACHE
from tests.bridge.stored_settings import LOG, Admin, another, record
from tests.support.deployment import deployment
from tests.support.joins import join_consumer
from tests.support.kwire import crc32c, rnd
from tests.support.permissions import PASSWORD, Root
from tests.support.wait import wait_until
from tests.support.wire import name, to_partition

pytestmark = pytest.mark.build("asan")

GROUP, OF_GROUP = 32, 8
SESSION, HEARTBEAT = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"
TIMED_OUT, UNKNOWN_MEMBER, INVALID_CONFIG, POLICY_VIOLATION = 7, 25, 40, 44
BOTH = {SESSION: "50000", HEARTBEAT: "6000"}


def own(admin, group):
    """The group's own settings, or an error code."""
    (answer,) = admin.conn.rq("DescribeConfigs", 2, {"res": [{"type": GROUP, "name": group}]})["res"]
    assert not any(one["ro"] for one in answer["configs"])
    return answer["err"] or {c["name"]: c["value"] for c in answer["configs"] if c["source"] == OF_GROUP}


def listed(admin):
    answer = admin.conn.rq("ListConfigResources", 1, {"types": [GROUP]})
    return answer["err"] or [one["name"] for one in answer["res"]]


def replace(admin, groups, settings):
    """The error codes of one AlterConfigs."""
    configs = [{"name": key, "value": value} for key, value in settings.items()]
    request = {"res": [{"type": GROUP, "name": group, "configs": configs} for group in groups]}
    return [one["err"] for one in admin.conn.rq("AlterConfigs", 2, request)["res"]]


def beat(conn, member):
    return conn.rq("ConsumerGroupHeartbeat", 1, member)


def entry_of(group):
    return crc32c(group.encode()) % 1024


def neighbour_of(group):
    """Another group in the same stored entry."""
    return next(other for n in range(10**6) if entry_of(other := f"{group}-{n}") == entry_of(group))


@pytest.fixture(scope="module", params=["0.11", "cluster", *APACHE])
def bridge(request):
    with deployment(request.param) as running:
        yield running


@pytest.fixture(scope="module")
def one(bridge):
    return Admin(bridge.gateway)


@pytest.fixture(scope="module")
def two(bridge):
    with another(bridge) as admin:
        yield admin


def test_settings_read_back_through_another_gateway_and_after_a_start(bridge, one, two):
    group, longest = rnd("Größe / "), "g" * 32767
    assert [one.alter(each, BOTH, GROUP) for each in (group, longest)] == [0, 0]
    assert {group, longest} <= set(listed(two))
    assert two.alter(group, {SESSION: None, HEARTBEAT: "7000"}, GROUP) == 0
    assert two.alter(group, {SESSION: "1000"}, GROUP) == INVALID_CONFIG
    assert own(one, group) == {HEARTBEAT: "7000"}

    assert replace(one, [group], {SESSION: "60000"}) == [0]
    with another(bridge) as fresh:
        assert (own(fresh, group), own(fresh, longest)) == ({SESSION: "60000"}, BOTH)

    assert replace(one, [group], {}) == [0]
    assert group not in listed(two)
    assert own(two, group) == {}


def test_changes_at_the_same_time_are_all_kept(one, two):
    for _ in range(5):
        group = rnd("g")
        neighbour = neighbour_of(group)
        with ThreadPoolExecutor(2) as pool:
            for changes in (
                [(one, group, {SESSION: "50000"}), (two, group, {HEARTBEAT: "6000"})],
                [(one, group, {SESSION: None}), (two, neighbour, BOTH)],
            ):
                assert list(pool.map(lambda c: c[0].alter(c[1], c[2], GROUP), changes)) == [0, 0]
        assert (own(one, group), own(one, neighbour)) == ({HEARTBEAT: "6000"}, BOTH)


def test_members_follow_a_change_through_any_gateway(one, two):
    group = rnd("g")
    member = join_consumer(one.conn, group, "m", topics=["t"])
    assert one.alter(group, {HEARTBEAT: "6000"}, GROUP) == 0
    assert beat(one.conn, member)["interval"] == 6000

    assert two.alter(group, {HEARTBEAT: "7000"}, GROUP) == 0
    wait_until(lambda: beat(one.conn, member)["interval"] == 7000, seconds=90)


def test_a_group_keeps_its_session_timeout_in_a_takeover():
    times = {"GROUP_CONSUMER_SESSION_TIMEOUT_MS": 1500, "GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS": 500}
    with deployment("0.12", gateways=2, **times) as gateways:
        patient = gateways.group_of(2, "patient")
        owner = Admin(gateways[2])
        assert owner.alter(patient, {SESSION: "60000", HEARTBEAT: "6000"}, GROUP) == 0
        member = join_consumer(owner.conn, patient, "m", topics=["t"])
        gateways.kill(2)
        gateways.settle()

        # The first answer of the new owner has the settings, although no client has asked it for them.
        with gateways.connect(1) as conn:
            assert beat(conn, member)["interval"] == 6000
            plain = join_consumer(conn, "plain", "m", topics=["t"])
            wait_until(lambda: not conn.rq("ConsumerGroupDescribe", 1, {"groups": ["plain"]})["groups"][0]["members"], seconds=90)
            assert [beat(conn, each)["err"] for each in (plain, member)] == [UNKNOWN_MEMBER, 0]


def test_the_stored_format_is_read_and_a_late_record_changes_nothing():
    def stored(revision, settings):
        return record(b"group.settings" + struct.pack("<H", entry_of("g")), revision, settings)

    with deployment("0.12") as bridge, contextlib.closing(Root(bridge.server.iggy_address).client) as iggy:
        admin = Admin(bridge.gateway)
        assert admin.alter("other", BOTH, GROUP) == 0
        first = stored(1, {"g": "50000,6000"})
        iggy.send_messages(*LOG, to_partition(0), [(0, 1, first, b"")])
        assert own(admin, "g") == BOTH

        assert replace(admin, ["g"], {}) == [0]
        iggy.send_messages(*LOG, to_partition(0), [(0, 1, first, b"")])
        assert (own(admin, "g"), listed(admin)) == ({}, ["other"])


def test_the_number_of_groups_and_the_size_of_their_names_are_limited():
    with deployment("0.12") as bridge:
        admin = Admin(bridge.gateway)
        small = sorted((f"g{n}" for n in range(10_001)), key=entry_of)  # so a request writes few entries
        requests = [small[at : at + 500] for at in range(0, len(small), 500)]
        codes = [code for groups in requests for code in replace(admin, groups, BOTH)]
        assert codes == [0] * 10_000 + [POLICY_VIOLATION]
        assert len(listed(admin)) == 10_000
        assert admin.alter(small[0], {SESSION: "60000"}, GROUP) == 0
        assert set(replace(admin, small[:500], {})) == {0}

        large = [f"{n:03}".ljust(32_000, "g") for n in range(270)]
        codes = [admin.alter(group, BOTH, GROUP) for group in large]
        assert set(codes) == {0, INVALID_CONFIG}
        assert (8 << 20) - 32_000 < sum(map(len, listed(admin))) <= 8 << 20
        admin.create("t", {"max.message.bytes": "1000"})


def test_an_id_that_is_not_utf8_is_refused():
    with deployment("0.12") as bridge:
        admin = Admin(bridge.gateway)
        assert admin.alter(b"\xff", BOTH, GROUP) == INVALID_CONFIG
        assert listed(admin) == []


def test_a_gateway_that_may_not_store_settings_refuses_them():
    read_streams_and_manage_topics = bytes([0, 0, 0, 0, 0, 1, 1, 0, 0, 0, 0])
    with deployment("0.12", IGGY_STREAM="other") as bridge:
        root = Root(bridge.server.iggy_address)
        root.client.call(128, name("shop"))
        root.create("limited", read_streams_and_manage_topics)
        with another(bridge, IGGY_STREAM="shop", IGGY_USERNAME="limited", IGGY_PASSWORD=PASSWORD) as limited:
            assert limited.alter("g", BOTH, GROUP) == INVALID_CONFIG
            assert (limited.alter("g", {SESSION: None}, GROUP), own(limited, "g")) == (0, {})


def test_a_gateway_that_has_never_read_the_log_shows_no_settings():
    with deployment("cluster", CLUSTER_ID="given") as bridge:
        assert Admin(bridge.gateway).alter("g", BOTH, GROUP) == 0
        bridge.cluster.move(LOG[1], 0, 2, stream=LOG[0])
        bridge.cluster.stop(2, failover=False)

        with another(bridge) as fresh:
            assert own(fresh, "g") == TIMED_OUT
            bridge.cluster.start(2)
            wait_until(lambda: own(fresh, "g") == BOTH, seconds=90)
