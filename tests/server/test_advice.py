"""Each message about the settings that gives advice: it appears, and is gone once the advice is followed literally."""

import subprocess

import pytest

from tests.support.command_line import run

TLS = {"TLS_CERT_FILE": "cert", "TLS_KEY_FILE": "key"}
GATEWAY = {"BACKEND": "iggy", "IGGY_PASSWORD": "a-secret"}
PLAIN = {"LISTENERS": "PLAINTEXT://127.0.0.1:9092"}
SSL = {"LISTENERS": "SSL://127.0.0.1:9092"}
BOTH = TLS | {"LISTENERS": "SSL://127.0.0.1:9092,SASL_SSL://127.0.0.1:9094", "TLS_CLIENT_CA_FILE": "cert"}
URL, ISSUER, AUDIENCE = (f"SASL_OAUTHBEARER_{name}" for name in ("JWKS_ENDPOINT_URL", "EXPECTED_ISSUER", "EXPECTED_AUDIENCE"))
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
    (PLAIN | {"SASL_ENABLED": "true"}, "cannot be set together", {"SASL_ENABLED": None}),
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
