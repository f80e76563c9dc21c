"""All clients see what was recorded on Apache Kafka (matrix/), and their own test suites pass (suites/).

./test --all leaves out the wrappers of librdkafka. On the bridge it has only MAIN_CLIENTS, and leaves out how
members share partitions: the same code does that on every backend, and groups/ tries it on the bridge too.
The gate packages has all clients."""

import subprocess
import sys

import pytest

from tests.support import effort
from tests.support.gated import one_in

CURRENT = pytest.mark.needs("java", "node", "go", "rust", "c")
OLD = pytest.mark.needs("java", "old_confluent", "old_python")
WRAPPERS = pytest.mark.needs("node_confluent")
MAIN_CLIENTS = r"^(java-4\.4|confluent-kafka-python|franz-go|kcat)$"

pytestmark = pytest.mark.slow


def run(module, *arguments):
    return subprocess.call([sys.executable, "-m", f"tests.clients.{module}", *arguments])


@CURRENT
@pytest.mark.parametrize(
    "server",
    [
        *("embedded", "gateways-cluster"),
        pytest.param("gateways-cluster", id="gateways-cluster-all", marks=[pytest.mark.release("packages"), WRAPPERS]),
        *(pytest.param(one, marks=pytest.mark.release) for one in ("kafka", "bridge-0.12.2")),
        *(pytest.param(one, marks=[pytest.mark.apache, pytest.mark.alone]) for one in ("bridge-apache", "bridge-apache-cluster")),
    ],
)
def test_clients(server):
    fewer = ["--no-wrappers"] if server == "embedded" else [MAIN_CLIENTS]
    assert run("matrix.compare", "--on", server, *(fewer if effort.tier() == "all" else [])) == 0


@CURRENT
@WRAPPERS
@pytest.mark.parametrize(
    "server",
    one_in("packages", "bridge-0.11", ["embedded", "bridge-0.11", "bridge-0.12", "bridge-cluster", "gateways-cluster"]),
)
def test_every_scenario(server):
    assert run("matrix.compare", "--on", server, "--all") == 0


@OLD
@pytest.mark.parametrize(
    "server",
    one_in("packages", "embedded", ["embedded", "kafka", "bridge-0.11", "bridge-0.12", "gateways-cluster"]),
)
def test_old(server):
    assert run("matrix.compare", "--on", server, "--old", "--all") == 0


@pytest.mark.needs("suites", "kafka")
@pytest.mark.parametrize("suite", one_in("packages", "librdkafka-admin", ["kgo", "librdkafka", "librdkafka-admin"]))
def test_suite(suite):
    assert run("suites.run", suite) == 0
