"""The main job on both backends, with the clients that need only Python."""

import pytest

from tests.support.bridge import Bridge
from tests.support.main_job import PARTITIONS, TOPIC, logged_in, started, write_and_read
from tests.support.server import Server

pytestmark = [pytest.mark.main, pytest.mark.build("asan"), pytest.mark.needs("iggy_python")]

LIBRARIES = ("confluent-kafka-python", "kafka-python", "aiokafka")
SDKS = {"embedded": "python-0.12", "0.11": "python-0.11", "0.12": "python-0.12"}


@pytest.mark.parametrize("kind", SDKS)
def test_records_and_committed_offsets_survive_a_kill_of_all_servers(kind, tmp_path, monkeypatch):
    monkeypatch.setenv("SESSION_MS", "45000")
    settings = {"folder": str(tmp_path), "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}
    with Server(iggy=True, **settings) if kind == "embedded" else Bridge(kind, **settings) as running:
        servers = [running] if kind == "embedded" else [running.server, running.gateway]

        with logged_in(SDKS[kind], servers[0]) as iggy, started(LIBRARIES, running.bootstrap, tmp_path) as drivers:
            drivers["confluent-kafka-python"].create(TOPIC, PARTITIONS, 1)
            stored = write_and_read(drivers, iggy, "before", {})

        for server in servers:
            server.kill()
        for server in servers:
            server.start()

        with logged_in(SDKS[kind], servers[0]) as iggy, started(LIBRARIES, running.bootstrap, tmp_path) as drivers:
            write_and_read(drivers, iggy, "after", stored)
