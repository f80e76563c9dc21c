"""Every failed read is logged and counted. An unreadable sector is corruption, and is never cut off as an unfinished write."""

import os
from pathlib import Path

import pytest

from tests.server.settings.settings_calls import TOPIC, alter
from tests.storage.durability.load import fetch
from tests.storage.durability.test_copies import AS_A_USER
from tests.storage.durability.test_disk import ends_badly, flip
from tests.storage.errors.bad_reads import SECTOR_BYTES, BadReads
from tests.storage.errors.steered import HOUR_AGO_MS, STORAGE_ERROR, numbered, one
from tests.support.asks import commit, done, list_offset
from tests.support.kwire import batches
from tests.support.metrics import metrics
from tests.support.wait import wait_until

BATCH = one(b"x" * 10_000)
STORED = 48 + len(BATCH)  # with the store's header
SEALED = 2**20 // STORED  # batches in the first segment
END = SEALED + 10
CORRUPT_MESSAGE = 2
REPAIR = "iggy-gateway-kafka repair"
EIO = "Input/output error"
CAUSES = {"unreadable": EIO, "missing": "No such file or directory", "forbidden": "Permission denied"}


@pytest.fixture
def bad(tmp_path):
    return BadReads(tmp_path)


@pytest.fixture
def server(start, bad):
    """Its topic has two segments. The sealed one is not open, and no saved producer state covers it."""
    server = start(libraries=bad.libraries, wrapper=AS_A_USER)
    server.create("t", segment_bytes=2**20)
    for _ in range(END):
        server.store("t", BATCH, acks=1)

    server.restart("stop")
    assert not failing_offsets(server, SEALED)
    return server


def failing_offsets(server, offset=0, end=END, error=CORRUPT_MESSAGE):
    """A consumer reads up to the end, and skips each offset that fails."""
    failing = []
    while offset < end:
        part = fetch(server.conn, "t", 0, offset)
        if part["err"]:
            assert part["err"] == error
            failing.append(offset)
            offset += 1
        else:
            assert part["rec"][:8] == offset.to_bytes(8, "big")
            offset += len(batches(part["rec"]))
    return failing


def assert_logged(server, *words):
    wait_until(lambda: any(all(str(word) in line for word in words) for line in server.complaints()), f"a line with {words}")


def assert_reported(server, *words):
    assert_logged(server, *words)
    assert metrics(server)["failed_reads_total"][()] > 0


def spoil(bad, path, fault):
    {"unreadable": bad.add, "missing": os.unlink, "forbidden": lambda path: path.chmod(0)}[fault](path)


