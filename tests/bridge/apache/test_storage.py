"""How Apache's server keeps records, where our own Iggy listener differs: it can acknowledge from memory,
begins at offset 0 after a purge, deletes only whole segments, and shares a size limit among partitions."""

import contextlib
import struct
import time

import pytest
from confluent_kafka import Consumer

from tests.support.apache import APACHE_NODES, SEGMENTS, version
from tests.support.application import RETRIED
from tests.support.asks import EARLIEST, LATEST, cluster_id, commit, commits, offset_at, setting, try_commit, write
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, batches, fetch, fetch_all, list_offset, mktopic, perr, produce
from tests.support.losses import FIRST
from tests.support.metrics import metrics
from tests.support.permissions import Root
from tests.support.sdk import Client
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import ident, name as iggy_name, tlv

pytestmark = pytest.mark.apache

SECONDS = 90
MIB = 1 << 20
SMALL_SEGMENTS = {"segment.bytes": str(MIB)}
OFFSET_OUT_OF_RANGE, COORDINATOR_LOAD_IN_PROGRESS, INVALID_TOPIC, INVALID_REPLICATION_FACTOR = 1, 14, 17, 38
SETTINGS = {"HTTP_ADDR": "127.0.0.1:0", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}


@pytest.fixture(scope="module", params=APACHE_NODES)
def bridge(request, tmp_path_factory):
    folder = str(tmp_path_factory.mktemp(request.param))
    with deployment(request.param, folder, server_settings={"cleaner": "1 s"}, **SETTINGS) as running:
        yield running


def connect(bridge):
    return Conn(bridge.bootstrap, timeout=SECONDS)


def numbered(label, count):
    return [f"{label} {number}".encode() for number in range(count)]


def warnings(bridge, text):
    return [line for line in bridge.gateway.log().splitlines() if " warn " in line and text in line]


# ---- a node that is killed ----


def test_persisted_records_commits_and_the_cluster_id_outlive_a_kill(tmp_path):
    with deployment("apache", tmp_path, TOPIC_DURABILITY="persisted") as bridge:
        conn, values = connect(bridge), numbered("kept", 20)
        known_id = cluster_id(conn)
        assert mktopic(conn, "kept") == 0
        for value in values:
            write(conn, "kept", [value])
        commit(conn, "g", "kept", 7)

        bridge.server.kill()
        bridge.gateway.kill()
        bridge.server.start()
        bridge.gateway.start()

        conn = connect(bridge)
        assert [record.val for record in fetch_all(conn, "kept")] == values
        assert commits(conn, "g") == {("kept", 0): 7}
        assert cluster_id(conn) == known_id


def test_the_cluster_id_outlives_a_kill_with_default_settings(tmp_path):
    with deployment("apache", tmp_path) as bridge:
        known_id = cluster_id(connect(bridge))
        bridge.server.kill()
        bridge.gateway.kill()
        bridge.server.start()
        bridge.gateway.start()
        assert cluster_id(connect(bridge)) == known_id


# ---- a commit beyond the end ----


def group_starts_again(bridge, topic, first_offsets=(0,)):
    """The group has committed 500, and the partition has lost its records. The group reads all new ones: after a
    reset if they begin at offset 0, and otherwise without one."""
    conn, values, found = connect(bridge), numbered("new", 100), []
    first = write(conn, topic, values)
    assert first in first_offsets
    reset = "earliest" if first == 0 else "error"
    settings = {"bootstrap.servers": bridge.bootstrap, "group.id": topic, "auto.offset.reset": reset}

    with contextlib.closing(Consumer(settings)) as consumer:

        def has_all():
            found.extend(message.value() for message in consumer.consume(100, 0.5))
            return len(found) >= len(values)

        consumer.subscribe([topic])
        wait_until(has_all, "the group reads the new records", SECONDS)

    assert found == values
    if first == 0:
        assert warnings(bridge, f'topic="{topic}" partition=0'), bridge.gateway.log()
        assert metrics(bridge.gateway)["fetches_beyond_end_total"][("topic", topic), ("partition", "0")] > 0


