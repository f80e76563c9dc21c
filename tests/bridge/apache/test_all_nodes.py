"""All three nodes are killed at once, and the settings are the defaults.

No Iggy client takes part, because Iggy syncs all partitions soon after any session ends.
"""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.application import PATIENCE, RETRIED, read_log
from tests.support.asks import LATEST, commit, connect, write
from tests.support.bridge import Bridge
from tests.support.deployment import deployment
from tests.support.gateways import NOT_SERVED
from tests.support.kwire import Conn, batch, list_offset, mktopic, perr, pparts, produce
from tests.support.wait import wait_until

pytestmark = [pytest.mark.apache, pytest.mark.three_nodes, pytest.mark.protocol_0_12]

COUNTS = (20, 300, 1500)  # of records, by partition
BATCH_RECORDS, COMMITTED = 20, 10
SYNC_SECONDS = 6  # after the end of a session, such as that of a gateway's start


def values(partition: int) -> list[bytes]:
    return [b"order %d" % number for number in range(COUNTS[partition])]


@pytest.fixture(params=["off", "on"], ids=["single", "cluster"])
def killed(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Bridge]:
    """The gateway runs, and the nodes were killed right after its last acknowledgement."""
    with deployment("apache-cluster", tmp_path, CLUSTER=request.param) as bridge:
        with connect(bridge) as conn:
            assert mktopic(conn, "orders", len(COUNTS), rf=-1) == 0
            time.sleep(SYNC_SECONDS)

            for partition, count in enumerate(COUNTS):
                for start in range(0, count, BATCH_RECORDS):
                    assert write(conn, "orders", values(partition)[start : start + BATCH_RECORDS], partition) == start
                commit(conn, "shop", "orders", COMMITTED, partition)

        bridge.server.kill()
        yield bridge


def write_again(conn: Conn, partition: int) -> int:
    """The offset of one more record. Its producer is idempotent, so a repetition stores nothing."""
    data = batch([(None, b"later")], pid=partition + 1, epoch=0, seq=0)

    def acknowledged() -> dict | None:
        part = perr(produce(conn, [("orders", partition, data)], timeout=5000))
        assert part["err"] in (0, *RETRIED), part
        return None if part["err"] else part

    return wait_until(acknowledged, f"partition {partition} takes a record", PATIENCE, pause=0.2)["base"]


def commits(conn: Conn) -> list[int] | None:
    response = conn.rq("OffsetFetch", 7, {"group": "shop", "topics": [{"name": "orders", "parts": [0, 1, 2]}]})
    assert response["err"] in (0, *NOT_SERVED), response
    parts = pparts(response).values()
    return None if response["err"] or any(one["err"] for one in parts) else [one["off"] for one in parts]


@pytest.mark.parametrize("returning", [(0, 1, 2), (0, 1), (1, 2)], ids=["all", "leader-and-follower", "followers"])
def test_no_record_and_no_commit_is_lost_when_these_nodes_return(killed: Bridge, returning: tuple[int, ...]) -> None:
    killed.server.start(*returning)

    with connect(killed) as conn:
        for partition, count in enumerate(COUNTS):
            assert write_again(conn, partition) == count
            assert list_offset(conn, "orders", partition, LATEST)["off"] == count + 1
            stored = read_log(killed.bootstrap, "orders", partition)
            assert list(stored) == list(enumerate([*values(partition), b"later"]))

        assert wait_until(lambda: commits(conn), "the commits", PATIENCE, pause=0.2) == [COMMITTED] * len(COUNTS)
