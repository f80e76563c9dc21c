"""Revoked and expired certificates, and what the log says about failed handshakes. H-7."""

import os
import re
import socket
import ssl

import pytest
from confluent_kafka.admin import AdminClient

from tests.clients.tls.clients import Trust
from tests.clients.tls.hangup import GOOD, hang_up
from tests.clients.tls.validity import DAY_MINUTES, Visitor, joined
from tests.support.authority import Authority, Certificate, files_of
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

VERSIONS = pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
STALE = "a revocation list is out of date"


def with_chain(folder, issuer):
    leaf = issuer.issue()
    return Certificate(joined(folder / f"{issuer.name}-{issuer.issued}.chain", leaf.cert, issuer.ca), leaf.key)


def logs(server, text, count=1):
    wait_until(lambda: server.log().count(text) >= count)


def test_lists_refuse_what_they_name_and_nothing_else(authority, stranger, tmp_path):
    kept, dropped = (Authority(tmp_path, name, authority) for name in ("kept", "dropped"))
    revoked = [authority.issue(), with_chain(tmp_path, kept), with_chain(tmp_path, dropped)]
    good = [authority.issue(), with_chain(tmp_path, kept), stranger.issue()]  # stranger has no list
    lists = authority.revocations(revoked[0].cert), authority.revocations(dropped.ca), kept.revocations(revoked[1].cert)
    roots = joined(tmp_path / "roots.pem", authority.ca, *lists, stranger.ca)

    with deployment("embedded", **files_of(authority.issue(), roots)) as server:
        assert [Visitor(authority.ca, own).visit(server) for own in good] == ["accepted"] * 3
        assert [Visitor(authority.ca, own).visit(server) for own in revoked] == ["refused"] * 3
        logs(server, "certificate revoked")
        assert STALE not in server.log()

        errors = []
        settings = {"bootstrap.servers": server.bootstrap, "error_cb": errors.append, "log_level": 0}
        client = AdminClient(settings | Trust(authority.ca, revoked[0]).librdkafka())
        wait_until(lambda: client.poll(0.1) and "certificate revoked" in str(errors))


def test_a_list_that_is_out_of_date_still_counts_and_is_a_warning(authority, tmp_path):
    revoked, good = authority.issue(), authority.issue()
    roots = joined(tmp_path / "roots.pem", authority.ca, authority.revocations(revoked.cert, due_in_hours=-1))
    with deployment("embedded", **files_of(good, roots)) as server:
        assert [Visitor(authority.ca, own).visit(server) for own in (revoked, good)] == ["refused", "accepted"]
        assert STALE in server.log()


@VERSIONS
def test_a_new_list_holds_after_a_reload_also_for_a_session(version, authority, tmp_path):
    own, roots = authority.issue(), tmp_path / "roots.pem"
    visitor = Visitor(authority.ca, own, version)
    with deployment("embedded", **files_of(authority.issue(), joined(roots, authority.ca))) as server:
        assert [visitor.visit(server) for _ in range(2)] == ["accepted", "resumed"]

        joined(roots, authority.ca, authority.revocations(own.cert))
        hang_up(server, GOOD)
        assert visitor.visit(server) == "refused"


@VERSIONS
def test_a_session_ends_with_any_certificate_of_its_chain(version, authority, later, tmp_path):
    """The date moves by one hour across the expiry. A ticket is good for two."""
    owned = [authority.issue(days=1), with_chain(tmp_path, Authority(tmp_path, "short", authority, days=1))]
    visitors = [Visitor(authority.ca, own, version) for own in (*owned, authority.issue())]

    later(DAY_MINUTES - 30)
    with deployment("embedded", **files_of(authority.issue(), authority.ca)).start(later.wrapper) as server:
        for outcome in ("accepted", "resumed", "resumed"):
            assert [one.visit(server) for one in visitors] == [outcome] * 3

        later(DAY_MINUTES + 30)
        assert [one.visit(server) for one in visitors] == ["refused", "refused", "resumed"]
        logs(server, "not good: certificate has expired")


