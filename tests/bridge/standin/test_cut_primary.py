"""A follower of the metadata loses its peers, and answers no write. It is the primary of partitions 0 and 3."""

import pytest

from tests.bridge.standin.rig import Rig, offsets_of
from tests.support import kwire
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

CUT = 1
NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT = 6, 7
PATIENT_MS = 600_000  # longer than the test waits for a response


def errors(rig, *partitions):
    answer = kwire.produce(rig.conn, [("t", one, kwire.batch()) for one in partitions], timeout=PATIENT_MS)
    return [one["err"] for one in answer["topics"][0]["parts"]]


def test_an_unanswered_write_follows_the_new_primary_and_is_stored_once(cluster, rig):
    rig.fill(0)
    cluster.isolate(CUT)
    assert errors(rig, 0) == [0]

    assert "connection lost" not in rig.gateway.log()
    assert rig.fill(0) == 2
    assert offsets_of(rig.fetch(0, 0)) == [0, 1, 2]


def test_an_unanswered_write_does_not_hold_back_the_responses_for_other_partitions(cluster, rig):
    """The partition stays at the node, as during an election."""
    rig.fill(0)
    rig.fill(1)
    cluster.isolate(CUT)
    wait_until(lambda: cluster.primary("t", 0) != CUT)
    cluster.move("t", 0, CUT)

    assert errors(rig, 0, 1) == [REQUEST_TIMED_OUT, 0]
    wait_until(lambda: errors(rig, 0, 1) == [NOT_LEADER_OR_FOLLOWER, 0])

    cluster.move("t", 0, 0)
    wait_until(lambda: errors(rig, 0) == [0])
    assert offsets_of(rig.fetch(0, 0)) == [0, 1]


def test_a_gateway_that_has_not_written_gets_ends_and_commits_from_the_new_primary(cluster, rig, tmp_path):
    rig.fill(0)
    assert rig.commit("g", 3, 0)["err"] == 0
    with Rig(cluster, tmp_path) as reader:
        assert (reader.offset(0)["off"], reader.committed("g", 3)["off"]) == (1, 0)

        cluster.isolate(CUT)
        wait_until(lambda: errors(rig, 0, 3) == [0, 0])
        assert rig.commit("g", 3, 1)["err"] == 0
        assert (reader.offset(0)["off"], reader.committed("g", 3)["off"]) == (rig.offset(0)["off"], 1)