@pytest.mark.protocol_0_11
def test_a_group_starts_again_after_a_purge(bridge):
    conn = connect(bridge)
    assert mktopic(conn, "purged", rf=-1) == 0
    write(conn, "purged", numbered("old", 500))
    commit(conn, "purged", "purged", 500)

    with contextlib.closing(Client("python-0.11", bridge.server.iggy_address)) as iggy:
        iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
        topic = {"stream": "kafka", "topic": "purged"}
        iggy.purge_topic(**topic)
        wait_until(lambda: not iggy.poll(**topic, partition=0, consumer="c", how="first", count=1), "the purge", seconds=10)

    group_starts_again(bridge, "purged")


def test_a_group_starts_again_after_a_kill_has_lost_records(tmp_path):
    with deployment("apache", tmp_path, TOPIC_DURABILITY="buffered", **SETTINGS) as bridge:
        conn = connect(bridge)
        assert mktopic(conn, "lost") == 0
        write(conn, "lost", numbered("old", 500))
        bridge.server.kill()
        bridge.server.start()

        def committed():  # until the gateway has connected again, it asks the client to try again
            error = try_commit(conn, "lost", "lost", 500)["err"]
            assert error in (0, COORDINATOR_LOAD_IN_PROGRESS)
            return error == 0

        wait_until(committed, "the commit", SECONDS)
        group_starts_again(bridge, "lost", (0, FIRST))  # since 0.9.0, Iggy continues behind its reserved offsets


# ---- copies ----


