"""Upkeep and an unusual disk do not make each acks=all expensive."""

import select

import pytest

from tests.storage.durability.load import PATIENCE_S
from tests.storage.errors.steered import HOUR_AGO_MS, one
from tests.support.asks import EARLIEST, LATEST, offset_at
from tests.support.kwire import Conn, perr
from tests.support.wait import wait_until

PARTITIONS = 256  # four for each thread that syncs, when THREADS=1


def test_acks_all_does_not_wait_behind_syncs_of_upkeep(start, tmp_path):
    held = tmp_path / "held"
    server = start(libraries={"support/held_syncs": {"HELD_SYNCS": held, "HELD_PATHS": "topics/1/1/"}}, THREADS=1)
    server.create("t", PARTITIONS)

    def store_everywhere():
        for partition in range(PARTITIONS):
            server.store("t", one(b"x"), partition)
        return len(server.journals()) >= 2

    wait_until(store_everywhere, "there is no journal", PATIENCE_S, pause=0.005)
    store_everywhere()
    server.create("expiring", retention_ms=1000)
    assert {path.parts[-3] for path in server.segments()} == {"1"}
    held.touch()

    def has_run():
        start_offset, end_offset = (offset_at(server.conn, "expiring", which) for which in (EARLIEST, LATEST))
        return start_offset == end_offset or held.stat().st_size > 0

    for _ in range(2):  # so that the first round of upkeep has ended
        server.store("expiring", one(b"x", ts=HOUR_AGO_MS))
        server.upkeep_until(has_run, "upkeep does not run")

    # Only a partition whose own sync has begun may wait.
    conns = [Conn(server.bootstrap, timeout=PATIENCE_S) for _ in range(PARTITIONS)]
    answered = select.poll()  # select() refuses descriptors above 1023
    for partition, conn in enumerate(conns):
        answered.register(conn.s, select.POLLIN)
        topics = [{"name": "t", "parts": [{"p": partition, "rec": one(b"y")}]}]
        conn.send("Produce", 7, {"acks": -1, "timeout": 600_000, "topics": topics})

    def waiting():
        return PARTITIONS - len(answered.poll(0))

    wait_until(lambda: waiting() <= held.stat().st_size, "producers wait behind syncs of other partitions", PATIENCE_S)
    assert waiting() <= PARTITIONS // 2
    held.unlink()
    assert {perr(conn.recv())["err"] for conn in conns} == {0}


@pytest.mark.parametrize("sectors", ["simulated", pytest.param("xfs", marks=pytest.mark.release)])
def test_direct_writes_are_given_up_on_a_disk_with_large_sectors(start, mount, tmp_path, sectors):
    refused = tmp_path / "refused"
    refused.touch()
    disk, sector_bytes = (None, 16384) if sectors == "simulated" else (mount("xfs-large-sectors"), 1)
    server = start(disk, {"storage/errors/large_sectors": {"REFUSED": refused, "SECTOR_BYTES": sector_bytes}})
    server.create("t")

    values = []

    def store():
        values.append(b"%d" % len(values))
        server.store("t", one(values[-1]))
        return server.journals()

    wait_until(store, "there is no journal", PATIENCE_S, pause=0.005)
    for _ in range(300):
        store()
    assert refused.stat().st_size <= 2  # one for each file

    server.restart("kill")
    assert server.values("t") == values
