"""The embedded log reads the next response of a backlog before the consumer asks for it (D2-91)."""

import contextlib
import ctypes

import pytest

from tests.storage.durability.load import PATIENCE_S
from tests.storage.durability.test_wasted_work import KIB, MIB, PARTITIONS, batch_of, consume, io_count, store
from tests.storage.errors.steered import SteeredServer
from tests.support.kwire import Conn, fetch, perr, pparts
from tests.support.wait import wait_until

OFFSET_OUT_OF_RANGE = 1
RWF_NOWAIT = 8
BATCHES = 20  # more than the shared pages cover
DATA = batch_of(1000 * KIB)  # one fills a response


@pytest.fixture
def server(tmp_path, preload):
    with (tmp_path / "probe").open("w+b", buffering=0) as probe:
        probe.write(b"x")

        # os.preadv takes flags only if Python was compiled with a newer C library.
        byte = ctypes.create_string_buffer(1)
        piece = (ctypes.c_size_t * 2)(ctypes.addressof(byte), 1)
        if ctypes.CDLL(None).preadv2(probe.fileno(), piece, 1, ctypes.c_long(0), RWF_NOWAIT) < 0:
            pytest.skip("the file system lacks RWF_NOWAIT")

    server = SteeredServer(tmp_path, preload, MAX_CONNECTIONS=2000, THREADS=1).start()
    yield server
    server.end()


def fill(server, data=DATA, partitions=1):
    server.create("t", partitions)
    for _ in range(BATCHES):
        store(server.conn, data, partitions, acks=1)


def fetch_at(conn, offset):
    return perr(fetch(conn, [("t", 0, offset, {"max": MIB})]))


def begin_backlog(server, partitions=1):
    """Fetches twice from the start, until the server reads a third batch. It does not after a slow second Fetch."""

    def has_read_ahead():
        before, offsets = io_count(server, "rchar"), dict.fromkeys(range(partitions), 0)
        for _ in range(2):
            answer = fetch(server.conn, [("t", partition, offset, {"max": MIB}) for partition, offset in offsets.items()])
            for (_, partition), part in pparts(answer).items():
                if part["rec"]:
                    offsets[partition] = offsets.pop(partition) + 1  # Java's consumer moves it to the end too

        server.conn.rq("ApiVersions", 0, {})  # the loop answers after its read
        return (io_count(server, "rchar") - before) // len(DATA) == sum(offsets.values()) + 1

    wait_until(has_read_ahead, "nothing is read ahead", PATIENCE_S, pause=0.005)


def test_the_partition_whose_turn_is_next_is_read_ahead(server):
    fill(server, partitions=3)
    begin_backlog(server, partitions=3)


def test_librdkafka_makes_the_log_read_little_more_than_its_backlog(server):
    server.create("t", PARTITIONS, segment_bytes=4 * MIB)  # sealed segments have no shared pages
    data, count = batch_of(100 * KIB), 200
    for _ in range(count):
        store(server.conn, data, acks=1)

    before = io_count(server, "rchar")
    consume(server, PARTITIONS * count, {})
    assert 1 <= (io_count(server, "rchar") - before) / (PARTITIONS * count * len(data)) <= 1.1


def test_a_seek_and_removed_records_get_the_same_answers_as_without_read_ahead(server):
    fill(server)
    begin_backlog(server)
    assert int.from_bytes(fetch_at(server.conn, 7)["rec"][:8], "big") == 7

    begin_backlog(server)
    server.delete("t")
    fill(server, other := batch_of(1000 * KIB))
    assert fetch_at(server.conn, 2)["rec"][16:] == other[16:]

    begin_backlog(server)
    server.trim("t", 3)
    assert fetch_at(server.conn, 2)["err"] == OFFSET_OUT_OF_RANGE


@pytest.mark.build("release", reason="memory figures")
def test_consumers_that_stop_in_a_backlog_take_little_memory_and_give_it_back(server):
    fill(server)
    begin_backlog(server)

    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(Conn(server.bootstrap, timeout=PATIENCE_S)) for _ in range(1000)]
        for conn in conns:
            conn.rq("ApiVersions", 0, {})

        before = server.rss()
        for conn in conns:
            assert [len(fetch_at(conn, offset)["rec"]) for offset in (0, 1)] == [len(DATA)] * 2
            assert server.rss() - before <= 32_000_000

        # The allocator keeps the buffers of ordinary responses. Those of read-ahead would be 8 MiB more.
        wait_until(lambda: server.rss() - before < 4 * MIB, "the memory stays", PATIENCE_S)
