"""Kafka's topic settings are stored in Iggy, and all gateways show and apply them (D9-30 to D9-33)."""

import contextlib
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_LOG_APPEND_TIME, Consumer, TopicPartition

from tests.bridge.kinds import APACHE
from tests.bridge.stored_settings import BROKER, LOG, Admin, another, record
from tests.support import wire
from tests.support.asks import offset_at, setting
from tests.support.deployment import deployment
from tests.support.kwire import topic_id
from tests.support.permissions import error
from tests.support.sdk import Client, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

SECONDS = 90
HOUR_MS = 3_600_000
NOT_LEADER, TOO_LARGE, INVALID_TIMESTAMP, INVALID_CONFIG = 6, 10, 32, 40
IGGY_NOT_READY = 58
ACCEPTS = {"ACCEPT_COMPACT": "true", "ACCEPT_ANY_REPLICATION": "true"}
SMALL = {"max.message.bytes": "1000"}
ENDLESS = {"retention.ms": "-1", "retention.bytes": "-1"}


@contextlib.contextmanager
def iggy_client(bridge, kind="0.11"):
    with contextlib.closing(Client(sdk_for(kind), bridge.server.iggy_address)) as client:
        client.login(user=ROOT_USER, password=ROOT_PASSWORD)
        yield client


@pytest.fixture(scope="module", params=["0.11", "cluster", *APACHE])
def bridge(request):
    with deployment(request.param, **ACCEPTS) as running:
        yield running


@pytest.fixture(scope="module")
def one(bridge):
    return Admin(bridge.gateway)


@pytest.fixture(scope="module")
def two(bridge):
    with another(bridge) as admin:
        yield admin


# ---- what was accepted reads back ----


def test_settings_read_back_through_another_gateway(one, two):
    usual = {"cleanup.policy": "delete", "segment.ms": "3600000", "min.insync.replicas": "1"} | SMALL
    histories = [
        [usual, {"segment.ms": None, "compression.type": "lz4"}],
        [ENDLESS, {"retention.ms": "60000"}, {"retention.ms": None}],
        [{}, {"retention.bytes": "500000000"}, {"retention.bytes": "0", "retention.ms": "0"}],
        [{"segment.bytes": "5000000", "flush.ms": "0"}, {"segment.bytes": None, "flush.ms": None}],
        [{"cleanup.policy": "compact", "retention.ms": "9000"}, {"cleanup.policy": "compact,delete"}],
    ]
    for number, (first, *later) in enumerate(histories):
        topic, wanted = f"history-{number}", first
        one.create(topic, first)
        assert two.own(topic) == first
        for changes in later:
            assert one.alter(topic, changes) == 0
            wanted = {key: value for key, value in (wanted | changes).items() if value is not None}
            assert two.own(topic) == wanted


def test_the_factor_and_a_small_size_limit_outlive_more_partitions(one, two):
    limit = {"retention.bytes": "500000000"}
    one.create("grown", {}, factor=5)
    assert two.alter("grown", limit) == 0
    grow = {"topics": [{"name": "grown", "count": 3}], "timeout": 60_000}
    assert error(one.conn.rq("CreatePartitions", 1, grow)) == 0
    assert (two.own("grown"), two.factor("grown")) == (limit, 5)


def test_a_retention_beyond_136_years_reads_back(one, two):
    """Debezium creates its schema history with the largest Java long."""
    longest = {"retention.ms": str(2**63 - 1)}
    one.create("history", longest)
    assert two.own("history") == longest

    for value in ("9000", "4294967295001", "-1", "4294967295000", str(2**62), None):
        assert one.alter("history", {"retention.ms": value}) == 0
        assert one.alter("history", {"segment.ms": "60000"}) == 0
        assert two.own("history").get("retention.ms") == value


