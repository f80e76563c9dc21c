"""With protocol 0.12, the retry of a joined batch gets its offset, however late it comes (G-50)."""

import time

import pytest

from tests.bridge.retries.test_joined_batches import RECORDS, TOPIC, SlowDisk, results, stored, write_until_joined
from tests.support.asks import LATEST, connect, offset_at, write
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, perr, produce

pytestmark = pytest.mark.build("asan")

LATE_MINUTES, TIMED_OUT = 6, 7


def fill(gateway, mib):
    """Returns the number of records."""
    with connect(gateway) as conn:
        for _ in range(mib):
            write(conn, TOPIC, [bytes(1 << 15)] * 31)
    return 31 * mib


@pytest.mark.parametrize("kind", ["0.12", pytest.param("apache", marks=pytest.mark.apache)])
def test_a_late_retry_is_found_by_a_restarted_gateway_and_by_another(kind, preload, tmp_path, monkeypatch):
    with deployment(kind, gateways=2, between=SlowDisk) as gateways:
        with connect(gateways[1]) as conn:
            assert mktopic(conn, TOPIC) == 0
        numbers = write_until_joined(gateways)
        end = numbers.stop * RECORDS + fill(gateways[1], 12)
        gateways.kill(1)

        if kind == "apache":
            time.sleep(60 * LATE_MINUTES)  # the retry's age is the subject, and this server keeps the real clock
        else:
            (tmp_path / "minutes").write_bytes(bytes(LATE_MINUTES))
            monkeypatch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
            assert gateways.server.stop() == 0
            gateways.server.start(preload("support/later_date", LATER_DATE=tmp_path / "minutes"))
        gateways.restart(1)
        end += fill(gateways[1], 34)

        last = numbers[-1]
        records = batch([(None, b"%d" % last)] * RECORDS, pid=7, epoch=0, seq=last * RECORDS)
        with connect(gateways[2]) as conn:
            assert perr(produce(conn, [(TOPIC, 0, records)], timeout=30_000))["err"] == TIMED_OUT, "the search pauses"
            assert results({1: gateways[2]}, numbers) == stored(numbers)
            assert results(gateways, numbers) == stored(numbers)

            assert results(gateways, [numbers.stop]) == [(0, end)]
            assert offset_at(conn, TOPIC, LATEST) == end + RECORDS
        assert not gateways[2].lines("stored twice")
