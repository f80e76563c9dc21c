"""A gateway can answer an offset below the start without an error (D2-79). The import still notices the deletion."""

import contextlib

import pytest

from tests.operations.migration.sample_topics import fill, keys_of, numbered, trim, write
from tests.support.kafka_relay import KafkaRelay
from tests.support.migration import Move, Side, lines_with

pytestmark = pytest.mark.build("asan")

FETCH = b"\0\1"
BROKER, CLUSTER_AUTHORIZATION_FAILED = 4, 31


class BeforeFetch(KafkaRelay):
    """Calls `action` before the first Fetch reaches the broker."""

    def __init__(self, broker, action):
        self.actions = [action]
        super().__init__(broker)

    def _requests(self, client):
        for frame in super()._requests(client):
            if frame[4:6] == FETCH and self.actions:
                self.actions.pop()()
            yield frame


def deny_brokers(response):
    for resource in response["res"]:
        if resource["type"] == BROKER:
            resource.update(err=CLUSTER_AUTHORIZATION_FAILED, configs=[])


@pytest.mark.parametrize(("copied", "is_restricted"), [(0, False), (5, False), (5, True)])
def test_records_that_are_deleted_during_the_copy_stop_their_partition(deploy, embedded, tmp_path, copied, is_restricted):
    bridge = deploy("0.11", crash_rules=True)
    move = Move(Side(bridge.bootstrap), embedded, tmp_path)
    topic = move.name("orders")
    fill(move.source, topic, numbered(copied))
    move.source.commit(move.name("readers"), (topic, 0, copied))
    move.run()

    write(move.source, topic, numbered(10, first=copied))
    iggy = Side(bridge.server.bootstrap)
    with contextlib.closing(BeforeFetch(bridge.bootstrap, lambda: trim(iggy, topic, 0, copied + 3))) as relay:
        if is_restricted:
            relay.on("DescribeConfigs", deny_brokers)
        output = move.run(f"--from={relay.address}", code=1)

    assert lines_with(output, f"the source has deleted the offsets {copied} to {copied + 2}"), output
    assert len(keys_of(move.target, topic)) == copied
    assert bridge.gateway.lines("continues at the first record")
