"""A data directory that Apache Kafka has written (A-76)."""

import shutil
import subprocess

import pytest

from tests import TESTS
from tests.support.asks import cluster_id, connect
from tests.support.command_line import run
from tests.support.kafka_cluster import CLUSTER_ID, JAVA
from tests.support.peers import need
from tests.support.server import Server

pytestmark = pytest.mark.needs("kafka")


@pytest.fixture(scope="module")
def kafka_data(tmp_path_factory):
    """Kafka's own tool formats it, as Kafka's image does before each first start."""
    need("kafka")
    folder = tmp_path_factory.mktemp("kafka")
    template, properties = (TESTS / "peers/kafka/server.properties.in").read_text(), folder / "server.properties"
    properties.write_text(template.replace("@PORT@", "1").replace("@CPORT@", "2").replace("@DATA@", str(folder)))

    subprocess.run([*JAVA, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", properties], check=True)
    return folder / "data"


def state(folder):
    return {path: (path.stat().st_ctime_ns, path.is_file() and path.read_bytes()) for path in [folder, *folder.rglob("*")]}


@pytest.mark.parametrize("option", ["--check-config", "--backend=embedded", "--for-tests"])
def test_the_start_fails_and_changes_nothing(kafka_data, option):
    before = state(kafka_data)
    result = run(option, DATA_DIR=str(kafka_data), BIND_ADDR="127.0.0.1:0", HTTP_ADDR="off", IGGY_LISTEN_ADDR="off")

    assert result.returncode == (2 if option == "--check-config" else 1)
    assert "has the files of Apache Kafka" in result.stderr
    assert "iggy-gateway-kafka import" in result.stderr
    assert state(kafka_data) == before


@pytest.mark.parametrize("command", ["verify", "repair --apply"])
def test_commands_change_nothing(kafka_data, command):
    before = state(kafka_data)
    assert run(*command.split(), DATA_DIR=str(kafka_data)).returncode == 1
    assert state(kafka_data) == before


def test_a_log_beside_kafkas_files_opens(kafka_data, tmp_path):
    with Server(tmp_path) as server, connect(server) as conn:
        known = cluster_id(conn)

    shutil.copytree(kafka_data, server.data, dirs_exist_ok=True)
    with Server(tmp_path) as server, connect(server) as conn:
        assert cluster_id(conn) == known