def test_a_retention_beyond_136_years_is_endless_in_iggy_and_for_older_gateways():
    with deployment("0.11") as bridge, iggy_client(bridge) as iggy:
        admin = Admin(bridge.gateway)
        admin.create("endless", {"retention.ms": "-1"})
        admin.create("long", {"retention.ms": str(2**63 - 1)})
        assert admin.alter("", {"log.retention.ms": str(2**63 - 1)}, BROKER) == 0
        admin.create("by-default", {})
        expiries = {iggy.topic(stream="kafka", topic=name)["expiry_us"] for name in ("endless", "long", "by-default")}
        assert expiries == {None}

        with wire.Client(bridge.server.iggy_address, SECONDS) as raw:
            stored = raw.poll(*LOG, 0, count=100)
        values = re.findall(rb"\x0c\0retention\.ms.\0([-\d]+)", b"".join(one["payload"] for one in stored[-1]))
        assert values == [b"-1"] * 3


def test_a_removed_retention_is_no_longer_in_effect(one):
    one.create("lifted", {"retention.ms": "9000", "retention.bytes": "5000000000"})
    assert one.alter("lifted", dict.fromkeys(ENDLESS)) == 0
    assert (one.own("lifted"), {key: setting(one.conn, "lifted", key) for key in ENDLESS}) == ({}, ENDLESS)


def test_a_recreated_topic_inherits_nothing(one, two):
    one.create("again", SMALL, factor=5)
    assert two.own("again") == SMALL
    assert two.send("again", 2000)["err"] == TOO_LARGE
    assert error(one.conn.rq("DeleteTopics", 3, {"names": ["again"], "timeout": 60_000})) == 0

    one.create("again", {}, factor=1)
    wait_until(lambda: two.send("again", 2000)["err"] == 0, seconds=90)
    assert (two.own("again"), two.factor("again")) == ({}, 1)


def test_a_producer_alone_makes_a_gateway_notice_a_recreated_topic(one, two):
    one.create("swapped", {})
    assert two.send("swapped", 2000)["err"] == 0
    assert error(one.conn.rq("DeleteTopics", 3, {"names": ["swapped"], "timeout": 60_000})) == 0
    one.create("swapped", SMALL)
    wait_until(lambda: two.send("swapped", 2000)["err"] == TOO_LARGE, seconds=90)


def test_changes_of_different_keys_at_the_same_time_are_both_kept(one, two):
    one.create("shared", {})
    with ThreadPoolExecutor(2) as pool:
        for number in range(10):
            changes = [{key: str(HOUR_MS + number)} for key in ("segment.ms", "retention.ms")]
            assert list(pool.map(Admin.alter, (one, two), ["shared"] * 2, changes)) == [0, 0]
            assert one.own("shared") == changes[0] | changes[1]


# ---- effects ----


def test_the_size_limit_applies_on_every_gateway(bridge, one, two):
    one.create("sized", SMALL)
    assert [one.send("sized", size)["err"] for size in (900, 1000)] == [0, TOO_LARGE]
    with another(bridge, CLUSTER="on") as fresh:
        assert fresh.send("sized", 1000)["err"] == TOO_LARGE
        wait_until(lambda: two.send("sized", 1000)["err"] == TOO_LARGE, seconds=90)
        assert fresh.alter("sized", {"max.message.bytes": None}) == 0
    wait_until(lambda: two.send("sized", 1000)["err"] == 0, seconds=90)


def test_times_are_limited_only_where_a_topic_says_so(one):
    def errors():
        return [one.send("timed", ts=int(time.time() * 1000) + hours * HOUR_MS)["err"] for hours in (-8, 1, 8)]

    one.create("timed", {})
    assert errors() == [0, 0, 0]
    bounds = {f"message.timestamp.{side}.max.ms": str(2 * HOUR_MS) for side in ("before", "after")}
    assert one.alter("timed", bounds) == 0
    assert errors() == [INVALID_TIMESTAMP, 0, INVALID_TIMESTAMP]


