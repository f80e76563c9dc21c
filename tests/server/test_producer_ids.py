"""Producer ids across restarts (D10-2). An id that is given twice makes the log take new records for a repetition: it confirms them and stores nothing."""

import pytest

from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, list_offset, mktopic, perr, produce

pytestmark = pytest.mark.build("asan")

IDS, IN_FLIGHT, PRODUCERS = 20_000, 200, 50


def producer_ids(conn):
    ids = []
    for _ in range(IDS // IN_FLIGHT):
        for _ in range(IN_FLIGHT):
            conn.send("InitProducerId", 1)
        ids += [conn.recv()["pid"] for _ in range(IN_FLIGHT)]
    return ids


@pytest.mark.parametrize("starts", (2, pytest.param(11, marks=[pytest.mark.release, pytest.mark.alone])))
def test_no_producer_id_is_given_twice_and_all_their_records_are_stored(starts):
    given, stored = set(), 0
    with deployment("embedded") as server:
        for start in range(starts):
            conn = Conn(server.bootstrap, timeout=60)
            if start == 0:
                assert mktopic(conn, "orders") == 0
            ids = producer_ids(conn)
            assert len(given | set(ids)) == len(given) + IDS
            given.update(ids)
            for producer in ids[-PRODUCERS:]:
                assert perr(produce(conn, [("orders", 0, batch(pid=producer, epoch=0, seq=0))]))["err"] == 0
            stored += PRODUCERS
            assert list_offset(conn, "orders", 0, -1)["off"] == stored
            conn.close()
            if start < starts - 1:
                assert server.stop() == 0
                server.start()
