"""verdict.py tells a partition that Iggy blocks from gateways that stand, and finds loss in both cases."""

import contextlib
import time

import pytest

from tests.bridge.apache import nodes, verdict
from tests.support.application import Application
from tests.support.gateways import Gateways
from tests.support.harness.inconclusive import Inconclusive
from tests.support.kwire import mktopic
from tests.support.ledger import Ledger, Numbered
from tests.support.wait import TimedOut, wait_until
from tests.support.wire import to_partition

pytestmark = [pytest.mark.apache, pytest.mark.root, pytest.mark.three_nodes]

ELECTION_SECONDS = 15


def send(iggy, stream, topic, partition, payload):
    iggy.send_messages(stream, topic, to_partition(partition), [(0, 1, payload, b"")])


@pytest.fixture
def gateways(network, authority, tmp_path):
    """The gateway has ended. Partition 0 of the topic "t" has the record 0."""
    settings = {"network": network, "iggy_tls": authority, "TOPIC_DURABILITY": "persisted"}
    with Gateways("apache-cluster", 1, str(tmp_path), **settings) as gateways:
        with gateways.connect(1) as conn:
            assert mktopic(conn, "t", 2, rf=-1) == 0
        gateways.stop(1)

        wait_until(lambda: nodes.answers(gateways.server, lambda iggy: send(iggy, "kafka", "t", 0, b"0")), "a write")
        yield gateways


def judge(gateways, standing, acknowledged=1, **more):
    """The name and the text of the exception."""
    application = Application("t", 2, Ledger())
    for number in range(acknowledged):
        application.ledger.acknowledge(0, number, Numbered("t", number))

    standing = [("kafka", *one) for one in standing]
    with pytest.raises((AssertionError, Inconclusive)) as raised:
        verdict.judge(TimedOut("no commits"), gateways, [application], standing, **more)
    return f"{raised.typename}: {raised.value}"


@pytest.mark.protocol_0_12  # Iggy 0.9 puts the primaries of a new topic on its leader
def test_the_failure_is_ours_if_iggy_takes_writes_at_any_primary(gateways):
    """After an election, the partitions of a new topic still begin at node 0."""
    server = gateways.server
    server.stop(0)
    time.sleep(ELECTION_SECONDS)
    wait_until(lambda: nodes.primaries(server, "t", 0), "an election", pause=2)
    server.start(0)
    gateways.restart(1)
    with gateways.connect(1) as conn:
        assert mktopic(conn, "new", 1, rf=-1) == 0

    with contextlib.closing(verdict.Probe(server)) as probe:
        assert not probe.errors("kafka", "t", 0) and probe.client, "the SDK itself has not written"

    assert judge(gateways, [("t", 0), ("new", 0)]).startswith("AssertionError: the failure is ours")
    assert nodes.primaries(server, "new", 0) != nodes.primaries(server, "t", 0)


def test_a_missing_topic_is_no_fault_of_iggy(gateways):
    assert judge(gateways, [("deleted", 0)]).startswith("AssertionError: no node has")


def test_a_cluster_without_a_quorum_is_inconclusive_unless_a_record_is_lost(gateways):
    def judge_without_quorum(**more):
        gateways.server.stop(1, 2)
        return judge(gateways, [], heal=lambda: gateways.server.start(1, 2), **more)

    assert judge_without_quorum().startswith(f"Inconclusive: Iggy's SDK cannot write to {verdict.CLUSTER_LOG[0]}")
    assert "t: lost (1)" in judge_without_quorum(acknowledged=2)


def test_a_lost_commit_is_a_failure(gateways):
    assert "lost commits: {7}" in judge(gateways, [], missing_commits=lambda: {7})
