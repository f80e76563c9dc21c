"""Where Apache's gateway reads a variable differently, the start names the line to add. A-30, A-39."""

import contextlib
import re
import shutil
import signal
import ssl

import pytest

from tests.support.asks import commit, commits, write
from tests.support.authority import files_of
from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn, fetch_all, mktopic, topic_id
from tests.support.permissions import MANAGE_TOPICS, ROWS, Root, error, log_in, read_by_pattern
from tests.support.server import ROOT_PASSWORD, ROOT_USER

TOPIC_AUTHORIZATION_FAILED = 29
REFUSALS = {29, 30, 31}


def listeners(*protocols):
    return ",".join(f"{protocol}://127.0.0.1:0" for protocol in protocols)


def advice(server):
    return dict(re.findall(r' warn .* add IGGY_KAFKA_(\w+)=([^"]+)"', server.log()))


def restart_as_advised(server):
    assert len(advice(server)) == 1, server.log()
    server.settings |= advice(server)
    assert server.stop() == 0
    assert not advice(server.start())


def is_admitted(conn):
    answer = conn.rq_or_closed("ApiVersions", 0, {})
    assert answer == CLOSED or error(answer) == 0
    return answer != CLOSED


def delete(conn, topic):
    return error(conn.rq("DeleteTopics", 5, {"names": [topic], "timeout": 60000}))


@pytest.fixture
def mutual(authority):
    return files_of(authority.issue(), authority.ca) | {"TLS_CLIENT_AUTH": "required"}


@pytest.fixture
def connect(authority):
    """connect(server, listener, common name of the certificate, connection whose TLS session is resumed)"""

    def one(server, listener, name=None, resumes=None):
        context = resumes.s.context if resumes else ssl.create_default_context(cafile=authority.ca)
        if name:
            context.load_cert_chain(authority.issue(subject=f"/CN={name}").both)

        conn = opened.enter_context(Conn(server.listeners()[listener], timeout=60))
        if listener.endswith("SSL"):
            conn.s = context.wrap_socket(conn.s, server_hostname="localhost", session=resumes and resumes.s.session)
        return conn

    with contextlib.ExitStack() as opened:
        yield one


def test_with_the_advised_line_a_certificate_must_name_a_user(mutual, connect):
    with deployment("0.12", LISTENERS=listeners("SSL"), **mutual) as bridge:
        Root(bridge.server.iggy_address).create("CN=alice", MANAGE_TOPICS)
        stranger = connect(bridge.gateway, "SSL", "stranger")
        assert mktopic(stranger, "a") == mktopic(stranger, "b") == delete(stranger, "a") == 0
        stranger.close()

        restart_as_advised(bridge.gateway)
        assert not is_admitted(connect(bridge.gateway, "SSL", "stranger"))
        assert delete(connect(bridge.gateway, "SSL", "alice"), "b") == 0


def test_a_requested_certificate_names_a_user_without_rules(mutual, connect):
    with deployment("0.12", LISTENERS=listeners("SSL"), **mutual | {"TLS_CLIENT_AUTH": "requested"}) as bridge:
        Root(bridge.server.iggy_address).create("CN=alice", MANAGE_TOPICS)
        assert mktopic(connect(bridge.gateway, "SSL", "alice"), "a") == 0

        assert not is_admitted(connect(bridge.gateway, "SSL", "stranger"))
        assert delete(connect(bridge.gateway, "SSL"), "a") == TOPIC_AUTHORIZATION_FAILED


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_with_the_advised_line_clients_without_a_login_only_produce_and_consume(kind, connect):
    with deployment(kind, LISTENERS=listeners("PLAINTEXT", "SASL_PLAINTEXT"), ROOT_PASSWORD=ROOT_PASSWORD) as running:
        (server,) = running.brokers
        with connect(server, "PLAINTEXT") as conn:
            assert mktopic(conn, "a") == mktopic(conn, "b") == delete(conn, "a") == 0

        restart_as_advised(server)
        conn = connect(server, "PLAINTEXT")
        write(conn, "b", [b"tea"])
        commit(conn, "shop", "b", 1)
        assert [one.val for one in fetch_all(conn, "b", t=60)] == [b"tea"]
        assert commits(conn, "shop") == {("b", 0): 1}
        assert topic_id(conn, "b") in read_by_pattern(conn, "patterns")
        assert conn.rq("DescribeUserScramCredentials", 0, {})["results"] == []

        for api, version, body_of, *_ in ROWS:
            if api.startswith("Sasl") or (api == "DeleteRecords" and kind != "embedded"):
                continue
            body = body_of("b")
            answer = conn.rq(api, version, body)
            changes = bool(re.search("Create|Delete|Alter|Elect|Update", api) or body.get("auto"))
            assert (error(answer) in REFUSALS) == changes, (api, answer)

        with log_in(server.listeners()["SASL_PLAINTEXT"], ROOT_USER, ROOT_PASSWORD) as root:
            assert delete(root, "b") == 0


def test_with_the_advised_line_only_the_ssl_listener_needs_a_certificate(mutual, connect):
    rules = {"TLS_PRINCIPAL_MAPPING_RULES": "RULE:^CN=(.*)$/$1/"}
    with deployment("0.12", LISTENERS=listeners("SSL", "SASL_SSL"), **mutual, **rules) as bridge:
        assert not is_admitted(connect(bridge.gateway, "SASL_SSL"))

        restart_as_advised(bridge.gateway)
        conn = connect(bridge.gateway, "SASL_SSL")
        conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
        assert conn.rq("SaslAuthenticate", 2, {"data": f"\0{ROOT_USER}\0{ROOT_PASSWORD}".encode()})["err"] == 0

        assert is_admitted(connect(bridge.gateway, "SSL", ROOT_USER))
        assert not is_admitted(connect(bridge.gateway, "SSL"))
        assert connect(bridge.gateway, "SASL_SSL", resumes=conn).s.session_reused
        assert not is_admitted(connect(bridge.gateway, "SSL", resumes=conn))


def test_a_listener_without_client_certificates_gets_a_renewed_certificate(mutual, connect, authority):
    settings = mutual | {"LISTENERS": listeners("SSL", "SASL_SSL"), "TLS_CLIENT_AUTH_LISTENERS": "SSL"}
    with deployment("embedded", iggy=True, **settings) as server:
        Root(server.iggy_address).client.close()  # the Iggy listener stays without TLS
        for key, file in files_of(authority.issue(subject="/CN=renewed")).items():
            shutil.copy(file, settings[key])

        server.process.send_signal(signal.SIGHUP)
        server.wait_for_line("read the TLS files again")
        assert connect(server, "SASL_SSL").s.getpeercert()["subject"] == ((("commonName", "renewed"),),)
