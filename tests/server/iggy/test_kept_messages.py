"""What retention and deletions leave to Iggy's consumers. Apache's server is the control."""

import pytest

from tests.server.iggy.plain import MIB, NEXT, Topic, connected, now_us
from tests.support.asks import commit, commits, connect, setting, write
from tests.support.deployment import deployment
from tests.support.kwire import mktopic
from tests.support.metrics import metrics
from tests.support.permissions import error
from tests.support.wait import wait_until
from tests.support.wire import consumer, ident, name

pytestmark = pytest.mark.build("asan")

DAY_US = 86_400 * 10**6
NEVER = 2**64 - 1
UPDATE_STREAM = 129
SEGMENT = [b"x" * MIB]  # each such batch has its own segment on both servers
SMALL_SEGMENTS = {"segment_size": MIB, "messages_required_to_save": "1"}


@pytest.fixture
def log(deploy):
    return deploy("embedded", iggy=True, RETENTION_CHECK_MS=100)


@pytest.fixture(params=["embedded", pytest.param("apache", marks=pytest.mark.apache)])
def client(request, deploy):
    is_ours = request.param == "embedded"
    server = request.getfixturevalue("log") if is_ours else deploy("apache", server_settings={"cleaner": "200 ms"}).server
    with connected(server) as made:
        yield made


def await_retention(client):
    """Returns when a check of all topics has begun and ended after the call."""
    for number in range(2):
        witness = Topic(client, "shop", f"witness-{number}", message_expiry=1000, **SMALL_SEGMENTS)
        witness.send(SEGMENT)
        witness.send(SEGMENT)
        wait_until(lambda witness=witness: witness.offsets(count=1) != [0], "the expiry of a message")


def test_messages_expire_by_their_append_time(client):  # L-35
    forwarded = Topic(client, "shop", "forwarded", message_expiry=DAY_US, **SMALL_SEGMENTS)
    early = Topic(client, "shop", "early", message_expiry=1000, **SMALL_SEGMENTS)
    for _ in range(3):
        forwarded.send(SEGMENT, origin_us=now_us() - 2 * DAY_US)
        early.send(SEGMENT, origin_us=now_us() + 2 * DAY_US)

    wait_until(lambda: early.offsets(count=1) != [0], "the expiry of a message from a clock that is ahead")
    await_retention(client)
    assert forwarded.offsets() == [0, 1, 2]