def test_consumers_and_seeks_get_the_time_of_the_append(one, two):
    one.create("stamped", {})
    began, wanted = int(time.time() * 1000), []
    for kind in ("CreateTime", "LogAppendTime", "LogAppendTime", "LogAppendTime", "CreateTime"):
        assert one.alter("stamped", {"message.timestamp.type": kind}) == 0
        stamp = one.send("stamped", ts=1000)["lat"]
        assert stamp == -1 if kind == "CreateTime" else stamp >= began
        wanted.append((TIMESTAMP_CREATE_TIME, 1000) if stamp == -1 else (TIMESTAMP_LOG_APPEND_TIME, stamp))

    settings = {"bootstrap.servers": two.gateway.bootstrap, "group.id": "g", "enable.auto.commit": False}
    with contextlib.closing(Consumer(settings | {"check.crcs": True})) as consumer:
        consumer.assign([TopicPartition("stamped", 0, 0)])
        assert [message.timestamp() for message in consumer.consume(len(wanted), SECONDS)] == wanted
    for stamped in wanted[1:4]:
        assert offset_at(one.conn, "stamped", stamped[1]) == wanted.index(stamped)


def test_defaults_apply_on_every_gateway_and_their_retention_to_new_topics(one, two):
    defaults = {"message.max.bytes": "1000", "log.retention.ms": str(HOUR_MS)}
    one.create("older", {})
    assert one.alter("", defaults, BROKER) == 0
    assert setting(two.conn, "older", "max.message.bytes") == "1000"
    assert setting(two.conn, "older", "retention.ms") == "-1"
    assert two.send("older", 2000)["err"] == TOO_LARGE

    two.create("newer", {})
    assert (one.own("newer"), setting(one.conn, "newer", "retention.ms")) == ({}, str(HOUR_MS))
    assert two.alter("", dict.fromkeys(defaults), BROKER) == 0
    assert two.send("older", 2000)["err"] == 0
    assert (one.own("newer"), setting(one.conn, "newer", "retention.ms")) == ({}, str(HOUR_MS))


# ---- Iggy's own clients ----


@pytest.mark.parametrize("kind", ["0.11", APACHE[0]])
@pytest.mark.needs("iggy_python")
def test_iggy_clients_change_retention_and_the_log(kind):
    with deployment(kind) as bridge, iggy_client(bridge, kind) as iggy:
        admin = Admin(bridge.gateway)
        admin.create("t", SMALL | {"retention.ms": "9000"})
        iggy.update_topic(stream="kafka", topic="t", name="t", expiry_us=HOUR_MS * 1000)
        retention = {"retention.ms": str(HOUR_MS)}
        assert admin.alter("t", {"segment.ms": "5"}) == 0
        assert admin.own("t") == SMALL | retention | {"segment.ms": "5"}

        known = bytes.fromhex(topic_id(admin.conn, "t"))
        good, late = (record(known, 9, {"segment.ms": value}) for value in "67")
        payloads = [b"garbage", good[:-1], *[record(known, 10, {}, version=2)] * 300, good, late]
        with wire.Client(bridge.server.iggy_address, SECONDS) as raw:
            raw.send_messages(*LOG, wire.to_partition(0), [(0, 1, payload, b"") for payload in payloads])
        assert admin.own("t") == retention | {"segment.ms": "6"}
        wait_until(lambda: admin.lines("in an unknown version") == admin.lines("are not topic settings") == 1, seconds=90)

        iggy.delete_topic(stream=LOG[0], topic=LOG[1])
        wait_until(lambda: admin.alter("t", SMALL) == 0, seconds=90)
        assert admin.own("t") == retention | SMALL
        wait_until(lambda: admin.lines("has lost topic settings") == 1, seconds=90)


