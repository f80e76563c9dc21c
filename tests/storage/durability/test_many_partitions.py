"""With many partitions the journal gets more files. It then saves syncs, survives faults, and shrinks again."""

import itertools
import os
import shutil
import time
from pathlib import Path

import pytest

from tests.operations.commands.inspection import append_segment, run, succeeds
from tests.storage.campaign.repair.layout import journal_blocks
from tests.storage.durability.load import PATIENCE_S, Acknowledged, Producer, compare, connect, create
from tests.storage.durability.test_disk import Mount
from tests.storage.errors.steered import STORAGE_ERROR, SteeredServer
from tests.storage.power.test_power_cuts import Machine, OnlyWhatWasSynced
from tests.storage.repair.directories import flip, repair
from tests.support import effort, releases
from tests.support.asks import write
from tests.support.kwire import batch, mktopic, pparts, produce
from tests.support.server import Server
from tests.support.wait import wait_until

KIB, MIB = 1 << 10, 1 << 20
PARTITIONS = 100  # a checkpoint is due after 6.4 MB
WIDTH = 20  # partitions of a request
MANY_FILES = 4


def journals(server):
    return sorted(Path(server.data).glob("journal-*"))


def has_no_blocks(path):
    with path.open("rb") as file:
        return not any(journal_blocks(path.name, file.read(4 * KIB)))


def sleeps(server):
    return all(b"(sleeping)" in path.read_bytes() for path in Path(f"/proc/{server.pid}/task").glob("*/status"))


def has_spare_file(server):
    """A file without blocks, which no thread still extends or syncs. After it, the journal takes the next request."""
    try:
        return any(map(has_no_blocks, journals(server))) and sleeps(server)
    except (FileNotFoundError, ProcessLookupError):
        return False


class Load:
    """Writes to the partitions of a new topic in turn. Each has a synced batch at first, and the journal exists."""

    def __init__(self, server, acknowledged=None, partitions=PARTITIONS):
        self.server, self.partitions, self.acknowledged = server, partitions, acknowledged or Acknowledged()
        create(server.bootstrap, "t", partitions)
        self.conn = connect(server)
        for first in [*range(0, partitions, WIDTH), 0]:
            assert self.send(first, 10) == {0}

    def send(self, first, size_bytes):
        """The error codes."""
        data = batch([(None, os.urandom(size_bytes))])
        answer = pparts(produce(self.conn, [("t", first + i, data) for i in range(WIDTH)], timeout=600_000))
        for (_, partition), part in answer.items():
            if not part["err"]:
                self.acknowledged.add("t", partition, part["base"], data, 1)
        return {part["err"] for part in answer.values()}

    def write(self, rounds):
        """8 KiB to each partition in a round. A slow disk would keep larger batches out of the journal."""
        for _ in range(rounds):
            for first in range(0, self.partitions, WIDTH):
                wait_until(lambda: has_spare_file(self.server), "the journal has no spare file", PATIENCE_S, pause=0.002)
                assert self.send(first, 8 * KIB) == {0}

    def fill_many_files(self):
        self.write(6)
        assert len(journals(self.server)) >= MANY_FILES
        return self


def check_whole(server, acknowledged):
    read, complaints = compare(server.bootstrap, acknowledged)
    assert read > PARTITIONS and not complaints
    assert " error " not in server.log()


def test_checkpoints_need_one_sync_for_64_kib_from_the_start(preload, tmp_path):
    partitions, rounds = 600, 16
    with Server(str(tmp_path)).start(preload("storage/durability/counted_calls", CALLS=tmp_path)) as server:
        load = Load(server, partitions=partitions)
        (tmp_path / "segment-sync").write_text("")
        load.write(rounds)

        def has_synced_all():
            return len((tmp_path / "segment-sync").read_text().split()) >= partitions

        wait_until(has_synced_all, "there is no checkpoint", PATIENCE_S)
        assert len((tmp_path / "segment-sync").read_text().split()) <= partitions * rounds * 8 // 64
        assert max(path.stat().st_size for path in journals(server)) <= 32 * MIB  # earlier releases read no more


