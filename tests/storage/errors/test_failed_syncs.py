"""Bytes that are only in the page cache never count as synced.

After a failed sync Linux keeps the pages as clean ones: a later sync succeeds, but does not write them.
"""

import contextlib
import errno
import os
from pathlib import Path

import pytest

from tests import TESTS
from tests.storage.campaign import volumes
from tests.storage.campaign.disk import LIBRARY, Disk
from tests.storage.durability.load import PATIENCE_S
from tests.storage.durability.test_disk import flip
from tests.storage.errors.disks import run
from tests.storage.errors.steered import STORAGE_ERROR, numbered, one
from tests.support.asks import LATEST, commit, commits, offset_at, try_commit
from tests.support.gated import one_in
from tests.support.joins import heartbeat, join_classic
from tests.support.kwire import batch, pparts
from tests.support.wait import wait_until

UNKNOWN_MEMBER = 25


class Simulated:
    """Syncs fail in a library. What the file gets meanwhile is not on the disk, unless it is written again."""

    def __init__(self, start, folder):
        self.faults, self.records = folder / "faults", folder / "disk"
        self.server = start(libraries={"storage/power/faults": {"DISK_FAULTS": self.faults}})

    @contextlib.contextmanager
    def failing(self, path):
        self.path, self.synced = path, path.read_bytes()
        self.faults.write_text(f"sync {errno.EIO} 100\n")
        yield
        self.faults.unlink()

    def restart(self, end):
        getattr(self.server, end)()
        self.disk, size = Disk(self.server.data, self.records), self.path.stat().st_size
        self.disk.synced(self.path).write_bytes(self.synced.ljust(size, b"\0")[:size])
        self.server.libraries = {LIBRARY: self.disk.environment}
        self.server.start()

    def lose_cache(self):
        self.path.write_bytes(self.disk.latest(self.path))
        self.server.libraries = {}


class Real:
    """The device below ext4 refuses writes."""

    def __init__(self, start, disk):
        self.disk, self.server = disk, start(disk)
        self.restart, self.lose_cache = self.server.restart, disk.remount

    @contextlib.contextmanager
    def failing(self, _):
        self.disk.fail_device()
        yield
        assert self.disk.mend_device()


@pytest.fixture
def volume(tmp_path, cleanup):
    def made(kind):
        run(f"{TESTS}/../tools/setup", "file-systems")
        return cleanup.enter_context(contextlib.closing(volumes.Real(tmp_path, kind)))

    return made


@pytest.fixture(params=["simulated", pytest.param("ext4", marks=pytest.mark.release)])
def device(request, start, volume, tmp_path):
    return Simulated(start, tmp_path) if request.param == "simulated" else Real(start, volume("ext4"))


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_records_that_are_acknowledged_after_a_failed_sync_are_on_the_disk(device, end):
    server = device.server
    server.create("t")
    producer = server.producer_id()
    values = [b"first", b"too large for the journal" * 16_000, *(b"later %d" % number for number in range(100))]
    sent = [numbered(producer, sequence, value) for sequence, value in enumerate(values)]
    server.store("t", sent[0])
    with device.failing(server.segments()[0]):
        assert server.send("t", sent[1])[0] == STORAGE_ERROR

    device.restart(end)
    assert [server.store("t", data) for data in sent[1:]] == list(range(1, len(sent)))
    assert server.stop() == 0

    device.lose_cache()
    assert server.start().values("t") == values


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_commits_that_are_acknowledged_after_a_failed_sync_are_on_the_disk(device, end):
    def commit_all(offset):
        parts = [{"p": partition, "off": offset, "meta": "m" * 1000} for partition in range(20)]
        answer = server.conn.rq("OffsetCommit", 8, {"group": "g", "topics": [{"name": "t", "parts": parts}]})
        return {part["err"] for part in pparts(answer).values()} == {0}

    server = device.server
    server.create("t", 20)
    assert commit_all(1)
    with device.failing(Path(server.data, "offsets.log")):
        assert not all(commit_all(2) for _ in range(100)), "no sync has failed"

    device.restart(end)
    assert all(commit_all(offset) for offset in range(3, 11))
    assert server.stop() == 0

    device.lose_cache()
    assert commits(server.start().conn, "g") == {("t", partition): 10 for partition in range(20)}


@pytest.mark.main
def test_a_failed_sync_of_commits_is_logged_and_the_server_is_not_ready_while_commits_fail(start, tmp_path):
    device = Simulated(start, tmp_path)
    server = device.server
    server.create("t")
    commit(server.conn, "g", "t", 1)
    before = len(server.complaints())
    with device.failing(Path(server.data, "offsets.log")):
        assert try_commit(server.conn, "g", "t", 2)["err"] != 0
        assert server.ready() == 503

    wait_until(lambda: server.complaints()[before:], "the log has no line", PATIENCE_S)
    assert server.ready() == 503 or try_commit(server.conn, "other", "t", 3)["err"] == 0
    server.restart("stop")
    commit(server.conn, "g", "t", 4)
    assert server.ready() == 200


def test_damage_in_records_that_a_stop_has_left_synced_is_not_cut_off(start, tmp_path):
    boot = tmp_path / "boot"
    boot.write_text("first boot")
    server = start(libraries={LIBRARY: {"CAMPAIGN_BOOT_ID": boot}})
    server.create("t")
    for number in range(150):
        server.store("t", one(b"%04d" % number + bytes(100)))
    server.kill()
    journals = server.journals()
    server.start()
    wait_until(lambda: not journals & server.journals(), "the journal is not replayed", PATIENCE_S)
    assert server.stop() == 0

    boot.write_text("second boot")
    (segment,) = server.segments()
    flip(segment, segment.stat().st_size * 2 // 3)
    damaged = segment.read_bytes()
    error, offset = server.start().send("t", one(b"new"))
    assert error or offset == 150, "a record took the place of one that was acknowledged"
    assert segment.read_bytes().startswith(damaged)


def read_unsynced_records(server):
    """A member that has read 100 records, and the size of the first 10. The server must not sync for readers."""
    server.create("t")
    server.store("t", batch(n=10))
    synced_bytes = server.segments()[0].stat().st_size
    member = join_classic(server.conn, "g", "t")
    server.store("t", batch(n=90), acks=1)
    assert len(server.values("t")) == 100
    return member, synced_bytes


def test_members_join_again_when_a_volume_comes_back_without_its_unsynced_records(start):
    server = start(FSYNC="never")
    member, synced_bytes = read_unsynced_records(server)
    server.kill()

    server.libraries = {"storage/errors/cold_cache": {}}
    os.truncate(server.segments()[0], synced_bytes)

    assert heartbeat(server.start().conn, member) == UNKNOWN_MEMBER
    assert offset_at(server.conn, "t", LATEST) == 10


@pytest.mark.parametrize(
    ("kind", "end"),
    one_in("packages", ("ext4", "kill"), [(kind, end) for kind in ("ext4", "xfs") for end in ("stop", "kill")]),
)
def test_members_join_again_after_their_file_system_was_shut_down(start, volume, kind, end):
    disk = volume(kind)
    server = start(disk, FSYNC="never")
    member, _ = read_unsynced_records(server)

    volumes.shut_down(disk.path)
    getattr(server, end)()
    disk.remount()

    error = heartbeat(server.start().conn, member)
    assert error == UNKNOWN_MEMBER or offset_at(server.conn, "t", LATEST) == 100
