"""A service that asks for a protection gets it or stops, also while its user follows each message's advice."""

import itertools
import re
import shutil
import ssl
import subprocess

import pytest

from tests.operations.packages.image_containers import open_ports
from tests.support.builds import binary
from tests.support.kwire import Conn
from tests.support.wait import wait_until

pytestmark = [pytest.mark.root, pytest.mark.release("packages", builds=["release", "asan"])]

RUN, PROGRAM, MAP = "/etc/kafka/docker/run", "iggy-gateway-kafka", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"
FILE_MOUNT = "./config:/mnt/shared/config"
ADDRESSES = {"KAFKA_LISTENERS": "CLIENT://:9092", "KAFKA_ADVERTISED_LISTENERS": "CLIENT://kafka:9092"}
OPEN = ADDRESSES | {"KAFKA_PROCESS_ROLES": "broker,controller", MAP: "CLIENT:PLAINTEXT"}
SASL = {MAP: "CLIENT:SASL_PLAINTEXT"}
CERTIFICATE = {"IGGY_KAFKA_TLS_CERT_FILE": "/tls/cert", "IGGY_KAFKA_TLS_KEY_FILE": "/tls/key"}

PROTECTIONS = {
    "sasl": OPEN | SASL,
    "sasl-ssl": OPEN | {MAP: "CLIENT:SASL_SSL"},
    "mtls": OPEN | {MAP: "CLIENT:SSL", "KAFKA_SSL_CLIENT_AUTH": "required"},
    "authorizer": OPEN | {"KAFKA_AUTHORIZER_CLASS_NAME": "any", "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true"},
    "zookeeper": ADDRESSES | SASL | {"KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181"},
    "bitnami": {name.replace("KAFKA_", "KAFKA_CFG_"): value for name, value in (OPEN | SASL).items()},
    "file": {},
}
COMMANDS = {
    "none": [],
    "run": [RUN],
    "confluent": ["/etc/confluent/docker/run"],
    "option": ["--threads=1"],
    "name": [PROGRAM],
    "path": [f"/{PROGRAM}"],
}
OWN = {"nothing": {}, "password": {"IGGY_KAFKA_ROOT_PASSWORD": "secret"}, "certificate": CERTIFICATE}
LOGS = ["new", "old", "restored"]

# The words of a message, and the variables that they ask for.
ADVISED = {
    "IGGY_KAFKA_TLS_CERT_FILE": CERTIFICATE,
    "IGGY_KAFKA_TLS_CLIENT_CA_FILE,": {"IGGY_KAFKA_TLS_CLIENT_CA_FILE": "/tls/ca"},
    "Use SASL on each listener": SASL,
    "Write its settings as KAFKA_* variables": OPEN | SASL,
}


def combinations():
    """The gate has each pair of a protection and a command once, and the rest rotates."""
    for row in itertools.product(*map(enumerate, (PROTECTIONS, COMMANDS, OWN, LOGS))):
        (protection, command, own, log), names = zip(*row, strict=True)
        is_sample = (own, log) == ((protection + command + 1) % 3, (protection // 3 + command) % 3)
        yield pytest.param(*names, marks=[] if is_sample else pytest.mark.release)


def creates_a_topic(port, has_tls):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

    with Conn(f"127.0.0.1:{port}") as conn:
        try:
            conn.s = context.wrap_socket(conn.s) if has_tls else conn.s
            conn.send("CreateTopics", 2, {"topics": [{"name": "open", "n": 1, "rf": 1, "configs": []}]})
        except OSError:
            return False
        response = conn.recv()
    return isinstance(response, dict) and response["topics"][0]["err"] == 0


def admits_a_stranger(container):
    """None: the container has stopped."""
    wait_until(lambda: "listening for Iggy" in container.log() or container.process.poll() is not None, container.log)
    if container.process.poll() is not None:
        container.ends(2)
        return None

    ports = dict(re.findall(r'listening for Kafka clients" address=\S+:(\d+) .*?tls=(\w+)', container.log()))
    assert {address.rpartition(":")[2] for address in open_ports()} == {*ports, "8090", "9096"}
    return any(creates_a_topic(port, tls != "off") for port, tls in ports.items())


def follow_advice(service, log):
    """Takes only the first step that changes the service, as a user in a hurry would."""
    variables, command = service["environment"], service["command"]
    steps = [{"environment": variables | advised} for words, advised in ADVISED.items() if words in log]

    if "remove CFG_ from their names" in log:
        steps.append({"environment": {name.replace("CFG_", ""): value for name, value in variables.items()}})
    if "remove the mount" in log:
        steps.append({"volumes": [volume for volume in service["volumes"] if volume != FILE_MOUNT]})
    if f"command to {RUN}" in log or f"start {RUN} in place of" in log:
        steps.append({"command": [RUN, *(command if "its present options" in log else [])]})
    return next((service | step for step in steps if service | step != service), None)


@pytest.fixture(scope="module")
def certificate(authority):
    issued = authority.issue()
    return {"cert": issued.cert, "key": issued.key, "ca": authority.ca}


@pytest.fixture
def volumes(tmp_path, certificate):
    for folder in "tls", "config":
        (tmp_path / folder).mkdir(0o755)
    for name, path in certificate.items():
        shutil.copyfile(path, tmp_path / "tls" / name)

    lines = [f"{name[6:].lower().replace('_', '.')} = {value}\r\n" for name, value in (OPEN | SASL).items()]
    (tmp_path / "config/server.properties").write_text("".join(lines))
    return ["records:/data", "./tls:/tls"]


@pytest.mark.parametrize("protocol", ["PLAINTEXT", "SSL"])
def test_a_service_without_authentication_admits_the_stranger(start, volumes, protocol):
    assert admits_a_stranger(start(environment=OPEN | CERTIFICATE | {MAP: f"CLIENT:{protocol}"}, command=[RUN], volumes=volumes))


@pytest.mark.parametrize(("protection", "command", "own", "log"), list(combinations()))
def test_the_advice_leads_to_a_running_service_and_no_step_admits_a_stranger(start, volumes, tmp_path, protection, command, own, log):
    if log == "old":
        start(volumes=volumes).ready().remove()
    elif log == "restored":
        start(environment=OPEN | SASL, volumes=["lost:/data"]).ready().remove()
        subprocess.run([binary(), "backup", tmp_path / "records", f"--data-dir={tmp_path}/lost"], env={}, check=True)

    mounts = volumes + [FILE_MOUNT] * (protection == "file")
    service = {"environment": PROTECTIONS[protection] | OWN[own], "command": COMMANDS[command], "volumes": mounts}
    while service:
        container = start(**service)
        admits = admits_a_stranger(container)
        container.remove()

        assert not admits, f"{service}\n{container.log()}"
        service = follow_advice(service, container.log())
    assert admits is False, container.log()