def test_a_running_server_warns_of_dates_once_a_day(authority, later, tmp_path):
    roots = joined(tmp_path / "roots.pem", authority.ca, authority.revocations())
    with deployment("embedded", TLS_RELOAD_INTERVAL_SECS=1, **files_of(authority.issue(days=30), roots)).start(later.wrapper) as server:
        assert "the TLS certificate" not in server.log()

        later(20 * DAY_MINUTES + 1)
        logs(server, "days_left=9")
        later(30 * DAY_MINUTES + 1)
        logs(server, "the TLS certificate has expired")

        hang_up(server, GOOD)  # looks at the dates on the same day, before it reads the files
        before = server.log().split(GOOD)[0]
        assert before.count("the TLS certificate") == before.count(STALE) == 2


def test_the_bridge_refuses_a_revoked_iggy_server(authority, secure, tmp_path):
    roots = tmp_path / "roots.pem"
    settings = {"IGGY_TLS_ENABLED": "true", "IGGY_TLS_CA_FILE": joined(roots, authority.ca, authority.revocations())}
    with gateway(secure.iggy_address, IGGY_PASSWORD=ROOT_PASSWORD, SASL_ENABLED="true", **settings) as server:
        joined(roots, b"no PEM")
        hang_up(server, "the old ones stay in use")
        log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD)  # each login is a new connection to Iggy

        joined(roots, authority.ca, authority.revocations(secure.settings["TLS_CERT_FILE"]))
        hang_up(server, "read the authorities for Iggy again")
        conn = Conn(server.bootstrap, timeout=60)
        conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
        conn.send("SaslAuthenticate", 2, {"data": f"\0{ROOT_USER}\0{ROOT_PASSWORD}".encode()})
        logs(server, "certificate revoked")
        server.kill()

        assert server.spawn().process.wait(60) == 1
        assert "certificate revoked" in server.log()


def test_each_reason_of_a_failed_handshake_is_one_warning_and_a_probe_is_none(authority, stranger):
    with deployment("embedded", LOG_LEVEL="debug", **files_of(authority.issue(), authority.ca)) as server:
        for data in [b""] * 20 + [b"GET / HTTP/1.1\r\n\r\n"] * 20:
            with socket.create_connection(("127.0.0.1", server.port)) as probe:
                probe.sendall(data)
        assert Conn(server.bootstrap).rq_or_closed("ApiVersions", 0, {}) == CLOSED
        for ca, own in [(authority.ca, None), (stranger.ca, None), (authority.ca, stranger.issue())]:
            assert Visitor(ca, own).visit(server) == "refused"

        logs(server, "TLS handshake failed", 44)
        warning = r'warn\w* +net +"TLS handshake failed" peer=127.0.0.1:\d+ reason="(.*?)"'
        assert sorted(re.findall(warning, server.log())) == [
            "the certificate is not good: unable to get local issuer certificate",
            "the client does not accept the server's certificate",
            "the client does not use TLS",
            "the client sent no certificate",
        ]
        assert server.log().count("setting=IGGY_KAFKA_TLS_CLIENT_AUTH") == 1


def test_a_damaged_record_after_a_good_one_ends_the_connection_with_an_alert(authority, secure):
    conn = Conn(secure.bootstrap, timeout=60)
    conn.s = Trust(authority.ca).context().wrap_socket(conn.s, server_hostname="localhost")
    assert conn.rq("ApiVersions", 0, {})["err"] == 0

    secure.pause()  # so that one read finds both records
    try:
        conn.send("ApiVersions", 0, {})
        os.write(conn.s.fileno(), b"\x17\3\3\0\x20" + bytes(32))
    finally:
        secure.resume()

    with pytest.raises(ssl.SSLError, match="BAD_RECORD_MAC"):
        while conn.s.recv(4096):
            pass
    assert socket.socket.recv(conn.s, 1) == b""  # below TLS: nothing follows the alert
