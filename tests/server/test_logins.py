"""Logins of Kafka clients (SASL), with a raw client and librdkafka. The server is the embedded log without an Iggy listener."""
import re
import subprocess

import pytest
from confluent_kafka import Producer

from tests.support.deployment import deployment
from tests.support.kwire import Conn
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.wait import wait_until

pytestmark = [pytest.mark.main, pytest.mark.build("asan")]

CLOSED_AT_ONCE = ""


def with_logins(**settings):
    return deployment("embedded", SASL_ENABLED="true", ROOT_USERNAME=ROOT_USER, ROOT_PASSWORD=ROOT_PASSWORD, HTTP_ADDR="127.0.0.1:0", **settings)


@pytest.fixture(scope="module", name="server")
def start_server():
    """For tests without wrong passwords, because those block their address for a while."""
    with with_logins() as server:
        yield server


def command(server, password, mechanism="PLAIN"):
    sasl = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": ROOT_USER, "sasl.password": password}
    return ["kcat", "-b", server.bootstrap, *(word for key, value in sasl.items() for word in ("-X", f"{key}={value}"))]


def kcat(server, *options, text=None, mechanism="PLAIN"):
    return subprocess.run([*command(server, ROOT_PASSWORD, mechanism), *options], input=text, capture_output=True, text=True, timeout=60, check=False)


def log_in(server, password, version=2):
    conn = Conn(server.bootstrap, timeout=30)
    assert conn.rq("SaslHandshake", 1, {"mech": "PLAIN"}) == {"err": 0, "mechs": ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]}
    return conn, conn.rq("SaslAuthenticate", version, {"data": f"\0{ROOT_USER}\0{password}".encode()})


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_librdkafka_logs_in_writes_and_reads(server, mechanism):
    written = kcat(server, "-P", "-t", mechanism, text="hello\n", mechanism=mechanism)
    assert written.returncode == 0, written.stderr
    read = kcat(server, "-C", "-t", mechanism, "-o", "beginning", "-e", mechanism=mechanism)
    assert read.stdout == "hello\n", read.stderr


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256"])
def test_a_wrong_password_is_reported_as_one(mechanism):
    with with_logins() as own, subprocess.Popen([*command(own, "wrong", mechanism), "-C", "-t", "t"], stderr=subprocess.PIPE, text=True) as client:
        while "Authentication failed: Invalid username or password" not in (line := client.stderr.readline()):
            assert line, "kcat has ended"
        client.kill()
        assert "refused the login of a Kafka client" in own.log()


def test_a_client_without_a_login_is_closed(server):
    for api, version, body in (("Metadata", 9, {"topics": None}), ("SaslAuthenticate", 2, {"data": b"\0a\0b"})):
        conn = Conn(server.bootstrap)
        conn.send(api, version, body)
        assert conn.eof() == CLOSED_AT_ONCE
    assert "the client has not logged in" in server.log()


@pytest.mark.parametrize("version", [0, 1, 2])
def test_every_version_logs_in_as_with_kafka(server, version):
    conn, answer = log_in(server, ROOT_PASSWORD, version)
    assert answer == {"err": 0, "msg": "", "data": b""} | ({"life": 0} if version > 0 else {})
    assert conn.rq("Metadata", 9, {"topics": []})["topics"] == []
    assert conn.rq("SaslHandshake", 1, {"mech": "PLAIN"}) == {"err": 34, "mechs": []}
    assert conn.alive() == "open"


def test_one_address_has_only_some_connections_and_the_server_only_some_mechanisms():
    with with_logins(SASL_MECHANISMS="SCRAM-SHA-256", MAX_CONNECTIONS_PER_IP=1) as own:
        conn = Conn(own.bootstrap)
        assert Conn(own.bootstrap).eof() == CLOSED_AT_ONCE
        assert "too many from this IP address" in own.log()
        assert 'connections_refused_total{listener="kafka"} 1' in page(own.http_address, "/metrics")[1]
        assert conn.rq("SaslHandshake", 1, {"mech": "PLAIN"}) == {"err": 33, "mechs": ["SCRAM-SHA-256"]}


@pytest.mark.costly
@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256"])
def test_librdkafka_logs_in_again_before_its_login_expires(mechanism):
    with with_logins(SASL_MAX_REAUTH_SECS=1) as own:
        failed = []
        sasl = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}
        producer = Producer({"bootstrap.servers": own.bootstrap} | sasl)

        def has_logged_in_again():
            producer.produce("t", "value", on_delivery=lambda error, _: error and failed.append(error))
            producer.flush(60)
            metrics = page(own.http_address, "/metrics")[1]
            logins, connections = (
                int(re.search(rf"{name} (\d+)", metrics)[1])
                for name in ('logins_total{outcome="accepted"}', 'connections_accepted_total{listener="kafka"}')
            )
            return logins > connections + 2

        wait_until(has_logged_in_again)
        assert failed == []
        assert "the login has expired" not in own.log()


def test_the_start_warns_and_no_line_holds_a_password():
    with with_logins() as own:
        conn, answer = log_in(own, "a-wrong-password")
        assert answer["err"] == 58
        assert conn.eof() == CLOSED_AT_ONCE
        log = own.log()
        assert "their passwords can be read on the way" in log
        assert ROOT_PASSWORD not in log and "a-wrong-password" not in log
        assert 'logins_total{outcome="refused"} 1' in page(own.http_address, "/metrics")[1]
