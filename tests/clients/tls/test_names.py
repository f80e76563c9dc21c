"""Certificates that name the users of their clients, and Java clients that log in again."""

import os
import re
import subprocess

import pytest
from authority import files_of
from clients import CLIENTS, Trust
from kwire import Conn
from server import ROOT_PASSWORD, ROOT_USER, TESTS, Server, page, wait_until

RULES = r"RULE:^CN=([^,]+),O=Shop$/$1/L"


@pytest.fixture(scope="module", name="named")
def start_named(authority):
    """Asks for certificates, which name its users."""
    settings = files_of(authority.issue(), authority.ca) | {"TLS_CLIENT_AUTH": "requested", "TLS_PRINCIPAL_MAPPING_RULES": RULES}
    with Server(INSTANCE_ID=1, ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD, **settings) as server:
        yield server


def connect(server, trust):
    conn = Conn(server.bootstrap, timeout=60)
    conn.s = trust.context().wrap_socket(conn.s, server_hostname="localhost")
    return conn


@pytest.mark.parametrize("name", ["librdkafka", "java"])
def test_a_certificate_is_a_login(name, named, authority):
    own = authority.issue(subject=f"/O=Shop/CN={ROOT_USER.upper()}")
    client = CLIENTS[name](named.bootstrap, Trust(authority.ca, own), f"named-{name}")
    client.send(["hello"])
    assert client.receive(1) == ["hello"]


@pytest.mark.parametrize("subject, reason", [("/O=Shop/CN=nobody", "there is no active user"), ("/O=Other/CN=iggy", "no rule of")])
def test_a_certificate_of_nobody_is_refused_with_a_line(subject, reason, named, authority):
    trust = Trust(authority.ca, authority.issue(subject=subject))

    def is_refused_with_a_line():
        assert connect(named, trust).s.recv(1) == b""
        return re.search(rf'refused the certificate of a Kafka client.*subject=.*{subject[-4:]}.*reason="{reason}', named.log())

    wait_until(is_refused_with_a_line)  # there is at most one line a second


def test_a_client_without_a_certificate_has_no_permissions(named, authority):
    conn = connect(named, Trust(authority.ca))
    assert conn.rq("ApiVersions", 3, {"name": "tests", "ver": "1"})["err"] == 0
    topics = conn.rq("Metadata", 9, {"topics": [{"name": "t"}], "auto": True})["topics"]
    assert [topic["err"] for topic in topics] == [29]  # TOPIC_AUTHORIZATION_FAILED
    assert conn.rq("Metadata", 9, {"topics": None})["topics"] == []


def test_acls_hold_for_the_user_and_the_host_of_a_certificate(named, authority):
    admin = connect(named, Trust(authority.ca, authority.issue(subject=f"/O=Shop/CN={ROOT_USER}")))
    user = {"name": "till", "mech": 1, "iter": 4096, "salt": b"salt", "salted": b"p" * 32}
    assert admin.rq("AlterUserScramCredentials", 0, {"upsertions": [user]})["results"][0]["err"] == 0
    hosts = {"near": "127.0.0.1", "far": "127.0.0.2"}
    admin.rq("CreateAcls", 3, {"acls": [{"type": 2, "name": topic, "principal": "User:till", "host": host, "op": 3} for topic, host in hosts.items()]})

    till = connect(named, Trust(authority.ca, authority.issue(subject="/O=Shop/CN=till")))
    topics = till.rq("Metadata", 9, {"topics": [{"name": topic} for topic in hosts]})["topics"]
    assert {topic["name"]: topic["err"] for topic in topics} == {"near": 3, "far": 29}


def test_java_logs_in_again_before_its_login_expires(authority, tmp_path):
    """KIP-368, by SASL_SSL."""
    settings = files_of(authority.issue()) | {"SASL_ENABLED": "true", "SASL_MAX_REAUTH_SECS": 1, "HTTP_ADDR": "127.0.0.1:0"}
    login = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{ROOT_USER}" password="{ROOT_PASSWORD}";'
    client = Trust(authority.ca).java() | {"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "sasl.jaas.config": login}
    file = tmp_path / "client.properties"
    file.write_text("".join(f"{name}={value}\n" for name, value in client.items()))
    with Server(INSTANCE_ID=1, ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD, **settings) as server:
        command = [f"{TESTS}/peers/kafka-tool.sh", "kafka-console-producer", "--bootstrap-server", server.bootstrap]
        command += ["--command-config", str(file), "--topic", "t"]
        producer = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=dict(os.environ, KLL="WARN"))

        def count(metric):
            return int(re.search(rf"{metric} (\d+)", page(server.http_address, "/metrics")[1])[1])

        def has_logged_in_again():
            producer.stdin.write("value\n")
            producer.stdin.flush()
            return count('logins_total{outcome="accepted"}') > count('connections_accepted_total{listener="kafka"}') + 2

        wait_until(has_logged_in_again)
        _, errors = producer.communicate(timeout=60)
        assert producer.returncode == 0 and "Exception" not in errors, errors
        assert "the login has expired" not in server.log()
