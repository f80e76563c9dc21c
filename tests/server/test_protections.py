"""A requested protection applies, or the start stops: the well-known password, and ACLs without authentication."""

import hashlib
import subprocess
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from tests.bridge.kinds import APACHE
from tests.server.test_passwords import ACCEPTED, REFUSED, by_iggy, by_plain, by_scram, by_scram_512
from tests.support.authority import files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import Conn, mktopic
from tests.support.permissions import NOBODY, PASSWORD, Root, error, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server, environment, free_ports, page
from tests.support.wait import wait_until
from tests.support.wire import Client, ident, name

pytestmark = pytest.mark.build("asan")

KNOWN, STRONG = "iggy", "a-long-password"
ONLY_LOOPBACK, IGNORED_ACLS = "which only loopback listeners accept", "has ACLs, but no Kafka listener would apply them"
CHANGE_PASSWORD = 144


def by_http(server, user, password):
    status, _ = page(server.http_address, "/metrics", f"{user}:{password}", Host="container")
    return {200: ACCEPTED, 401: REFUSED}.get(status, status)


WAYS = (by_plain, by_scram, by_scram_512, by_iggy, by_http)


def outcomes(server, password, ways=WAYS):
    """A refusal blocks the other ways for a moment, so each is tried until it has an answer."""

    def settled(way):
        return wait_until(lambda: (found := way(server, ROOT_USER, password)) in (ACCEPTED, REFUSED) and found, pause=0.05)

    with ThreadPoolExecutor(len(ways)) as pool:
        return set(pool.map(settled, ways))


class Listeners:
    """Settings with every listener on one IP, and the addresses at which this machine reaches them."""

    def __init__(self, ip):
        kafka, others = free_ports(), free_ports()
        self.bootstrap, self.iggy_address, self.http_address = (f"127.0.0.1:{port}" for port in (kafka, others, others + 1))
        self.local = SimpleNamespace(bootstrap=f"127.0.0.1:{kafka + 1}")
        self.of_gateway = {
            "LISTENERS": f"outer:SASL_PLAINTEXT://{ip}:{kafka},local:SASL_PLAINTEXT://{self.local.bootstrap}",
            "ADVERTISED_LISTENERS": f"outer://{self.bootstrap}",
            "HTTP_ADDR": f"{ip}:{others + 1}",
        }
        self.of_log = self.of_gateway | {"IGGY_LISTEN_ADDR": f"{ip}:{others}"}

    def start(self, folder, **settings):
        server = Server(folder, **self.of_log, **settings).start()
        server.wait_for_line("listening for Iggy clients")
        return server


@pytest.fixture
def after_run(tmp_path):
    """A folder whose superuser has the password of ./run."""
    with deployment("embedded", tmp_path, SASL_ENABLED="true", ROOT_PASSWORD=KNOWN):
        return tmp_path


def test_a_configured_password_replaces_the_well_known_one_but_no_other(after_run):
    at = Listeners("127.0.0.1")
    (after_run / "password").write_text(STRONG + "\n")
    with at.start(after_run, ROOT_PASSWORD_FILE=after_run / "password") as server:
        assert "is ignored" not in server.log()
        assert outcomes(at, STRONG) == {ACCEPTED}
        assert outcomes(at, KNOWN, [by_plain, by_scram, by_scram_512]) == {REFUSED}

    for configured in (KNOWN, "another-password"):
        with at.start(after_run, ROOT_PASSWORD=configured) as server:
            assert "is ignored" in server.log()
            assert outcomes(at, STRONG) == {ACCEPTED}


def test_only_the_keys_of_the_well_known_password_are_removed(after_run):
    """Kafka's tools can give each mechanism its own password."""
    at = Listeners("127.0.0.1")
    with at.start(after_run):
        root = log_in(at.bootstrap, ROOT_USER, KNOWN)
        for mechanism, digest, password in ((1, "sha256", KNOWN), (2, "sha512", STRONG)):
            salted = hashlib.pbkdf2_hmac(digest, password.encode(), b"salt", 4096)
            keys = {"name": ROOT_USER, "mech": mechanism, "iter": 4096, "salt": b"salt", "salted": salted}
            assert error(root.rq("AlterUserScramCredentials", 0, {"upsertions": [keys]})) == 0
        assert outcomes(at, KNOWN, [by_scram]) == {ACCEPTED}

    with at.start(after_run, ROOT_PASSWORD="configured"):
        assert outcomes(at, STRONG, [by_plain, by_scram_512]) == {ACCEPTED}
        assert outcomes(at, KNOWN, [by_scram]) == {REFUSED}


