"""All Kafka clients log in: by PLAIN and SCRAM, with and without TLS, and by certificate."""

import concurrent.futures
import contextlib
import os
import subprocess

import pytest

from tests import TESTS
from tests.support import clients
from tests.support.authority import files_of
from tests.support.deployment import deployment
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root
from tests.support.records import Record
from tests.support.wait import wait_until

pytestmark = pytest.mark.slow

USER = "alice"
WAYS = [("SASL_PLAINTEXT", "PLAIN"), ("SASL_SSL", "SCRAM-SHA-512"), ("SSL", None)]
WAYS += [pytest.param(one, marks=pytest.mark.release) for one in [("SASL_PLAINTEXT", "SCRAM-SHA-256"), ("SASL_SSL", "PLAIN")]]
WITHOUT_TLS = {"rust-rskafka"}  # the program is built without it, because that would need another TLS library


@pytest.fixture(scope="module")
def server(authority):
    """It logs everything, and no line may hold a password."""
    settings = {"LISTENERS": ",".join(f"{protocol}://127.0.0.1:0" for protocol in ("SASL_PLAINTEXT", "SASL_SSL", "SSL")), "LOG_LEVEL": "debug"}
    settings |= {"TLS_CLIENT_AUTH": "requested", "TLS_PRINCIPAL_MAPPING_RULES": "RULE:^CN=(.*)$/$1/"}
    with deployment("embedded", iggy=True, GROUP_INITIAL_REBALANCE_DELAY_MS=0, **settings, **files_of(authority.issue(), authority.ca)) as running:
        Root(running.iggy_address).create(USER, MANAGE_TOPICS)
        yield running
        assert f'"logged in" user={USER}' in running.log()
        assert PASSWORD not in running.log()


@pytest.fixture(params=WAYS, ids=lambda way: "-".join(filter(None, way)))
def security(request, authority):
    """By librdkafka's names."""
    protocol, mechanism = request.param
    found = {"security.protocol": protocol}
    if mechanism:
        found |= {"sasl.mechanism": mechanism, "sasl.username": USER, "sasl.password": PASSWORD}
    if protocol.endswith("SSL"):
        found["ssl.ca.location"] = authority.ca
    if not mechanism:
        own = authority.issue(subject=f"/CN={USER}")
        found |= {"ssl.certificate.location": own.cert, "ssl.key.location": own.key}
    return found


def write_and_read(driver, topic):
    """Creates a topic, writes to it and reads from it, also as a member of a group."""
    values = [b"one", b"two", b"three"]
    driver.create(topic, 1)
    driver.produce(topic, [Record(0, b"k", value) for value in values])
    if "consume" in driver.can:
        assert [record.value for record in driver.consume(topic, 0, 0, 3)] == values
    if "group" in driver.can:
        driver.join(f"{topic}-group", topic)
        found = []
        wait_until(lambda: found.extend(driver.poll(3 - len(found), 1000)[1]) or len(found) == 3, "all records")
        driver.commit()
        driver.leave()


def use(client, address, topic, folder):
    with contextlib.closing(clients.start(client, address, folder)) as driver:
        write_and_read(driver, topic)


@pytest.mark.parametrize(
    "drivers",
    [
        pytest.param([name for name in clients.DRIVERS if name not in clients.WRAPPERS], id="current"),
        pytest.param(clients.WRAPPERS, id="wrappers", marks=[pytest.mark.release, pytest.mark.needs("node_confluent")]),
        pytest.param(clients.OLD_DRIVERS, id="old", marks=pytest.mark.release),
    ],
)
def test_every_client_writes_reads_and_joins_a_group(drivers, server, security, monkeypatch, tmp_path):
    monkeypatch.setenv("CLIENT_SECURITY", "\n".join("=".join(item) for item in security.items()))
    protocol = security["security.protocol"]
    address, way = server.listeners()[protocol], security.get("sasl.mechanism", "certificate")
    names = [name for name in drivers if protocol == "SASL_PLAINTEXT" or name not in WITHOUT_TLS]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        used = {name: pool.submit(use, name, address, f"{name}-{protocol}-{way}", str(tmp_path)) for name in names}
    failed = {name: repr(future.exception()) for name, future in used.items() if future.exception()}
    assert not failed, "\n".join(map(str, failed.items()))


# ---- Kafka's own tools ----


