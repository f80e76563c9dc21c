"""D2-100: after all nodes of a cluster have lost records, the gateway reports no end that Iggy lacks."""

import pytest

from tests.support import kwire
from tests.support.asks import LATEST, connect, write
from tests.support.losses import cut_log
from tests.support.wait import wait_until

TOPIC, KEPT, NOT_LEADER = "orders", 7, 6


@pytest.fixture
def conn(deploy, tmp_path):
    bridge = deploy("cluster", tmp_path)
    with connect(bridge.gateway) as conn:
        assert kwire.mktopic(conn, TOPIC) == 0
        write(conn, TOPIC, [b"kept"] * KEPT)
        write(conn, TOPIC, [b"lost-record"] * 5)

        for node in range(3):
            bridge.cluster.stop(node, failover=False)
        assert bridge.server.stop() == 0
        cut_log(bridge.server, b"lost-record", KEPT)
        bridge.server.start()
        bridge.cluster.end_sessions()
        for node in range(3):
            bridge.cluster.start(node)
        yield conn


def test_the_lost_end_is_in_no_response(conn):
    part = wait_until(lambda: (part := kwire.perr(kwire.fetch(conn, [(TOPIC, 0, 0)], wait=0)))["rec"] and part)
    assert part["hw"] == KEPT

    end = kwire.list_offset(conn, TOPIC, 0, LATEST)
    assert (end["err"], end["off"]) in {(NOT_LEADER, -1), (0, KEPT)}


@pytest.mark.parametrize("producer", [{}, {"pid": 7, "epoch": 0, "seq": 0}], ids=["plain", "idempotent"])
def test_the_end_follows_the_next_write(conn, producer):
    parts = [(TOPIC, 0, kwire.batch([(None, b"later")], **producer))]
    wait_until(lambda: kwire.perr(kwire.produce(conn, parts, timeout=30_000))["err"] == 0)

    end = kwire.list_offset(conn, TOPIC, 0, LATEST)
    assert (end["err"], end["off"]) == (0, KEPT + 1)
