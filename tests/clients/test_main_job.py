"""The main job on both backends, with the clients that need only Python."""

import pytest

from tests.support.main_job import PARTITIONS, TOPIC, logged_in, started, write_and_read

pytestmark = [pytest.mark.main, pytest.mark.build("asan"), pytest.mark.needs("iggy_python")]

LIBRARIES = ("confluent-kafka-python", "kafka-python", "aiokafka")
SDKS = {"embedded": "python-0.12", "0.11": "python-0.11", "0.12": "python-0.12"}


@pytest.mark.parametrize("kind", SDKS)
def test_records_and_committed_offsets_survive_a_kill_of_all_servers(kind, deploy, tmp_path, monkeypatch):
    monkeypatch.setenv("SESSION_MS", "45000")
    running = deploy(kind, tmp_path, iggy=True, GROUP_INITIAL_REBALANCE_DELAY_MS=0)
    servers = dict.fromkeys([running.iggy_server, *running.brokers])  # the embedded log is both

    with logged_in(SDKS[kind], running.iggy_server) as iggy, started(LIBRARIES, running.bootstrap, tmp_path) as drivers:
        drivers["confluent-kafka-python"].create(TOPIC, PARTITIONS, 1)
        stored = write_and_read(drivers, iggy, "before", {})

    for server in servers:
        server.kill()
    for server in servers:
        server.start()

    with logged_in(SDKS[kind], running.iggy_server) as iggy, started(LIBRARIES, running.bootstrap, tmp_path) as drivers:
        write_and_read(drivers, iggy, "after", stored)
