"""Each certificate that a broker depends on has a sample and a warning before it expires. H-27."""

import re
import shutil
import socket
import time

import pytest

from tests.clients.tls.hangup import GOOD, OFF, hang_up
from tests.clients.tls.validity import DAY_MINUTES, Visitor, joined
from tests.support.alerts import PREFIX, check_query
from tests.support.authority import Authority, Certificate, files_of
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.metrics import metrics
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.tokens import oauth_settings
from tests.support.wait import wait_until

OWN, EARLIEST = "tls_certificate_expiry_timestamp_seconds", "tls_earliest_expiry_timestamp_seconds"
HTTP = {"HTTP_ADDR": "127.0.0.1:0"}
OAUTH = "SASL_OAUTHBEARER_JWKS_CA_FILE"


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("lasting"), "root", days=900)


def below(root, folder, days):
    """A certificate for a year, with an intermediate for so many days."""
    middle = Authority(folder, "middle", root, days)
    own = middle.issue(days=365)
    return Certificate(joined(folder / "chain.pem", own.cert, middle.ca), own.key)


def days_left(server):
    found, days = metrics(server), {}
    for labels, end in (found.get(OWN, {}) | found[EARLIEST]).items():
        name = " ".join(value for _, value in labels).removeprefix("IGGY_KAFKA_").removesuffix(" certificate")
        days[name or "own"] = round((end - time.time()) / 86400)
    return days


def warned(server, text="a certificate expires soon"):
    return re.findall(rf'warn +app "{text}" IGGY_KAFKA_(\w+)=.* subject="?CN=([\w-]+)', server.log())


def check_alerts(server, *expected):
    """promtool's time begins at 0. expected: (alert, setting)."""
    found, series = metrics(server), []
    for name in OWN, EARLIEST:
        for labels, end in found[name].items():
            selector = ",".join(f'{key}="{value}"' for key, value in labels)
            series.append({"series": f"{PREFIX}{name}{{{selector}}}", "values": f"{end - time.time():.0f}x30"})

    def setting(name):
        return f',setting="IGGY_KAFKA_{name}"' if name else ""

    firing = [f'{{alertname="IggyKafka{alert}"{setting(name)}}}' for alert, name in expected]
    check_query(series, 'count by (alertname, setting) (ALERTS{alertname=~".*(Certificate|Revocation).*"})', firing)


def test_each_file_has_its_own_date_until_it_is_replaced(root, tmp_path):
    clients, provider = Authority(tmp_path, "clients", days=4), Authority(tmp_path, "provider", days=5)
    roots = joined(tmp_path / "roots.pem", root.ca, clients.ca, clients.revocations())
    own = below(root, tmp_path, 3)

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        oauth = oauth_settings(f"https://127.0.0.1:{closed.getsockname()[1]}/keys", JWKS_CA_FILE=provider.ca)
        with deployment("embedded", **HTTP, **oauth, **files_of(own, roots)) as server:
            files = {"TLS_CERT_FILE": 3, "TLS_CLIENT_CA_FILE": 4, OAUTH: 5}
            warnings = list(zip(files, ["middle", "clients", "provider"], strict=True))
            assert warned(server) == warnings
            assert days_left(server) == files | {"own": 365, "TLS_CLIENT_CA_FILE revocation_list": 2}
            check_alerts(server, *(("OtherCertificateExpires", name) for name in files))

            renewed = root.issue(days=7, subject="/CN=broker")
            for new, old in (renewed.cert, own.cert), (renewed.key, own.key), (root.ca, provider.ca):
                shutil.copy(new, old)
            joined(tmp_path / "roots.pem", root.ca, root.revocations(due_in_hours=-24))
            hang_up(server, GOOD)

            assert "CN=root" in server.wait_for_line("a revocation list is out of date")
            assert warned(server, "the TLS certificate expires soon") == [("TLS_CERT_FILE", "broker")]
            assert warned(server) == warnings
            files = {"TLS_CERT_FILE": 7, "TLS_CLIENT_CA_FILE": 900, OAUTH: 900}
            assert days_left(server) == files | {"own": 7, "TLS_CLIENT_CA_FILE revocation_list": -1}
            check_alerts(server, ("CertificateExpires", None), ("RevocationListOutdated", "TLS_CLIENT_CA_FILE"))


def test_a_gateway_watches_its_ca_file_and_what_iggy_presents(root, tmp_path):
    own = below(root, tmp_path, 3)
    roots = joined(tmp_path / "roots.pem", root.ca, Authority(tmp_path, "former", days=4).ca)
    hop = {"IGGY_TLS_ENABLED": "true", "IGGY_TLS_CA_FILE": roots, "IGGY_PASSWORD": ROOT_PASSWORD}
    with (
        deployment("embedded", iggy=True, IGGY_LISTEN_TLS="true", **files_of(own)) as iggy,
        gateway(iggy.iggy_address, SASL_ENABLED="true", **HTTP, **hop) as server,
    ):
        assert days_left(server) == {"IGGY_TLS_CA_FILE": 4, "IGGY_ADDR": 3}
        wait_until(lambda: warned(server) == [("IGGY_TLS_CA_FILE", "former"), ("IGGY_ADDR", "middle")])

        below(root, tmp_path, 800)
        hang_up(iggy, GOOD)
        shutil.copy(root.ca, roots)
        hang_up(server, "read the authorities for Iggy again")
        log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).close()  # a new connection to Iggy
        assert days_left(server) == {"IGGY_TLS_CA_FILE": 900, "IGGY_ADDR": 365}
        hang_up(server, OFF)
        assert len(warned(server)) == 2


@pytest.mark.parametrize("subject", ["clients", "alice"])
def test_a_failed_handshake_names_the_expired_certificate(subject, root, later, tmp_path):
    clients = Authority(tmp_path, "clients", days=20 if subject == "clients" else 900)
    alice = clients.issue(days=20 if subject == "alice" else 365, subject="/CN=alice")
    with deployment("embedded", **files_of(root.issue(days=365), clients.ca)).start(later.wrapper) as server:
        later(21 * DAY_MINUTES)
        assert Visitor(root.ca, alice).visit(server) == "refused"
        assert f'certificate has expired: CN={subject}"' in server.wait_for_line("TLS handshake failed")

        hang_up(server, GOOD)
        expected = [("TLS_CLIENT_CA_FILE", "clients")] if subject == "clients" else []
        assert warned(server, "a certificate has expired")[:1] == expected


def test_both_sides_name_an_expired_server_also_with_a_long_subject(root, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", root.ca)  # the system's roots
    own = root.issue(days=-1, subject=f"/O={'o' * 60}/OU={'u' * 60}/CN=iggy")
    with (
        deployment("embedded", iggy=True, IGGY_LISTEN_TLS="true", **files_of(own)) as iggy,
        gateway(iggy.iggy_address, IGGY_TLS_ENABLED="true", IGGY_PASSWORD=ROOT_PASSWORD).spawn() as server,
    ):
        assert server.process.wait(60) == 1
        for line in server.log(), iggy.wait_for_line("TLS handshake failed"):
            assert re.search(r"certificate has expired: CN=iggy,OU=u{60},O=o+\.\.\.", line), line
