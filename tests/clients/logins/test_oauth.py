"""Stock clients get their tokens from a real provider. Apache Kafka is the control."""

import contextlib
import os
import re
import subprocess
import sys
import time

import pytest

from tests.server.oauth.refused import refused_tokens
from tests.support.application import flow
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, mktopic, perr, produce
from tests.support.ledger import Ledger
from tests.support.permissions import MANAGE_TOPICS, Root
from tests.support.provider import Provider
from tests.support.server import Kafka, free_ports, page
from tests.support.steady import IDEMPOTENT, Steady
from tests.support.tokens import AUDIENCE, SigningKey, accept, claims_of, connect, refuse
from tests.support.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("kafka", "steady", "node", "oidc")]

CLIENT, LIBRARIES, PARTITIONS = "orders-service", ("java", "librdkafka", "franz-go", "kafkajs"), 2
LIFETIME_S = 15  # KafkaJS authenticates again when less than 10 s are left
MODULE = "org.apache.kafka.common.security.oauthbearer"


@contextlib.contextmanager
def apache_kafka(provider, monkeypatch):
    """Gives the address of its listener with OAUTHBEARER."""
    port, oauth_port, prefix = free_ports(), free_ports(), "listener.name.sasl_plaintext.oauthbearer"
    listeners = f"PLAINTEXT://127.0.0.1:{port},SASL_PLAINTEXT://127.0.0.1:{oauth_port}"
    trust = f'ssl.truststore.type="PEM" ssl.truststore.location="{provider.authority.ca}"'
    settings = {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{port + 1}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "offsets.topic.num.partitions": 1,
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": provider.keys_url,
        "sasl.oauthbearer.jwks.endpoint.refresh.ms": 1000,
        "sasl.oauthbearer.expected.issuer": provider.issuer,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "connections.max.reauth.ms": 3_600_000,
        f"{prefix}.sasl.server.callback.handler.class": f"{MODULE}.OAuthBearerValidatorCallbackHandler",
        f"{prefix}.sasl.jaas.config": f'{MODULE}.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="x" {trust};',
    }
    monkeypatch.setenv("KEXTRA", "\n".join(f"{key}={value}" for key, value in settings.items()))
    monkeypatch.setenv("KHEAP", f"-Xmx400m -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={provider.keys_url}")
    monkeypatch.setenv("UPLIMIT", "240")

    with Kafka(port=port):
        yield f"127.0.0.1:{oauth_port}"


def is_accepted(bootstrap, token):
    with connect(bootstrap) as conn, contextlib.suppress(AssertionError):
        return accept(conn, token) > 0


def total(metrics, name):
    return sum(float(line.split()[-1]) for line in metrics.splitlines() if line.startswith(f"iggy_kafka_gateway_{name}"))


