"""Which tokens OAUTHBEARER accepts, whom they name, and when a session ends (D13-29)."""

import time

import pytest

from tests.server.oauth.refused import refused_tokens
from tests.support.kwire import CLOSED, batch, mktopic, perr, produce
from tests.support.permissions import MANAGE_TOPICS, Root, log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page
from tests.support.tokens import (
    AUDIENCE,
    INVALID_TOKEN,
    ISSUER,
    SigningKey,
    accept,
    claims_of,
    connect,
    first_message,
    key_set,
    oauth_settings,
    refuse,
)
from tests.support.wait import wait_until
from tests.support.wire import ident

pytestmark = pytest.mark.build("asan")

REFUSED = "refused the token of a Kafka client"
both_backends = pytest.mark.parametrize("kind", ["embedded", "0.11"])


@pytest.fixture
def start(deploy, keys_file):
    """start(kind, **settings of OAuth) gives a server with the user alice, and the Root of its users."""

    def run(kind="embedded", others=None, **settings):
        made = deploy(kind, iggy=True, **oauth_settings(keys_file, **settings), **(others or {}))
        root = Root(made.iggy_server.iggy_address)
        root.create("alice", MANAGE_TOPICS)
        return made.brokers[0], root

    return run


def refusal_line(server, token, name, before=None, authorization_id=""):
    """Repeats the attempt until it is logged, because each cause has one line a second."""

    def attempt():
        with connect(server.bootstrap, name) as conn:
            if before:
                accept(conn, before)
            refuse(conn, token, authorization_id)
        return [line for line in server.lines(REFUSED) if name in line]

    return wait_until(attempt, name, pause=0.3)[0]


@both_backends
def test_each_bad_token_is_refused_with_its_cause_and_is_not_logged(kind, start, key, other_key):
    server, _ = start(kind, {"LOG_LEVEL": "debug"})
    tokens = refused_tokens(key, other_key, ISSUER) | {
        "too large": (key.sign(claims_of(roles="r" * 25_000)), "too large"),
        "a name that is too long": (key.sign(claims_of(sub="a" * 251)), "claim with the name"),
        "a name with NUL": (key.sign(claims_of(sub="alice\0x")), "not a JWT"),
        "a claim twice": (key.sign(b'{"sub":"alice","sub":"iggy"}'), "not a JWT"),
        "deep JSON": (key.sign(b"[" * 20_000), "not a JWT"),
    }

    for number, (flaw, (token, cause)) in enumerate(tokens.items()):
        assert cause in refusal_line(server, token, f"case-{number}."), flaw
        assert not any(part in server.log() for part in token.split(".") if part), flaw

    with connect(server.bootstrap) as conn:
        accept(conn, key.sign(claims_of(roles="r" * 23_000, id=2**70, aud=["account", AUDIENCE])))


def test_all_rsa_and_ecdsa_algorithms_are_accepted_with_their_keys(start, key, keys_file, tmp_path):
    curves = {f"ES{bits}": SigningKey(tmp_path, curve, curve) for bits, curve in
              ((256, "P-256"), (384, "P-384"), (512, "P-521"))}
    weak = SigningKey(tmp_path, "weak", 1024)
    unusable = [weak.jwk(), key.jwk(kid="enc", use="enc"), key.jwk(kid="wrap", key_ops=["wrapKey"]), 7, {"kty": "OKP"}]
    usable = [key.jwk(), key.jwk(kid="pinned", alg="RS512"), *(one.jwk() for one in curves.values())]
    keys_file.write_bytes(b"\xef\xbb\xbf" + key_set(*unusable, *usable) + b"\r\n")
    server, _ = start()
    assert "keys=5" in server.wait_for_line("loaded the provider's keys")

    signers = {f"{scheme}{bits}": key for scheme in ("RS", "PS") for bits in (256, 384, 512)} | curves
    for algorithm, signer in signers.items():
        for header in ({}, {"kid": None}):
            with connect(server.bootstrap) as conn:
                accept(conn, signer.sign(alg=algorithm, **header))

    for token in (weak.sign(), key.sign(kid="pinned"), key.sign(alg="ES256"), curves["ES256"].sign(alg="ES384")):
        with connect(server.bootstrap) as conn:
            refuse(conn, token)


@pytest.mark.main
@both_backends
def test_a_token_has_the_permissions_of_its_user_until_that_is_disabled(kind, start, key):
    server, root = start(kind, SUB_CLAIM_NAME="client_id")
    root.create("bob")
    alice, bob = (key.sign(claims_of(sub="an-id", client_id=name)) for name in ("alice", "bob"))

    with connect(server.bootstrap) as conn, connect(server.bootstrap) as other:
        accept(conn, alice, "alice")
        accept(other, bob)
        assert (mktopic(conn, "t"), mktopic(other, "u")) == (0, 29)

        root.client.call(142, ident("alice") + b"\0\1\2")  # UpdateUser: inactive
        wait_until(lambda: conn.alive(60) == "closed", "the end of the disabled user's connection")

    assert "disabled" in refusal_line(server, alice, "disabled.")
    assert "authorization id" in refusal_line(server, bob, "other-id.", authorization_id="alice")


