"""Passwords on all ports: a new one ends the old one, and an old one delays only its own user."""

import base64
import contextlib
import hashlib
import hmac
import re
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import admin

from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn
from tests.support.permissions import PASSWORD, Root
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.wait import wait_until
from tests.support.wire import Connection, Refusal, ident, name

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

ACCEPTED, REFUSED, BLOCKED = "accepted", "refused", "blocked"
LOGINS = {"SASL_ENABLED": "true", "HTTP_ADDR": "127.0.0.1:0"}
NEW = "a-new-password"


@pytest.fixture(scope="module", name="server")
def start_server():
    with deployment("embedded", iggy=True, **LOGINS) as server:
        yield server


def outcome(answer):
    return BLOCKED if answer == CLOSED else {0: ACCEPTED, 58: REFUSED}[answer["err"]]


def by_plain(server, user, password, source=None):
    conn = Conn(server.bootstrap, timeout=60, source=source)
    conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
    return outcome(conn.rq_or_closed("SaslAuthenticate", 2, {"data": f"\0{user}\0{password}".encode()}))


def in_request(conn, token):
    return conn.rq_or_closed("SaslAuthenticate", 2, {"data": token})


def bare(conn, token):
    """After SaslHandshake v0. A refusal has no answer."""
    conn.raw(struct.pack(">i", len(token)) + token)
    answer = conn.frame()
    return answer if answer == CLOSED else {"err": 0, "data": answer}


def by_scram(server, user, password, bits=256, before_proof=lambda: None, exchange=in_request):
    conn, digest, first = Conn(server.bootstrap, timeout=60), f"sha{bits}", f"n={user},r=nonce"
    conn.rq("SaslHandshake", int(exchange is not bare), {"mech": f"SCRAM-SHA-{bits}"})
    challenge = exchange(conn, f"n,,{first}".encode())["data"].decode()
    before_proof()

    nonce, salt, iterations = (field[2:] for field in challenge.split(","))
    salted = hashlib.pbkdf2_hmac(digest, password.encode(), base64.b64decode(salt), int(iterations))
    key, last = hmac.digest(salted, b"Client Key", digest), f"c=biws,r={nonce}"
    signature = hmac.digest(hashlib.new(digest, key).digest(), f"{first},{challenge},{last}".encode(), digest)
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
    return outcome(exchange(conn, f"{last},p={proof}".encode()))


def by_scram_512(server, user, password):
    return by_scram(server, user, password, 512)


def by_iggy(server, user, password):
    with contextlib.closing(Connection(server.iggy_address, 60)) as client:
        try:
            client.login(user, password)
        except Refusal:
            return REFUSED
        except ConnectionError:
            return BLOCKED
    return ACCEPTED


def by_http(server, user, password):
    """A request with a host name needs a login. 403: the user has logged in, but lacks the permission."""
    status, _ = page(server.http_address, "/metrics", f"{user}:{password}", Host="metrics.example")
    return {200: ACCEPTED, 403: ACCEPTED, 401: REFUSED, 429: BLOCKED, 503: BLOCKED}[status]


WAYS = (by_plain, by_iggy, by_http, by_scram, by_scram_512)


def set_password(server, user, password, *all_bits):
    """One request of librdkafka."""
    login = {"sasl.mechanism": "PLAIN", "sasl.username": ROOT_USER, "sasl.password": ROOT_PASSWORD}
    client = admin.AdminClient({"bootstrap.servers": server.bootstrap, "security.protocol": "SASL_PLAINTEXT"} | login)
    infos = [admin.ScramCredentialInfo(admin.ScramMechanism[f"SCRAM_SHA_{bits}"], 4096) for bits in all_bits]
    changes = [admin.UserScramCredentialUpsertion(user, info, password.encode()) for info in infos]
    client.alter_user_scram_credentials(changes)[user].result(60)


def expect_accepted(server, user, password, ways=WAYS):
    assert [way(server, user, password) for way in ways] == [ACCEPTED] * len(ways)


def on_each_way(check):
    """At the same time, because each refusal is delayed."""
    with ThreadPoolExecutor(len(WAYS)) as pool:
        list(pool.map(check, WAYS))


def test_a_password_from_the_kafka_port_ends_the_old_one_everywhere(server):
    def check(way):
        user = f"kafka-{way.__name__}"
        Root(server.iggy_address).create(user)
        assert way(server, user, PASSWORD) == ACCEPTED

        set_password(server, user, NEW, 256)
        assert way(server, user, PASSWORD) == REFUSED

        set_password(server, user, NEW, 512)
        assert way(server, user, NEW) == ACCEPTED

    on_each_way(check)


def test_a_password_from_the_iggy_port_ends_the_old_one_everywhere(server):
    def check(way):
        user = f"iggy-{way.__name__}"
        set_password(server, user, PASSWORD, 256, 512)
        assert way(server, user, PASSWORD) == ACCEPTED

        Root(server.iggy_address).client.call(144, ident(user) + name(PASSWORD) + name(NEW))
        assert way(server, user, PASSWORD) == REFUSED
        assert way(server, user, NEW) == ACCEPTED

    on_each_way(check)


