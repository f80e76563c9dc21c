"""`verify` finds damage in each kind of file, and accepts what a crash leaves."""

import contextlib
import os
import random
import shutil
import sqlite3
import struct

import pytest

from tests.operations.commands.inspection import append, commit, fails, run, succeeds, tree
from tests.storage.durability.load import connect
from tests.storage.durability.test_disk import ends_badly
from tests.support import effort
from tests.support.deployment import deployment
from tests.support.kwire import mktopic

pytestmark = pytest.mark.repeated("asan")

SEED, FLIPS = effort.seed(1), effort.size(4, 200)
PARTITION = "topics/1/1/1"


@pytest.fixture(scope="module")
def folders(tmp_path_factory):
    """The same data in the folders killed, stopped and backup. Partition 1 has three segments."""
    parent = tmp_path_factory.mktemp("verify")
    with deployment("embedded", data=str(parent / "stopped"), SEGMENT_BYTES=2**20) as server:
        with connect(server) as conn:
            assert mktopic(conn, "orders", 2) == mktopic(conn, "last") == 0
            for number in range(15):
                append(conn, "orders", [(b"k", b"v" * 100_000)] * 2, 1, acks=-1)
                assert commit(conn, "orders", 0, str(number))

        succeeds(server.data, "backup", parent / "backup")
        server.kill()
        shutil.copytree(server.data, parent / "killed")
        with connect(server.start()) as conn:
            append(conn, "orders", [(b"k", b"v")], 1)
    return parent


@contextlib.contextmanager
def replaced(path, content):
    """content None: the file is missing."""
    original = path.read_bytes()
    path.unlink()
    if content is not None:
        path.write_bytes(content)
    try:
        yield
    finally:
        path.write_bytes(original)


def flipped(path, position):
    content = bytearray(path.read_bytes())
    content[position] ^= random.Random(SEED + position).randrange(1, 256)
    return replaced(path, content)


def positions(end):
    return [0, end - 1, *random.Random(SEED + end).sample(range(end), min(FLIPS, end))]


def segments(data):
    return sorted((data / PARTITION).glob("*.log"))


def batches_of(path):
    """(position, size, first offset) of each batch."""
    content, at = path.read_bytes(), 0
    while at < len(content):
        length, _, offset = struct.unpack_from("<IIq", content, at + 8)
        yield at, 48 + length, offset
        at += 48 + length