def test_in_kafkas_stream_too_messages_expire_by_their_append_time(log):  # L-35
    with connected(log) as client, connect(log) as conn:
        forwarded = Topic(client, "kafka", "forwarded", message_expiry=DAY_US)
        early = Topic(client, "kafka", "early", message_expiry=1000)
        forwarded.send([b"x"], origin_us=now_us() - 2 * DAY_US)
        write(conn, "forwarded", [b"old"], ts=now_us() // 1000 - 2 * DAY_US // 1000)
        early.send([b"x"], origin_us=now_us() + 2 * DAY_US)

        wait_until(lambda: not early.offsets(), "the expiry of a message from a clock that is ahead")
        await_retention(client)
        assert forwarded.offsets() == [0, 1]


def test_a_stream_that_becomes_kafkas_keeps_its_messages_and_its_rules(tmp_path):  # L-35
    settings = {"iggy": True, "RETENTION_CHECK_MS": 100}
    settings["TOPIC_DEFAULTS"] = "retention.ms=1,retention.bytes=1,cleanup.policy=[compact,delete]"
    with deployment("embedded", tmp_path, **settings) as log, connected(log) as client:
        for topic in (Topic(client, "sales", "own", message_expiry=DAY_US), Topic(client, "sales", "usual")):
            topic.send([b"x"], origin_us=now_us() - 30 * DAY_US)

    with deployment("embedded", tmp_path, IGGY_STREAM="sales", **settings) as log, connected(log) as client, connect(log) as conn:
        await_retention(client)
        assert [Topic(client, "sales", one, exists=True).offsets() for one in ("own", "usual")] == [[0], [0]]
        assert 'topic="usual" settings=cleanup.policy,retention.ms,retention.bytes' in log.log()

        assert mktopic(conn, "new") == 0
        assert [setting(conn, one, "cleanup.policy") for one in ("own", "usual", "new")] == ["delete", "delete", "compact,delete"]


def test_a_stream_that_stops_being_kafkas_keeps_its_records(tmp_path):  # L-35
    settings = {"iggy": True, "RETENTION_CHECK_MS": 100, "RETENTION_MS": 1, "TOPIC_DEFAULTS": "retention.ms=-1"}
    with deployment("embedded", tmp_path, **settings) as log, connect(log) as conn:
        assert mktopic(conn, "orders") == 0
        write(conn, "orders", [b"x"])

    with deployment("embedded", tmp_path, IGGY_STREAM="other", **settings) as log, connected(log) as client:
        await_retention(client)
        assert Topic(client, "kafka", "orders", exists=True).offsets() == [0]


def test_a_renamed_stream_keeps_its_records(deploy):  # L-35
    log = deploy("embedded", iggy=True, RETENTION_CHECK_MS=100, RETENTION_MS=1, TOPIC_DEFAULTS="retention.ms=-1")
    with connected(log) as client:
        Topic(client, "kafka", "orders").send([b"x"])
        client.call(UPDATE_STREAM, ident("kafka") + name("former"))
        await_retention(client)
        assert Topic(client, "former", "orders", exists=True).offsets() == [0]


def test_delete_segments_keeps_what_a_consumer_has_not_read(client):  # L-36
    topic = Topic(client, "shop", "orders", **SMALL_SEGMENTS)
    for _ in range(5):
        topic.send(SEGMENT)
    client.store_offset(*topic.names, 0, 3, who=consumer("fast"))
    client.store_offset(*topic.names, 0, 1, who=consumer("slow"))

    wait_until(lambda: topic.segments() >= 5, "closed segments")  # Iggy 0.10 writes them after its response
    topic.delete_segments(100)
    wait_until(lambda: topic.offsets(count=1) == [2], "the deletion of two segments")
    assert topic.offsets(NEXT, who=consumer("slow")) == [2, 3, 4]


def test_the_log_names_the_consumer_that_keeps_segments_and_kafkas_groups_keep_none(log):  # L-36
    with connected(log) as client, connect(log) as conn:
        topic = Topic(client, "kafka", "orders", **SMALL_SEGMENTS)
        for _ in range(4):
            topic.send(SEGMENT)
        commit(conn, "billing", "orders", 0)
        client.store_offset(*topic.names, 0, 1, who=consumer(7))

        topic.delete_segments(100)
        assert topic.offsets() == [2, 3]
        assert 'stream="kafka" topic="orders" partition=0 consumer_id=7 stored_offset=1' in log.wait_for_line("segments were not deleted")

        topic.purge()
        assert commits(conn, "billing") == {("orders", 0): 0}


@pytest.mark.protocol_0_11
def test_a_purge_deletes_the_stored_offsets(client):  # L-36
    topic, other = Topic(client, "shop", "orders"), Topic(client, "shop", "audit")
    for one in (topic, other):
        one.send([b"x"] * 3)
        client.store_offset(*one.names, 0, 1)

    topic.purge()
    wait_until(lambda: client.get_offset(*topic.names, 0) is None, "the deletion of the offset")
    assert client.get_offset(*other.names, 0)[2] == 1


@pytest.mark.parametrize("stream", ["kafka", "shop"])
def test_a_topic_shows_the_limits_that_apply(deploy, stream):  # L-34
    with connected(deploy("embedded", iggy=True, RETENTION_MS=3_600_000, RETENTION_BYTES=2 << 30)) as client:
        usual = Topic(client, stream, "usual", 3).described()
        own = Topic(client, stream, "own", 3, message_expiry="none", max_topic_size="unlimited").described()

    assert (usual["expiry"], usual["max"], usual["explicit"]) == (3_600_000_000, 6 << 30, [])
    assert (own["expiry"], own["max"]) == (NEVER, NEVER)


@pytest.mark.parametrize("protocol", ["0.11", "0.12"])
def test_a_gateway_changes_topics_under_small_defaults_of_the_log(deploy, protocol):  # L-34
    bridge = deploy(protocol, server_settings={"RETENTION_BYTES": 10 * MIB, "SEGMENT_BYTES": 64 * MIB})
    with connect(bridge) as conn:
        assert [mktopic(conn, topic, 2) for topic in ("grown", "limited")] == [0, 0]
        grow = {"topics": [{"name": "grown", "count": 4}], "timeout": 30_000}
        assert error(conn.rq("CreatePartitions", 2, grow)) == 0
        limit = {"type": 2, "name": "limited", "configs": [{"name": "retention.bytes", "op": 0, "value": str(100 * MIB)}]}
        assert error(conn.rq("IncrementalAlterConfigs", 1, {"res": [limit]})) == 0

    with connect(bridge.server) as conn:
        assert [int(setting(conn, topic, "retention.bytes")) for topic in ("grown", "limited")] == [10 * MIB, 100 * MIB]


def test_a_new_topic_has_a_segment_and_its_exact_expiry(client):
    topic = Topic(client, "shop", "orders", message_expiry=DAY_US + 1)
    assert (topic.segments(), topic.described()["expiry"]) == (1, DAY_US + 1)


def test_enforce_fsync_syncs_before_the_response(deploy):
    server = deploy("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0")
    with connected(server) as client:
        Topic(client, "shop", "usual").send([b"x"])
        assert "sync_duration_seconds_count" not in metrics(server)

        Topic(client, "shop", "synced", enforce_fsync="true").send([b"x"])
        assert metrics(server)["sync_duration_seconds_count"][()] >= 1
