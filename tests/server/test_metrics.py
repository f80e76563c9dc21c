"""/metrics: Prometheus can read it, and its numbers are what clients have done and see."""
import pathlib
import socket
import ssl
import struct
import subprocess
import time

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch, mktopic, perr, produce
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

@pytest.fixture
def server():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", iggy=True) as running:
        yield running


def test_requests_errors_and_connections_are_counted(server):
    conn = Conn(server.bootstrap)
    mktopic(conn, "letters", 2)
    for _ in range(3):
        produce(conn, [("letters", 0, batch([(b"k", b"v")]))])
    fetch(conn, [("letters", 0, 0), ("letters", 5, 0), ("letters", 6, 0)])
    found = metrics(server)
    requests = {dict(labels)["api"]: count for labels, count in found["requests_total"].items()}
    assert (requests["produce"], requests["fetch"]) == (3, 1)
    assert found["request_duration_seconds_count"][(("api", "produce"),)] == 3
    assert found["response_errors_total"] == {(("api", "fetch"), ("code", "3"), ("error", "UNKNOWN_TOPIC_OR_PARTITION")): 2}
    assert found["connections_open"] == {(("listener", "kafka"),): 1, (("listener", "iggy"),): 0}
    assert found["requests_in_flight"][()] == 0
    assert found["ready"][()] == 1
    assert found["process_resident_memory_bytes"][()] > 0


def test_the_duration_of_a_fetch_does_not_include_its_wait(server):
    conn = Conn(server.bootstrap, timeout=60)
    mktopic(conn, "letters")
    part = {"p": 0, "off": 0, "max": 1 << 20}
    began = time.monotonic()
    answer = conn.rq("Fetch", 11, {"wait": 3000, "min": 1, "max": 1 << 20, "topics": [{"name": "letters", "parts": [part]}]})
    took = time.monotonic() - began
    assert perr(answer)["err"] == 0
    assert metrics(server)["request_duration_seconds_sum"][(("api", "fetch"),)] < took - 1


def test_closed_connections_are_counted_by_cause():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", IDLE_TIMEOUT_SECS=1, READ_TIMEOUT_SECS=1) as server:
        def closed_with(sent):
            """Sends these bytes, and waits until the server closes."""
            with socket.create_connection(("127.0.0.1", server.port)) as client:
                client.sendall(sent)
                while client.recv(4096):
                    pass

        Conn(server.bootstrap).close()
        closed_with(b"")
        closed_with(struct.pack(">ih", 100, 18))
        closed_with(struct.pack(">i", -5))
        closed_with(struct.pack(">ihhih", 10, 999, 0, 7, -1))
        wait_until(lambda: metrics(server)["connections_open"][(("listener", "kafka"),)] == 0)
        closed = {labels[1][1]: count for labels, count in metrics(server)["connections_closed_total"].items() if count}
    assert closed == {"client_closed": 1, "idle_timeout": 1, "read_timeout": 1, "frame_refused": 1, "request_refused": 1}