def test_the_journal_is_there_before_the_second_batch_of_many_partitions(tmp_path):
    with Server(str(tmp_path)).start() as server:
        create(server.bootstrap, "t", 140)
        answer = produce(connect(server), [("t", partition, batch([(None, b"x")])) for partition in range(140)], timeout=600_000)
        assert {part["err"] for part in pparts(answer).values()} == {0}
        wait_until(lambda: len(journals(server)) == 2, "there is no journal", PATIENCE_S)


def test_the_syncs_of_a_long_checkpoint_overlap(preload, tmp_path):
    held = tmp_path / "held"
    with Server(str(tmp_path)).start(preload("support/held_syncs", HELD_SYNCS=held, HELD_PATHS="0000.log")) as server:
        load = Load(server, partitions=160)
        load.write(1)
        held.touch()
        firsts = itertools.cycle(range(0, load.partitions, WIDTH))

        def has_begun():
            if has_spare_file(server) and held.stat().st_size == 0:
                assert load.send(next(firsts), 8 * KIB) == {0}
            return held.stat().st_size > 0

        try:
            wait_until(has_begun, "there is no checkpoint", PATIENCE_S, pause=0.002)

            # Most of the spare file is left, so this append needs no sync of a segment, which would be held.
            write(load.conn, "t", [b"x"], load.partitions - 1)
            wait_until(lambda: held.stat().st_size == 4, "no helpers sync", PATIENCE_S)
        finally:
            held.unlink()


def test_an_idle_journal_shrinks_to_two_files(preload, tmp_path):
    with SteeredServer(tmp_path, preload).start() as server:
        load = Load(server).fill_many_files()
        server.upkeep_until(lambda: len(journals(server)) == 2, "the journal keeps its files")
        load.write(1)
        server.restart("kill")
        check_whole(server, load.acknowledged)


def test_a_full_disk_gets_the_space_of_the_further_files(preload, tmp_path):
    with Mount(tmp_path / "disk", "size=2g") as disk, SteeredServer(tmp_path, preload, disk).start() as server:
        load = Load(server).fill_many_files()
        disk.remount(f"size={shutil.disk_usage(disk.path).used}")
        assert load.send(0, 8 * KIB) <= {0, STORAGE_ERROR}

        wait_until(lambda: len(journals(server)) == 2, "the journal keeps its files", PATIENCE_S)
        load.conn = connect(server)
        wait_until(lambda: load.send(0, 8 * KIB) == {0}, "the space is not used", PATIENCE_S)
        server.restart("kill")
        check_whole(server, load.acknowledged)


def test_a_journal_without_space_to_grow_says_so_once_and_fails_no_write(preload, tmp_path):
    with Mount(tmp_path / "disk", "size=100m") as disk, SteeredServer(tmp_path, preload, disk).start() as server:
        load = Load(server)
        load.write(6)
        assert len(journals(server)) == 2
        (line,) = server.complaints()
        assert "the journal can't grow" in line and "too little free space" in line
        check_whole(server, load.acknowledged)


def test_more_written_partitions_than_open_files_cause_one_warning(tmp_path):
    text = "more partitions are written than the limit on open files keeps open"
    with Server(str(tmp_path), FSYNC="never").start(["prlimit", f"--nofile={4 * PARTITIONS}"]) as server:
        Load(server)
        conn = connect(server)
        assert conn.rq("DeleteTopics", 3, {"names": ["t"], "timeout": 120_000})["topics"][0]["err"] == 0
        load = Load(server)
        assert not server.lines(text)

        create(server.bootstrap, "more", 3)
        for partition in range(3):
            write(conn, "more", [b"x"], partition)
        assert f"allowed={PARTITIONS}" in server.wait_for_line(text)
        check_whole(server, load.acknowledged)
        assert len(server.lines(text)) == 1


def test_inspections_leave_open_files_for_the_largest_journal(tmp_path):
    with Server(str(tmp_path)).start() as server:
        conn = connect(server)
        assert mktopic(conn, "t", 1, {"segment.ms": "1"}) == 0
        for _ in range(64):
            append_segment(conn, "t", [(None, b"x")])

    data, wrapper = Path(server.data), ("prlimit", "--nofile=80")
    assert len(list(data.rglob("0*.log"))) > 80 - 24
    for seed in range(24):
        (data / f"journal-{seed:016x}").write_bytes(bytes(MIB))

    succeeds(data, "verify", wrapper=wrapper)
    succeeds(data, "backup", tmp_path / "copy", wrapper=wrapper)
    flip(min(data.rglob("0*.log")), 65)
    repair(data, f"--from={tmp_path / 'copy'}", wrapper=wrapper)


