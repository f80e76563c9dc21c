"""A gateway's producer ids do not depend on Iggy's sessions, whose numbers a new data directory repeats (D10-2)."""

import functools
import operator

import pytest

from tests.support.asks import connect, done
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, perr, produce

pytestmark = pytest.mark.build("asan")

RANDOM_BITS, COUNT = 47, 64


@pytest.mark.parametrize("kind", ["0.11", "0.12", "node"])
def test_ids_are_random_below_the_instance_and_their_retries_are_stored_once(kind):
    with deployment(kind) as bridge, connect(bridge.gateway) as conn:
        ids = [done(conn.rq("InitProducerId", 4, {}))["pid"] for _ in range(COUNT)]
        assert {one >> RANDOM_BITS for one in ids} == {int(bridge.gateway.settings["INSTANCE_ID"])}
        assert functools.reduce(operator.or_, (one ^ ids[0] for one in ids)) == 2**RANDOM_BITS - 1

        assert mktopic(conn, "orders") == 0
        batches = [batch(pid=one, epoch=0, seq=0) for one in ids[:3]]
        offsets = [done(perr(produce(conn, [("orders", 0, one)], timeout=30_000)))["base"] for one in batches * 2]
        assert offsets == [0, 1, 2] * 2
