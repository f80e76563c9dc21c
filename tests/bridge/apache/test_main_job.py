"""Stock Kafka clients write and read through the gateway, and Iggy's SDK finds the same records."""

import pytest

from tests.support.apache import APACHE_NODES
from tests.support.deployment import deployment
from tests.support.main_job import PARTITIONS, TOPIC, logged_in, started, write_and_read
from tests.support.sdk import sdk_for

pytestmark = pytest.mark.apache

LIBRARIES = ("java-4.4", "confluent-kafka-python", "franz-go")  # the second is librdkafka


@pytest.mark.parametrize("kind", APACHE_NODES)
def test_groups_and_the_sdk_read_each_record_at_its_acknowledged_offset(kind, tmp_path, monkeypatch):
    monkeypatch.setenv("SESSION_MS", "45000")
    with (
        deployment(kind, tmp_path, GROUP_INITIAL_REBALANCE_DELAY_MS=0) as bridge,
        logged_in(sdk_for(kind), bridge.server) as iggy,
        started(LIBRARIES, bridge.bootstrap, tmp_path) as drivers,
    ):
        drivers["java-4.4"].create(TOPIC, PARTITIONS, APACHE_NODES[kind])

        # In the second round the groups continue at commits that only Iggy has kept.
        everything = {}
        for label in ("first", "second"):
            everything = write_and_read(drivers, iggy, label, everything)

            assert bridge.gateway.stop() == 0
            bridge.gateway.start()