def test_one_request_sets_both_mechanisms_whatever_the_user_had(server):
    set_password(server, "both", PASSWORD, 512)
    set_password(server, "both", NEW, 256, 512)
    expect_accepted(server, "both", NEW)


def test_a_scram_login_that_began_before_the_change_is_refused(server):
    set_password(server, "slow", PASSWORD, 256)
    assert by_scram(server, "slow", PASSWORD, before_proof=lambda: set_password(server, "slow", NEW, 256)) == REFUSED


def expect_no_block_beside_an_old_password(server, ways):
    """Root logs in until each way has blocked a client with an old password."""
    blocked, done = set(), threading.Event()

    def keep_trying(way):
        while not done.wait(0.02):
            if way(server, "billing", "last-month") == BLOCKED:
                blocked.add(way)

    def root_logs_in():
        is_last = blocked == set(ways)
        expect_accepted(server, ROOT_USER, ROOT_PASSWORD, ways)
        return is_last

    with ThreadPoolExecutor(3 * len(ways)) as pool:
        clients = [pool.submit(keep_trying, way) for way in ways * 3]
        try:
            wait_until(root_logs_in, pause=0.002)
        finally:
            done.set()
        for client in clients:
            client.result()


def test_an_old_password_blocks_no_other_user_of_the_embedded_log():
    with deployment("embedded", iggy=True, MAX_CONCURRENT_AUTHENTICATIONS=1, **LOGINS) as own:
        expect_no_block_beside_an_old_password(own, WAYS)


def test_an_old_password_blocks_no_other_user_of_the_bridge():
    with deployment("0.12", MAX_CONCURRENT_AUTHENTICATIONS=1, **LOGINS) as both:
        expect_no_block_beside_an_old_password(both.gateway, (by_plain, by_http))


def expect_no_block_beside_its_own_old_password(server):
    """Six clients repeat an old password, until its block is longer than that of a first refusal can be."""
    done = threading.Event()

    def keep_trying():
        while not done.wait(0.02):
            by_plain(server, ROOT_USER, "last-month")

    with ThreadPoolExecutor(6) as pool:
        clients = [pool.submit(keep_trying) for _ in range(6)]
        try:
            wait_until(lambda: re.search(r"address_blocked_ms=\d{4}", server.log()), pause=0.002)
            wait_until(lambda: by_plain(server, ROOT_USER, ROOT_PASSWORD) == ACCEPTED)  # after the first refusal
            for _ in range(20):
                assert by_plain(server, ROOT_USER, ROOT_PASSWORD) == ACCEPTED
        finally:
            done.set()
        for client in clients:
            client.result()


def test_an_old_password_does_not_block_the_right_one_of_the_same_user():
    with deployment("embedded", iggy=True, **LOGINS) as own:
        expect_no_block_beside_its_own_old_password(own)
    with deployment("0.12", **LOGINS) as both:
        expect_no_block_beside_its_own_old_password(both.gateway)


def expect_bare_plain(server):
    for password, answer in (ROOT_PASSWORD, {"err": 0, "data": b""}), ("a-wrong-one", CLOSED):
        conn = Conn(server.bootstrap, timeout=60)
        assert conn.rq("SaslHandshake", 0, {"mech": "PLAIN"})["err"] == 0
        assert bare(conn, f"\0{ROOT_USER}\0{password}".encode()) == answer
        assert (conn.rq_or_closed("Metadata", 1, {"topics": []}) == CLOSED) == (answer == CLOSED)
    assert "refused the login of a Kafka client" in server.log() and "connection closes" not in server.log()


def test_tokens_are_bare_after_the_first_version_of_the_handshake():
    with deployment("embedded", iggy=True, **LOGINS) as own:
        for bits in 256, 512:
            assert by_scram(own, ROOT_USER, ROOT_PASSWORD, bits, exchange=bare) == ACCEPTED
        expect_bare_plain(own)
    with deployment("0.12", **LOGINS) as both:
        expect_bare_plain(both.gateway)


def test_a_name_that_the_iggy_server_blocks_is_no_outage():
    """The Iggy server sees all clients of the bridge at one address."""
    sources = (f"127.0.0.{number}" for number in range(2, 250))
    with deployment("0.12", **LOGINS) as both, ThreadPoolExecutor(8) as pool:

        def some_are_blocked():
            logins = [pool.submit(by_plain, both.gateway, "billing", "old-one", next(sources)) for _ in range(8)]
            return BLOCKED in [login.result() for login in logins]

        wait_until(some_are_blocked, pause=0.002)
        wait_until(lambda: "the login was refused: ConnectionClosed" in both.gateway.log())
        assert by_plain(both.gateway, ROOT_USER, ROOT_PASSWORD) == ACCEPTED
