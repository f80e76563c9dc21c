"""The main job on both backends, with the clients that need only Python."""

import contextlib

import pytest

from tests.support.main_job import PARTITIONS, TOPIC, logged_in, started, write_and_read

pytestmark = pytest.mark.build("asan")

LIBRARIES = ("confluent-kafka-python", "kafka-python", "aiokafka")
WITH_SDK = pytest.mark.needs("iggy_python")
CASES = [
    pytest.param("embedded", "python-0.12", id="embedded", marks=[WITH_SDK, pytest.mark.main]),
    pytest.param("0.11", "python-0.11", id="0.11", marks=WITH_SDK),
    pytest.param("0.12", "python-0.12", id="0.12", marks=[WITH_SDK, pytest.mark.main]),
    pytest.param("0.12", None, id="without-sdk", marks=pytest.mark.main),  # also runs where the SDK has no wheel
]


@pytest.mark.parametrize(("kind", "sdk"), CASES)
def test_records_and_committed_offsets_survive_a_kill_of_all_servers(kind, sdk, deploy, tmp_path, monkeypatch):
    monkeypatch.setenv("SESSION_MS", "45000")
    running = deploy(kind, tmp_path, iggy=True, GROUP_INITIAL_REBALANCE_DELAY_MS=0)
    servers = dict.fromkeys([running.iggy_server, *running.brokers])  # the embedded log is both

    def iggy_client():
        return logged_in(sdk, running.iggy_server) if sdk else contextlib.nullcontext()

    with iggy_client() as iggy, started(LIBRARIES, running.bootstrap, tmp_path) as drivers:
        drivers["confluent-kafka-python"].create(TOPIC, PARTITIONS, 1)
        stored = write_and_read(drivers, iggy, "before", {})

    for server in servers:
        server.kill()
    for server in servers:
        server.start()

    with iggy_client() as iggy, started(LIBRARIES, running.bootstrap, tmp_path) as drivers:
        write_and_read(drivers, iggy, "after", stored)