@pytest.mark.parametrize(("name", "number"), [("stopped", 0), ("stopped", -1), ("killed", -1), ("backup", -1)])
def test_a_flipped_byte_of_a_segment_is_named_by_topic_partition_and_offset(folders, name, number):
    path, choices = segments(folders / name)[number], random.Random(SEED)
    batches = list(batches_of(path))
    for at, size, offset in [batches[-1], *choices.choices(batches, k=FLIPS // 4)]:
        for within in (choices.randrange(48), choices.randrange(48, size)):
            with flipped(path, at + within):
                out = fails(folders / name, "verify")
            assert f"topic orders, partition 1, offset {offset} " in out and f"byte {at} " in out
            assert "has 1 damaged file\n" in out


@pytest.mark.parametrize(
    ("name", "file", "unchecked_end"),
    [
        ("stopped", f"{PARTITION}/{0:020}.idx", 0),
        ("backup", "offsets.log", 0),
        ("stopped", "offsets.log", 0),
        ("backup", "catalog.db", 0),
        ("backup", "catalog.sum", 0),
        ("backup", "catalog.witness", 0),
        ("backup", "backup.list", 0),
        ("killed", "offsets.log", 88),  # the last commit
    ],
)
def test_a_flipped_byte_of_another_file_is_found(folders, name, file, unchecked_end):
    path = folders / name / file
    for position in positions(path.stat().st_size - unchecked_end):
        with flipped(path, position):
            assert file in fails(folders / name, "verify"), position


def is_refused(data, cause):
    """By `verify` and by the start, which changes no file of the catalog."""
    before = {path: path.read_bytes() for path in data.glob("catalog.*")}
    found = cause in fails(data, "verify") and cause in ends_badly(deployment("embedded", data=str(data)))
    return found and before == {path: path.read_bytes() for path in data.glob("catalog.*")}


def test_a_flipped_byte_in_any_change_of_the_catalog_is_found(folders):
    path = folders / "killed/catalog.db-wal"
    content = path.read_bytes()
    frames = [at for at in range(32, len(content), 4120) if content[at + 8 : at + 16] == content[16:24]]
    for position in positions(frames[-1] + 4120):  # later frames are from before the last checkpoint
        with flipped(path, position):
            assert "catalog.db-wal is damaged" in fails(path.parent, "verify"), position

    with replaced(path, content[: frames[-1] + 4115]):
        assert is_refused(path.parent, "catalog.db-wal is damaged")


@pytest.mark.parametrize("name", ["offsets.log", "backup.list", f"{PARTITION}/{0:020}.log"])
def test_a_backup_that_lacks_a_file_or_its_end_starts_only_with_consent(folders, tmp_path, name):
    copy = shutil.copytree(folders / "backup", tmp_path / "copy")
    with replaced(copy / name, (copy / name).read_bytes()[:-8]):
        assert is_refused(copy, f"{name}: the file " + ("is damaged" if name == "backup.list" else "has only"))
    (copy / name).unlink()
    assert is_refused(copy, f"{name}: the file is missing")

    (copy / "accept-loss").touch()
    with deployment("embedded", data=str(copy)):
        assert not {"accept-loss", "backup.list", "catalog.sum"} & set(os.listdir(copy))


def test_damage_to_the_structure_or_the_names_of_the_catalog_is_found(folders):
    path = folders / "stopped/catalog.db"
    content = path.read_bytes()
    for position in (0, 4096, len(content) - 4096, content.index(b"orders"), content.rindex(b"orders")):
        with flipped(path, position):
            assert "the catalog can't be used" in fails(path.parent, "verify"), position

    with replaced(folders / "killed/catalog.db-wal", None):
        assert "catalog.db-wal is missing" in fails(folders / "killed", "verify")


def test_sqlite_reads_the_same_catalog_from_the_log_as_a_backup_does(folders, tmp_path):
    shutil.copytree(folders / "killed", tmp_path / "data")
    succeeds(tmp_path / "data", "backup", tmp_path / "copy")
    with contextlib.closing(sqlite3.connect(tmp_path / "data/catalog.db")) as catalog:
        catalog.execute("PRAGMA wal_checkpoint")
    assert (tmp_path / "copy/catalog.db").read_bytes() == (tmp_path / "data/catalog.db").read_bytes()


def test_missing_records_are_found(folders):
    _, middle, last = segments(folders / "stopped")
    with replaced(middle, None), replaced(last, b""):
        out = fails(folders / "stopped", "verify")
    assert "offset 10 (" in out and "offset 20 (" in out and "2 damaged files" in out


def test_verify_and_backup_name_the_damage_and_do_not_repair_it(folders, tmp_path):
    data = folders / "stopped"
    with flipped(segments(data)[1], 100):
        before = tree(data)
        assert "partition 1, offset 10 " in fails(data, "verify")

        code, out, _ = run(data, "backup", tmp_path / "copy")
        assert code == 3 and "partition 1, offset 10 " in out and "lost: offsets 10 to 11" in out
        assert tree(data) == before


def test_what_a_crash_leaves_is_no_damage(folders):
    data = folders / "killed"
    last = segments(data)[-1]
    for path in (last, data / "offsets.log"):
        for content in (path.read_bytes()[:-5], path.read_bytes() + bytes(5000)):
            with replaced(path, content):
                succeeds(data, "verify")

    log = data / "catalog.db-wal"
    with replaced(log, log.read_bytes() + bytes(5000)):
        succeeds(data, "verify")

    content = last.read_bytes()
    with replaced(last.with_suffix(".idx"), b""):
        with replaced(last, content[:-9000] + bytes(4096) + content[-9000 + 4096 :]):
            succeeds(data, "verify")
        with replaced(last, bytes(4096) + content[4096:]):  # later batches say that this hole was synced
            assert "offset 20 " in fails(data, "verify")
