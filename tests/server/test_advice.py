"""Each message about the settings that gives advice: it appears, and is gone once the advice is followed literally."""

import re
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from tests.support.authority import Authority, files_of
from tests.support.command_line import run
from tests.support.server import Server

TLS = {"TLS_CERT_FILE": "cert", "TLS_KEY_FILE": "key"}
GATEWAY = {"BACKEND": "iggy", "IGGY_PASSWORD": "a-secret"}
PLAIN = {"LISTENERS": "PLAINTEXT://127.0.0.1:9092"}
SSL = {"LISTENERS": "SSL://127.0.0.1:9092"}
BOTH = TLS | {"LISTENERS": "SSL://127.0.0.1:9092,SASL_SSL://127.0.0.1:9094", "TLS_CLIENT_CA_FILE": "cert"}
URL, ISSUER, AUDIENCE = (f"SASL_OAUTHBEARER_{name}" for name in ("JWKS_ENDPOINT_URL", "EXPECTED_ISSUER", "EXPECTED_AUDIENCE"))
UNVERIFIED, REFRESH = (f"SASL_OAUTHBEARER_{name}" for name in ("ALLOW_UNVERIFIED_AUDIENCE", "JWKS_ENDPOINT_REFRESH_MS"))
OAUTH = {"SASL_ENABLED": "true", URL: "https://127.0.0.1:1/keys", ISSUER: "i", AUDIENCE: "a"}