@pytest.mark.parametrize("kind", ["any", APACHE[0]])
def test_a_gateway_that_may_not_store_settings_derives_them_and_its_topics_keep_their_meaning(kind):
    compacted = ENDLESS | {"cleanup.policy": "compact"}
    with deployment(kind, IGGY_STREAM="other", **ACCEPTS) as bridge, iggy_client(bridge, kind) as iggy:
        iggy.create_stream(name="shop")
        rights = {"global": {"read_streams": True, "manage_topics": True}}
        iggy.create_user(name="limited", password=ROOT_PASSWORD, permissions=rights)

        with another(bridge, IGGY_STREAM="shop", IGGY_USERNAME="limited") as limited:
            limited.create("table", SMALL | {"cleanup.policy": "compact"})
            limited.create("events", {})
            assert limited.alter("events", SMALL | {"retention.ms": "9000"}) == 0
            assert (limited.own("table"), limited.own("events")) == (compacted, {"retention.ms": "9000"})
            assert limited.send("table", 2000)["err"] == 0
            assert limited.alter("", {"message.max.bytes": "1000"}, BROKER) == INVALID_CONFIG
            wait_until(lambda: limited.lines("may not store") == 1, seconds=90)

            with another(bridge, IGGY_STREAM="shop") as root:
                before = iggy.topic(stream="shop", topic="table")
                assert root.alter("table", {"retention.ms": "1"}) == 0
                assert limited.own("table") == compacted | {"retention.ms": "1"}
                assert iggy.topic(stream="shop", topic="table") == before


# ---- outages ----


def test_producers_go_on_with_the_known_settings_while_the_log_has_no_primary():
    with deployment("cluster") as bridge:
        admin = Admin(bridge.gateway)
        admin.create("t", SMALL)
        bridge.cluster.move("t", 0, 0)
        bridge.cluster.move(LOG[1], 0, 2, stream=LOG[0])
        assert admin.send("t")["err"] == 0
        bridge.cluster.stop(2, failover=False)

        def is_noticed():
            assert [admin.send("t", size)["err"] for size in (1, 2000)] == [0, TOO_LARGE]
            return admin.lines("the known ones stay in effect")

        wait_until(is_noticed, seconds=90)
        assert is_noticed() == 1
        assert admin.own("t") == SMALL

        bridge.cluster.start(2)
        wait_until(lambda: admin.alter("t", {"max.message.bytes": None}) == 0, seconds=90)
        assert admin.send("t", 2000)["err"] == 0
        for fault in ("lost", "unknown", IGGY_NOT_READY):
            bridge.cluster.fault("message.send", fault)
            change = {"segment.ms": str(len(str(fault)))}
            assert (admin.alter("t", change), admin.own("t")) == (0, change)


def test_a_gateway_that_starts_without_the_log_stores_no_record_until_it_has_read_it():
    with deployment("cluster", CLUSTER_ID="given") as bridge:
        Admin(bridge.gateway).create("t", SMALL)
        bridge.cluster.move("t", 0, 0)
        bridge.cluster.move(LOG[1], 0, 2, stream=LOG[0])
        bridge.cluster.stop(2, failover=False)

        with another(bridge) as fresh:
            assert fresh.send("t", 2000)["err"] == NOT_LEADER
            wait_until(lambda: fresh.lines("producers must wait") == 1, seconds=90)
            bridge.cluster.start(2)
            wait_until(lambda: fresh.send("t", 2000)["err"] == TOO_LARGE, seconds=90)
            assert fresh.send("t")["base"] == 0


@pytest.mark.parametrize("kind", APACHE)
def test_settings_outlive_the_kill_of_a_node(kind):
    with deployment(kind) as bridge:
        admin = Admin(bridge.gateway)
        admin.create("t", SMALL)
        bridge.server.kill(0)
        bridge.server.start(0)

        wait_until(lambda: admin.alter("t", {"segment.ms": "5"}) == 0, seconds=90)
        with another(bridge) as fresh:
            assert fresh.send("t", 2000)["err"] != 0
            wait_until(lambda: fresh.own("t") == SMALL | {"segment.ms": "5"}, seconds=90)
