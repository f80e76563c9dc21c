"""What the gateway says about the version of Iggy, and the way from Iggy 0.9 to 0.10."""

import contextlib
import re

import pytest
from confluent_kafka import TopicPartition

from tests.bridge.standin.rig import Rig
from tests.bridge.test_bridge_start import refused
from tests.operations.migration.sample_topics import fill, numbered, own_config, write
from tests.support import wire
from tests.support.direct import STRING
from tests.support.faults import Faults, Named
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.standin import Standin

pytestmark = pytest.mark.build("asan")

VERSION = "the Iggy server's version"
CHANGED = "Iggy runs another version now"


def test_the_log_names_each_version_of_iggy_once(deploy):
    bridge = deploy("0.12", between=Named)
    side = Side(bridge.bootstrap)
    fill(side, "orders", numbered(1))

    (line,) = bridge.gateway.lines(VERSION)
    assert re.search(r'version="0.10.1-edge.2" protocol="?0.12.3', line)
    assert not bridge.gateway.lines(CHANGED)

    bridge.proxy.name = b"0.11.0\n" + b"x" * 248
    bridge.kill_iggy()
    write(side, "orders", numbered(1))

    bridge.gateway.wait_for_line(CHANGED)
    _, line = bridge.gateway.lines(VERSION)
    assert re.search(r'version="0.11.0\\\w+" protocol=', line)


@pytest.mark.parametrize(("version", "name"), [(0x3400, "0.13.0"), (0x3001, "0.12.1")])
def test_a_refusal_of_the_protocol_names_both_sides_and_not_the_password(deploy, tmp_path, version, name):
    server = deploy("embedded", iggy=True)
    with contextlib.closing(Faults(server.iggy_address, version=version)) as other:
        line = refused(other.address, tmp_path)

    assert f"accepts protocol {name}, and this program speaks 0.11, and 0.12.2 to 0.12.3" in line
    assert "password" not in line


@pytest.mark.parametrize(("factor", "warnings"), [(2, 1), (3, 0)])
def test_a_cluster_log_without_a_failover_gets_a_warning(deploy, tmp_path, factor, warnings):
    with Standin(deploy("embedded", iggy=True).iggy_address) as nodes:
        nodes.set_default_factor(factor)
        with Rig(nodes, tmp_path, CLUSTER="on", NODE_ID=1) as rig:
            assert len(rig.gateway.lines("the cluster log has too few replicas")) == warnings


def test_a_topic_that_persists_only_its_records_gets_a_warning(deploy):
    bridge = deploy("0.12")
    Side(bridge.bootstrap).create("both")
    wire.Topic(wire.Session(bridge.server.iggy_address)).create(1, [(b"durability", STRING, b"persisted")])

    assert bridge.gateway.stop() == 0
    (line,) = bridge.gateway.start().lines("can lose the committed offsets")
    assert 'count=1 topics="t"' in line


@pytest.mark.parametrize(("kind", "durability", "warnings"), [("0.12", "replicated", 1), ("0.12", None, 0), ("0.11", "replicated", 0)])
def test_the_setting_replicated_gets_a_warning_with_iggy_0_10(deploy, kind, durability, warnings):
    bridge = deploy(kind, TOPIC_DURABILITY=durability)
    assert len(bridge.gateway.lines("with IGGY_KAFKA_TOPIC_DURABILITY=replicated")) == warnings


def test_the_debug_log_names_each_topic_at_risk(deploy):
    bridge = deploy("0.12", between=Named, TOPIC_DURABILITY="replicated", LOG_LEVEL="debug")
    Side(bridge.bootstrap).create("orders")

    assert bridge.gateway.stop() == 0
    (line,) = bridge.gateway.start().lines("a topic is at risk")
    assert 'topic="orders"' in line


def test_a_reset_behind_a_gap_gets_a_warning(deploy):
    bridge = deploy("0.12", crash_rules=True, TOPIC_DURABILITY="replicated")
    side = Side(bridge.bootstrap)
    fill(side, "orders", numbered(10), config={"retention.ms": "604800000"})
    bridge.kill_iggy()
    write(side, "orders", numbered(1))

    with contextlib.closing(side.consumer()) as consumer:
        consumer.assign([TopicPartition("orders", 0, 4)])
        assert consumer.poll(PATIENCE_S).offset() == 65537

    line = bridge.gateway.wait_for_line("gets OFFSET_OUT_OF_RANGE")
    assert 'topic="orders" partition=0 offset=4 start=65537' in line


def test_the_default_durability_is_no_setting_of_the_topic(deploy):
    side = Side(deploy("0.12").bootstrap)
    side.create("plain")
    side.create("flushed", config={"flush.messages": "1"})

    assert side.config("plain")["flush.messages"] == "1"
    assert own_config(side, "plain") == {}
    assert own_config(side, "flushed") == {"flush.messages": "1"}


def test_records_and_commits_move_from_a_killed_iggy_0_9_and_survive_a_kill_of_0_10(deploy, tmp_path):
    old, new = deploy("0.11", crash_rules=True), deploy("node", crash_rules=True)
    move = Move(Side(old.bootstrap), Side(new.bootstrap), tmp_path)
    topic = move.name("orders")

    fill(move.source, topic, numbered(10), partitions=2)
    move.source.commit(move.name("readers"), (topic, 0, 10), (topic, 1, 0))
    old.kill_iggy()
    move.source.write(topic, numbered(10, partitions=2))
    move.run()

    new.kill_iggy()
    assert new.gateway.stop() == 0
    move.target = Side(new.gateway.start().bootstrap)
    assert move.assert_equal() == (20, 2)