@pytest.mark.parametrize("way", WAYS)
def test_only_loopback_listeners_accept_the_well_known_password(after_run, way):
    at = Listeners("0.0.0.0")
    with at.start(after_run) as server:
        assert ONLY_LOOPBACK in server.log()
        assert outcomes(at.local, KNOWN, [by_plain, by_scram]) == {ACCEPTED}
        assert outcomes(at, KNOWN, [way]) == {REFUSED}
        server.wait_for_line("refused the root user's well-known password")


def test_settings_can_name_the_well_known_password(after_run):
    at = Listeners("0.0.0.0")
    with at.start(after_run, ROOT_PASSWORD=KNOWN):
        assert outcomes(at, KNOWN) == {ACCEPTED}


def test_the_refusal_follows_a_change_of_the_password(after_run):
    at = Listeners("0.0.0.0")
    at.of_log["IGGY_LISTEN_ADDR"] = at.iggy_address
    with at.start(after_run):
        root = Client(at.iggy_address, password=KNOWN)
        for old, new, expected in ((KNOWN, STRONG, ACCEPTED), (STRONG, KNOWN, REFUSED)):
            root.call(CHANGE_PASSWORD, ident(ROOT_USER) + name(old) + name(new))
            assert outcomes(at, new, [by_scram]) == {expected}


@pytest.mark.parametrize("kind", ["0.12", *APACHE[:1]])
def test_a_gateway_refuses_the_well_known_password_unless_it_is_its_own(kind):
    at = Listeners("0.0.0.0")
    with deployment(kind) as both:
        both.gateway.stop()
        root = Root(both.server.iggy_address)
        root.create("gateway", permissions(everywhere=True))
        root.client.call(CHANGE_PASSWORD, ident(ROOT_USER) + name(ROOT_PASSWORD) + name(KNOWN))

        for user, password, expected in (("gateway", PASSWORD, REFUSED), (ROOT_USER, KNOWN, ACCEPTED)):
            own = {"IGGY_ADDR": both.server.iggy_address, "IGGY_USERNAME": user, "IGGY_PASSWORD": password}
            with Server(BACKEND="iggy", **own, **at.of_gateway) as gateway:
                gateway.wait_for_line("listening for Kafka clients", 2)
                assert outcomes(at.local, KNOWN, [by_plain]) == {ACCEPTED}
                assert outcomes(at, KNOWN, [by_plain, by_http]) == {expected}


def test_a_directory_with_acls_needs_a_listener_that_applies_them(tmp_path):
    def run(*options):
        fixed = [f"--data-dir={tmp_path / 'data'}", "--bind-addr=127.0.0.1:0", "--http-addr=off", "--iggy-listen-addr=off"]
        done = subprocess.run([binary(), *fixed, *options], env=environment({}), capture_output=True, text=True, timeout=60)
        return done.returncode, IGNORED_ACLS in done.stderr and "IGGY_KAFKA_ANONYMOUS_RIGHTS=all" in done.stderr

    def change_acls(api, field):
        with deployment("embedded", tmp_path, iggy=True, SASL_ENABLED="true") as server:
            assert error(log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).rq(api, 3, {field: [NOBODY]})) == 0
            return run("--check-config")

    assert change_acls("CreateAcls", "acls") == (2, True)
    assert run() == run("--check-config") == (2, True)
    assert run("--check-config", "--sasl-enabled") == (0, False)

    mixed = {"LISTENERS": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"}
    for topic, settings in enumerate([{"ANONYMOUS_RIGHTS": "all"}, mixed, {"options": ["--for-tests"]}]):
        with deployment("embedded", tmp_path, **settings) as server:
            assert mktopic(Conn(server.bootstrap), f"t{topic}") == 0

    assert change_acls("DeleteAcls", "filters") == (0, False)


def test_the_setting_that_waives_acls_does_not_count_as_needless(authority):
    def warns(**more):
        settings = files_of(authority.issue(), authority.ca) | {"ANONYMOUS_RIGHTS": "all"} | more
        done = subprocess.run([binary(), "--check-config"], env=environment(settings), capture_output=True, text=True, timeout=60, check=True)
        return "ANONYMOUS_RIGHTS has no effect" in done.stderr

    assert not warns()
    assert warns(TLS_PRINCIPAL_MAPPING_RULES="DEFAULT") and warns(SASL_ENABLED="true") and warns(ANONYMOUS_RIGHTS="read-write")
