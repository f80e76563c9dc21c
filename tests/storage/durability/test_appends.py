"""The fast ways of an append, on the loop and through the journal, and what replaces them when the disk is bad."""

import contextlib
import os
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S, create, stored
from tests.storage.durability.test_disk import flip, produce
from tests.storage.durability.test_wasted_work import KIB, MIB, send
from tests.support import kwire
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, perr
from tests.support.metrics import metrics
from tests.support.wait import wait_until


class Watched:
    """A server with watched_writes.c, and a producer of the topic t."""

    def __init__(self, server, controls):
        self.server, self.controls, self.sent = server, controls, []
        create(server.bootstrap, "t", 1)
        self.conn = Conn(server.bootstrap, timeout=PATIENCE_S)

    def append(self, acks=-1, padding=b"", **fields):
        """Returns the kind of thread that has written the batch."""
        self.sent.append(batch([(None, b"record %d." % len(self.sent) + padding)], **fields))
        assert produce(self.conn, "t", 0, self.sent[-1], acks) == (0, len(self.sent) - 1)
        return self.threads()[-1]

    def threads(self):
        return [name.partition("-")[0] for name in (self.controls / "threads").read_text().split()]

    def append_to_all(self, topic, partitions, data, acks):
        """One request. Returns how many partitions a loop has written."""
        answer = kwire.produce(self.conn, [(topic, partition, data) for partition in range(partitions)], acks=acks, timeout=600_000)
        assert {part["err"] for part in kwire.pparts(answer).values()} == {0}
        return self.threads()[-partitions:].count("loop")

    def append_to_journal(self):
        def is_in_journal():
            self.append()
            for path in Path(self.server.data).glob("journal-*"):
                with contextlib.suppress(FileNotFoundError):  # recycled meanwhile
                    if self.sent[-1][16:] in path.read_bytes():
                        return True
            return False

        wait_until(is_in_journal, "the journal is not used", PATIENCE_S, pause=0.005)

    def check_after_start(self):
        conn = Conn(self.server.start().bootstrap, timeout=PATIENCE_S)
        assert [data[16:] for _, _, data in stored(conn, "t", 0)] == [data[16:] for data in self.sent]


@pytest.fixture
def watched(preload, tmp_path):
    wrapper = preload("storage/durability/watched_writes", WRITES=tmp_path)
    with deployment("embedded", tmp_path, HTTP_ADDR="127.0.0.1:0").start(wrapper) as server:
        yield Watched(server, tmp_path)


@pytest.mark.parametrize("codec", [None, "gzip", "snappy", "lz4", "zstd"])
def test_a_loop_writes_batches_that_are_small_before_and_after_decompression(watched, codec):
    wait_until(lambda: watched.append(acks=1, codec=codec) == "loop", "no loop writes", PATIENCE_S, pause=0.005)
    assert watched.append(acks=1, codec=codec, padding=bytes(600 * KIB)) == "records"
    if codec:
        assert watched.append(acks=1, codec=codec, padding=os.urandom(40 * KIB)) == "records"


def test_a_loop_decompresses_only_a_part_of_a_request_that_expands_a_thousandfold(watched):
    data = batch([(None, bytes(200 * KIB))], codec="zstd")
    assert len(data) * 1000 < 200 * KIB
    create(watched.server.bootstrap, "wide", 50)

    def is_begun_on_a_loop():
        count = watched.append_to_all("wide", 50, data, acks=1)
        assert count <= 2
        return count > 0

    wait_until(is_begun_on_a_loop, "no loop writes", PATIENCE_S, pause=0.005)


def test_batches_keep_their_order_when_a_loop_leaves_some_to_the_pool(watched):
    producer = watched.conn.rq("InitProducerId", 1, {})["pid"]

    def is_split():
        for size_bytes in (10, 10, MIB, 10, 200 * KIB):
            watched.sent.append(batch([(None, bytes(size_bytes))], codec="zstd", pid=producer, epoch=0, seq=len(watched.sent)))

        watched.server.pause()  # so that the requests arrive together
        for data in watched.sent[-5:]:
            send(watched.conn, data, 0, acks=-1)
        watched.server.resume()
        assert [perr(watched.conn.recv())["err"] for _ in range(5)] == [0] * 5
        return watched.threads()[-2:] == ["loop", "records"]

    wait_until(is_split, "no loop writes the first batches", PATIENCE_S, pause=0.005)
    watched.server.kill()
    watched.check_after_start()


def test_a_request_of_small_compressed_batches_needs_one_sync(watched):
    data, counts = batch([(None, bytes(16 * KIB))], codec="zstd"), []
    create(watched.server.bootstrap, "wide", 12)

    def syncs():
        return sum(metrics(watched.server).get("sync_duration_seconds_count", {}).values())

    def has_ten_in_a_row():  # first the journal must exist, and a slow write sends requests to the pool
        before = syncs()
        watched.append_to_all("wide", 12, data, acks=-1)
        counts.append(syncs() - before)
        return counts[-10:] == [1] * 10

    wait_until(has_ten_in_a_row, "a request needs several syncs", PATIENCE_S, pause=0.005)


def test_after_a_slow_write_the_loops_leave_writes_to_the_pool(watched):
    (watched.controls / "slow").touch()
    wait_until(lambda: watched.append(acks=1) == "loop", "no loop writes", PATIENCE_S, pause=0.005)
    assert [watched.append(acks=1) for _ in range(3)] == ["records"] * 3


def test_a_failing_journal_fails_no_append_and_is_used_again(watched):
    watched.append_to_journal()
    (watched.controls / "failing").touch()
    for _ in range(5):
        watched.append()
    assert "a write to the journal failed" in watched.server.log()

    (watched.controls / "failing").unlink()
    watched.append_to_journal()
    watched.server.kill()
    watched.check_after_start()


def test_the_journal_repairs_a_segment_and_is_then_deleted(watched):
    watched.append_to_journal()
    data = Path(watched.server.data)
    (segment,) = data.glob("topics/*/*/0/*.log")
    watched.server.kill()

    journals = set(data.glob("journal-*"))
    flip(segment, segment.stat().st_size - 1)
    watched.check_after_start()
    wait_until(lambda: not journals & set(data.glob("journal-*")), "the journal of the last run stays", PATIENCE_S)