# ---- after a crash ----


@pytest.fixture(scope="module")
def cut(preload, tmp_path_factory):
    """A machine after a power cut, whose records are only in the files of its journal."""
    machine = Machine(preload, tmp_path_factory.mktemp("cut"), 0)
    machine.boot()
    Load(machine.server, machine.acknowledged).fill_many_files()
    machine.server.kill()
    machine.cut_power(OnlyWhatWasSynced())
    assert sum(path.stat().st_size for path in Path(machine.server.data).rglob("*.log")) < 2 * MIB
    return machine


@pytest.fixture
def data(cut, tmp_path):
    return Path(shutil.copytree(cut.server.data, tmp_path / "data"))


def check_folder(data, acknowledged):
    with Server(data=str(data)).start() as server:
        check_whole(server, acknowledged)


def test_a_start_replays_all_files(cut, data):
    succeeds(data, "verify")
    assert "Nothing to repair" in succeeds(data, "repair")
    check_folder(data, cut.acknowledged)


def test_a_backup_has_the_records_of_all_files_and_a_restore_removes_them(cut, data, tmp_path):
    succeeds(data, "backup", tmp_path / "copy")
    succeeds(data, "restore", tmp_path / "copy")
    assert not any(data.glob("journal-*"))
    check_folder(data, cut.acknowledged)


def test_a_repair_mends_a_corrupt_block_from_a_backup_and_replays_the_other_files(cut, data, tmp_path):
    succeeds(data, "backup", tmp_path / "copy")
    flip(min(data.glob("journal-*"), key=lambda path: path.stat().st_size), 100)
    assert run(data, "verify")[0] == 1

    repair(data, f"--from={tmp_path / 'copy'}")
    check_folder(data, cut.acknowledged)


@pytest.mark.release("upgrades")
def test_the_last_release_replays_all_files_and_this_one_follows_it(cut, data):
    acknowledged = cut.acknowledged
    with Server(data=str(data), program=releases.last_program()).start() as server:
        check_whole(server, acknowledged)
        server.kill()
    check_folder(data, acknowledged)


@pytest.mark.release("upgrades")
def test_the_last_release_and_this_one_take_turns_after_kills(tmp_path):
    with Server(str(tmp_path)).start() as server:
        load = Load(server).fill_many_files()
        for program in releases.last_program(), None:
            server.kill()
            server.program = program
            load.conn = connect(server.start())
            check_whole(server, load.acknowledged)
            assert load.send(0, 10) == {0}
            load.write(2)


def cut_at_a_new_name(machine, count):
    """Producers write until the journal has had so many further names. A recycled file gets a new one."""
    places, names = [("t", partition) for partition in range(PARTITIONS)], set(journals(machine.server))
    count += len(names)
    producers = [Producer(machine.server.bootstrap, places, machine.acknowledged, machine.random.randrange(1 << 30)) for _ in range(2)]
    for producer in producers:
        producer.start()

    def has_had_enough():
        names.update(journals(machine.server))
        return len(names) >= count

    try:
        wait_until(has_had_enough, "the journal gets no new files", PATIENCE_S, pause=0.001)
    finally:
        machine.server.kill()
        for producer in producers:
            producer.join()
    machine.cut_power()


@pytest.mark.long(4, short=0)
def test_power_cuts_while_the_journal_grows_and_is_recycled(preload, tmp_path, seconds):
    until = time.monotonic() + seconds
    for seed in itertools.count(effort.seed()):
        folder = tmp_path / str(seed)
        folder.mkdir()
        machine = Machine(preload, folder, seed)
        machine.boot()
        Load(machine.server, machine.acknowledged).fill_many_files()
        cut_at_a_new_name(machine, machine.random.randint(1, 5))

        machine.boot()
        with machine.server:
            assert not machine.complaints(), f"--seed={seed}"
        shutil.rmtree(folder)
        if time.monotonic() >= until:
            break
