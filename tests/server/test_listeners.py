"""LISTENERS: one server with several addresses. A client stays on the listener through which it came."""
import subprocess

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient

from tests.support.deployment import deployment
from tests.support.metrics import metrics

pytestmark = pytest.mark.build("asan")


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificate")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", "/CN=localhost",
                    "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout", folder / "key", "-out", folder / "cert"], check=True, capture_output=True)
    return folder


@pytest.fixture
def server(certificate):
    with deployment(
        "embedded",
        LISTENERS="PLAINTEXT://127.0.0.1:0,internal:PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
        ADVERTISED_LISTENERS="internal://localhost:0",
        TLS_CERT_FILE=certificate / "cert",
        TLS_KEY_FILE=certificate / "key",
        HTTP_ADDR="127.0.0.1:0",
    ) as running:
        yield running


def test_each_client_learns_the_address_of_its_listener_and_all_share_the_topics(server, certificate):
    port = {name: int(address.split(":")[1]) for name, address in server.listeners().items()}
    assert set(port) == {"PLAINTEXT", "internal", "SSL"}
    tls = {"security.protocol": "ssl", "ssl.ca.location": str(certificate / "cert")}
    for name, host, security in ("PLAINTEXT", "127.0.0.1", {}), ("internal", "localhost", {}), ("SSL", "127.0.0.1", tls):
        settings = {"bootstrap.servers": f"127.0.0.1:{port[name]}", **security}
        [broker] = AdminClient(settings).list_topics(timeout=60).brokers.values()
        assert (broker.host, broker.port) == (host, port[name])
        producer = Producer(settings)
        producer.produce("shared", name.encode())
        assert producer.flush(60) == 0
    consumer = Consumer({"bootstrap.servers": f"127.0.0.1:{port['SSL']}", "group.id": "g", "auto.offset.reset": "earliest", **tls})
    consumer.subscribe(["shared"])
    read = []
    while len(read) < 3:
        message = consumer.poll(60)
        assert message and not message.error()
        read.append(message.value().decode())
    consumer.close()
    assert read == ["PLAINTEXT", "internal", "SSL"]
    assert {dict(labels)["listener"] for labels in metrics(server)["connections_open"]} == {"PLAINTEXT", "internal", "SSL"}
