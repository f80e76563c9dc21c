"""Where the provider's keys come from, and what holds while they cannot be loaded (D13-29)."""

import contextlib
import http.server
import signal
import socket
import ssl
import subprocess
import threading
import time

import pytest

from tests.support.authority import Authority
from tests.support.builds import binary
from tests.support.kwire import CLOSED, SILENT
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER, environment, page
from tests.support.tokens import accept, connect, key_set, oauth_settings, refuse, send_token
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.spread]

LOADED, FAILED = "loaded the provider's keys", "can't load the provider's keys"
PAUSE_S = 3


class KeyServer(http.server.ThreadingHTTPServer):
    """Gives every request the `response`: status, headers and body. It waits while `flowing` is clear."""

    def __init__(self, certificate, body):
        super().__init__(("127.0.0.1", 0), KeyRequest)
        self.response, self.times, self.flowing = (200, {}, body), [], threading.Event()
        self.flowing.set()

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate.cert, certificate.key)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server_port}/keys"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.flowing.set()
        self.shutdown()
        self.server_close()


class KeyRequest(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.times.append(time.monotonic())
        self.server.flowing.wait()

        status, headers, body = self.server.response
        with contextlib.suppress(OSError):
            self.send_response(status)
            for header in (headers | {"Content-Length": len(body)}).items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def keys(authority, key):
    with KeyServer(authority.issue(), key_set(key.jwk())) as made:
        yield made


@pytest.fixture
def start(keys, deploy, authority):
    def run(url=keys.url, **settings):
        own = oauth_settings(url, **{"JWKS_CA_FILE": authority.ca} | settings)
        return deploy("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0", **own)

    return run


def outcome(server, token):
    """As a client sees it; it retries after CLOSED."""
    with connect(server.bootstrap) as conn:
        send_token(conn, token)
        answer = conn.recv()
    return answer if answer == CLOSED else "refused" if answer["data"] else "accepted"


def settled(server, token):
    """On a busy machine a load can time out."""
    return wait_until(lambda: (found := outcome(server, token)) != CLOSED and found, "a decision")


def test_a_new_key_is_loaded_for_its_first_token_and_a_withdrawn_one_ends(start, keys, key, other_key):
    server = start()
    assert settled(server, key.sign()) == "accepted"

    keys.response = (200, {}, key_set(other_key.jwk()))
    assert settled(server, other_key.sign()) == "accepted"
    assert settled(server, key.sign()) == "refused"
    server.wait_for_line("unknown or was withdrawn")
    server.wait_for_line(LOADED, 2)


@pytest.mark.parametrize("way", ["SIGHUP", "time"])
def test_a_withdrawn_key_ends_without_a_new_one(way, start, keys_file, key):
    server = start(f"file://{keys_file}", **{"JWKS_ENDPOINT_REFRESH_MS": 3000} if way == "time" else {})
    server.wait_for_line(LOADED)
    assert outcome(server, key.sign()) == "accepted"

    keys_file.write_bytes(key_set())
    if way == "SIGHUP":
        server.process.send_signal(signal.SIGHUP)
    server.wait_for_line("the provider has no RSA or ECDSA key")
    assert outcome(server, key.sign()) == "refused"


def test_unknown_keys_cause_few_requests_and_no_url_of_a_token_is_followed(start, keys, other_key):
    began = time.monotonic()
    server = start()
    with socket.create_server(("127.0.0.1", 0)) as trap, contextlib.ExitStack() as stack:
        url = f"http://127.0.0.1:{trap.getsockname()[1]}/"
        tokens = [other_key.sign(kid=f"{url}{number}", jku=url, x5u=url) for number in range(40)]
        conns = [stack.enter_context(connect(server.bootstrap)) for _ in tokens]

        for conn, token in zip(conns, tokens, strict=True):
            send_token(conn, token)
        assert all(answer == CLOSED or answer["data"] for answer in (conn.recv() for conn in conns))
        assert 1 <= len(keys.times) <= 1 + (time.monotonic() - began) / PAUSE_S

        trap.setblocking(False)
        with pytest.raises(BlockingIOError):
            trap.accept()


def test_a_hanging_provider_delays_only_tokens_with_unknown_keys(start, keys, key, other_key):
    server, known, unknown = start(), key.sign(), other_key.sign()
    assert settled(server, known) == "accepted"
    keys.flowing.clear()
    requests = len(keys.times)

    with contextlib.ExitStack() as stack:
        waiting = [stack.enter_context(connect(server.bootstrap)) for _ in range(20)]
        for conn in waiting:
            send_token(conn, unknown)
        wait_until(lambda: len(keys.times) > requests, "a request for the keys")

        assert outcome(server, known) == "accepted"
        log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).close()
        waiting.pop().close()
        assert {conn.recv() for conn in waiting} == {CLOSED}  # no refusal, which would end a client

        server.wait_for_line("the provider's keys could not be loaded")
        send_token(conn := stack.enter_context(connect(server.bootstrap)), unknown)
        assert conn.recv(0.01) in (SILENT, CLOSED) and server.stop() == 0


