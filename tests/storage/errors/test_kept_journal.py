"""The journal stays while it has the only good copy of a record."""

import subprocess

import pytest

from tests.storage.durability.load import PATIENCE_S
from tests.storage.durability.test_disk import flip
from tests.storage.errors.steered import one
from tests.support.builds import binary
from tests.support.wait import wait_until

KEPT = "the journal is kept for a repair"


def store_until_journaled(server):
    """All values. The last but one is in the journal."""
    values = []

    def is_journaled():
        for _ in range(2):
            values.append(b"value %06d" % len(values))
            server.store("t", one(values[-1]))
        return any(values[-2] in path.read_bytes() for path in server.journals())

    server.create("t")
    wait_until(is_journaled, "the journal is not used", PATIENCE_S)
    return values


def corrupt(server, value):
    (segment,) = server.segments()
    flip(segment, segment.read_bytes().index(value))


@pytest.mark.parametrize("restarts", [0, 1])
def test_a_repair_after_a_stop_restores_a_record_that_no_read_has_found_corrupt(start, restarts):
    server = start()
    values = store_until_journaled(server)
    corrupt(server, values[-2])
    for _ in range(restarts):
        server.restart("stop")
        wait_until(lambda: "a checkpoint of the journal failed" in server.log(), "the start keeps the journal", PATIENCE_S)
    server.stop()
    assert KEPT in server.log()

    subprocess.run([binary(), "repair", f"--data-dir={server.data}", "--apply"], env={}, check=True)
    assert server.start().values("t") == values
    server.stop()
    assert not server.journals()


def test_corruption_that_the_journal_has_no_copy_of_does_not_keep_it(start):
    server = start()
    values = store_until_journaled(server)
    corrupt(server, values[0])  # the first sync of a segment does not use the journal
    server.stop()
    assert not server.journals()


def test_a_checkpoint_keeps_the_copy_of_a_record_that_a_read_has_found_corrupt(start):
    server = start()
    values = store_until_journaled(server)
    corrupt(server, values[-2])
    with pytest.raises(AssertionError, match="error 2"):
        server.values("t")

    def is_kept():
        server.store("t", one(bytes(100_000)))
        return KEPT in server.log()

    wait_until(is_kept, "no checkpoint has kept the journal", PATIENCE_S, pause=0)
    assert any(values[-2] in path.read_bytes() for path in server.journals())