def test_topics_and_groups_are_what_clients_see(server):
    admin = Conn(server.bootstrap)
    partitions = {"letters": 3, "parcels": 1, "other": 1}
    for topic, count in partitions.items():
        mktopic(admin, topic, count)
    producer = Producer({"bootstrap.servers": server.bootstrap})
    for number in range(1000):
        producer.produce("letters", f"letter {number}", partition=number % 3)
        if number < 10:
            producer.produce("parcels", f"parcel {number}")
            producer.produce("other", b"x")
    assert producer.flush(60) == 0

    settings = {"bootstrap.servers": server.bootstrap, "group.id": "readers", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    members = [Consumer(settings) for _ in range(2)]
    for member in members:
        member.subscribe(["letters"])
    wait_until(lambda: [member.poll(0.1) for member in members] and all(member.assignment() for member in members))
    places = [TopicPartition("letters", partition, 100 + partition) for partition in range(3)] + [TopicPartition("parcels", 0, 10)]
    members[0].commit(offsets=places, asynchronous=False)

    ends = {(topic, partition): members[0].get_watermark_offsets(TopicPartition(topic, partition))[1]
            for topic, count in partitions.items() for partition in range(count)}
    lag = dict.fromkeys(("letters", "parcels"), 0)
    for place in members[1].committed(places):
        lag[place.topic] += ends[place.topic, place.partition] - place.offset
    found = metrics(server)
    topics = {name: {labels[0][1]: value for labels, value in found[name].items()} for name in found if name.startswith("topic_")}
    assert topics["topic_partitions"] == partitions
    assert topics["topic_records_written_total"] == {topic: sum(end for (name, _), end in ends.items() if name == topic) for topic in partitions}
    assert all(topics["topic_size_bytes"][topic] >= topics["topic_written_bytes_total"][topic] > 0 for topic in partitions)
    assert found["group_members"] == {(("group", "readers"),): len(members)}
    assert found["groups"][(("state", "Stable"),)] == 1
    assert found["offset_commits_total"][()] == len(places)
    assert found["group_rebalances_total"][(("group", "readers"),)] >= 1
    assert found["group_lag_records"] == {(("group", "readers"), ("topic", topic)): records for topic, records in lag.items()}
    assert lag["letters"] == 1000 - 303
    assert 0 < found["disk_free_bytes"][()] <= found["disk_size_bytes"][()]
    for member in members:
        member.close()


def test_names_that_cannot_be_labels_are_summed(server):
    admin = Conn(server.bootstrap)
    for number in range(1002):  # each needs a sync, so one request for all could time out
        assert mktopic(admin, f"t{number:04}", 1) == 0
    produce(admin, [("t1000", 0, batch([(b"k", b"v")])), ("t1001", 0, batch([(b"k", b"v")]))])
    written = metrics(server)["topic_records_written_total"]
    assert len(written) == 1001
    assert written[(("topic", "other"),)] == 2


def test_each_rebalance_of_a_group_is_counted(server):
    def rebalances():
        return metrics(server)["group_rebalances_total"].get((("group", "readers"),), 0)

    mktopic(Conn(server.bootstrap), "letters", 2)
    settings = {"bootstrap.servers": server.bootstrap, "group.id": "readers"}
    members, before = [], 0
    for _ in range(2):
        members.append(Consumer(settings))
        members[-1].subscribe(["letters"])
        wait_until(lambda: [member.poll(0.1) for member in members] and all(len(member.assignment()) == 2 // len(members) for member in members))
        wait_until(lambda: rebalances() > before)  # they are kept for 5 s
        before = rebalances()
    for member in members:
        member.close()


def test_offsets_of_partitions_are_a_detail(server):
    conn = Conn(server.bootstrap)
    mktopic(conn, "letters", 2)
    for _ in range(3):
        produce(conn, [("letters", 1, batch([(b"k", b"v")]))])
    conn.rq("DeleteRecords", 1, {"topics": [{"name": "letters", "parts": [{"p": 1, "off": 2}]}], "timeout": 5000})
    assert "partition_end_offset" not in metrics(server)
    found = metrics(server, "?detail=partitions")
    places = [(("topic", "letters"), ("partition", partition)) for partition in "01"]
    assert found["partition_start_offset"] == dict(zip(places, (0, 2)))
    assert found["partition_end_offset"] == dict(zip(places, (0, 3)))


def test_reads_syncs_and_segments_are_counted(server):
    conn = Conn(server.bootstrap)
    mktopic(conn, "letters")
    produce(conn, [("letters", 0, batch([(b"k", b"v" * 1000)]))], acks=1)
    assert "sync_duration_seconds_count" not in metrics(server)
    produce(conn, [("letters", 0, batch([(b"k", b"v" * 1000)]))])
    fetch(conn, [("letters", 0, 2)], wait=1)
    read = len(perr(fetch(conn, [("letters", 0, 0)]))["rec"])
    server.stop()  # so that no metrics are kept from before the reads
    server.start()
    conn = Conn(server.bootstrap)
    fetch(conn, [("letters", 0, 2)], wait=1)
    assert len(perr(fetch(conn, [("letters", 0, 0)]))["rec"]) == read > 2000
    produce(conn, [("letters", 0, batch([(b"k", b"v")]))])
    found = metrics(server)
    assert found["topic_read_bytes_total"][(("topic", "letters"),)] == read
    assert found["sync_duration_seconds_count"][()] >= 1
    assert found["segments"][()] == 1


def records_on_disk(server):
    return sum(path.stat().st_size for path in pathlib.Path(server.data).rglob("*.log"))


def test_what_retention_deletes_is_counted():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", SEGMENT_BYTES="1MiB") as server:
        conn = Conn(server.bootstrap)
        mktopic(conn, "letters")
        for _ in range(4):
            produce(conn, [("letters", 0, batch([(b"k", b"v" * 700_000)]))])
        before = records_on_disk(server)
        found = metrics(server)
        assert (found["segments"][()], found["retention_deleted_bytes_total"][()]) == (4, 0)
        server.stop()
        server.settings["RETENTION_BYTES"] = "1MiB"
        server.start()  # which applies the retention
        wait_until(lambda: 0 < metrics(server)["retention_deleted_bytes_total"][()] == before - records_on_disk(server))


def test_reads_of_damaged_records_are_counted():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0") as server:
        conn = Conn(server.bootstrap)
        mktopic(conn, "letters")
        produce(conn, [("letters", 0, batch([(b"k", b"v" * 1000)]))])
        server.stop()
        (log,) = pathlib.Path(server.data).rglob("*.log")
        data = bytearray(log.read_bytes())
        data[500] ^= 1
        log.write_bytes(data)
        server.start()
        before = metrics(server)["damaged_reads_total"][()]
        assert perr(fetch(Conn(server.bootstrap), [("letters", 0, 0)]))["err"] != 0
        assert metrics(server)["damaged_reads_total"][()] > before


def test_requests_that_wait_for_memory_are_counted():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", MEMORY_BUDGET="24MiB") as server:
        paused = (("listener", "kafka"),)
        assert metrics(server)["reads_paused_total"][paused] == 0
        halves = [Conn(server.bootstrap, timeout=6) for _ in range(10)]  # a send ends although it is not read
        for conn in halves:
            conn.raw(struct.pack(">i", 4_000_000) + bytes(2_000_000))
        wait_until(lambda: metrics(server)["reads_paused_total"][paused] > 0)
        for conn in halves:
            conn.close()


def test_the_end_of_the_certificate_is_a_metric(tmp_path):
    cert, key = str(tmp_path / "cert.pem"), str(tmp_path / "key.pem")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30", "-subj", "/CN=localhost",
                    "-keyout", key, "-out", cert], check=True, capture_output=True)
    end = subprocess.run(["openssl", "x509", "-noout", "-enddate", "-in", cert], check=True, capture_output=True, text=True).stdout.strip().split("=")[1]
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0", TLS_CERT_FILE=cert, TLS_KEY_FILE=key) as server:
        assert metrics(server)["tls_certificate_expiry_timestamp_seconds"][()] == ssl.cert_time_to_seconds(end)