def java(security):
    """The same settings as Java names them."""
    found = {"security.protocol": security["security.protocol"]}
    if "sasl.mechanism" in security:
        module = "plain.PlainLoginModule" if security["sasl.mechanism"] == "PLAIN" else "scram.ScramLoginModule"
        login = f'username="{security["sasl.username"]}" password="{security["sasl.password"]}"'
        found |= {"sasl.mechanism": security["sasl.mechanism"], "sasl.jaas.config": f"org.apache.kafka.common.security.{module} required {login};"}
    if "ssl.ca.location" in security:
        found |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": security["ssl.ca.location"]}
    return found


def tool(folder, address, security, name, *options):
    """The command of one of Kafka's tools, with a command configuration file."""
    (folder / "client.properties").write_text("".join(f"{key}={value}\n" for key, value in java(security).items()))
    return [f"{TESTS}/peers/kafka-tool.sh", name, "--bootstrap-server", address, "--command-config", folder / "client.properties", *options]


def kcat(address, security):
    return ["kcat", "-b", address, *(word for item in security.items() for word in ("-X", "=".join(item))), "-C", "-t", "t"]


LOGIN = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": USER, "sasl.password": PASSWORD}


def test_the_tools_of_kafka_take_a_configuration_file(server, authority, tmp_path):
    security = LOGIN | {"security.protocol": "SASL_SSL", "ssl.ca.location": authority.ca}

    def run(name, *options, **how):
        command = tool(tmp_path, server.listeners()["SASL_SSL"], security, name, *options)
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False, **how)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    assert run("kafka-topics", "--create", "--topic", "tools") == "Created topic tools.\n"
    run("kafka-console-producer", "--topic", "tools", input="hello\n")
    assert run("kafka-console-consumer", "--topic", "tools", "--group", "tools", "--from-beginning", "--max-messages", "1") == "hello\n"
    assert " tools " in run("kafka-consumer-groups", "--describe", "--group", "tools")


# ---- refusals ----

REFUSED = "refused the login of a Kafka client"
UNKNOWN_MECHANISM = "this SASL mechanism is not served"
# What is wrong: the listener, settings of the client, the error of librdkafka, that of Java (None: it only says that the connection was closed), and the
# line of the server.
REFUSALS = {
    "the password": ("SASL_PLAINTEXT", {"sasl.password": "wrong"}, "Invalid username or password", "SaslAuthenticationException", REFUSED),
    "the user": ("SASL_PLAINTEXT", {"sasl.username": "nobody"}, "Invalid username or password", "SaslAuthenticationException", REFUSED),
    "the mechanism": ("SASL_PLAINTEXT", {"sasl.mechanism": "SCRAM-SHA-512"}, "Unsupported SASL mechanism", "UnsupportedSaslMechanismException", UNKNOWN_MECHANISM),
    "TLS to a port without": ("SASL_PLAINTEXT", {"security.protocol": "SASL_SSL"}, "in state SSL_HANDSHAKE", None, "the client uses TLS, and this listener does not"),
    "no TLS to a port with": ("SASL_SSL", {}, "connecting to a SSL listener", None, "the client does not use TLS"),
    "an expired certificate": ("SASL_SSL", {"security.protocol": "SASL_SSL"}, "certificate verify failed", "CertificateExpiredException", "the TLS certificate has expired"),
}


def says(command, text):
    """Waits until the program has said it, and ends the program: some would try again for ever."""
    lines = []
    with subprocess.Popen(["timeout", "120", *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=os.environ | {"KLL": "WARN"}) as program:
        for line in program.stdout:
            lines.append(line)
            if text in line:
                program.terminate()
                return True
    raise AssertionError(f"{command[0]} has not said {text}:\n{''.join(lines)}")


@pytest.mark.parametrize("wrong", REFUSALS)
def test_client_and_server_say_what_is_wrong_with(wrong, authority, tmp_path):
    listener, change, librdkafka_says, java_says, server_says = REFUSALS[wrong]
    certificate = authority.issue(days=-1 if "expired" in wrong else 2)
    listeners = "SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0"
    with deployment("embedded", iggy=True, LISTENERS=listeners, SASL_MECHANISMS="PLAIN,SCRAM-SHA-256", LOG_LEVEL="debug", **files_of(certificate)) as server:
        Root(server.iggy_address).create(USER)
        security = LOGIN | change
        if security["security.protocol"] == "SASL_SSL":
            security["ssl.ca.location"] = authority.ca
        address = server.listeners()[listener]
        if java_says:
            assert says(tool(tmp_path, address, security, "kafka-topics", "--list"), java_says)
        assert says(kcat(address, security), librdkafka_says)
        wait_until(lambda: server_says in server.log())
        assert PASSWORD not in server.log()
