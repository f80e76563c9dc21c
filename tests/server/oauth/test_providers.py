"""Tokens and keys in the shapes of real providers, and the switches that they need (D13-29)."""

import base64
import http.server
import threading

import pytest

from tests.server.oauth.refused import refused_tokens
from tests.server.oauth.test_tokens import refusal_line
from tests.support.command_line import run
from tests.support.kwire import mktopic
from tests.support.network import on
from tests.support.permissions import MANAGE_TOPICS, Root
from tests.support.server import ready
from tests.support.tokens import AUDIENCE, ISSUER, SigningKey, accept, claims_of, connect, key_set, oauth_settings, refuse
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

BY_NAMESPACE = "RULE:^system:serviceaccount:([^:]+):.*$/$1/"
SHAPES = {
    "Entra ID": {"sub": "AAAAAAAAAAAAAAAAAAAAAIkzqFVrSaSaFHy782bbtaQ", "groups": ["0" * 36] * 200, "ver": "2.0"},
    "Okta": {"sub": "0oa1b2c3d4e5f6g7h8i9", "cid": "0oa1b2c3d4e5f6g7h8i9", "scp": ["kafka"], "ver": 1},
    "Auth0": {"sub": "a1b2c3@clients", "aud": [AUDIENCE, f"{ISSUER}/userinfo"], "gty": "client-credentials"},
    "Google": {"sub": "107517467455664443765", "email": "invoices@payments.iam.gserviceaccount.com"},
}


def outcome(server, token, how=accept):
    with connect(server.bootstrap) as conn:
        how(conn, token)


def account(key, namespace, name="invoice-generator"):
    return key.sign(claims_of(sub=f"system:serviceaccount:{namespace}:{name}", aud=[AUDIENCE]))


def test_tokens_of_the_large_providers_need_no_switch(deploy, keys_file, key):
    server = deploy("embedded", **oauth_settings(keys_file))
    for claims in SHAPES.values():
        outcome(server, key.sign(claims_of(**claims)))


def test_the_switch_for_the_audience_lifts_no_other_check(deploy, keys_file, key, other_key):
    cognito = key.sign(claims_of(aud=None, sub="1example23456789", token_use="access", scope="kafka/use"))
    strict = deploy("embedded", **oauth_settings(keys_file, ALLOW_UNVERIFIED_AUDIENCE="true"))
    outcome(strict, cognito, refuse)
    assert strict.lines("ALLOW_UNVERIFIED_AUDIENCE has no effect")

    server = deploy("embedded", **oauth_settings(keys_file, ALLOW_UNVERIFIED_AUDIENCE="true", EXPECTED_AUDIENCE=None))
    outcome(server, cognito)
    for token, cause in refused_tokens(key, other_key, ISSUER).values():
        if "key is unknown" not in cause:  # each would wait for a load of the keys
            outcome(server, token, accept if "audience" in cause else refuse)


def test_keys_may_have_padding_plain_base64_and_null_members(deploy, keys_file, key, tmp_path):
    def plain(jwk, *members):
        return jwk | {name: base64.b64encode(base64.urlsafe_b64decode(jwk[name] + "==")).decode() for name in members}

    curve = SigningKey(tmp_path, "curve", "P-256")
    forms = [plain(key.jwk(kid="plain"), "n"), key.jwk(kid="padded", n=key.jwk()["n"] + "=="), key.jwk(kid="null", use=None, key_ops=None, alg=None)]
    keys_file.write_bytes(key_set(*forms, plain(curve.jwk(), "x", "y")))

    server = deploy("embedded", **oauth_settings(keys_file))
    for token in (*(key.sign(kid=form["kid"]) for form in forms), curve.sign(alg="ES256")):
        outcome(server, token)