def test_on_the_log_a_name_without_a_user_has_its_acls(start, key):
    server, _ = start()
    name = "repo:shop/orders:ref=main,eu"
    with log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD) as admin, connect(server.bootstrap) as conn:
        acl = {"type": 2, "name": "t", "pattern": 3, "principal": f"User:{name}", "host": "127.0.0.1", "op": 4, "perm": 3}
        assert mktopic(admin, "t") == mktopic(admin, "u") == 0
        assert admin.rq("CreateAcls", 3, {"acls": [acl]})["results"][0]["err"] == 0

        accept(conn, key.sign(claims_of(sub=name)), "repo:shop/orders:ref=3Dmain=2Ceu")
        assert [perr(produce(conn, [(topic, 0, batch([(None, b"v")]))]))["err"] for topic in "tu"] == [0, 29]


def test_on_the_bridge_a_name_needs_a_user(start, key):
    server, _ = start("0.12")
    for name in ("nobody", "n" * 60):
        assert "does not exist" in refusal_line(server, key.sign(claims_of(sub=name)), f"{len(name)}-bytes.")


@both_backends
def test_only_the_operator_lets_a_token_name_the_superuser(kind, start, key):
    token = key.sign(claims_of(sub=ROOT_USER))
    server, _ = start(kind, {"HTTP_ADDR": "127.0.0.1:0"})
    assert "ALLOW_SUPERUSER" in refusal_line(server, token, "root.")
    metrics = page(server.http_address, "/metrics")[1]
    by_root = int(kind == "embedded")  # the Iggy client that has created alice
    assert f'logins_total{{outcome="accepted"}} {by_root}' in metrics and 'logins_total{outcome="refused"} 1' in metrics

    server, _ = start(kind, ALLOW_SUPERUSER="true")
    with connect(server.bootstrap) as conn:
        accept(conn, token)
        assert mktopic(conn, "t") == 0


@both_backends
def test_a_session_ends_with_its_token_unless_the_same_principal_authenticates_again(kind, start, key):
    server, root = start(kind)
    root.create("bob")

    with connect(server.bootstrap) as renewed, connect(server.bootstrap) as expiring:
        short = key.sign(claims_of(exp=time.time() + 3))
        assert 0 < accept(renewed, short) <= 3000 and 0 < accept(expiring, short) <= 3000
        assert 3_000_000 < accept(renewed, key.sign()) <= 3_600_000

        wait_until(lambda: expiring.alive(60) == "closed", "the end of the session", pause=0.2)
        assert mktopic(renewed, "t") == 0

    assert "another principal" in refusal_line(server, key.sign(claims_of(sub="bob")), "bob.", before=key.sign())


def test_the_clock_skew_and_the_longest_session_are_settings(start, key):
    server, _ = start(others={"SASL_MAX_REAUTH_SECS": 100}, CLOCK_SKEW_SECS=600)
    now = time.time()

    for changes, session_ms in (({"exp": now - 300}, 2000), ({"nbf": now + 300}, 100_000), ({"exp": 1e300}, 100_000)):
        with connect(server.bootstrap) as conn:
            assert session_ms / 2 < accept(conn, key.sign(claims_of(**changes))) <= session_ms


def test_a_refused_connection_cannot_try_another_token(start, key):
    server, _ = start()
    for second, body in (("SaslAuthenticate", {"data": first_message(key.sign())}), ("Metadata", {"topics": []})):
        with connect(server.bootstrap) as conn:
            conn.rq("SaslHandshake", 1, {"mech": "OAUTHBEARER"})
            assert conn.rq("SaslAuthenticate", 2, {"data": first_message("x")})["data"] == INVALID_TOKEN.encode()

            answer = conn.rq_or_closed(second, 2, body)
            assert (answer == CLOSED if second == "Metadata" else answer["err"] == 58) and conn.rq_or_closed("ApiVersions", 0) == CLOSED


def test_a_malformed_message_is_refused_at_once(start, key):
    server, _ = start()
    with connect(server.bootstrap) as conn:
        conn.rq("SaslHandshake", 1, {"mech": "OAUTHBEARER"})
        assert conn.rq("SaslAuthenticate", 2, {"data": key.sign().encode()})["err"] == 58 and conn.eof() == ""
    assert "form of OAUTHBEARER" in server.wait_for_line(REFUSED)


def test_without_a_provider_the_mechanism_is_not_offered(deploy):
    server = deploy("embedded", iggy=True, SASL_ENABLED="true")
    with connect(server.bootstrap) as conn:
        answer = conn.rq("SaslHandshake", 1, {"mech": "OAUTHBEARER"})
        assert answer["err"] == 33 and "OAUTHBEARER" not in answer["mechs"]

    assert "JWKS_ENDPOINT_URL" in server.wait_for_line("this SASL mechanism is not served")
    with open(f"/proc/{server.pid}/maps") as libraries:
        assert not [line for line in libraries if "libcurl" in line or "libjose" in line]
