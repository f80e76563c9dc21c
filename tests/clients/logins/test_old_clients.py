"""Older clients log in with each mechanism, here as on Apache Kafka. kafka-python 2.0 uses SaslHandshake v0."""

import contextlib

import pytest
from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

from tests.clients.logins.test_every_client import write_and_read
from tests.support import clients
from tests.support.deployment import deployment
from tests.support.server import ROOT_PASSWORD, ROOT_USER, free_ports
from tests.support.wait import wait_until

MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
# test_every_client.py tries these on the embedded log.
ALSO_OLD = ("java-3.9", "librdkafka-debian", "sarama-default")
SETTINGS = {"SASL_ENABLED": "true", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
KAFKA_SETTINGS = """listeners=PLAINTEXT://127.0.0.1:{plain},CONTROLLER://127.0.0.1:{controller},LOGIN://{address}
advertised.listeners=PLAINTEXT://127.0.0.1:{plain},LOGIN://{address}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.login.plain.sasl.jaas.config={modules}.plain.PlainLoginModule required user_{user}="{password}";
listener.name.login.scram-sha-256.sasl.jaas.config={modules}.scram.ScramLoginModule required;
listener.name.login.scram-sha-512.sasl.jaas.config={modules}.scram.ScramLoginModule required;"""


@pytest.fixture(scope="module")
def embedded():
    with deployment("embedded", iggy=True, **SETTINGS) as server:
        yield server.bootstrap


@pytest.fixture(scope="module")
def bridge():
    with deployment("0.12", **SETTINGS) as both:
        yield both.bootstrap


def add_scram_user(bootstrap):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for mechanism in ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512:
        change = UserScramCredentialUpsertion(ROOT_USER, ScramCredentialInfo(mechanism, 4096), ROOT_PASSWORD.encode())
        admin.alter_user_scram_credentials([change])[ROOT_USER].result(60)

    def has_both():
        described = admin.describe_user_scram_credentials([ROOT_USER])[ROOT_USER]
        return not described.exception(60) and len(described.result().scram_credential_infos) == 2

    wait_until(has_both, "both credentials on the broker")


@pytest.fixture(scope="module")
def kafka():
    plain = free_ports()
    address = f"127.0.0.1:{free_ports()}"
    login = {"modules": "org.apache.kafka.common.security", "user": ROOT_USER, "password": ROOT_PASSWORD}
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KEXTRA", KAFKA_SETTINGS.format(plain=plain, controller=plain + 1, address=address, **login))
        with deployment("kafka", port=plain) as broker:
            add_scram_user(broker.bootstrap)
            yield address


def mechanisms(server, client):
    """The bridge has no SCRAM. Kafka refuses the SCRAM nonce of librdkafka before 2.6.1, and the embedded log accepts it."""
    return ("PLAIN",) if server == "bridge" or (server, client) == ("kafka", "librdkafka-debian") else MECHANISMS


def cases():
    for server in "embedded", "bridge", "kafka":
        for client in (*clients.OLD_DRIVERS, *(() if server == "embedded" else ALSO_OLD)):
            for mechanism in mechanisms(server, client):
                short = server == "embedded" or (server, client) == ("bridge", "kafka-python-2.0")
                yield pytest.param(server, client, mechanism, marks=[] if short else pytest.mark.release)


@pytest.mark.parametrize(("server", "client", "mechanism"), list(cases()))
def test_an_old_client_logs_in_writes_reads_and_commits(server, client, mechanism, request, monkeypatch, tmp_path):
    address, topic = request.getfixturevalue(server), f"{client}-{mechanism}"
    login = f"sasl.mechanism={mechanism}\nsasl.username={ROOT_USER}\nsasl.password={ROOT_PASSWORD}"
    monkeypatch.setenv("CLIENT_SECURITY", f"security.protocol=SASL_PLAINTEXT\n{login}")
    monkeypatch.setenv("SESSION_MS", "60000")  # on a busy machine a member may be silent for seconds

    with contextlib.closing(clients.start(client, address, tmp_path)) as driver:
        write_and_read(driver, topic)
        if "commit" in driver.can:
            assert driver.committed(f"{topic}-group", topic, 0)[0] == 3