@pytest.mark.parametrize(
    ("content", "words"),
    [(b'{"keys": [\n{},]}', "line 2, column 4"), (key_set().decode().encode("utf-16"), "UTF-16"), (b"{}", "lacks the list")],
)
def test_a_broken_key_file_gets_its_own_cause(content, words, keys_file, tmp_path):
    keys_file.write_bytes(content)
    done = run("--check-config", cwd=tmp_path, **oauth_settings(str(keys_file)))
    assert done.returncode == 2 and words in done.stderr and "jwks_uri" not in done.stderr


@pytest.mark.root
def test_keys_come_by_plain_http_only_from_an_allowed_url(network, deploy, key, tmp_path):
    class Keys(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + key_set(key.jwk()))

    host = network.host("keycloak")
    url = f"http://{host.ip}:8080/certs"
    for allowed in (None, f"{url}/other", "*"):
        done = run("--check-config", cwd=tmp_path, **oauth_settings(url, ALLOWED_URLS=allowed))
        assert done.returncode == 2 and "IGGY_KAFKA_SASL_OAUTHBEARER_ALLOWED_URLS" in done.stderr

    with on(host):
        provider = http.server.HTTPServer((host.ip, 8080), Keys)
    with provider:
        threading.Thread(target=provider.handle_request, daemon=True).start()
        server = deploy("embedded", **oauth_settings(url, ALLOWED_URLS=f"{url}/other, {url}"))
        assert server.lines("loaded without TLS")
        outcome(server, key.sign())


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_rules_map_a_namespace_to_one_user_but_not_to_the_superuser(kind, deploy, keys_file, key):
    made = deploy(kind, iggy=True, **oauth_settings(keys_file, PRINCIPAL_MAPPING_RULES=BY_NAMESPACE))
    server, root = made.brokers[0], Root(made.iggy_server.iggy_address)
    root.create("payments-prod", MANAGE_TOPICS)
    root.create("shop")

    with connect(server.bootstrap) as conn, connect(server.bootstrap) as other:
        accept(conn, account(key, "payments-prod"))
        accept(conn, account(key, "payments-prod", "reminders"))
        accept(other, account(key, "shop"))
        assert (mktopic(conn, "t"), mktopic(other, "u")) == (0, 29)

    assert 'principal="iggy"' in refusal_line(server, account(key, "iggy"), "root.")
    assert "no principal mapping rule" in refusal_line(server, key.sign(claims_of(sub="payments-prod")), "unmapped.")
    assert "another principal" in refusal_line(server, account(key, "shop"), "other.", before=account(key, "payments-prod"))


def test_wrong_rules_end_the_start(keys_file, tmp_path):
    done = run("--check-config", cwd=tmp_path, **oauth_settings(str(keys_file), PRINCIPAL_MAPPING_RULES="RULE:(/x/"))
    assert done.returncode == 2 and "IGGY_KAFKA_SASL_OAUTHBEARER_PRINCIPAL_MAPPING_RULES: " in done.stderr


def test_a_server_that_takes_only_tokens_is_ready_from_its_first_key_on(deploy, keys_file, key, tmp_path):
    def start(source=keys_file, **more):
        return deploy("embedded", HTTP_ADDR="127.0.0.1:0", **oauth_settings(source), **more)

    keys_file.write_bytes(key_set())
    assert "no RSA or ECDSA key" in run("--check-config", cwd=tmp_path, **oauth_settings(str(keys_file))).stderr

    with_passwords, server = start(), start(SASL_MECHANISMS="OAUTHBEARER")
    misled = start(f"http://{with_passwords.http_address}/no-keys", SASL_MECHANISMS="OAUTHBEARER")
    misled.wait_for_line("can't load the provider's keys")
    assert ready(with_passwords.http_address)[0] == 200
    assert {ready(one.http_address) for one in (server, misled)} == {(503, "not ready: no key of the OAuth provider has been loaded")}

    server.wait_for_line("no RSA or ECDSA key")
    keys_file.write_bytes(key_set(key.jwk()))  # no client comes to an unready server, so it must look by itself
    wait_until(lambda: ready(server.http_address)[0] == 200, "readiness", pause=0.2)