def test_a_topic_can_have_as_many_copies_as_there_are_nodes(bridge):
    def create(name, factor, in_sync):
        configs = [{"name": "min.insync.replicas", "value": str(in_sync)}]
        topic = {"name": name, "n": 1, "rf": factor, "configs": configs}
        return conn.rq("CreateTopics", 5, {"topics": [topic]})["topics"][0]["err"]

    conn, nodes = connect(bridge), len(bridge.server.nodes)
    assert create("too-many", nodes + 1, 1) == INVALID_REPLICATION_FACTOR
    assert create("copies", nodes, nodes // 2 + 1) == 0
    assert write(conn, "copies", [b"v"]) == 0


# ---- retention ----


def fill(conn, topic, settings, count=24):
    """A new topic with records of 256 KiB, four in a segment."""
    assert mktopic(conn, topic, 1, SMALL_SEGMENTS | settings, rf=-1) == 0
    for _ in range(count):
        write(conn, topic, [bytes(MIB // 4)])


def wait_for_deletion(conn, topic):
    """Of all segments but the last. While Iggy deletes, the answer may be an error that clients retry."""
    wait_until(lambda: list_offset(conn, topic, 0, EARLIEST)["off"] >= 20, f"{topic} expires", SECONDS)


def fetch_deleted(conn, topic, offset):
    """(error, offsets) of the first response that lacks this record. Each node deletes its copy at its own time."""

    def result():
        part = perr(fetch(conn, [(topic, 0, offset)], wait=5000))
        offsets = [one.off for found in batches(part["rec"] or b"") for one in found["recs"]]
        return part["err"] not in RETRIED and offset not in offsets and (part["err"], offsets)

    return wait_until(result, f"no copy has offset {offset}", SECONDS, pause=0.5)


def test_records_expire_in_segments_of_the_size_that_the_client_chose(bridge):
    conn = connect(bridge)
    fill(conn, "expiring", {"retention.ms": "3000"})
    assert setting(conn, "expiring", "segment.bytes") == str(MIB)

    wait_for_deletion(conn, "expiring")
    assert offset_at(conn, "expiring", LATEST) == 24
    assert write(conn, "expiring", [b"next"]) == 24

    # Where Iggy can reserve offsets, a consumer at offset 0 gets the first record (D2-23).
    wait_until(lambda: list_offset(conn, "expiring", 0, EARLIEST)["off"] == 24, "the last full segment expires", SECONDS)
    can_reserve = len(bridge.server.nodes) == 1 and version().generation == "0.11"
    assert fetch_deleted(conn, "expiring", 0) == ((0, [24]) if can_reserve else (OFFSET_OUT_OF_RANGE, []))
    assert fetch_deleted(conn, "expiring", 10) == (OFFSET_OUT_OF_RANGE, [])


def test_the_expiry_that_apaches_gateway_stores_for_retention_0_reads_back(bridge):
    conn = connect(bridge)
    assert mktopic(conn, "creates-the-stream", rf=-1) == 0
    microsecond = tlv([((2, b"message_expiry"), (12, struct.pack("<Q", 1)))])
    with contextlib.closing(Root(bridge.server.iggy_address).client) as iggy:
        iggy.call(132, ident("kafka") + struct.pack("<I", 1) + iggy_name("brief") + microsecond)  # create_topic

    assert setting(conn, "brief", "retention.ms") == "0"


def test_more_partitions_delete_no_record(bridge):
    """Iggy keeps about 64 MiB of a partition whatever the limit is, so the topic needs more."""
    conn, limit = connect(bridge), str(200 * MIB)
    fill(conn, "growing", {"retention.bytes": limit}, 400)
    answer = conn.rq("CreatePartitions", 1, {"topics": [{"name": "growing", "count": 8}], "timeout": 30000})
    assert answer["topics"][0]["err"] == 0, answer

    # Each topic that expires shows a run of Iggy's cleaner, so one whole run lies between the two.
    for witness in ("witness-1", "witness-2"):
        fill(conn, witness, {"retention.ms": "1000"})
        wait_for_deletion(conn, witness)

    assert [record.off for record in fetch_all(conn, "growing", t=SECONDS)] == list(range(400))
    assert setting(conn, "growing", "retention.bytes") == limit


# ---- times ----


@pytest.mark.parametrize("ahead_ms", [2000, 3_600_000, 0, -2000, -3_600_000])
def test_a_search_by_time_uses_the_producer_s_clock(bridge, ahead_ms):
    conn, topic, times = connect(bridge), f"clock{ahead_ms}", []
    assert mktopic(conn, topic, rf=-1) == 0
    for _ in range(30):
        times.append(time.time_ns() // 1_000_000 + ahead_ms)
        write(conn, topic, [b"v"], ts=times[-1])
        time.sleep(0.1)  # Iggy's own times must spread over more than the smaller differences

    assert [offset_at(conn, topic, time_ms) for time_ms in times] == list(range(30))
    assert offset_at(conn, topic, times[-1] + 1) == -1


# ---- the topic with the commits ----


def test_clients_can_neither_write_nor_delete_the_topic_of_commits(bridge):
    conn, name, group = connect(bridge), "__kafka_offsets", "readers".ljust(250, "-")  # too long for Iggy's own offsets
    assert mktopic(conn, "read", rf=-1) == 0
    commit(conn, group, "read", 0)

    (topic,) = conn.rq("Metadata", 12, {"topics": [{"name": name}]})["topics"]
    assert (topic["err"], topic["internal"]) == (0, True)
    assert perr(produce(conn, [(name, 0, batch())]))["err"] == INVALID_TOPIC
    assert conn.rq("DeleteTopics", 3, {"names": [name]})["topics"][0]["err"] == INVALID_TOPIC

    assert bridge.gateway.stop() == 0
    bridge.gateway.start()
    assert commits(connect(bridge), group) == {("read", 0): 0}


# ---- a corrupt batch ----


def test_a_flipped_bit_stops_reads_and_searches_with_a_warning(deploy):
    bridge = deploy("apache", **SETTINGS)
    conn, first_ms = connect(bridge), int(time.time() * 1000)
    assert mktopic(conn, "flipped") == 0
    for number, value in enumerate(numbered("flipped", 10)):
        write(conn, "flipped", [value], ts=first_ms + number)

    # After their restarts, neither program has the batch in memory.
    assert bridge.gateway.stop() == 0
    bridge.server.stop()
    bridge.server.start()
    conn = connect(bridge.gateway.start())
    wait_until(lambda: list_offset(conn, "flipped", 0, first_ms + 8)["off"] == 8, "the loaded partition", SECONDS)

    (segment,) = (one for one in bridge.server.folder.glob(f"data-0/{SEGMENTS}") if b"flipped 5" in one.read_bytes())
    with segment.open("r+b") as file:
        file.seek(file.read().index(b"flipped 5"))
        file.write(b"F")

    def is_logged():
        assert perr(fetch(conn, [("flipped", 0, 5)], wait=500))["err"] not in (0, OFFSET_OUT_OF_RANGE)
        return warnings(bridge, "Iggy does not return stored messages")

    assert list_offset(conn, "flipped", 0, first_ms + 8)["err"] != 0
    assert 'topic="flipped" partition=0 offset=5' in wait_until(is_logged, "the warning", SECONDS)[0]