def test_a_bad_sector_costs_only_its_batches(server, bad):
    segment = server.segments()[0]
    sectors = [bad.add_sector(segment, byte) for byte in (STORED * 21 // 2, STORED * 50, STORED * SEALED - 1)]
    assert sectors[0] // STORED == (sectors[0] + SECTOR_BYTES) // STORED

    assert failing_offsets(server) == [10, 49, 50, SEALED - 1]
    assert_reported(server, "damaged segment", segment, "offset=10 ", f"byte={10 * STORED} ", EIO, REPAIR)
    assert metrics(server)["damaged_reads_total"][()] == 4

    segment.with_suffix(".idx").unlink()
    server.restart("stop")
    assert failing_offsets(server) == [10, 49, 50, SEALED - 1]
    assert not segment.with_suffix(".idx").exists()

    bad.clear()
    assert not failing_offsets(server)


def test_a_read_that_fails_twice_is_no_corruption(server, bad):
    bad.add_sector(server.segments()[0], 0, times=2)

    assert not failing_offsets(server)
    assert bad.failures() == 2 and not server.complaints()


@pytest.mark.parametrize("fault", CAUSES)
def test_a_segment_that_cannot_be_read_is_reported_and_can_be_deleted(server, bad, fault):
    segment = server.segments()[0]
    spoil(bad, segment, fault)
    error = STORAGE_ERROR if fault == "forbidden" else CORRUPT_MESSAGE

    assert failing_offsets(server, end=1, error=error) == [0]
    assert bad.failures() < 2**20 // SECTOR_BYTES, "one Fetch has tried every sector"
    assert list_offset(server.conn, "t", 0, HOUR_AGO_MS)["err"] == error
    assert_reported(server, segment, CAUSES[fault])

    server.trim("t", SEALED)
    assert not segment.exists() and not segment.with_suffix(".idx").exists()
    assert server.store("t", numbered(server.producer_id(), 0, b"new")) == END


@pytest.mark.parametrize("fault", CAUSES)
def test_retention_deletes_a_segment_whose_times_cannot_be_read(server, bad, fault):
    old = server.segments()
    spoil(bad, old[0], fault)
    spoil(bad, old[0].with_suffix(".idx"), fault)

    done(alter(server.conn, (TOPIC, "t"), {"retention.ms": "60000"}))
    server.set_date(60)
    server.upkeep_until(lambda: not any(path.exists() for path in old), "retention keeps the segments")


def test_producer_states_are_loaded_past_a_bad_sector(server, bad):
    payment = numbered(server.producer_id(), 0, b"pay once")
    assert server.store("t", payment) == END
    server.stop()
    bad.add_sector(server.segments()[0], 500_000)

    server.start()
    assert server.store("t", payment) == END
    assert_reported(server, "missing from the producer states", server.segments()[0], EIO, REPAIR)


def test_a_short_outage_of_the_disk_causes_no_duplicate(server, bad):
    payment = numbered(server.producer_id(), 0, b"pay once")
    assert server.store("t", payment) == END
    server.restart("stop")
    assert not failing_offsets(server, END, END + 1)

    bad.add(server.segments()[-1], 10 * STORED, times=9)
    assert server.store("t", payment) == END


@pytest.mark.parametrize("fault", ["unreadable", "forbidden"])
def test_derived_files_are_rebuilt(server, bad, fault):
    payment = numbered(server.producer_id(), 0, b"pay once")
    assert server.store("t", payment) == END
    for _ in range(SEALED):
        server.store("t", BATCH, acks=1)
    server.trim("t", SEALED)
    server.stop()

    indexes = [segment.with_suffix(".idx") for segment in server.segments()]
    (state,) = indexes[0].parent.glob("*.producers")
    for path in (*indexes, state):
        spoil(bad, path, fault)

    server.start()
    assert server.store("t", payment) == END
    assert_reported(server, "is rebuilt", indexes[-1], CAUSES[fault])
    assert metrics(server)["failed_reads_total"][()] == 3

    server.restart("stop")
    assert not failing_offsets(server, SEALED, END + SEALED + 1)
    assert metrics(server)["failed_reads_total"][()] == 0 and all(path.exists() for path in indexes)


@pytest.mark.parametrize("fault", ["unsynced sector", "index and bit", "index and zeros"])
def test_recovery_cuts_nothing_because_of_a_failed_read(server, bad, fault):
    server.store("t", BATCH, acks=1)
    last = server.segments()[-1]
    size = last.stat().st_size

    if fault == "unsynced sector":
        server.kill()
        last.with_suffix(".idx").unlink()  # as a power cut can
        bad.add_sector(last, size - 1)
    else:
        server.stop()
        bad.add(last.with_suffix(".idx"))
    if fault == "index and bit":
        flip(last, size - 1)
    if fault == "index and zeros":
        last.write_bytes(last.read_bytes()[:-STORED] + bytes(STORED))

    for _ in range(2):
        server.start()
        assert failing_offsets(server, end=END + 1) == [END]
        assert server.send("t", BATCH)[0] == STORAGE_ERROR and server.ready() == 503
        assert_reported(server, "damaged segment", last, REPAIR)
        server.stop()
        assert last.stat().st_size == size


def test_an_unreadable_last_commit_refuses_the_start(server, bad):
    commit(server.conn, "g", "t", 5)
    server.kill()
    path = Path(server.data, "offsets.log")
    content = path.read_bytes()
    bad.add(path, len(content) - 8)

    ends_badly(server)
    assert_logged(server, "offsets.log", f"{EIO} at byte {len(content) - 8}", REPAIR)
    assert path.read_bytes() == content


@pytest.mark.parametrize("place", ["first block", "last block", "unused"])
def test_an_unreadable_block_of_the_journal_refuses_the_start(server, bad, place):
    def used_journal():
        server.store("t", one(b"durable"))
        return next((path for path in server.journals() if path.read_bytes().count(b"IGKJ") >= 3), None)

    journal = wait_until(used_journal, "three blocks in the journal")
    values = server.values("t")
    server.kill()
    last_block = journal.read_bytes().rindex(b"IGKJ")
    byte = bad.add_sector(journal, {"first block": 0, "last block": last_block, "unused": 500_000}[place])

    if place != "unused":
        ends_badly(server)
        assert_logged(server, journal, f"damaged journal at byte {byte} ", EIO, REPAIR)
        Path(server.data, "accept-loss").touch()

    server.start()
    assert server.values("t") == values
