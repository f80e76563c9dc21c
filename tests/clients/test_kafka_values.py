"""A setting that is taken over from Kafka accepts Kafka's values (A-75). Kafka's own classes are the judge."""

import re
import subprocess

import pytest

from tests import ROOT, TESTS
from tests.support.authority import files_of
from tests.support.command_line import run
from tests.support.kafka_cluster import JAVA
from tests.support.peers import need

pytestmark = [pytest.mark.needs("kafka"), pytest.mark.release("packages")]

BROKER = {
    "process.roles": "broker",
    "node.id": "7",
    "controller.quorum.voters": "99@localhost:1",
    "controller.listener.names": "CONTROLLER",
}
NUMBERS = [-(2**63), -(2**31), -2, -1, 0, 1, " +010 ", 10_000, 50_000, 2**20, 2**31 - 1, 2**63 - 1]
TEXTS = ["", " ", "rack/0", "b3JkZXJz==", 'a "b" <c>', "zürich", "x" * 300]
WORDS = {
    "auto.create.topics.enable": ["TRUE", " False "],
    "compression.type": [" zstd ", "ZSTD", "none", "uncompressed"],
    "group.consumer.migration.policy": ["UPGRADE", " Disabled "],
    "log.cleaner.min.cleanable.ratio": [".5", "1.", "1e-2", "0.5d", "0.5F", "-0.0", "0x1p-1", "NaN"],
    "log.cleanup.policy": ["compact , delete", "Compact", "delete,delete", "delete,"],
    "log.message.timestamp.type": [" LogAppendTime ", "logappendtime"],
    "log.preallocate": ["TRUE"],
    "sasl.oauthbearer.allow.unverified.audience": ["TRUE", " False "],
    "ssl.client.auth": ["none", " required ", "REQUESTED"],
    "unclean.leader.election.enable": [" True "],
}

