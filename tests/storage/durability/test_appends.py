"""The fast ways of an append, on the loop and through the journal, and what replaces them when the disk is bad."""

import contextlib
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S, create, stored
from tests.storage.durability.test_disk import flip, produce
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch
from tests.support.wait import wait_until


class Watched:
    """A server with watched_writes.c, and a producer of the topic t."""

    def __init__(self, server, controls):
        self.server, self.controls, self.sent = server, controls, []
        create(server.bootstrap, "t", 1)
        self.conn = Conn(server.bootstrap, timeout=PATIENCE_S)

    def append(self, acks=-1, **fields):
        """Returns the kind of thread that has written the batch."""
        self.sent.append(batch([(None, b"record %d." % len(self.sent))], **fields))
        assert produce(self.conn, "t", 0, self.sent[-1], acks) == (0, len(self.sent) - 1)
        return (self.controls / "threads").read_text().split()[-1].partition("-")[0]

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
    with deployment("embedded", tmp_path).start(preload("storage/durability/watched_writes", WRITES=tmp_path)) as server:
        yield Watched(server, tmp_path)


def test_a_loop_writes_small_batches_but_no_compressed_ones(watched):
    wait_until(lambda: watched.append(acks=1) == "loop", "no loop writes", PATIENCE_S, pause=0.005)
    assert watched.append(acks=1, codec="zstd") == "records"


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

    flip(segment, segment.stat().st_size - 1)
    watched.check_after_start()
    wait_until(lambda: not any(data.glob("journal-*")), "the journal of the last run stays", PATIENCE_S)
