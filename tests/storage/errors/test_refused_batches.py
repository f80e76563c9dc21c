"""No later batch of an idempotent producer is stored before one that was refused."""

import pytest

from tests.storage.durability.test_start import bytes_read
from tests.storage.errors.disks import take_space
from tests.storage.errors.steered import COMPACTED, STORAGE_ERROR, numbered, one
from tests.support.asks import connect
from tests.support.kwire import perr, produce

LARGE, SMALL = bytes(500_000), b"small"
TIMED_OUT = 7


@pytest.mark.parametrize("producer_is", ["new", "known", "known before compaction"])
def test_a_small_batch_does_not_pass_a_large_one_that_did_not_fit(start, mount, producer_is):
    disk = mount("tmpfs")
    server = start(disk)
    server.create("t", **COMPACTED if "compaction" in producer_is else {})
    server.store("t", one(b"of another producer", b"other"))
    producer, sequence = server.producer_id(), 0
    if producer_is != "new":
        server.store("t", numbered(producer, 0, b"first", b"first"))
        sequence = 1
    if "compaction" in producer_is:
        server.leave_gaps("t")
        server.restart("stop")
    begin = server.store("t", one(b"last before the fault", b"last")) + 1

    large, small = numbered(producer, sequence, LARGE, b"large"), numbered(producer, sequence + 1, SMALL, b"small")
    other = take_space(disk.path, leave_bytes=200_000)
    assert server.send("t", large)[0] == STORAGE_ERROR
    assert server.send("t", small)[0] != 0
    other.unlink()
    assert server.send("t", small)[0] != 0

    assert [server.store("t", data) for data in (large, small)] == [begin, begin + 1]
    assert server.values("t", offset=begin) == [LARGE, SMALL]


@pytest.mark.parametrize("kills", [1, 2])
def test_after_a_kill_a_later_batch_does_not_pass_the_retry_of_an_earlier_one(start, kills):
    """franz-go sends its batches in this order after a reconnect. Kafka also refuses the later one (D1-49)."""
    server = start()
    server.create("t")
    producer = server.producer_id()
    first, second, third = (numbered(producer, sequence, b"%d" % sequence) for sequence in range(3))
    server.store("t", first)

    for _ in range(kills):
        server.restart("kill")
        assert server.send("t", third)[0] == TIMED_OUT
    assert [server.store("t", data) for data in (first, second, third)] == [0, 1, 2]


def test_after_a_kill_a_gap_is_accepted_only_on_the_connection_that_refused_it(start):
    server = start()
    server.create("t")
    producer = server.producer_id()
    server.store("t", numbered(producer, 0, SMALL))
    later = [numbered(producer, sequence, SMALL) for sequence in (5, 6, 7)]

    server.restart("kill")
    with connect(server) as other:
        assert perr(produce(other, [("t", 0, later[0])], timeout=30_000))["err"] == TIMED_OUT
    assert [server.send("t", data)[0] for data in later] == [TIMED_OUT] * 3
    assert [server.store("t", data) for data in later] == [1, 2, 3]


def test_a_refused_retry_does_not_make_the_server_read_the_log(start, mount):
    server = start(mount("tmpfs"))
    server.create("t")
    producer, sequence, value = server.producer_id(), 0, bytes(100_000)
    while server.send("t", numbered(producer, sequence, value))[0] == 0:
        sequence += 1

    before = bytes_read(server)
    assert {server.send("t", numbered(producer, sequence, value))[0] for _ in range(100)} == {STORAGE_ERROR}
    assert bytes_read(server) - before < 2 * 100 * len(value)  # the requests count too
    assert server.store("t", numbered(producer, sequence - 1, value)) == sequence - 1