@pytest.mark.parametrize(
    "kind",
    [
        "embedded",
        pytest.param("0.11", marks=pytest.mark.release("packages")),
        pytest.param("kafka", marks=pytest.mark.release),
        pytest.param("apache", marks=pytest.mark.apache),
    ],
)
def test_clients_work_through_three_token_lifetimes_and_a_key_rotation(kind, authority, tmp_path, monkeypatch):
    with contextlib.ExitStack() as stack:
        provider = stack.enter_context(Provider(tmp_path, [CLIENT], authority, LIFETIME_S))
        if kind == "kafka":
            bootstrap = stack.enter_context(apache_kafka(provider, monkeypatch))
        else:
            settings = provider.server_settings() | {"HTTP_ADDR": "127.0.0.1:0", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
            ours = stack.enter_context(deployment(kind, iggy=True, **settings))
            Root(ours.iggy_server.iggy_address).create(CLIENT, MANAGE_TOPICS)
            bootstrap, server = ours.bootstrap, ours.brokers[0]

        def token(key):
            return key.sign(claims_of(provider.issuer, sub=CLIENT))

        wait_until(lambda: is_accepted(bootstrap, token(provider.key)), "the first token")
        with Conn(bootstrap, timeout=60) as conn:
            accept(conn, token(provider.key))
            assert [mktopic(conn, library, PARTITIONS) for library in LIBRARIES] == [0] * len(LIBRARIES)

        # On a busy machine a session can end before its client has renewed it, and the client then retries.
        clients = []
        for library in LIBRARIES:
            ledger = Ledger("read again", *(() if library in IDEMPOTENT and kind != "0.11" else ("doubled", "reordered")))
            steady = Steady(library, bootstrap, tmp_path, PARTITIONS, 0.1, ledger, variables=provider.client_environment(CLIENT))
            clients.append(stack.enter_context(steady))
            steady.join(f"{library}-readers", "classic")

        def work_for_a_lifetime(when):
            end = time.monotonic() + LIFETIME_S
            wait_until(lambda: flow(clients, when) or time.monotonic() > end, when, 600)

        flow(clients, "at the start")
        work_for_a_lifetime("with the first key")

        # Kafka refuses the first token of a new key, so it gets the key in advance.
        if kind == "kafka":
            coming = SigningKey(tmp_path, "coming")
            provider.publish([provider.key, coming])
            wait_until(lambda: is_accepted(bootstrap, token(coming)), "Kafka's refresh", pause=0.5)
            provider.publish([coming, provider.key])
        else:
            provider.rotate()
        work_for_a_lifetime("after the rotation")

        provider.tell(state="down")
        work_for_a_lifetime("while the keys cannot be loaded")
        provider.tell(state="up")
        flow(clients, "at the end")

        if kind == "kafka":
            for flaw, (bad, _) in refused_tokens(provider.key, SigningKey(tmp_path, "stranger"), provider.issuer).items():
                print(flaw)
                with connect(bootstrap) as conn:
                    refuse(conn, bad)
        else:
            metrics = page(server.http_address, "/metrics")[1]
            assert total(metrics, 'logins_total{outcome="accepted"}') > total(metrics, 'connections_accepted_total{listener="kafka"}')
            assert not server.lines("refused the token")


KAFKA_PYTHON = """
import sys, urllib.request, base64, json, os, ssl, kafka
from kafka.net.sasl.oauth import AbstractTokenProvider

class Tokens(AbstractTokenProvider):
    def token(self):
        login = base64.b64encode(f"{os.environ['OAUTH_CLIENT_ID']}:{os.environ['OAUTH_CLIENT_SECRET']}".encode()).decode()
        request = urllib.request.Request(os.environ["OAUTH_TOKEN_URL"], b"grant_type=client_credentials", {"Authorization": f"Basic {login}"})
        return json.load(urllib.request.urlopen(request))["access_token"]

for record in kafka.KafkaConsumer("news", bootstrap_servers=sys.argv[1], group_id="python", auto_offset_reset="earliest",
                                  security_protocol="SASL_PLAINTEXT", sasl_mechanism="OAUTHBEARER", sasl_oauth_token_provider=Tokens()):
    print(record.value.decode(), flush=True)
"""


@pytest.mark.parametrize("kind", [pytest.param("0.11", marks=pytest.mark.release), pytest.param("apache", marks=pytest.mark.apache)])
def test_consumers_renew_their_tokens_while_iggy_is_stopped_for_a_lifetime(kind, authority, tmp_path):
    libraries, seconds = ("java", "librdkafka", "kafkajs"), 30
    with contextlib.ExitStack() as stack:
        provider = stack.enter_context(Provider(tmp_path, [CLIENT], authority, seconds))
        bridge = stack.enter_context(deployment(kind, **provider.server_settings()))
        Root(bridge.server.iggy_address).create(CLIENT, MANAGE_TOPICS)
        variables = provider.client_environment(CLIENT)

        def publish(text):
            with Conn(bridge.bootstrap) as conn:
                accept(conn, provider.token(CLIENT))
                wait_until(lambda: mktopic(conn, "news") in (0, 36), "the topic")
                wait_until(lambda: perr(produce(conn, [("news", 0, batch([(None, text)]))]))["err"] == 0, "a write")

        def all_read(number):
            publish(b"%d" % number)
            assert b"%d\n" % number in iter(python.stdout.readline, b"")
            for library in libraries:
                events = tmp_path / library / "news.events"
                wait_until(lambda events=events: re.search(rf" read .* {number}$", events.read_text(), re.M), library, 240)

        publish(b"0")
        command = [sys.executable, "-c", KAFKA_PYTHON, bridge.bootstrap]
        python = stack.enter_context(subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.PIPE))
        stack.callback(python.kill)
        for library in libraries:
            (tmp_path / library).mkdir()
            steady = Steady(library, bridge.bootstrap, tmp_path / library, 1, 3600, Ledger(), "news", variables)
            stack.enter_context(steady).join(library, "classic")
        all_read(1)

        bridge.server.stop()
        time.sleep(seconds)  # the outage itself
        bridge.server.start()
        all_read(2)