# Kafka checks these values later than the judge does, so each case is a working value.
MEANINGFUL = {
    "sasl.enabled.mechanisms": [" PLAIN , SCRAM-SHA-256 ", "PLAIN,PLAIN"],
    "sasl.oauthbearer.expected.audience": ["a , api://b/c"],
    "sasl.oauthbearer.expected.issuer": [" https://issuer.example/a b "],
    "sasl.oauthbearer.jwks.endpoint.url": [" file:///proc/self/cwd/keys.json ", "file:/proc/self/cwd/keys.json"],
    "sasl.oauthbearer.sub.claim.name": ["https://example.com/name"],
    "ssl.principal.mapping.rules": [" RULE:^CN=(.*)$/$1/L , DEFAULT "],
    "listeners": [
        " plaintext://localhost:0 ",
        "PLAINTEXT://:0",
        "PLAINTEXT://:0,",
        "PLAINTEXT://[::1]:0",
        "PLAINTEXT://::1:0",
        "PLAINTEXT://[localhost]:0",
        "PLAINTEXT://[::]:0",
        "PLAINTEXT://0.0.0.0:0",
        "PLAINTEXT://localhost:000000",
        "PLAINTEXT://:0,PLAINTEXT://:0",
    ],
    "advertised.listeners": [
        " plaintext://Kafka_1.example.:9092 ",
        "PLAINTEXT://:9092",
        "PLAINTEXT://kafka:0",
        "PLAINTEXT://kafka:9092,",
        "PLAINTEXT://::1:9092",
        "PLAINTEXT://[fe80::1%lo]:9092",
        "PLAINTEXT://[127.0.0.1]:9092",
        "PLAINTEXT://kafka:9092,PLAINTEXT://kafka:9092",
    ],
    "listener.security.protocol.map": [" plaintext : plaintext , CONTROLLER:ssl,", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,X:SSL"],
}
LISTENER_NAMES = ["in.side", "a b", 'a"b', "iggy", "ü", "n" * 100]

# Kafka's name: our setting, and the unit that the value gets.
SETTINGS = {
    "connections.max.idle.ms": ("IDLE_TIMEOUT_SECS", "ms"),
    "connections.max.reauth.ms": ("SASL_MAX_REAUTH_SECS", "ms"),
    "log.retention.check.interval.ms": ("RETENTION_CHECK_MS", ""),
    "log.retention.hours": ("RETENTION_MS", "h"),
    "log.retention.minutes": ("RETENTION_MS", "min"),
    "log.roll.hours": ("SEGMENT_MS", "h"),
}
for name, ours in re.findall(r'\{"([a-z.]+)",\s+CONFIG_(\w+),\s+\w+,\s+NULL\}', (ROOT / "src/config/config_kafka.c").read_text()):
    SETTINGS[name] = (ours, "")
TOPIC_DEFAULTS = re.findall(r',\s+"((?:[a-z0-9]+\.)+[a-z]+)",', (ROOT / "src/kafka/configs/configs.def").read_text())

# The values that Kafka accepts and SETTINGS.md names as refused.
REFUSED = {
    ("advertised.listeners", "PLAINTEXT://[fe80::1%lo]:9092"),
    ("listeners", "PLAINTEXT://:0,PLAINTEXT://:0"),
    ("listeners", "PLAINTEXT://[::]:0"),
    ("listeners", "PLAINTEXT://localhost:000000"),
    ("listeners", "iggy://:0"),
    ("log.cleaner.min.cleanable.ratio", "NaN"),
    ("max.connections", "0"),
}


def cases():
    """Pairs of Kafka's properties and our settings."""
    defaults = [(name, ("TOPIC_DEFAULTS", "")) for name in TOPIC_DEFAULTS]
    for name, (ours, unit) in sorted({*SETTINGS.items(), *defaults}):
        for value in map(str, MEANINGFUL.get(name, NUMBERS + TEXTS + WORDS.get(name, []))):
            theirs = {name: value} | ({"node.id": value} if name == "broker.id" else {})
            yield theirs, {ours: f"{name}={value}" if ours == "TOPIC_DEFAULTS" else value + unit}

    for name in LISTENER_NAMES:
        theirs = {"listeners": f"{name}://:0", "listener.security.protocol.map": f"{name}:PLAINTEXT,CONTROLLER:SSL"}
        yield theirs | {"inter.broker.listener.name": name}, {SETTINGS[key][0]: theirs[key] for key in theirs}


def accepted_by_kafka():
    need("kafka")
    lines = ["|".join(f"{key}={value}" for key, value in (BROKER | theirs).items()) for theirs, _ in cases()]
    command = [*JAVA, "-Dkll=OFF", str(TESTS / "peers/kafka/ConfigJudge.java")]
    done = subprocess.run(command, input="\n".join(lines), stdout=subprocess.PIPE, encoding="utf-8", check=True)
    return [case for case, verdict in zip(cases(), done.stdout.splitlines(), strict=True) if verdict == "accepted"]


def test_the_broker_accepts_what_kafka_accepts(tmp_path, authority):
    (tmp_path / "keys.json").write_text('{"keys": []}')
    basis = {
        "LISTENERS": "PLAINTEXT://127.0.0.1:0",
        "HTTP_ADDR": "off",
        "IGGY_LISTEN_ADDR": "off",
        "ACCEPT_ANY_REPLICATION": "true",
        "GROUP_MIN_SESSION_TIMEOUT_MS": "1",
        "GROUP_MAX_SESSION_TIMEOUT_MS": str(2**31 - 1),
    }

    # The broker checks only the settings of features that are on.
    features = {
        "SASL_": {"LISTENERS": "SASL_PLAINTEXT://127.0.0.1:0"},
        "SASL_OAUTHBEARER_": {
            "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL": "keys.json",
            "SASL_OAUTHBEARER_EXPECTED_ISSUER": "issuer",
            "SASL_OAUTHBEARER_EXPECTED_AUDIENCE": "audience",
        },
        "TLS_": {"LISTENERS": "SSL://127.0.0.1:0"} | files_of(authority.issue(), authority.ca),
    }

    refused, names = {}, set()
    for theirs, ours in accepted_by_kafka():
        settings = dict(basis)
        for prefix, more in features.items():
            settings |= more if next(iter(ours)).startswith(prefix) else {}

        result = run("--check-config", cwd=tmp_path, **settings | ours)
        names |= theirs.keys()
        lacks_ipv6 = "can't listen" in result.stderr and "[::1]" in result.stderr
        if result.returncode and not lacks_ipv6:
            assert result.returncode == 2, result.stderr
            refused[next(iter(theirs.items()))] = result.stderr

    assert names >= {*SETTINGS, *TOPIC_DEFAULTS}
    assert refused.keys() == REFUSED, refused
