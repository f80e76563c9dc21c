"""The broker works with the most unusual values that Kafka accepts (A-75)."""

import json
import re

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient

from tests.support.command_line import run
from tests.support.server import Server, page
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

TEXT = 'zürich/0 "a" \\ <b>\n%s=='
INT, LONG = 2**31 - 1, 2**63 - 1
LOW = {
    "GROUP_MIN_SESSION_TIMEOUT_MS": 0,
    "IDLE_TIMEOUT_SECS": "-1ms",
    "RETENTION_BYTES": -LONG - 1,
    "RETENTION_CHECK_MS": 1,
    "RETENTION_MS": "-2h",
    "SEGMENT_MS": 1,
    "TOPIC_DEFAULTS": "log.retention.ms=-2,log.cleaner.min.cleanable.ratio=0.1d",
    "NODE_ID": 0,
    "CLUSTER_ID": TEXT,
    "BROKER_RACK": TEXT,
}
HIGH = {
    **dict.fromkeys(["GROUP_MAX_SESSION_TIMEOUT_MS", "MAX_CONNECTIONS", "MAX_CONNECTIONS_PER_IP", "MAX_FRAME_SIZE"], INT),
    **dict.fromkeys(["NODE_ID", "OFFSETS_RETENTION_MINUTES", "SEGMENT_BYTES"], INT),
    **dict.fromkeys(["RETENTION_BYTES", "RETENTION_CHECK_MS", "RETENTION_MS", "SEGMENT_MS"], LONG),
    "IDLE_TIMEOUT_SECS": f"{LONG}ms",
    "TOPIC_DEFAULTS": f"message.max.bytes={INT},log.message.timestamp.after.max.ms={LONG}",
    "CLUSTER_ID": "c" * 32767,
    "BROKER_RACK": "r" * 32767,
}


@pytest.mark.parametrize("settings", [LOW, HIGH], ids=["low", "high"])
@pytest.mark.parametrize(("kind", "gateways"), [("embedded", None), ("node", 2)])
def test_a_group_reads_what_was_written(deploy, kind, gateways, settings):
    settings = {name: value for name, value in settings.items() if name != "NODE_ID" or not gateways}
    client = {"bootstrap.servers": deploy(kind, gateways=gateways, GROUP_INITIAL_REBALANCE_DELAY_MS=-1, **settings).bootstrap}
    admin = AdminClient(client)
    cluster = admin.describe_cluster(request_timeout=60).result()
    assert (cluster.cluster_id, cluster.nodes[0].rack) == (settings["CLUSTER_ID"], settings["BROKER_RACK"])

    producer = Producer(client)
    producer.produce("orders", b"one")
    assert producer.flush(60) == 0

    consumer = Consumer(client | {"group.id": "billing", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe(["orders"])
        (record,) = wait_until(lambda: consumer.consume(1, 0.1), "the record")
        assert record.value() == b"one"
        assert consumer.commit(asynchronous=False)[0].offset == 1
    finally:
        consumer.close()


def test_free_text_is_escaped_in_the_log_the_metrics_and_the_console():
    listeners = 'in."side":PLAINTEXT://[127.0.0.1]:0'
    with Server(CLUSTER_ID=TEXT, LISTENERS=listeners, HTTP_ADDR="127.0.0.1:0", LOG_FORMAT="json") as server:
        assert json.loads(server.wait_for_line('"cluster_id"'))["cluster_id"] == TEXT

        wait_until(lambda: page(server.http_address, "/ready")[0] == 200, "readiness")
        assert r'{listener="in.\"side\""}' in page(server.http_address, "/metrics")[1]
        assert json.loads(page(server.http_address, "/api/v1/overview")[1])["cluster_id"] == TEXT


def test_an_empty_cluster_id_or_rack_is_unset(deploy):
    admin = AdminClient({"bootstrap.servers": deploy("embedded", CLUSTER_ID="", BROKER_RACK=" ").bootstrap})
    cluster = admin.describe_cluster(request_timeout=60).result()
    assert (len(cluster.cluster_id), cluster.nodes[0].rack) == (22, None)


@pytest.mark.parametrize(
    ("name", "value", "used"),
    [
        ("DEFAULT_PARTITIONS", "5000", 1000),
        ("GROUP_MIN_SESSION_TIMEOUT_MS", "0", 1),
        ("IDLE_TIMEOUT_SECS", "1500ms", 2),
        ("RETENTION_CHECK_MS", "300000", 60000),
        ("SASL_MAX_REAUTH_SECS", "1ms", 1),
        ("SASL_MAX_REAUTH_SECS", "-1ms", 0),
    ],
)
def test_a_limited_number_has_a_warning(tmp_path, name, value, used):
    result = run("--check-config", cwd=tmp_path, LISTENERS="SASL_PLAINTEXT://127.0.0.1:0", **{name: value})
    assert result.returncode == 0
    assert re.search(rf"IGGY_KAFKA_{name}={value} is valid on Kafka, but this broker uses {used}\b", result.stderr)
