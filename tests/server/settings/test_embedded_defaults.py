"""Defaults for all topics on the embedded log, and compacted topics of a release that did not compact."""

import subprocess

import pytest

from tests.server.settings import settings_calls as calls
from tests.server.settings.settings_calls import CLUSTER, TOPIC
from tests.support import releases
from tests.support.asks import EARLIEST, connect, done, offset_at
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import fetch_all
from tests.support.permissions import MANAGE_TOPICS, Root, log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

CLUSTER_AUTHORIZATION_FAILED = 31
KEPT_LINE = "not compacted until their cleanup.policy is set again"
EAGER = "log.cleanup.policy=[compact, delete], max.compaction.lag.ms=1,segment.ms = 1"
UPDATES = 6


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("retention.ms", "'retention.ms' must have the form name=value"),
        ("nonsense=1", "'nonsense' is not a default of topics"),
        ("server.keeps.all=true", "is not a default of topics"),
        ("message.max.bytes=1MB", "Invalid value 1MB for configuration message.max.bytes"),
        ("log.retention.ms=0", "Value must be -1 for no limit, or at least 1"),
        ("segment.ms=5,log.roll.ms=6", "segment.ms is set twice"),
        ("min.compaction.lag.ms=2,max.compaction.lag.ms=1", "(2) > max.compaction.lag.ms (1)"),
    ],
)
def test_a_bad_default_is_an_error_of_the_configuration(text, reason):
    command = [binary(), "--check-config", f"--topic-defaults={text}"]
    ended = subprocess.run(command, env={}, capture_output=True, text=True, timeout=60, check=False)
    assert ended.returncode == 2 and reason in ended.stderr


def test_defaults_for_segments_and_retention_reach_an_existing_topic_and_survive_a_crash():
    with deployment("embedded", RETENTION_BYTES=5_000_000) as server:
        conn = connect(server)
        done(calls.create(conn, "orders", {}))
        assert calls.describe(conn, (TOPIC, "orders"))["retention.bytes"]["value"] == "5000000"

        done(calls.alter(conn, CLUSTER, {"log.segment.bytes": "1048576", "log.retention.bytes": "1"}))
        for _ in range(2):
            done(calls.send(conn, "orders", [(None, b"v" * 600_000)]))

        server.kill()
        conn = connect(server.start())  # retention runs at the start
        wait_until(lambda: offset_at(conn, "orders", EARLIEST) == 1)


def test_the_right_to_manage_topics_does_not_change_defaults():
    with deployment("embedded", iggy=True, SASL_ENABLED="true") as server:
        Root(server.iggy_address).create("manager", MANAGE_TOPICS)
        manager, root = log_in(server.bootstrap, "manager"), log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)

        for source, broker in (calls.OF_CLUSTER, CLUSTER), (calls.OF_NODE, calls.node_of(root)):
            done(calls.alter(root, broker, {"log.retention.ms": "5000"}))
            for change in calls.alter, calls.replace:
                assert change(manager, broker, {"log.retention.ms": "1"})["err"] == CLUSTER_AUTHORIZATION_FAILED
            assert calls.of_source(calls.describe(root, broker), source) == {"log.retention.ms": "5000"}


def update(conn, topic):
    for number in range(UPDATES):
        done(calls.send(conn, topic, [(b"again", b"%d" % number)]))


def updates_in(conn, topic):
    return sum(one.key == b"again" for one in fetch_all(conn, topic, t=60))


def wait_for_compaction(conn, topic):
    wait_until(lambda: updates_in(conn, topic) == 1, f"the compaction of {topic}", pause=0.05)


def test_a_default_policy_compacts_a_topic_that_nobody_writes_to():
    with deployment("embedded") as server:
        conn = connect(server)
        done(calls.create(conn, "quiet", {"max.compaction.lag.ms": "1"}))
        update(conn, "quiet")

        done(calls.alter(conn, CLUSTER, {"log.cleanup.policy": "compact"}))
        wait_for_compaction(conn, "quiet")


def test_a_compacted_topic_of_0_1_0_keeps_all_records_until_its_policy_is_set(tmp_path):  # D9-21
    data, topic = releases.unpack("compacted-log-0.1.0", tmp_path) / "data", (TOPIC, "compacted")
    with deployment("embedded", data=str(data), TOPIC_DEFAULTS=EAGER) as server:
        (line,) = [line for line in server.log().splitlines() if KEPT_LINE in line]
        assert "topics=compacted " in line and "iggy-gateway-kafka configs" in line

        conn = connect(server)
        done(calls.alter(conn, topic, {"cleanup.policy": "compact"}, validate=True))
        done(calls.alter(conn, topic, {"min.cleanable.dirty.ratio": "0", "server.keeps.all": None}))
        done(calls.replace(conn, topic, {}))  # now the default policy applies
        update(conn, "compacted")

        done(calls.create(conn, "new", {}))
        update(conn, "new")
        wait_for_compaction(conn, "new")
        assert server.stop() == 0
        conn = connect(server.start())
        assert updates_in(conn, "compacted") == 2 * UPDATES and KEPT_LINE in server.log()

        done(calls.alter(conn, topic, {"cleanup.policy": "compact"}))
        wait_for_compaction(conn, "compacted")
        assert server.stop() == 0
        assert KEPT_LINE not in server.start().log()