def test_keys_outlast_an_outage_for_the_stated_time(start, keys, key):
    server, token, good = start(JWKS_ENDPOINT_REFRESH_MS=3000, JWKS_MAX_AGE_SECS=8), key.sign(), keys.response
    assert settled(server, token) == "accepted"

    keys.response = (503, {}, b"")
    wait_until(lambda: outcome(server, token) == CLOSED, "the end of the keys", pause=0.3)
    assert time.monotonic() - keys.times[0] >= 8
    assert "oauth_keys_valid_seconds 0" in page(server.http_address, "/metrics")[1]
    server.wait_for_line(FAILED)

    keys.response = good
    assert settled(server, token) == "accepted"


def test_a_server_starts_while_the_provider_is_down(start, keys, key):
    good, keys.response = keys.response, (503, {}, b"")
    server = start()
    log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD).close()
    assert "status 503" in server.wait_for_line(FAILED)

    keys.response = good
    assert settled(server, key.sign()) == "accepted"


def test_a_bad_response_leaves_the_known_keys(start, keys, key, other_key):
    server = start()
    assert settled(server, key.sign()) == "accepted"

    keys.response = (200, {}, b"<html>Maintenance</html>")
    assert outcome(server, other_key.sign()) == CLOSED
    assert "no JWKS" in server.wait_for_line(FAILED)
    with connect(server.bootstrap) as conn, connect(server.bootstrap) as other:
        accept(conn, key.sign())
        refuse(other, other_key.sign(kid=key.id))


@pytest.mark.parametrize("flaw", ["another authority", "another name", "too large", "a redirect to HTTP"])
def test_keys_are_not_taken_from(flaw, start, authority, key, tmp_path):
    certificates = {"another authority": Authority(tmp_path, "other").issue(), "another name": authority.issue("DNS:x")}
    with KeyServer(certificates.get(flaw) or authority.issue(), key_set(key.jwk())) as bad:
        if flaw == "too large":
            bad.response = (200, {}, key_set(key.jwk()) + b" " * (1 << 20))
        if flaw == "a redirect to HTTP":
            bad.response = (302, {"Location": bad.url.replace("https", "http")}, b"")

        server = start(bad.url)
        assert outcome(server, key.sign()) == CLOSED
        words = {"too large": "more than", "a redirect to HTTP": "not supported or disabled"}
        assert words.get(flaw, "certificate") in server.wait_for_line(FAILED)


def test_wrong_settings_end_the_start(keys_file, tmp_path):
    (tmp_path / "text").write_text("{}")
    good = oauth_settings(str(keys_file)) | {"HTTP_ADDR": "off", "DATA_DIR": str(tmp_path / "data")}
    url = "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL"
    cases = [
        ({"SASL_OAUTHBEARER_EXPECTED_ISSUER": None}, "needs IGGY_KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER"),
        ({"SASL_OAUTHBEARER_EXPECTED_AUDIENCE": ","}, "needs IGGY_KAFKA_SASL_OAUTHBEARER_EXPECTED_AUDIENCE"),
        ({"SASL_ENABLED": None}, "needs IGGY_KAFKA_SASL_ENABLED=true"),
        ({"SASL_MECHANISMS": "PLAIN"}, "needs OAUTHBEARER in"),
        ({"SASL_MECHANISMS": "OAUTHBEARER", url: None}, "OAUTHBEARER needs"),
        ({"BACKEND": "stub"}, "a backend that keeps records"),
        ({"SASL_OAUTHBEARER_JWKS_MAX_AGE_SECS": "60"}, "must be shorter"),
        ({url: str(tmp_path / "missing")}, "No such file"),
        ({url: str(tmp_path / "text")}, "no JWKS"),
        ({url: "https://127.0.0.1:1/", "SASL_OAUTHBEARER_JWKS_CA_FILE": str(tmp_path / "text")}, "text"),
        *(({url: unsafe}, "must be a file or an https:// URL") for unsafe in (
            "http://provider.invalid/keys", "http://127.0.0.1.invalid/", "http://localhost@provider.invalid/",
            "https://user:hidden@127.0.0.1/", "ftp://127.0.0.1/keys")),
    ]

    def check(changes):
        command = [binary(), "--check-config"]
        return subprocess.run(command, env=environment(good | changes), capture_output=True, text=True, timeout=60)

    assert check({}).returncode == check({url: "http://localhost:1/keys"}).returncode == 0
    for changes, words in cases:
        done = check(changes)
        assert done.returncode == 2 and words in done.stderr and "hidden" not in done.stdout + done.stderr, changes