# The settings, a part of their message, and the change that the message asks for. None removes a setting.
CASES = [
    ({"HTTP_ADDR": "127.0.0.1:9093", "BIND_ADDR": "127.0.0.1:9093"}, "need different ports", {"HTTP_ADDR": "127.0.0.1:9096"}),
    (GATEWAY | {"IGGY_TLS_DOMAIN": "iggy"}, "IGGY_TLS_ENABLED is not true", {"IGGY_TLS_ENABLED": "true"}),
    ({"IGGY_TLS_ENABLED": "true"}, "needs a connection to Iggy", GATEWAY),
    ({"IGGY_TLS_ENABLED": "true"}, "remove it", {"IGGY_TLS_ENABLED": None}),
    ({"IGGY_ADDR": "127.0.0.1:8090"}, "IGGY_PASSWORD must be set", {"IGGY_PASSWORD": "a-secret"}),
    ({"IGGY_ADDR": "127.0.0.1:8090"}, "for a local log, add", {"BACKEND": "embedded"}),
    ({"IGGY_ADDR": "127.0.0.1:8090", "SASL_ENABLED": "true"}, "stores nothing", {"IGGY_PASSWORD": "a-secret"}),
    ({"IGGY_ADDR": "127.0.0.1:8090", "SASL_ENABLED": "true"}, "stores nothing", {"BACKEND": "embedded"}),
    ({"TLS_CERT_FILE": "cert"}, "must be set together", TLS),
    ({"TLS_CLIENT_CA_FILE": "cert"}, "CA_FILE needs IGGY_KAFKA_TLS_CERT_FILE", TLS),
    ({"HTTP_TLS": "true"}, "HTTP_TLS=true needs IGGY_KAFKA_TLS_CERT_FILE", TLS),
    ({"IGGY_LISTEN_TLS": "true"}, "LISTEN_TLS=true needs IGGY_KAFKA_TLS_CERT_FILE", TLS),
    (SSL, "needs a certificate: set IGGY_KAFKA_TLS_CERT_FILE", TLS),
    (TLS | PLAIN, "has no listener with the protocol SSL", SSL),
    (TLS | {"TLS_CLIENT_AUTH": "required"}, "needs IGGY_KAFKA_TLS_CLIENT_CA_FILE", {"TLS_CLIENT_CA_FILE": "cert"}),
    (TLS | SSL | {"TLS_CLIENT_AUTH_LISTENERS": "SSL"}, "LISTENERS needs IGGY_KAFKA_TLS_CLIENT_CA", {"TLS_CLIENT_CA_FILE": "cert"}),
    (BOTH, "add IGGY_KAFKA_TLS_CLIENT_AUTH_LISTENERS=SSL", {"TLS_CLIENT_AUTH_LISTENERS": "SSL"}),
    (BOTH | {"TLS_CLIENT_AUTH": "required"}, "MAPPING_RULES=DEFAULT", {"TLS_PRINCIPAL_MAPPING_RULES": "DEFAULT"}),
    ({"LISTENERS": "PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9094"}, "RIGHTS=read-write", {"ANONYMOUS_RIGHTS": "read-write"}),
    ({"SASL_ENABLED": "true", "SASL_MECHANISMS": "GSSAPI"}, "must be a list of", {"SASL_MECHANISMS": "PLAIN,SCRAM-SHA-512"}),
    (GATEWAY | {"SASL_ENABLED": "true", "SASL_MECHANISMS": "PLAIN,SCRAM-SHA-256"}, "remove SCRAM from the list", {"SASL_MECHANISMS": "PLAIN"}),
    ({"SASL_MECHANISMS": "PLAIN"}, "no effect without IGGY_KAFKA_SASL_ENABLED=true", {"SASL_ENABLED": "true"}),
    (PLAIN | {"SASL_MECHANISMS": "PLAIN"}, "no effect without a listener with SASL", {"LISTENERS": "SASL_PLAINTEXT://127.0.0.1:9092"}),
    (PLAIN | {"SASL_ENABLED": "false"}, "cannot be set together", {"SASL_ENABLED": None}),
    ({"ADVERTISED_LISTENERS": "PLAINTEXT://a:1"}, "ADVERTISED_HOST instead", {"ADVERTISED_LISTENERS": None, "ADVERTISED_HOST": "a"}),
    (GATEWAY | {"OFFSETS_RETENTION_MINUTES": "5"}, "without IGGY_KAFKA_CLUSTER=on", {"CLUSTER": "on"}),
    (GATEWAY | {"BROKERS": "1@127.0.0.1:9093"}, "add IGGY_KAFKA_CLUSTER=on", {"CLUSTER": "on"}),
    (GATEWAY | {"BROKERS": "2@127.0.0.1:9093"}, "includes this gateway", {"BROKERS": "1@127.0.0.1:9093,2@127.0.0.1:9094"}),
    (GATEWAY | {"COORDINATOR_LOG": "true", "CLUSTER": "off"}, "remove one", {"CLUSTER": None}),
    (GATEWAY | {"BRIDGE_ENABLED": "false"}, "set one of them", {"BRIDGE_ENABLED": None}),
    ({"CLUSTER": "on"}, "IGGY_KAFKA_BACKEND=iggy", GATEWAY),
    ({"ROOT_PASSWORD": "a-secret", "ROOT_PASSWORD_FILE": "key"}, "set either", {"ROOT_PASSWORD_FILE": None}),
    ({"GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS": "45000"}, "must be less than", {"GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS": "44999"}),
    ({"LISTENERS": "INSIDE://127.0.0.1:9092"}, "a name before the protocol", {"LISTENERS": "internal:PLAINTEXT://127.0.0.1:9092"}),
    ({"LISTENERS": "INSIDE://127.0.0.1:9092"}, "is not a protocol", {"LISTENER_SECURITY_PROTOCOL_MAP": "INSIDE:PLAINTEXT"}),
    ({"LISTENERS": "127.0.0.1:9092"}, "must be like PLAINTEXT://127.0.0.1:9092", PLAIN),
    (
        {"LISTENERS": "PLAINTEXT://127.0.0.1:9094,PLAINTEXT://127.0.0.1:9092"},
        "give one another name",
        {"LISTENERS": "PLAINTEXT://127.0.0.1:9094,internal:PLAINTEXT://127.0.0.1:9092"},
    ),
    ({"LISTENERS": "PLAINTEXT://0.0.0.0:9092"}, "LISTENERS must name the host", {"ADVERTISED_LISTENERS": "PLAINTEXT://kafka.example.com:9092"}),
    ({"BIND_ADDR": "0.0.0.0:9092"}, "HOST must name the host", {"ADVERTISED_HOST": "kafka.example.com"}),
    (PLAIN | {"BIND_ADDR": "127.0.0.1:9094"}, "has no effect beside", {"BIND_ADDR": None}),
    ({"BIND_ADDR": "127.0.0.1:9096"}, "set IGGY_KAFKA_HTTP_ADDR", {"HTTP_ADDR": "127.0.0.1:9097"}),
    ({"BIND_ADDR": "127.0.0.1:8090"}, "set IGGY_KAFKA_IGGY_LISTEN_ADDR", {"IGGY_LISTEN_ADDR": "127.0.0.1:8091"}),
    ({"INTERNAL_LISTENER": "kafka"}, "such as kafka:19093", {"INTERNAL_LISTENER": "kafka:19093"}),
    (OAUTH | {ISSUER: None}, f"needs IGGY_KAFKA_{ISSUER}", {ISSUER: "i"}),
    (OAUTH | {AUDIENCE: None}, "=true instead", {"SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE": "true"}),
    (OAUTH | {"SASL_ENABLED": None}, "needs IGGY_KAFKA_SASL_ENABLED=true", {"SASL_ENABLED": "true"}),
    (OAUTH | {"SASL_MECHANISMS": "PLAIN"}, "needs OAUTHBEARER in", {"SASL_MECHANISMS": "PLAIN,OAUTHBEARER"}),
    (OAUTH | {URL: None, "SASL_MECHANISMS": "OAUTHBEARER"}, f"OAUTHBEARER needs IGGY_KAFKA_{URL}", OAUTH),
    (OAUTH | {URL: "http://keys.invalid/"}, "the same URL in", {"SASL_OAUTHBEARER_ALLOWED_URLS": "http://keys.invalid/"}),
    (OAUTH | {URL: "http://keys.invalid/", "SASL_OAUTHBEARER_ALLOWED_URLS": "http://keys.invalid/"}, "loaded without TLS", OAUTH),
    (OAUTH | {"SASL_OAUTHBEARER_ALLOWED_URLS": "http://keys.invalid/"}, "URLS has no effect", {"SASL_OAUTHBEARER_ALLOWED_URLS": None}),
    (OAUTH | {UNVERIFIED: "true"}, "beside an expected audience", {UNVERIFIED: None}),
    (OAUTH | {"SASL_OAUTHBEARER_JWKS_MAX_AGE_SECS": "60"}, "must be shorter than", {REFRESH: "59999"}),
    (OAUTH | {REFRESH: "86400000"}, "this broker uses 43200000", {REFRESH: "43200000"}),
    ({ISSUER: "i"}, f"no effect without IGGY_KAFKA_{URL}", OAUTH),
    ({"DEFAULT_PARTITIONS": "2000"}, "this broker uses 1000", {"DEFAULT_PARTITIONS": "1000"}),
    ({"IDLE_TIMEOUT_SECS": "1500ms"}, "this broker uses 2", {"IDLE_TIMEOUT_SECS": "2"}),
    ({"MEMORY_BUDGET": "much"}, "such as 64MiB", {"MEMORY_BUDGET": "64MiB"}),
    ({"THREADS": "0"}, "or auto", {"THREADS": "auto"}),
    ({"FSYNC": "1000"}, "interval:MS", {"FSYNC": "interval:1000"}),
    ({"HTTP_ADDR": "9096"}, "or off", {"HTTP_ADDR": "off"}),
    ({"ADVERTISED_HOST": "kafka:9092"}, "without a port", {"ADVERTISED_HOST": "kafka"}),
    (GATEWAY | {"IGGY_ADDR": "iggy"}, "such as iggy.example.com:8090", {"IGGY_ADDR": "iggy.example.com:8090"}),
    ({"ROOT_USERNAME": "'admin'"}, "around its value", {"ROOT_USERNAME": "admin"}),
    ({"TREADS": "2"}, "did you mean IGGY_KAFKA_THREADS", {"TREADS": None, "THREADS": "2"}),
    ({"LOG_CLEANUP_POLICY": "compact"}, "add log.cleanup.policy=VALUE", {"LOG_CLEANUP_POLICY": None, "TOPIC_DEFAULTS": "log.cleanup.policy=compact"}),
    ({"LOG_RETENTION_HOURS": "168"}, "such as 168h", {"LOG_RETENTION_HOURS": None, "RETENTION_MS": "168h"}),
    ({"LOG_FLUSH_INTERVAL_MS": "1000"}, "acks=all no longer waits", {"LOG_FLUSH_INTERVAL_MS": None, "FSYNC": "interval:1000"}),
    (TLS | {"SSL_TRUSTSTORE_LOCATION": "a.jks"}, "only if clients must have certificates", {"SSL_TRUSTSTORE_LOCATION": None}),
    ({"SUPER_USERS": "User:admin"}, "without the prefix User:", {"SUPER_USERS": None, "ROOT_USERNAME": "admin"}),
    ({"HTTP_TLS": "true"}, "Kafka clients need TLS too", TLS),
    ({"LISTENERS": "PLAINTEXT://0.0.0.0:9094"}, "kafka.example.com:9094", {"ADVERTISED_LISTENERS": "PLAINTEXT://kafka.example.com:9094"}),
    (
        {"ADVERTISED_LISTENERS": "PLAINTEXT://a:1"},
        "for another port IGGY_KAFKA_ADVERTISED_PORT",
        {"ADVERTISED_LISTENERS": None, "ADVERTISED_HOST": "a", "ADVERTISED_PORT": "1"},
    ),
    ({"LISTENERS": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9094"}, "CONTROLLER is not opened", PLAIN),
    ({"LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:PLAINTEXT"}, "MAP needs IGGY_KAFKA_LISTENERS", PLAIN),
    ({"INTERNAL_LISTENER": "kafka:9093"}, "another listener has its port", {"INTERNAL_LISTENER": "kafka:19093"}),
    (TLS | {"ADVERTISED_HOST": "kafka.example.com"}, "lacks the advertised host", {"ADVERTISED_HOST": "localhost"}),
    (TLS | SSL, "host=127.0.0.1 listener=SSL", {"ADVERTISED_LISTENERS": "SSL://localhost:9092"}),
]

# Settings whose message names another backend, and the change that it asks for first.
BACKEND_CASES = [
    ({"PRODUCE_SESSIONS": "1"}, "remove it", {"PRODUCE_SESSIONS": None}),
    (GATEWAY | {"FSYNC": "always"}, "remove it", {"FSYNC": None}),
    (GATEWAY | {"DATA_DIR": "empty"}, "remove it", {"DATA_DIR": None}),
    ({"IGGY_PASSWORD": "a-secret"}, "remove it", {"IGGY_PASSWORD": None}),
    ({"IGGY_PASSWORD": "a-secret", "DATA_DIR": "empty"}, "replace it with IGGY_KAFKA_BACKEND=iggy", {"DATA_DIR": None, "BACKEND": "iggy"}),
    ({"IGGY_TLS_ENABLED": "true"}, "remove it", {"IGGY_TLS_ENABLED": None}),
    ({"CLUSTER": "on"}, "remove the setting", {"CLUSTER": None}),
]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    path = tmp_path_factory.mktemp("advice")
    command = "openssl req -x509 -newkey ed25519 -nodes -keyout key -out cert -subj /CN=localhost"
    subprocess.run(command.split(), cwd=path, capture_output=True, check=True)
    return path


@pytest.mark.parametrize(("settings", "message", "change"), CASES, ids=[case[1] for case in CASES])
def test_following_the_advice_ends_the_message(folder, settings, message, change):
    def check(chosen):
        return run("--check-config", cwd=folder, **{name: value for name, value in chosen.items() if value is not None})

    assert message in check(settings).stderr

    result = check(settings | change)
    assert result.returncode == 0 and message not in result.stderr, result.stderr


@pytest.mark.parametrize(("settings", "remedy", "change"), BACKEND_CASES)
def test_the_first_remedy_keeps_the_backend(tmp_path, settings, remedy, change):
    (tmp_path / "iggy-kafka-data/topics").mkdir(parents=True)  # a log in the default directory

    def check(chosen):
        return run("--check-config", cwd=tmp_path, **chosen)

    before, after = check(settings), check(settings | change)
    assert re.search(f"{remedy}.*Another backend does not have the present topics", before.stderr)
    assert after.returncode == 0 and "BACKEND" not in after.stderr

    backend = "iggy" if "BACKEND=iggy" in before.stdout else "embedded"
    assert f"BACKEND={backend} " in after.stdout


@pytest.mark.parametrize("protocol", ["PLAINTEXT", "SSL"])
@pytest.mark.parametrize("is_option", [False, True])
def test_the_advice_for_sasl_beside_a_listener_without_it_keeps_the_logins(folder, tmp_path, protocol, is_option):
    tls = {name: str(folder / file) for name, file in TLS.items() if protocol == "SSL"}
    listener = f"{protocol}://127.0.0.1:0"
    options, variables = ([f"--listeners={listener}"], {}) if is_option else ([], {"LISTENERS": listener})

    error = run("--check-config", *options, cwd=tmp_path, SASL_ENABLED="true", **variables, **tls).stderr
    advice = re.search(f"keep the logins, .*(SASL_{protocol})(.*)", error)
    assert advice and "or remove" not in error, error

    listener = f"{advice[1]}://127.0.0.1:0"
    options, variables = ([f"--listeners={listener}"], {}) if is_option else ([], {"LISTENERS": listener})
    enabled = None if "then remove IGGY_KAFKA_SASL_ENABLED" in advice[2] else "true"
    with Server(options=options, SASL_ENABLED=enabled, **variables, **tls) as server:
        line = server.wait_for_line("listening for Kafka clients")
    assert " logins=SASL " in line and (" tls=off " not in line) == bool(tls)


@pytest.mark.parametrize(("variable", "place"), [("KAFKA_LOG_DIRS", "directory"), ("DATA_DIR", "directory"), ("IGGY_STREAM", "stream")])
def test_advice_to_choose_another_place_says_that_it_lacks_the_topics(monkeypatch, tmp_path, variable, place):
    monkeypatch.setenv(variable, "other")
    assert f"Another {place} does not have the present topics" in run("--check-config", cwd=tmp_path).stderr


@pytest.mark.parametrize("option", ["--bind-addr", "--iggy-listen-addr", "--http-addr"])
def test_the_advice_for_a_port_in_use_keeps_the_host(tmp_path, option):
    with socket.create_server(("127.0.0.2", 0)) as taken:
        result = run("--bind-addr=127.0.0.1:0", f"{option}=127.0.0.2:{taken.getsockname()[1]}", cwd=tmp_path)
    assert f'solution="{option}=127.0.0.2:0 takes a free port' in result.stderr


def test_the_advice_for_an_internal_port_in_use_names_its_setting(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        result = run("--bind-addr=127.0.0.1:0", cwd=tmp_path, INTERNAL_LISTENER=f"kafka:{taken.getsockname()[1]}")
    assert 'solution="give IGGY_KAFKA_INTERNAL_LISTENER another port"' in result.stderr


def test_a_certificate_without_the_advertised_host_is_reported_until_it_is_replaced(tmp_path):
    authority = Authority(tmp_path, "root")
    wrong, right = authority.issue("DNS:localhost"), authority.issue("DNS:*.example.com")
    warning = "the certificate lacks the advertised host"

    with Server(ADVERTISED_HOST="kafka.example.com", **files_of(wrong)) as server:
        assert " host=kafka.example.com " in server.wait_for_line(warning)
        server.process.send_signal(signal.SIGHUP)
        server.wait_for_line(warning, 2)

        Path(right.cert).replace(wrong.cert)
        Path(right.key).replace(wrong.key)
        server.process.send_signal(signal.SIGHUP)
        server.wait_for_line("read the TLS files again", 2)

        assert server.stop() == 0 and len(server.lines(warning)) == 2


def test_only_a_listener_that_advertises_another_port_has_a_note():
    listeners = ",".join(f"{name}:PLAINTEXT://127.0.0.1:0" for name in "abc")
    with Server(LISTENERS=listeners, ADVERTISED_LISTENERS="a://localhost:1,c://localhost:2") as server:
        server.listeners()
        lines = server.lines("listening for Kafka clients")

    assert ["must forward it to this listener" in line for line in lines] == [True, False, True]
    assert " version=" in lines[0] and " backend=" not in lines[2] and all(" info " in line for line in lines)
